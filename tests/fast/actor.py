"""An application with fast locks (actor.c).

    with Redis() as redis, Actor(redis.address) as actor:
        token = actor.acquire("L")
"""
import os
import queue
import signal
import subprocess
import threading
import time

from rig import BUILD, PATIENCE, free_address

ACTOR = f"{BUILD}/tests/fast/actor"
LOCK = "fencelock:lock:"
NO_GATEWAY = free_address()


class Actor:
    """Connects to `servers`; with "" it gets them from a gateway (`endpoints`)."""

    def __init__(self, servers, ttl_ms=2000, clients=1, name="actor", endpoints=NO_GATEWAY,
                 lock_delay_ms=0, **environment):
        variables = {k: v for k, v in os.environ.items() if not k.startswith("FENCELOCK_REDIS")}
        variables.update(FENCELOCK_REDIS=servers, FENCELOCK_ENDPOINTS=endpoints,
                         **{"FENCELOCK_REDIS_" + k.upper(): v for k, v in environment.items()})
        self.process = subprocess.Popen([ACTOR, str(ttl_ms), str(clients), name, str(lock_delay_ms)], text=True,
                                        env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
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
