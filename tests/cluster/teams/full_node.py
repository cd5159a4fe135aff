"""One team leaks each thing that it can create, until a node with the planned memory is short. No limit is set. The
node lives, it names that team, and all locks of a small team succeed meanwhile."""
import itertools
import resource
import threading
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor

from cluster.store.memory_plan import PLANNED_MIB
from cluster.teams.leaking import HOUR_MS, Leaking, Pipeline
from rig.calls import lock_pb2

BATCH = 1000
CALLS_PER_CONNECTION = 15000
CLIENT = "c" * 128
SHORT_FOR_S = 5  # a snapshot frees the memory of the log, so the first shortages end by themselves


class FullNode(Leaking):
    nodes = 1

    def setUp(self):
        self.start_teams()
        self.limit(resource.RLIMIT_DATA, PLANNED_MIB << 20)
        self.leaky = self.stub("leaky")
        self.session = self.leaky.create_session(ttl_ms=HOUR_MS)
        self.token = self.leaky.Acquire(session_id=self.session, name="leaky/held").token
        self.numbers, self.pipeline = itertools.count(), None

    def name(self, length=0):
        return f"leaky/{next(self.numbers)}/".ljust(length, "n")

    def send(self, make_calls, n=BATCH):
        if self.pipeline is None or self.pipeline.n_calls >= CALLS_PER_CONNECTION or not self.pipeline.is_open:
            self.pipeline = Pipeline(self.connect("leaky"), self.session)
            self.addCleanup(self.pipeline.close)
        self.pipeline.send([call for _ in range(n) for call in make_calls()])

    def in_threads(self, connect, n):
        with ThreadPoolExecutor(20) as pool:
            for future in [pool.submit(connect) for _ in range(n)]:
                future.result()

    def acquire(self, **fields):
        return "Acquire", lock_pb2.AcquireRequest(**fields)

    def leak_until_short(self, leak):
        has_ended = threading.Event()

        def use_small_team():
            while not has_ended.wait(0.1):
                self.take_small_locks()

        with ThreadPoolExecutor() as pool:
            small = pool.submit(use_small_team)
            try:
                last_room, operator = time.monotonic(), self.stub("ops")
                while time.monotonic() < last_room + SHORT_FOR_S and not small.done():
                    leak()
                    if not {team.identity: team for team in operator.ListTeams(timeout=60).teams}["leaky"].shortages:
                        last_room = time.monotonic()
            finally:
                has_ended.set()
            small.result()
        self.take_small_locks()
        self.assertEqual(self.team("small")["shortages"], [])
        self.assertNotEqual(self.json("status", code=None)["verdict"]["level"], "critical")
        self.leaky.KeepAlive(session_id=self.session)
        self.leaky.Release(session_id=self.session, name="leaky/held", token=self.token)

    def fill_record(self) -> None:
        """With lost locks, because these never count as a flood. Ends when the first one has had to make room."""
        operator = self.stub("ops")
        for turn in itertools.count():
            session = operator.create_session(ttl_ms=HOUR_MS, client=CLIENT)
            for at in range(0, 4096, 64):
                operator.Acquire(session_id=session, value="v" * 1024,
                                 locks=[{"name": f"past/{turn}/{at + i}/".ljust(400, "n")} for i in range(64)])
            operator.EndSession(session_id=session, reason="r" * 200)
            if turn and not operator.ListRecord(name="past/0/5/".ljust(400, "n"), only_lost=True).events:
                return

    def test_leases_and_connections_with_a_full_record(self) -> None:
        def leak() -> None:
            self.send(lambda: [self.acquire(name=self.name(200), lease_ms=HOUR_MS, client=CLIENT)])
            self.in_threads(lambda: self.leak_idle(1), 20)
        self.fill_record()
        self.leak_until_short(leak)

    def test_connections(self):
        self.leak_until_short(lambda: self.in_threads(lambda: self.leak_idle(1), 200))
        self.in_threads(lambda: self.leak_idle(1), 3000)
        self.take_small_locks()
        self.assertGreater(self.team("leaky")["connections"], 4000)

    def test_connections_with_sessions(self):
        self.leak_until_short(lambda: self.in_threads(lambda: self.connect("leaky").open_session(), 200))
        self.assertIn('team "leaky"', self.refused_teams()[0])

    def test_sessions(self):
        request = lock_pb2.CreateSessionRequest(options={"client": CLIENT, "ttl_ms": HOUR_MS})
        self.leak_until_short(lambda: self.send(lambda: [("CreateSession", request)]))

    def test_holds(self):
        self.leak_until_short(lambda: self.send(lambda: [self.acquire(
            session_id=self.session, locks=[{"name": self.name(400)} for _ in range(16)])], n=200))

    def test_values(self):
        self.leak_until_short(lambda: self.send(lambda: [self.acquire(
            session_id=self.session, name=self.name(), value="v" * 1024)]))

    def test_waits(self):
        self.leaky.Acquire(name="leaky/busy", lease_ms=HOUR_MS)
        self.leak_until_short(lambda: self.send(lambda: [self.acquire(
            session_id=self.session, name="leaky/busy", wait_ms=HOUR_MS)]))

    def test_leases(self):
        self.leak_until_short(lambda: self.send(lambda: [self.acquire(
            name=self.name(200), lease_ms=HOUR_MS, client=CLIENT)]))

    def test_ended_leases(self):
        def take_and_release():
            lease_id = uuid.uuid4().hex
            return [self.acquire(name=self.name(), lease_ms=HOUR_MS, client=CLIENT, lease_id=lease_id),
                    ("ReleaseLease", lock_pb2.ReleaseLeaseRequest(lease_id=lease_id))]
        self.leak_until_short(lambda: self.send(take_and_release))
        self.assertLess(self.team("leaky")["uses"]["holds"]["used"], BATCH)

    def test_watches(self):
        self.leak_until_short(lambda: self.send(lambda: [("Watch", lock_pb2.WatchRequest(name=self.name(500)))]))


if __name__ == "__main__":
    unittest.main()
