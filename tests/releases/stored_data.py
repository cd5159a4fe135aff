"""What the programs of each release stored opens, whole (stored.py)."""
import errno
import os
import socket
import unittest

import released
import stored
from stored import run

from rig import DAEMON, TOOL, Dev, wait_for
from rig.calls import Stub, error_of


def setUpModule():
    """The stored addresses are fixed, so runs on one machine take turns."""
    def take_turn():
        code = 0
        try:
            turn.bind("\0fencelock-stored-addresses")
        except OSError as error:
            code = error.errno
        return code != errno.EADDRINUSE

    turn = socket.socket(socket.AF_UNIX)
    unittest.addModuleCleanup(turn.close)
    wait_for(take_turn, "another run of this test to end", 240)


class StoredData(unittest.TestCase):
    maxDiff = None

    def succeed(self, *command):
        done = run(*command)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def assert_whole(self, stub, facts):
        locks, sessions = facts["state"]["locks"], facts["state"]["sessions"]
        self.assertEqual(stored.observe(stub, locks), facts["state"])
        if "kinds" in facts:
            self.assertEqual(stored.observe_kinds(stub, locks), facts["kinds"])
        self.assertGreater(stored.next_token(stub), facts["token"])
        self.assertEqual(error_of(lambda: stored.next_token(stub, "forbidden"))[0].name, "UNAUTHENTICATED")
        for part in "snapshot", "tail":
            session, name = sessions[f"{part}/a"]["id"], f"{part}/exclusive"
            self.assertTrue(locks[f"{part}/delayed"]["is_delayed"])
            # Repeated requests find their hold, or are not granted a second time.
            token = stub.Acquire(session_id=session, name=name, request_id=1).token
            self.assertEqual(locks[name]["holders"], [f"{part}/a EXCLUSIVE {token}"])
            error_of(lambda: stub.Acquire(session_id=session, name=f"{part}/released", request_id=2))
            self.assertFalse(stub.Describe(name=f"{part}/released").held)
            stub.Release(session_id=session, name=name, token=token)
            holder, = stub.Describe(name=name).holders
            self.assertEqual(holder.client, f"{part}/writer")
            self.assertGreater(holder.token, facts["token"])
        if "kinds" in facts:
            for part in "snapshot", "tail":
                self.assert_leases_work(stub, facts, part)
                self.assert_kinds_work(stub, facts, part)

    def assert_leases_work(self, stub, facts, part):
        lease, leased_set, ended = (stored.lease_id(f"{part}/{name}")
                                    for name in ("lease", "leased-set", "ended-lease"))
        left = stub.ExtendLease(lease_id=lease)
        self.assertEqual(facts["kinds"][f"{part}/lease"], [f"lease {left.token} 'frozen'"])
        self.assertEqual(stub.Describe(name=f"{part}/lease").holders[0].value, "frozen")
        self.assertGreater(left.lease_ms, 2 * stored.HOUR_MS, "the extension is lost")
        self.assertEqual([lock.name for lock in stub.ExtendLease(lease_id=leased_set).locks],
                         [f"{part}/leased-set/a", f"{part}/leased-set/b"])
        stub.ReleaseLease(lease_id=leased_set)
        self.assertFalse(stub.Describe(name=f"{part}/leased-set/b").held)
        self.assertEqual(error_of(lambda: stub.ExtendLease(lease_id=ended))[1], "LEASE_NOT_FOUND")

    def assert_kinds_work(self, stub, facts, part):
        def describe(name):
            return stub.Describe(name=f"{part}/{name}")

        a, b = (facts["state"]["sessions"][f"{part}/{client}"]["id"] for client in "ab")
        self.assertEqual(stub.Acquire(session_id=b, name=f"{part}/slots", mode="COUNTED", limit=4).slot, 0)
        self.assertEqual([holder.slot for holder in describe("slots").holders], [1, 2, 0])
        self.assertFalse(stub.Acquire(session_id=b, name=f"{part}/min-hold").granted)
        # One release ends a whole set, and the waiting set gets the name that it had reserved.
        stub.Release(session_id=a, name=f"{part}/set/c", token=describe("set/c").holders[0].token)
        self.assertEqual([[holder.client for holder in describe(f"set/{name}").holders] for name in "abc"],
                         [[f"{part}/set"], [f"{part}/set"], []])
        self.assertEqual([waiter.client for waiter in describe("newest").waiters],
                         [f"{part}/patient", f"{part}/newest"])
        stub.Acquire(session_id=b, name=f"{part}/newest", newest_only=True, wait_ms=1)
        self.assertEqual([waiter.client for waiter in describe("newest").waiters], [f"{part}/patient"])

    def open_converted(self, commit):
        with stored.stopped_bed(2) as bed:
            facts = stored.unpack(commit, f"{bed.dir}/old")
            self.succeed(TOOL, "convert", *(f"{bed.dir}/old/{i}/data" for i in (1, 2, 3)), *stored.as_first_node(bed))
            bed.start(1)
            self.assert_whole(bed.lock(bed.leader()), facts)
            bed.start(2)
            bed.tool("node", "add", f"2=127.0.0.1:{bed.peer_ports[2]}", ids=[1])
            self.assertGreater(stored.next_token(bed.lock(2)), facts["token"] + 2**40)

    def open_directly(self, commit):
        with stored.stopped_bed(4) as bed:
            facts = stored.unpack(commit, bed.dir)
            stored.use_stored_addresses(bed, commit)
            for i in 2, 3, 4:
                bed.start(i)
            self.assert_whole(bed.lock(bed.leader()), facts)
            with Dev(3, f"{bed.dir}/dev") as dev:
                self.assertGreater(stored.next_token(Stub(dev.nodes[1]["grpc"])), facts["dev_token"])

    def test_directories_open(self):
        for commit in released.commits():
            with self.subTest(release=commit):
                (self.open_converted if commit == stored.CONVERTED else self.open_directly)(commit)

    def test_a_log_without_a_snapshot_opens(self):
        for commit in released.commits(since=released.KINDS_SINCE):
            with self.subTest(release=commit), stored.stopped_bed(1) as bed:
                facts = stored.unpack(commit, f"{bed.dir}/old")
                os.rename(f"{bed.dir}/old/no-snapshot", stored.data(bed, 1))
                stored.use_stored_addresses(bed, commit)
                bed.start(1)
                self.assert_whole(bed.lock(bed.leader()), facts["no_snapshot"])

    def test_backups_restore(self):
        for commit in released.commits():
            with self.subTest(release=commit), stored.stopped_bed(1) as bed:
                facts = stored.unpack(commit, f"{bed.dir}/old")
                self.assertIn("is valid", self.succeed(DAEMON, "--check-backup", f"{bed.dir}/old/backup.flb"))
                self.succeed(TOOL, "restore", f"{bed.dir}/old/backup.flb", "--old-ttl=0", *stored.as_first_node(bed))
                bed.start(1)
                stub = bed.lock(bed.leader())
                names = [f"snapshot/{name}" for name in ("exclusive", "shared", "counted", "delayed")]
                delayed = {"limit": 0, "is_delayed": True, "holders": [], "waiters": []}
                locks = {**dict.fromkeys(names, delayed), "snapshot/counted": {**delayed, "limit": 2}}
                leases = {client: session for client, session in facts["state"]["sessions"].items()
                          if client in ("snapshot/lease", "snapshot/leased-set")}
                self.assertEqual(stored.observe(stub, names), {"locks": locks, "sessions": leases})
                self.assertGreater(stored.next_token(stub, "snapshot/next"), max(facts["token"], 2**40))
                self.assertEqual(error_of(lambda: stored.next_token(stub, "forbidden"))[0].name, "UNAUTHENTICATED")
                if "kinds" in facts:
                    self.assert_leases_work(stub, facts, "snapshot")
                    self.assertFalse(stub.Acquire(session_id=stub.create_session(), name="snapshot/min-hold").granted)


if __name__ == "__main__":
    unittest.main()
