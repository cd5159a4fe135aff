"""Workers lock jobs on healthy Redis servers while another server fails. Some have first taken a shared lock on that
server. Prints how many lose their job lock, and how many block a second name with requests that are refused."""
import concurrent.futures
import contextlib
import itertools
import signal
import socket
import threading
import time
import unittest

import grpc

from cluster.gateway.fast_tier import FAST
from fast.actor import LOCK, Actor
from rig import Bed, Redis
from rig.sessions import now

TTL_S = 15
WORKERS = 6  # of each kind, with and without the shared lock


def dead(trial):
    trial.failing.kill()


def hung(trial):
    trial.failing.signal(signal.SIGSTOP)


def full(trial):
    trial.failing("CONFIG", "SET", "maxmemory", 1)


def read_only(trial):
    primary = trial.enter_context(socket.create_server(("127.0.0.1", 0)))  # it never answers
    trial.failing("REPLICAOF", *primary.getsockname())


def loading(trial):
    """For 200 s."""
    server = trial.failing
    server("CONFIG", "SET", "rdbcompression", "no")
    server("EVAL", "for i = 1, 4000 do redis.call('SET', i, string.rep('x', 1024)) end", 0)
    server("SAVE")
    server.kill()
    server.options.update({"key-load-delay": 50000, "loading-process-events-interval-bytes": 1024})
    server.start()


class Direct:
    servers = ""

    def __init__(self, trial):
        self.actor = trial.enter_context(Actor(self.servers, 1000 * TTL_S, endpoints=trial.bed.endpoints()))

    def acquire(self, name):
        self.actor.tell(f"acquire {name} 0")
        return self.actor.hear(name)[0] == "granted"

    def release(self, name):
        self.actor.release(name)

    def holds(self, name):
        return self.actor.left_ms(name) > 0


class OnStream(Direct):
    servers = "gateway"


class Unary:
    """Sends each call to the next gateway, and keeps its session even after it has lost its locks."""

    def __init__(self, trial):
        self.stubs = itertools.cycle([trial.bed.lock(i) for i in trial.bed.nodes])
        # In a common cycle with the retried acquires, all heartbeats could reach the one gateway that refuses them
        # on a full server (docs/reference/fast-failures.md, "Several Redis servers").
        self.heartbeat_stubs = itertools.cycle([trial.bed.lock(i) for i in trial.bed.nodes])
        self.trusted_until = now() + 0.97 * TTL_S
        self.id = next(self.stubs).create_session(ttl_ms=1000 * TTL_S)
        self.request_ids, self.tokens = {}, {}
        thread = threading.Thread(target=self.keep, args=[trial.is_over])
        thread.start()
        trial.callback(thread.join)
        trial.callback(trial.is_over.set)

    def keep(self, is_over):
        while not is_over.wait(TTL_S / 8):
            sent = now()
            with contextlib.suppress(grpc.RpcError):
                next(self.heartbeat_stubs).KeepAlive(session_id=self.id)
                if now() < self.trusted_until:
                    self.trusted_until = sent + 0.97 * TTL_S

    def acquire(self, name):
        request_id = self.request_ids.setdefault(name, len(self.request_ids) + 1)
        try:
            answer = next(self.stubs).Acquire(session_id=self.id, name=name, tier=FAST, request_id=request_id)
        except grpc.RpcError:
            return False
        self.tokens[name] = answer.fast_token
        return answer.granted

    def release(self, name):
        next(self.stubs).Release(session_id=self.id, name=name, fast_token=self.tokens[name])

    def holds(self, _):
        return now() < self.trusted_until


GROUPS = list(itertools.product((Direct, OnStream, Unary), ("own", "shared")))


def names_by_server(actor, failing, count):
    """The names on the failing server, and those on the others."""
    names = [f"n{i}" for i in range(count)]
    for name in names:
        actor.acquire(name)
    struck = {key.rpartition(":")[2] for key in failing("KEYS", LOCK + "*")}
    for name in names:
        actor.release(name)
    return sorted(struck), [name for name in names if name not in struck]


class Trial(contextlib.ExitStack):
    def __init__(self, failure, restarts):
        super().__init__()
        self.failure, self.restarts = failure, restarts
        self.is_over = threading.Event()

    def start(self):
        self.failing, *self.healthy = servers = [self.enter_context(Redis()) for _ in range(3)]
        self.bed = Bed(nodes=3, options=["--redis", ",".join(server.address for server in servers)])
        self.enter_context(self.bed)
        (self.queue, *_), self.names = names_by_server(Direct(self).actor, self.failing, 200)

    def start_worker(self, kind, first_lock):
        client, job = kind(self), self.names.pop()
        if first_lock == "shared":
            assert client.acquire(self.queue)
        assert client.acquire(job)
        if first_lock == "shared":
            client.release(self.queue)
        return client, job, self.names.pop()

    def ask_until_granted(self, client, name):
        while not client.acquire(name):
            if self.is_over.wait(1):
                return False
        return True

    def restart_gateways(self):
        for i in self.bed.nodes:
            self.bed.terminate(i)
            self.bed.start(i)
            time.sleep(TTL_S / 5)

    def run(self):
        """For each group: how many locks were lost, and how many names are blocked."""
        with concurrent.futures.ThreadPoolExecutor(len(GROUPS) * WORKERS) as pool, self:
            self.start()
            workers = [(group, *self.start_worker(*group)) for group in GROUPS for _ in range(WORKERS)]
            self.failure(self)
            until = now() + 2.3 * TTL_S  # the key of the first refusal has expired
            grants = {name: pool.submit(self.ask_until_granted, client, name) for _, client, _, name in workers}
            if self.restarts:
                self.restart_gateways()
            time.sleep(max(TTL_S, until - now()))
            keys = {key.rpartition(":")[2] for server in self.healthy for key in server("KEYS", LOCK + "*")}
            self.is_over.set()
            counts = {group: [0, 0] for group in GROUPS}
            for group, client, job, name in workers:
                counts[group][1] += not grants[name].result() and name in keys
                counts[group][0] += not client.holds(job) or job not in keys
            return counts


class Failures(unittest.TestCase):
    def play(self, failure):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            runs = {restarts: pool.submit(Trial(failure, restarts).run) for restarts in (False, True)}
        print(f"\n{failure.__name__}, of {WORKERS}:")
        for restarts, (kind, first_lock) in itertools.product(runs, GROUPS):
            lost, blocked = runs[restarts].result()[kind, first_lock]
            print(f"  {restarts=!s:5} {kind.__name__:8} {first_lock:6} {lost=} {blocked=}", flush=True)
            lacks_list = kind is Unary and first_lock == "shared" and failure is not full
            with self.subTest(restarts=restarts, kind=kind.__name__, first_lock=first_lock):
                self.assertEqual((lost, blocked), (WORKERS if lacks_list else 0, 0))

    def test_a_dead_server(self):
        self.play(dead)

    def test_a_hung_server(self):
        self.play(hung)

    def test_a_full_server(self):
        self.play(full)

    def test_a_read_only_server(self):
        self.play(read_only)

    def test_a_server_that_loads_its_data(self):
        self.play(loading)


if __name__ == "__main__":
    unittest.main(verbosity=2)
