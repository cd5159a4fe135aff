"""One of three Redis servers has an everyday fault, under direct, stream and unary clients. Prints a table for each
fault."""
import collections
import concurrent.futures
import contextlib
import itertools
import re
import signal
import threading
import time
import unittest

import grpc

from cluster.gateway.fast_tier import FAST
from fast.actor import Actor
from rig import Bed, Proxy, Redis, wait_for
from rig.redis_deployments import RedisCluster, follow, replicate
from rig.sessions import now
from rig.streams import Stream

TTL_S = 10
CLIENTS = 6  # of each kind, for the failing server and for the others
BLAME = re.compile(r"REDIS_(UNFIT|TLS|DENIED)|INTERNAL|TLS port|ERR ")
# "spared": on a server without the fault. "struck": on the one with it.
COLUMNS = "lost spared", "refused spared", "lost struck", "unnoticed", "blames"


class Servers(contextlib.ExitStack):
    """Independent primaries. The first one fails."""

    def start(self):
        self.all = [self.enter_context(Redis()) for _ in range(3)]
        self.failing = self.all[0]
        self.addresses = ",".join(server.address for server in self.all)

    def keys(self, pattern, servers=None):
        return [key for server in servers or self.all if server.answers() for key in server("KEYS", pattern)]


class Dead(Servers):
    def fail(self):
        self.failing.kill()


class EmptyRestart(Servers):
    def fail(self):
        self.failing.kill()
        time.sleep(1)
        self.failing.start()


class Restart(EmptyRestart):
    def fail(self):
        self.failing("CONFIG", "SET", "save", "3600 1")
        self.failing.signal(signal.SIGTERM)
        self.failing.process.wait()
        super().fail()


class Hang(Servers):
    def fail(self):
        self.failing.signal(signal.SIGSTOP)
        time.sleep(0.4 * TTL_S)
        self.failing.signal(signal.SIGCONT)


class Failover(Servers):
    """Behind one address, which leads to the replica before that is promoted."""

    def start(self):
        super().start()
        self.replica = self.enter_context(Redis(replicaof=self.failing.address.split(":")))
        follow(self.replica)
        self.way = self.enter_context(Proxy(self.failing.address))
        self.addresses = self.addresses.replace(self.failing.address, self.way.endpoint)

    def fail(self):
        replicate(self.failing, self.replica)
        self.failing.kill()
        self.way.target = self.replica.address
        time.sleep(1)
        self.replica("REPLICAOF", "NO", "ONE")
        self.all[0] = self.replica


class Resharding(Servers):
    """The slots with locks move to another primary. Each is half moved for two seconds."""

    def start(self):
        self.cluster = self.enter_context(RedisCluster())
        self.all, self.addresses = self.cluster.primaries, self.cluster.addresses
        self.failing = self.all[0]

    def fail(self):
        source, target = self.all[:2]
        keys = {source("CLUSTER", "KEYSLOT", key): key for key in self.keys("*:lock:*", [source])}
        for slot, key in keys.items():
            self.cluster.begin_move(slot, source, target)
            self.cluster.move_key(key, source, target)
        time.sleep(2)
        for slot in keys:
            self.cluster.end_move(slot, source, target)


class Direct:
    def __init__(self, trial):
        self.actor, self.name = trial.actor, None

    def acquire(self, name):
        """The error, or None."""
        self.name = name
        self.actor.tell(f"acquire {name} 0")
        outcome, *words = self.actor.hear(name)
        return None if outcome == "granted" else " ".join(words)

    def believes(self):
        return not self.actor.hears(self.name, "lost")

    def close(self):
        pass


class OnStream:
    def __init__(self, trial):
        self.bed, self.stream = trial.bed, Stream(trial.bed, 1, ttl_ms=1000 * TTL_S)

    def acquire(self, name):
        self.stream.acquire(name, 1)
        while (message := self.stream.heard.get(timeout=60)).WhichOneof("message") not in ("acquired", "error"):
            pass
        return None if message.acquired.response.granted else str(message)

    def believes(self):
        heard = [self.stream.heard.get() for _ in range(self.stream.heard.qsize())]
        return all(hasattr(message, "lost") and not message.HasField("lost") for message in heard)

    def close(self):
        self.stream.leave()
        self.bed.lock(1).CloseSession(session_id=self.stream.id)


class Unary:
    """Follows "How to hold a lock" in docs/reference/api.md."""

    def __init__(self, trial):
        self.trial, self.stub, self.is_closed = trial, trial.bed.lock(1), threading.Event()
        self.trusted_until = now() + 0.97 * TTL_S - 0.05
        self.id = self.stub.create_session(ttl_ms=1000 * TTL_S)
        self.thread = threading.Thread(target=self.keep, daemon=True)
        self.thread.start()

    def keep(self):
        pause_s = TTL_S / 3
        while not self.is_closed.wait(pause_s) and self.believes():
            sent, pause_s = now(), TTL_S / 3
            try:
                self.stub.KeepAlive(session_id=self.id)
                self.trusted_until = sent + 0.97 * TTL_S - 0.05 if self.believes() else 0
            except grpc.RpcError as error:
                self.trial.note_error(Unary, error.details())
                self.trusted_until *= error.code() == grpc.StatusCode.UNAVAILABLE
                pause_s = 0.2

    def acquire(self, name):
        try:
            return None if self.stub.Acquire(session_id=self.id, name=name, tier=FAST, request_id=1).granted else "held"
        except grpc.RpcError as error:
            return f"{error.code()} {error.details()}"

    def believes(self):
        return now() < self.trusted_until

    def close(self):
        self.is_closed.set()
        self.thread.join()
        with contextlib.suppress(grpc.RpcError):  # it has expired
            self.stub.CloseSession(session_id=self.id)


KINDS = Direct, OnStream, Unary


class Trial(contextlib.ExitStack):
    def __init__(self, fault):
        super().__init__()
        self.servers = self.enter_context(fault())
        self.counts, self.blames, self.clients = collections.Counter(), set(), []

    def start(self):
        self.servers.start()
        self.bed = Bed(nodes=1, options=["--redis", self.servers.addresses])
        self.enter_context(self.bed)
        self.actor = self.enter_context(Actor("", 1000 * TTL_S, endpoints=self.bed.endpoints()))
        names = [f"n{i}" for i in range(200)]
        self.struck, self.spared = [], []
        for name in names:
            self.actor.acquire(name)
            (self.struck if self.servers.keys(f"*:lock:{name}", [self.servers.failing]) else self.spared).append(name)
            self.actor.release(name)

    def note_error(self, kind, error):
        if error and BLAME.search(error):
            self.counts[kind, "blames"] += 1
            self.blames.add(error)

    def take(self, kind, name):
        """In a new session. The client, or None if it is refused."""
        client = kind(self)
        self.clients.append(client)
        error = client.acquire(name)
        self.note_error(kind, error)
        return None if error else client

    def take_during_fault(self, kind):
        for _ in range(CLIENTS):
            self.counts[kind, "refused spared"] += self.take(kind, self.spared.pop()) is None
            self.take(kind, self.struck.pop())
            time.sleep(0.3)

    def run(self):
        self.start()
        holders = [(kind, column, name, self.take(kind, name))
                   for kind, _ in itertools.product(KINDS, range(CLIENTS))
                   for column, name in (("lost struck", self.struck.pop()), ("lost spared", self.spared.pop()))]
        time.sleep(TTL_S / 4)  # the first heartbeats of unary clients meet the fault
        until = now() + 2.2 * TTL_S  # a key that nobody renews has expired
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for future in [pool.submit(self.servers.fail), *(pool.submit(self.take_during_fault, k) for k in KINDS)]:
                future.result()
        time.sleep(max(0, until - now()))
        held = {key.split(":")[-1] for key in self.servers.keys("*:lock:*")}
        for kind, column, name, client in holders:
            believes = client.believes()
            self.counts[kind, column] += not believes or name not in held
            self.counts[kind, "unnoticed"] += believes and name not in held
        for client in self.clients:
            client.close()
        self.actor.process.stdin.close()  # it has a session, if it has used the gateway meanwhile
        return self

    def lists_that_stay(self):
        """Those that would not expire within three TTLs."""
        return [key for server in self.servers.all if server.answers() for key in server("KEYS", "*:session:*")
                if server("TTL", key) > 3 * TTL_S]


class Outages(unittest.TestCase):
    def play(self, fault, loses_struck=False):
        trial = self.enterContext(Trial(fault)).run()
        print(f"\n{fault.__name__}, of {CLIENTS}:")
        for kind in KINDS:
            cells = (f"{column} {trial.counts[kind, column]}" for column in COLUMNS)
            print(f"  {kind.__name__:9}", "   ".join(cells), flush=True)
        self.assertEqual(trial.blames, set())
        for kind, column in itertools.product(KINDS, COLUMNS):
            with self.subTest(kind=kind.__name__, column=column):
                self.assertEqual(trial.counts[kind, column], CLIENTS if loses_struck and column == "lost struck" else 0)
        wait_for(lambda: not trial.lists_that_stay(), "the lists to end with their sessions")

    def test_a_dead_server(self):
        self.play(Dead, loses_struck=True)

    def test_an_empty_restart(self):
        self.play(EmptyRestart, loses_struck=True)

    def test_a_restart_with_its_data(self):
        self.play(Restart)

    def test_a_hang_of_less_than_half_the_ttl(self):
        self.play(Hang)

    def test_a_failover(self):
        self.play(Failover)

    def test_a_resharding(self):
        self.play(Resharding)


if __name__ == "__main__":
    unittest.main(verbosity=2)
