"""Sets, leases, values and newest-only, while a cluster of the last release is upgraded under load."""
import collections
import concurrent.futures
import threading
import unittest
import uuid

import grpc

from rig import DAEMON, PATIENCE, Process, wait_for
from rig.sessions import Session, contending_clients
from rolling_upgrade import make_leader, released_bed, restart

HOUR_MS = 3600000
OPTIONS = {"set": {}, "lease": {"lease_ms": HOUR_MS}, "value": {"value": "v"}, "newest": {"newest_only": True},
           "min-hold": {"min_hold_ms": HOUR_MS}}


def ask(stub, session, option):
    """In the form that lock.proto recommends. Returns the name and the token."""
    name = f"new/{uuid.uuid4()}"
    locks = [{"name": name}, {"name": f"{name}/2"}][:2 if option == "set" else 1]
    return name, stub.Acquire(session_id="" if option == "lease" else session.id, locks=locks, **OPTIONS[option]).token


class UpgradeKinds(unittest.TestCase):
    def setUp(self):
        self.grants = []

    def keep_asking(self, bed, session, stopping):
        grants, errors = self.grants, collections.Counter()
        while not stopping.wait(0.1):
            for i in bed.nodes:
                for option in OPTIONS:
                    try:
                        grants.append((option, *ask(bed.lock(i), session, option)))
                    except grpc.RpcError as error:
                        errors[error.code().name] += 1
        return grants, errors

    def check_grant(self, session, option, name, token):
        def describe(name):
            return session.retry(lambda stub: stub.Describe(name=name))

        holder, = describe(f"{name}/2" if option == "set" else name).holders
        self.assertEqual((holder.token, holder.is_lease, holder.value == "v"),
                         (token, option == "lease", option == "value"))
        if option == "min-hold":
            session.release(name, token)
            self.assertGreater(describe(name).lock_delay_left_ms, HOUR_MS / 2)

    def test_all_kinds_are_granted_and_kept_during_an_upgrade(self):
        bed = self.enterContext(released_bed())
        old, session, stopping = bed.programs[1], Session(bed, ttl_ms=600000), threading.Event()
        self.addCleanup(session.crash)
        asking = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(
            self.keep_asking, bed, session, stopping)
        self.addCleanup(stopping.set)
        with contending_clients(bed) as history:
            for i, program in (1, DAEMON), (2, DAEMON), (2, old), (2, DAEMON), (3, DAEMON):
                restart(bed, i, program)
                for leader in 3, 1:
                    make_leader(bed, leader)
                    goal = len(self.grants) + len(bed.nodes) * len(OPTIONS)
                    wait_for(lambda: len(self.grants) > goal, "grants of all kinds")
            stopping.set()
        grants, errors = asking.result()
        print(f"{history.check()} plain grants; with options: {len(grants)} grants, {dict(errors)}")
        self.assertLessEqual(set(errors), {"UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"})
        self.assertEqual({option for option, *_ in grants}, set(OPTIONS))
        bed.converged()
        for grant in grants:
            self.check_grant(session, *grant)

    def test_permits_and_waiting_leases_are_kept_during_an_upgrade(self):
        """The tool of the release waits for a lease of three permits, and then for a lease of one."""
        def describe():
            return session.retry(lambda stub: stub.Describe(name="gpu"))

        def queue(client, *options):
            waiter = self.enterContext(Process(
                tool, "acquire", "gpu", "--limit=4", "--wait=10m", "--timeout=60s", "--lease=1h", *options,
                f"--client-name={client}", f"--hold-session={bed.dir}/{client}", env=bed.environment()))
            wait_for(lambda: client in [one.client for one in describe().waiters], f"the wait of {client}")
            return waiter

        bed = self.enterContext(released_bed())
        tool, session = bed.programs[1].removesuffix("d"), Session(bed, ttl_ms=600000)
        self.addCleanup(session.crash)
        wait_for(lambda: "take" in session.retry(lambda stub: stub.GetFeatures()).features, "the feature")
        held = session.acquire("gpu", mode="COUNTED", limit=4, take=4)
        waiters = queue("first", "--take=3"), queue("second")
        with contending_clients(bed) as history:
            for i in bed.nodes:
                restart(bed, i, DAEMON)
                make_leader(bed, i)
        print(f"{history.check()} plain grants")
        bed.converged()
        self.assertEqual([(holder.token, holder.take) for holder in describe().holders], [(held.token, 4)])
        session.release("gpu", held.token)
        self.assertEqual([waiter.wait(PATIENCE) for waiter in waiters], [0, 0])
        self.assertEqual([(holder.client, holder.slot, holder.take) for holder in describe().holders],
                         [("first", 0, 3), ("second", 3, 1)])

    def test_mixed_limits_and_releases_by_token_work_during_an_upgrade(self):
        """Under each leader, a holder with a smaller limit comes, and is released by its token."""
        def describe():
            return session.retry(lambda stub: stub.Describe(name="gpu"))

        bed = self.enterContext(released_bed())
        session = Session(bed, ttl_ms=600000)
        self.addCleanup(session.crash)
        wait_for(lambda: "mixed_limits" in session.retry(lambda stub: stub.GetFeatures()).features, "the feature")
        held = [(session.acquire("gpu", mode="COUNTED", limit=limit).token, limit) for limit in (8, 5)]
        with contending_clients(bed):
            for i in bed.nodes:
                restart(bed, i, DAEMON)
                for leader in 3, 1:
                    token = session.acquire("gpu", mode="COUNTED", limit=3).token
                    make_leader(bed, leader)
                    self.assertEqual(describe().limit, 3)
                    session.retry(lambda stub: stub.Release(name="gpu", token=token))
                    self.assertEqual(describe().limit, 5)
        bed.converged()
        self.assertEqual([(holder.token, holder.limit) for holder in describe().holders], held)


if __name__ == "__main__":
    unittest.main(verbosity=2)
