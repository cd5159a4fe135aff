"""lead() repeats its warning for as long as the work ignores its stop. All packages wait for those minutes at once."""
from clients.conformance.protocol import Interpreter
from cluster.torture.packages.interpreters import COMMANDS, SEARCH_PATHS
from rig import PATIENCE, Bed, at_once, wait_for

SENTENCE = "the leader of %s must stop, but its work still runs"
ADVICE = (". Its lock is lost, so another replica may be leading: restart this process, and make the work check its "
          "lock in each round")


class Leader:
    def __init__(self, interpreter, name):
        self.name, self.log = name, interpreter.log
        self.client = interpreter("client", ttl=600_000, timeout=20_000).ok()
        self.call = self.client("lead", name=name)
        self.rival = interpreter("client", ttl=600_000, timeout=60_000).ok()
        self.token = self.call.next("began")["token"]

    def lose(self):
        bed.tool("force-release", self.name, "--token", self.token, "--reason", "a test", "--timeout", "1m")
        self.rival("acquire", name=self.name, wait=60_000).ok()

    def endings(self):
        """What follows the sentence in each warning."""
        sentence = SENTENCE % self.name
        return [line.partition(sentence)[2].strip() for line in self.log if sentence in line]

    def await_warnings(self, *endings):
        wait_for(lambda: len(self.endings()) >= len(endings), f"warning {len(endings)} of {self.name}", 60 + PATIENCE)
        assert self.endings() == list(endings), (self.name, self.endings())

    def finish(self):
        assert len(self.call.received("stopping")) == 1, f"{self.name} must get exactly one stop signal"
        self.call("finish", how="return").ok()
        self.client("close").ok()
        self.call.answer()


def check(package):
    with Interpreter(COMMANDS[package], bed.environment() | SEARCH_PATHS) as interpreter:
        late, lost, closed = (Leader(interpreter, f"{package}/{name}") for name in ("late", "lost", "closed"))
        first = ADVICE if package == "python" else ""  # only a signal handler cancels on a thread: see test_lead.py
        if first:
            lost.lose()
        else:
            lost.call("cancel").ok()
        late.lose()
        closed.client("close")
        late.await_warnings(ADVICE)
        late.finish()
        lost.await_warnings(first)
        if not first:
            lost.lose()
        for reminders in [ADVICE], [ADVICE, ADVICE]:
            lost.await_warnings(first, *reminders)
            closed.await_warnings(ADVICE, *reminders)
        assert late.endings() == [ADVICE], "the warnings must end with the work"
        for leader in lost, closed:
            leader.finish()


with Bed(nodes=1) as bed:
    at_once(check, ["python", "asyncio", "node", "java"])
