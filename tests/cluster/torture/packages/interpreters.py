"""Runs each package through its interpreter (tests/clients/conformance/README.md), with many commands at once."""
import asyncio
import collections
import contextlib
import signal
import sys
import tempfile

from rig import BUILD, ROOT, environment, now

BUILT, SOURCES = f"{BUILD}/tests/clients", f"{ROOT}/tests/clients"
JAVA = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]
JAVA_JARS = f"{BUILD}/clients/java/package/fencelock.jar"
COMMANDS = {
    "c": [f"{BUILT}/interpreter"],
    "python": [sys.executable, f"{SOURCES}/python/interpreter.py", "threads"],
    "asyncio": [sys.executable, f"{SOURCES}/python/interpreter.py", "asyncio"],
    "node": ["node", f"{SOURCES}/node/interpreter.js"],
    "java": [*JAVA, "-cp", f"{BUILT}/java/java-tests:{JAVA_JARS}", "Interpreter"],
    "go": [f"{BUILT}/go-installed/interpreter"],
    "go_pure": [f"{BUILT}/go/go-pure/interpreter"],
}
SEARCH_PATHS = {"PYTHONPATH": f"{BUILT}/python-installed", "NODE_PATH": f"{BUILT}/node/node-installed/node_modules"}
# An interpreter frees no object, so a new process takes over after this many clients.
CLIENTS_MAX = 100


class Command:
    """A command that was sent, and the object that it creates."""

    def __init__(self, interpreter, number, verb):
        self.interpreter, self.number, self.verb = interpreter, number, verb
        self.sent = now()
        self.events = collections.defaultdict(list)  # their fields, by kind
        self.first = collections.defaultdict(asyncio.Future)  # the first event of each kind
        self.answer = self.first["ok"] = self.first["error"]

    def __call__(self, verb, **arguments):
        return self.interpreter(verb, of=self.number, **arguments)

    def receive(self, kind, fields):
        self.events[kind].append(fields)
        if not self.first[kind].done():
            self.first[kind].set_result(fields)


class Interpreter:
    def __init__(self, package, process):
        self.package, self.process = package, process
        self.commands = []
        self.clients = self.open_clients = self.pauses = 0
        self.is_retired = False

    def __call__(self, verb, **arguments):
        """Sends a command, without the arguments that are None."""
        command = Command(self, len(self.commands) + 1, verb)
        self.commands.append(command)
        fields = [f"{key}={value}" for key, value in arguments.items() if value is not None]
        self.process.stdin.write("\t".join([str(command.number), verb, *fields]).encode() + b"\n")
        return command

    async def read_output(self, log):
        with log:
            async for line in self.process.stdout:
                if self.is_retired:
                    continue  # the kill may have cut this line short
                number, kind, *fields = line.decode().rstrip("\n").split("\t")
                self.commands[int(number) - 1].receive(kind, dict(field.split("=", 1) for field in fields if field))
            code = await self.process.wait()
            log.seek(0)
            assert self.is_retired, f"the interpreter for {self.package} exited with {code}:\n{log.read()[-4000:]}"

    @contextlib.contextmanager
    def paused(self):
        """The pauses of several rounds can overlap."""
        self.pauses += 1
        self.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.pauses -= 1
            if self.pauses == 0:
                self.send_signal(signal.SIGCONT)

    def retire(self):
        self.is_retired = True
        self.send_signal(signal.SIGKILL)

    def send_signal(self, number):
        with contextlib.suppress(ProcessLookupError):  # read_output() reports a crash
            self.process.send_signal(number)


class Interpreters:
    """The current process of each package. A crash fails the task group."""

    def __init__(self, tasks, through=()):
        """`through` is a command that runs each process, for example in a network namespace."""
        self.tasks, self.through, self.current, self.starting = tasks, through, {}, asyncio.Lock()

    async def start(self, package):
        log = tempfile.TemporaryFile("w+", errors="replace")
        # A paused process would not notice the end of its input if the driver died.
        process = await asyncio.create_subprocess_exec(
            *self.through, "setpriv", "--pdeathsig", "KILL", *COMMANDS[package], env=environment() | SEARCH_PATHS,
            stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=log)
        self.current[package] = Interpreter(package, process)
        self.tasks.create_task(self.current[package].read_output(log))

    @contextlib.asynccontextmanager
    async def for_one_client(self, package):
        async with self.starting:
            if package not in self.current or self.current[package].clients == CLIENTS_MAX:
                await self.start(package)
        interpreter = self.current[package]
        interpreter.clients += 1
        interpreter.open_clients += 1
        yield interpreter
        interpreter.open_clients -= 1
        if interpreter.clients == CLIENTS_MAX and interpreter.open_clients == 0:
            interpreter.retire()

    def close(self):
        for interpreter in self.current.values():
            interpreter.retire()
