"""Real Redis servers, a proxy that simulates network faults, and applications with fast locks (actor.c).

    with Redis() as redis, Actor(redis.address) as actor:
        token = actor.acquire("L")
"""
import os
import queue
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, "tests", "cluster"))
from cluster import free_ports, wait_for  # noqa: E402

SERVER = os.environ.get("FENCELOCK_REDIS_SERVER", "redis-server")
ACTOR = os.environ.get("FENCELOCK_FAST_ACTOR", os.path.join(ROOT, "build", "tests", "fast", "actor"))
CLOCK = os.environ.get("FENCELOCK_FAST_CLOCK", os.path.join(ROOT, "build", "tests", "fast", "libclock.so"))
LOCK = "fencelock:lock:"
PATIENCE = 60  # timeout for events that must happen
REFUSING = socket.socket()  # never listens
REFUSING.bind(("127.0.0.1", 0))
NO_GATEWAY = "127.0.0.1:%d" % REFUSING.getsockname()[1]


def free_port():
    return free_ports(1)[0]


class Redis:
    """A server on its own port. Options are those of redis.conf: Redis(maxmemory="5mb")."""

    def __init__(self, **options):
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.client_address = f"127.0.0.1:{options.get('tls_port', self.port)}"
        self.dir = tempfile.mkdtemp(prefix="fl-fast-")
        self.options = {"save": "", "repl-diskless-sync-delay": "0", **{k.replace("_", "-"): v for k, v in options.items()}}
        self.process = self.socket = None
        self.start()

    def command(self):
        command = [SERVER, "--port", str(self.port), "--dir", self.dir, "--bind", "127.0.0.1"]
        for name, value in self.options.items():
            command += ["--" + name, *(value if isinstance(value, (list, tuple)) else [str(value)])]
        return command

    @staticmethod
    def environment():
        return None

    def start(self):
        with open(os.path.join(self.dir, "log"), "w") as log:
            self.process = subprocess.Popen(self.command(), stdout=log, stderr=log, env=self.environment())
        try:
            wait_for(self.answers, "Redis to answer")
        except AssertionError:
            self.kill()
            raise

    def answers(self):
        if self.process.poll() is not None:
            with open(os.path.join(self.dir, "log")) as log:
                raise AssertionError(f"the server ended with {self.process.returncode}:\n{log.read()}")
        try:
            self("PING")
            return True
        except (OSError, EOFError):
            return False
        except RuntimeError:
            return True  # it requires a password, or is loading

    def connect(self):
        if self.socket is None:
            self.socket = socket.create_connection(("127.0.0.1", self.port), timeout=PATIENCE)
            self.file = self.socket.makefile("rb")

    def __call__(self, *words):
        """Runs a command. An error of Redis raises RuntimeError."""
        try:
            self.connect()
            data = [str(word).encode() for word in words]
            self.socket.sendall(b"*%d\r\n" % len(data) + b"".join(b"$%d\r\n%s\r\n" % (len(d), d) for d in data))
            return self.read()
        except (OSError, EOFError):
            self.forget()
            raise

    def forget(self):
        if self.socket is not None:
            self.file.close()
            self.socket.close()
            self.socket = None

    def read(self):
        line = self.file.readline()
        if not line:
            raise EOFError
        kind, rest = line[:1], line[1:-2].decode()
        if kind == b"-":
            raise RuntimeError(rest)
        if kind == b":":
            return int(rest)
        if kind == b"$":
            return None if rest == "-1" else self.file.read(int(rest) + 2)[:-2].decode(errors="replace")
        if kind == b"*":
            return [self.read() for _ in range(int(rest))]
        return rest

    def info(self, field):
        return next(line.split(":", 1)[1] for line in self("INFO").split("\r\n") if line.startswith(field + ":"))

    def signal(self, number):
        self.process.send_signal(number)

    def kill(self):
        self.forget()
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.signal(signal.SIGCONT)
        self.kill()
        shutil.rmtree(self.dir, ignore_errors=True)


class Dated(Redis):
    """A server whose wall clock can be set (clock.c)."""

    def environment(self):
        self.clock = os.path.join(self.dir, "clock")
        self.set_clock(0)
        return {**os.environ, "LD_PRELOAD": CLOCK, "FENCELOCK_CLOCK": self.clock}

    def set_clock(self, offset_s):
        with open(self.clock, "r+b" if os.path.exists(self.clock) else "wb") as clock:
            clock.write(struct.pack("=q", offset_s))


class Sentinel(Redis):
    """A sentinel that monitors `primary` as "shard". `tls`: options of redis.conf, to use TLS for all connections."""

    def __init__(self, primary, **tls):
        self.primary = primary
        super().__init__(**tls)

    def command(self):
        path = os.path.join(self.dir, "sentinel.conf")
        with open(path, "w") as config:
            config.writelines(f"{name} {value}\n" for name, value in self.options.items() if name.startswith("tls-"))
            config.write(f"port {self.port}\ndir {self.dir}\nbind 127.0.0.1\n"
                         f"sentinel monitor shard {self.primary.client_address.replace(':', ' ')} 1\n"
                         "sentinel down-after-milliseconds shard 500\nsentinel failover-timeout shard 3000\n")
        return [SERVER, path, "--sentinel"]

    def primary_port(self):
        return int(self("SENTINEL", "get-master-addr-by-name", "shard")[1])


class Proxy:
    """Forwards data to `target`, with a delay (`delay_s`), or not at all: `freeze()` keeps current connections open and
    silent, `cut()` ends them, `is_closed` refuses new ones."""

    def __init__(self, target):
        self.target, self.delay_s, self.is_closed = target, 0, False
        self.pairs, self.frozen = [], set()
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client = self.listener.accept()[0]
            except OSError:
                return
            try:
                if self.is_closed or self.target is None:
                    raise OSError
                server = socket.create_connection(("127.0.0.1", int(self.target.split(":")[1])))
            except OSError:
                client.close()
                continue
            pair = (client, server)
            self.pairs.append(pair)
            threading.Thread(target=self.pump, args=(pair, client, server, False), daemon=True).start()
            threading.Thread(target=self.pump, args=(pair, server, client, True), daemon=True).start()

    def pump(self, pair, source, sink, is_answer):
        try:
            while data := source.recv(65536):
                if is_answer and self.delay_s:
                    time.sleep(self.delay_s)
                if pair not in self.frozen:
                    sink.sendall(data)
        except OSError:
            pass
        self.end(pair)
        source.close()

    @staticmethod
    def end(pair):
        for s in pair:
            try:
                s.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def freeze(self):
        self.frozen.update(self.pairs)

    def cut(self):
        for pair in self.pairs:
            self.end(pair)
        self.pairs = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.close()
        self.cut()


class Actor:
    """Connects to `servers`; with "" it gets them from a gateway (`endpoints`)."""

    def __init__(self, servers, ttl_ms=2000, clients=1, name="actor", endpoints=NO_GATEWAY, **environment):
        variables = {k: v for k, v in os.environ.items() if not k.startswith("FENCELOCK_REDIS")}
        variables.update(FENCELOCK_REDIS=servers, FENCELOCK_ENDPOINTS=endpoints, **{"FENCELOCK_REDIS_" + k.upper(): v for k, v in environment.items()})
        self.process = subprocess.Popen([ACTOR, str(ttl_ms), str(clients), name], text=True, env=variables,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.lines, self.seen = queue.Queue(), []
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        for line in self.process.stdout:
            self.lines.put(line.split())

    def tell(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()

    def hear(self, *words, patience=PATIENCE):
        """The rest of the next line that starts with `words`. Other lines are kept for later calls."""
        end = time.monotonic() + patience
        while True:
            for line in self.seen:
                if line[:len(words)] == list(words):
                    self.seen.remove(line)
                    return line[len(words):]
            try:
                self.seen.append(self.lines.get(timeout=max(0, end - time.monotonic())))
            except queue.Empty:
                raise AssertionError(f"never heard {' '.join(words)}; heard {self.seen}") from None

    def hears(self, *words, patience=0):
        try:
            return self.hear(*words, patience=patience)
        except AssertionError:
            return None

    def acquire(self, name, wait_ms=0):
        """The token."""
        self.tell(f"acquire {name} {wait_ms}")
        return int(self.hear(name, "granted")[0])

    def refusal(self, name, wait_ms=0):
        """The code, the reason and the message."""
        self.tell(f"acquire {name} {wait_ms}")
        code, reason, *message = self.hear(name, "refused")
        return int(code), reason, " ".join(message)

    def release(self, name):
        self.tell(f"release {name}")
        return int(self.hear(name, "released")[0])

    def is_kept_beside_busy_threads(self, name, for_s):
        """Two busy threads per processor delay everything that depends on the application. More threads would show
        no more, and would starve the client's own threads on a busy machine."""
        self.tell(f"busy {2 * os.cpu_count()}")
        end = time.monotonic() + for_s
        while time.monotonic() < end:
            if self.left_ms(name) == 0 or self.hears(name, "lost"):
                return False
            time.sleep(0.05)
        return True

    def left_ms(self, name):
        self.tell(f"left {name}")
        return int(self.hear(name, "left")[0])

    def stats(self):
        self.tell("stats")
        names = ("grants", "overlaps", "vanished", "expired_leases", "late_grants", "disconnects")
        return dict(zip(names, map(int, self.hear("stats"))))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGCONT)
        self.process.stdin.close()
        try:
            self.process.wait(PATIENCE)
        finally:
            self.process.kill()
            self.process.wait()
            self.process.stdout.close()
