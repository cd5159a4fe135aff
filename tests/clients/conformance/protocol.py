"""The runner's side of the line protocol in README.md."""
import contextlib
import itertools
import queue
import subprocess
import threading
import time

PATIENCE = 90  # seconds, for what must happen


class Line(dict):
    """The fields of an answer or an event."""

    def number(self, key):
        return int(self.get(key) or 0)

    def has(self, **fields):
        for key, wanted in fields.items():
            if isinstance(wanted, range):
                assert self.number(key) in wanted, f"{key} is not in {wanted}: {self}"
            else:
                found = self.number(key) if isinstance(wanted, int) else self.get(key, "")
                assert found == wanted, f"{key} is not {wanted!r}: {self}"
        return self


class Command:
    """A command that was sent, and the object that it creates."""

    def __init__(self, interpreter, number, text):
        self.interpreter, self.number, self.text = interpreter, number, text
        self.queues = {}
        self.result = None

    def queue(self, kind):
        return self.queues.setdefault(kind, queue.Queue())

    def next(self, kind):
        for _ in range(PATIENCE):
            try:
                return self.queue(kind).get(timeout=1)
            except queue.Empty:
                assert self.interpreter.process.poll() is None, f"the interpreter has ended: {self.text}"
        raise AssertionError(f"no {kind} for: {self.text}")

    def received(self, kind):
        """The events that have arrived, and were not taken yet."""
        return [self.queue(kind).get() for _ in range(self.queue(kind).qsize())]

    def answer(self):
        if self.result is None:
            self.result = self.next("answer")
        return self.result

    def is_answered_within(self, seconds):
        with contextlib.suppress(queue.Empty):
            if self.result is None:
                self.result = self.queue("answer").get(timeout=seconds)
        return self.result is not None

    def ok(self, **fields):
        assert "type" not in self.answer(), f"{self.text}: {self.result}"
        self.result.has(**fields)
        return self

    def fails(self, error_type, saying="", **fields):
        assert saying in self.answer().has(type=error_type, **fields)["message"], self.result
        return self.result

    @property
    def token(self):
        return self.ok().result.number("token")

    def await_term(self, after=0):
        """Polls an election until it leads with a token above `after`, and returns that token."""
        deadline = time.monotonic() + PATIENCE
        while not ((state := self("leads", need=0).ok().result).number("leads") and state.number("token") > after):
            assert time.monotonic() < deadline, f"no leadership for: {self.text}"
            time.sleep(0.02)
        return state.number("token")

    def __call__(self, verb, **arguments):
        return self.interpreter(verb, of=self.number, **arguments)


class Interpreter:
    def __init__(self, command, environment, process_group=None):
        self.process = subprocess.Popen(command, env=environment, encoding="utf-8", stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE, process_group=process_group)
        self.commands, self.log = {}, []
        self.numbers, self.sending = itertools.count(1), threading.Lock()
        threading.Thread(target=self.read_output, daemon=True).start()
        threading.Thread(target=self.read_log, daemon=True).start()

    def __call__(self, verb, **arguments):
        """Sends a command, without the arguments that are None."""
        text = "\t".join([verb, *(f"{key}={value}" for key, value in arguments.items() if value is not None)])
        with self.sending:
            command = Command(self, str(next(self.numbers)), text)
            self.commands[command.number] = command
            print(command.number, text, sep="\t", file=self.process.stdin, flush=True)
        return command

    def read_output(self):
        for line in self.process.stdout:
            number, kind, *fields = line.rstrip("\n").split("\t")
            found = Line(field.split("=", 1) for field in fields if field)
            if kind == "error":
                found.setdefault("type", "missing")
            self.commands[number].queue("answer" if kind in ("ok", "error") else kind).put(found)

    def read_log(self):
        for line in self.process.stderr:
            self.log.append(line)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            self.process.stdin.close()
            assert self.process.wait(PATIENCE) == 0, f"the interpreter exited with {self.process.returncode}"
        finally:
            self.process.kill()
            print("".join(self.log), end="")
