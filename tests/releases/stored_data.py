"""What the programs of each release stored opens, whole (stored.py)."""
import contextlib
import errno
import os
import socket
import unittest

import released
import stored
from stored import run

from rig import DAEMON, PATIENCE, TOOL, Bed, Dev, wait_for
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
        # First, since a waiting lease keeps its place only for 10 s without a call.
        resumed = {(part, client): stub.future("Acquire", None, resume=True, **stored.waiting_lease(part, client))
                   for part in ("snapshot", "tail") for client in ("attached", "detached") if "permits" in facts}
        self.assertEqual(stored.observe(stub, locks), facts["state"])
        if "limits" in facts:
            self.assertEqual(stored.observe_limits(stub, locks), facts["limits"])
        if "permits" in facts:
            self.assertEqual(stored.observe_permits(stub, locks), facts["permits"])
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
        if "permits" in facts:
            for part in "snapshot", "tail":
                self.assert_permits_work(stub, facts, part)
                self.assert_leases_kept_their_places(stub, facts, part, resumed)
        if "limits" in facts:
            for part in "snapshot", "tail":
                self.assert_limits_work(stub, facts, part)
                self.assert_releases_by_token_stay(stub, part)
        if "has_returns" in facts:
            for part in "snapshot", "tail":
                self.assert_only_the_used_lease_left_a_minimum_hold(stub, part)
        if "losses" in facts:  # only the former leader has those that a client gave up
            wait_for(lambda: not stub.ListLosses(timeout=PATIENCE).missing_nodes, "the links to all nodes")
            self.assertEqual(stored.observe_losses(stub), facts["losses"])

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
        # From level 3, the newest waiter has the place of the one that it superseded.
        order = ("newest", "patient") if "permits" in facts else ("patient", "newest")
        self.assertEqual([waiter.client for waiter in describe("newest").waiters], [f"{part}/{who}" for who in order])
        stub.Acquire(session_id=b, name=f"{part}/newest", newest_only=True, wait_ms=1)
        self.assertEqual([waiter.client for waiter in describe("newest").waiters], [f"{part}/patient"])

    def assert_permits_work(self, stub, facts, part):
        name = f"{part}/permits"
        self.assertEqual(facts["permits"][name],
                         [f"{part}/a has 1: [1]", f"{part}/b has 3: [0, 2, 3]", f"{part}/leased-permits has 2: [6, 7]",
                          f"{part}/a has 2: [4, 5]", f"{part}/greedy waits for 4"])
        stub.Release(session_id=facts["state"]["sessions"][f"{part}/b"]["id"], name=name,
                     token=stub.Describe(name=name).holders[1].token)
        self.assertIn(f"{part}/greedy has 4: [0, 2, 3, 8]", stored.observe_permits(stub, [name])[name])
        self.assert_leased_permits_work(stub, part)

    def assert_leased_permits_work(self, stub, part):
        locks = stub.ExtendLease(lease_id=stored.lease_id(f"{part}/leased-permits")).locks
        self.assertEqual([(lock.name, stored.slots_of(lock)) for lock in locks],
                         [(f"{part}/permits", [6, 7]), (f"{part}/permits-too", [])])

    def assert_leases_kept_their_places(self, stub, facts, part, resumed):
        name = f"{part}/queue"
        stub.Release(session_id=facts["state"]["sessions"][f"{part}/a"]["id"], name=name,
                     token=stub.Describe(name=name).holders[0].token)
        for client in "attached", "detached":
            lease = resumed[part, client].result(PATIENCE)
            self.assertGreater(lease.token, facts["token"])
            stub.ReleaseLease(lease_id=lease.lease_id)
        self.assertEqual([holder.client for holder in stub.Describe(name=name).holders], [f"{part}/last"])

    def assert_limits_work(self, stub, facts, part):
        name = f"{part}/resized"
        limits = {"a": 4, "leased-limit": 6, "smaller": 3, "larger": 8}
        self.assertCountEqual(facts["limits"][name],
                              [f"{part}/a of 5", *(f"{part}/{client} of {limit}" for client, limit in limits.items())])
        # The smallest limit is in force: first the limit of the new holder, and then the limit of the minimum hold.
        for leaving, granted, limit in (0, "smaller", 3), (1, "larger", 5):
            stub.Release(name=name, token=stub.Describe(name=name).holders[leaving].token)
            pool = stub.Describe(name=name)
            self.assertEqual([holder.client for holder in pool.holders], [f"{part}/leased-limit", f"{part}/{granted}"])
            self.assertEqual(pool.limit, limit)

    def assert_releases_by_token_stay(self, stub, part):
        holders = [stub.Describe(name=f"{part}/by-{how}").holders for how in ("token", "owner", "stranger")]
        self.assertEqual([[holder.client for holder in lock] for lock in holders],
                         [[f"{part}/heir"], [], [f"{part}/payer"]])

    def assert_only_the_used_lease_left_a_minimum_hold(self, stub, part):
        session = stub.create_session()
        self.assertFalse(stub.Acquire(session_id=session, name=f"{part}/used-lease").granted)
        self.assertTrue(stub.Acquire(session_id=session, name=f"{part}/unused-lease").granted)

    def assert_fast_sessions_work(self, bed, redis, facts):
        def acquire(session, part, **more):
            return stub.Acquire(session_id=session, name=f"{part}/fast", tier="FAST", **more)

        leader = bed.leader()
        stub, sessions = bed.lock(leader), facts["state"]["sessions"]
        bed.fast_tier(leader)
        self.assertIn(redis.address, stub.Status().nodes[0].redis)
        for part, token in facts["fast_tokens"].items():
            session = sessions[f"{part}/fast"]["id"]
            stub.KeepAlive(session_id=session)
            self.assertEqual(acquire(session, part, request_id=1).fast_token, token)
            self.assertFalse(acquire(sessions[f"{part}/b"]["id"], part).granted)
            # Only the stored mark of the session tells another gateway that its list of locks is missing.
            redis("DEL", f"fencelock:session:{session}")
            other = next(i for i in bed.alive() if i != leader)
            bed.fast_tier(other)
            self.assertEqual(error_of(lambda: bed.lock(other).KeepAlive(session_id=session))[1], "FAST_LOCK_LOST")

    def reason_for(self, bed, team, kind):
        """Why a lease on the team's own name is refused with this secret, or None."""
        with contextlib.closing(Stub(bed.endpoints(), stored.secret_of(team, kind))) as stub:
            return error_of(lambda: stub.ReleaseLease(
                lease_id=stub.Acquire(name=f"{team}/{kind}", lease_ms=stored.HOUR_MS).lease_id))[1]

    def assert_team_works(self, bed, team):
        self.assertEqual([self.reason_for(bed, team, kind) for kind in ("current", "expiring", "expired")],
                         [None, None, "CREDENTIAL_EXPIRED"])
        with contextlib.closing(Stub(bed.endpoints(), stored.secret_of(team))) as stub:
            session = stub.create_session()
            reasons = [error_of(lambda name=name: stub.Acquire(session_id=session, name=name))[1]
                       for name in ("foreign/1", f"{team}/1", f"{team}/2", f"{team}/3")]
        self.assertEqual(reasons, ["PERMISSION_DENIED", None, None, "OVER_QUOTA"])

    def assert_closed(self, bed):
        """The stored rules allow anonymous clients much, but there is no document."""
        wait_for(lambda: "access apply" in bed.tool("ls", "--timeout=200ms", code=69).stderr, "the rules")
        bed.nodes[1].process.await_log("warn n1 gateway: this process admits no client")
        with contextlib.closing(Stub(bed.endpoints(), stored.SECRET)) as payments:
            for stub in bed.lock(1), payments:
                self.assertEqual(error_of(stub.create_session)[1], "NODE_STARTING")

    def open_converted(self, commit):
        with stored.stopped_bed(2) as bed:
            facts = stored.unpack(commit, f"{bed.dir}/old")
            self.succeed(TOOL, "convert", *(f"{bed.dir}/old/{i}/data" for i in (1, 2, 3)), *stored.as_first_node(bed))
            bed.start(1)
            stored.give_document(bed)
            self.assert_whole(bed.lock(bed.leader()), facts)
            bed.start(2)
            bed.tool("node", "add", f"2=127.0.0.1:{bed.peer_ports[2]}", ids=[1])
            self.assertGreater(stored.next_token(bed.lock(2)), facts["token"] + 2**40)

    def open_directly(self, commit):
        with stored.stopped_bed(4) as bed:
            facts = stored.unpack(commit, bed.dir)
            stored.use_stored_addresses(bed, commit)
            with stored.redis_of(commit, bed, facts.get("redis")) as redis:
                for i in 2, 3, 4:
                    bed.start(i)
                stored.give_document(bed)
                self.assert_whole(bed.lock(bed.leader()), facts)
                if redis:
                    self.assert_fast_sessions_work(bed, redis, facts)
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
                self.assert_closed(bed)
                stored.give_document(bed)
                self.assert_whole(bed.lock(bed.leader()), facts["no_snapshot"])

    def test_a_directory_with_an_access_document_opens(self):
        for commit in released.commits(since=released.DOCUMENT_SINCE):
            with self.subTest(release=commit), contextlib.ExitStack() as stack:
                bed = stack.push(Bed(1, options=["--rules=cluster"]))
                facts = stored.unpack(commit, f"{bed.dir}/old")["document"]
                os.rename(f"{bed.dir}/old/document", stored.data(bed, 1))
                stored.use_stored_addresses(bed, commit)
                bed.start(1)
                self.assert_whole(bed.lock(bed.leader()), facts)
                self.assertEqual(bed.lock(1).GetFeatures().format_level, 7)
                self.assertEqual(stored.show_document(bed), facts["text"])
                for team in "snapshot-team", "tail-team":
                    self.assert_team_works(bed, team)
                self.assertEqual(self.reason_for(bed, "snapshot-team", "removed"), "CREDENTIAL_UNKNOWN")

    def test_a_backup_with_an_access_document_restores(self):
        for commit in released.commits(since=released.DOCUMENT_SINCE):
            with self.subTest(release=commit), contextlib.ExitStack() as stack:
                bed = stack.push(Bed(1, options=["--rules=cluster"]))
                facts = stored.unpack(commit, f"{bed.dir}/old")["document"]
                self.succeed(TOOL, "restore", f"{bed.dir}/old/document.flb", "--old-ttl=0", "--access=backup",
                             *stored.as_first_node(bed))
                bed.start(1)
                self.assert_leases_work(bed.lock(bed.leader()), facts, "snapshot")
                self.assertEqual(stored.show_document(bed), facts["text_in_backup"])
                self.assertIsNone(self.reason_for(bed, "snapshot-team", "removed"))
                self.assert_team_works(bed, "snapshot-team")

    def test_backups_restore(self):
        for commit in released.commits():
            with self.subTest(release=commit), stored.stopped_bed(1) as bed:
                facts = stored.unpack(commit, f"{bed.dir}/old")
                self.assertIn("is valid", self.succeed(DAEMON, "--check-backup", f"{bed.dir}/old/backup.flb"))
                restore = TOOL, "restore", f"{bed.dir}/old/backup.flb", "--old-ttl=0", *stored.as_first_node(bed)
                self.assertIn("has rules from a file, but no access document", run(*restore).stderr)
                self.succeed(*restore, "--access=backup")
                bed.start(1)
                self.assert_closed(bed)
                stored.give_document(bed)
                stub = bed.lock(bed.leader())
                names = [f"snapshot/{name}" for name in ("exclusive", "shared", "counted", "delayed")]
                delayed = {"limit": 0, "is_delayed": True, "holders": [], "waiters": []}
                locks = {**dict.fromkeys(names, delayed), "snapshot/counted": {**delayed, "limit": 2}}
                leases = {client: session for client, session in facts["state"]["sessions"].items()
                          if client.startswith("snapshot/lease")}
                self.assertEqual(stored.observe(stub, names), {"locks": locks, "sessions": leases})
                self.assertGreater(stored.next_token(stub, "snapshot/next"), max(facts["token"], 2**40))
                self.assertEqual(error_of(lambda: stored.next_token(stub, "forbidden"))[0].name, "UNAUTHENTICATED")
                if "kinds" in facts:
                    self.assert_leases_work(stub, facts, "snapshot")
                    self.assertFalse(stub.Acquire(session_id=stub.create_session(), name="snapshot/min-hold").granted)
                if "permits" in facts:
                    self.assert_leased_permits_work(stub, "snapshot")
                    pool = {"name": "snapshot/permits", "mode": "COUNTED", "limit": 9}
                    self.assertFalse(stub.Acquire(session_id=stub.create_session(), take=2, **pool).granted)
                if "limits" in facts:
                    pool = stub.Describe(name="snapshot/resized")
                    self.assertEqual([holder.limit for holder in pool.holders], [6])
                    self.assertCountEqual([block.limit for block in pool.blocks], [4, 5])


if __name__ == "__main__":
    unittest.main()
