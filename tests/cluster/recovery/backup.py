"""Backups of a running cluster, and new clusters from them: tokens only rise, sessions are gone, damage is refused."""
import fcntl
import json
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
import threading
import unittest

from rig import DAEMON, TOOL, Bed, run, tool
from rig.calls import error_of
from rig.sessions import Session

KEPT = tempfile.mkdtemp(prefix="fl-backups-")
unittest.addModuleCleanup(shutil.rmtree, KEPT)


def backup(bed, name="backup"):
    path = os.path.join(KEPT, f"{os.path.basename(bed.dir)}-{name}")
    told = json.loads(bed.tool("backup", path, "--json", "--endpoints", bed.endpoints()).stdout)
    assert told["bytes"] == os.path.getsize(path)
    return path, told


def restore(bed, path, *more):
    """Into node 1 of a bed that has not begun."""
    return tool("restore", path, "--node-id", "1", "--dir", os.path.join(bed.nodes[1].dir, "data"), "--cluster",
                "bed", "--peer", f"1={bed.peer(1)}", "--old-ttl", "0", *more, code=None)


class Restored:
    """A new cluster from a backup: one node, then two more that join it."""

    def __init__(self, path, nodes=1, *more):
        self.bed = Bed(nodes=1)
        try:
            done = restore(self.bed, path, *more)
            assert done.returncode == 0, done.stderr
            self.bed.start(1)
            self.bed.leader()
            for _ in range(nodes - 1):
                i = self.bed.new_node()
                self.bed.start(i)
                self.bed.tool("node", "add", f"{i}=127.0.0.1:{self.bed.peer_ports[i]}", "--endpoints",
                              self.bed.endpoints([1]))
        except BaseException:
            self.bed.__exit__()
            raise

    def __enter__(self):
        return self.bed

    def __exit__(self, *_):
        self.bed.__exit__()


class Backups(unittest.TestCase):
    def test_tokens_rise_over_a_restore_and_sessions_are_gone(self):
        handed_out = {}
        with Bed(nodes=3) as bed:
            session = Session(bed, ttl_ms=60000)
            handed_out["held"] = session.acquire("held").token
            idle = session.acquire("idle").token
            session.release("idle", idle)
            path, told = backup(bed)
            self.assertGreaterEqual(told["token"], idle)
            for _ in range(500):  # after the backup; the store that they protect has seen them
                handed_out["idle"] = session.acquire("idle").token
                session.release("idle", handed_out["idle"])
            handed_out["born/later"] = session.acquire("born/later").token
            old_session = session.id
            session.crash()
        for attempt in range(2):  # a cluster that was restored is lost, too, and the same backup is used again
            with Restored(path, nodes=3) as bed:
                self.assertEqual(error_of(lambda: bed.lock(1).KeepAlive(session_id=old_session))[1], "SESSION_NOT_FOUND")
                status = bed.statuses(1)[1]
                self.assertEqual((status["sessions"], status["holds"]), (0, 0))
                session = Session(bed, ids=[1, 2, 3], ttl_ms=60000)
                for name, token in list(handed_out.items()):
                    got = session.acquire(name)
                    self.assertTrue(got.granted, name)
                    self.assertGreater(got.token, max(handed_out.values()), name)
                    self.assertGreaterEqual(got.token, 1 << 40)
                    self.assertLess(got.token, 1 << 53)
                    handed_out[name] = got.token
                    session.release(name, got.token)
                bed.kill(1)
                self.assertTrue(session.acquire("after/one/died").granted)
                session.crash()

    def test_a_floor_for_tokens_can_be_given(self):
        with Bed(nodes=3) as bed:
            path, _ = backup(bed)
        with Restored(path, 1, "--min-token", str(1 << 50)) as bed:
            self.assertGreater(Session(bed).acquire("x").token, 1 << 50)
        bed = Bed(nodes=1)
        done = restore(bed, path, "--min-token", str((1 << 53) - 1))
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("nothing was changed", done.stderr)
        bed.__exit__()

    def test_a_check_says_what_the_backup_holds(self):
        with Bed(nodes=1) as bed:
            stub = bed.lock(1)
            for own in "a", "b":
                session = stub.create_session(600000, own)
                for name in own, "common":
                    stub.Acquire(session_id=session, name=name, mode="SHARED")
            path, _ = backup(bed)
        self.assertIn(", 2 sessions, 3 names, 4 holds,", run(DAEMON, "--check-backup", path).stdout)

    def test_a_restored_node_logs_the_new_id(self):
        with Bed(nodes=1) as bed:
            path, _ = backup(bed)
        with Restored(path) as bed:
            self.assertIn(f"of cluster {bed.lock(1).GetPlacement().cluster_id}", bed.log(1))

    def test_a_cluster_of_several_grants_nothing_until_it_has_replaced_the_lost_one(self):
        table = "version 0\ncoordinator {0}\ncluster a {1}\ncluster b {2}\nprefix * a\nprefix b/ b\n"
        for lost, other in (("b", "a"), ("a", "b")):  # `a` is the coordinator
            with self.subTest(lost=lost), Bed(nodes=1) as a, Bed(nodes=1) as b:
                beds, name = {"a": a, "b": b}, {"a": "x", "b": "b/x"}[lost]
                tool("placement", "apply", "-", input=table.format("a", a.endpoints(), b.endpoints()))
                before = Session(beds[lost])
                token = before.acquire(name).token
                before.crash()
                path, _ = backup(beds[lost], "placed")
                beds[lost].kill(1)
                with Restored(path) as new:
                    session = Session(new)
                    self.assertEqual(error_of(lambda: session.acquire(name))[1], "WRONG_HOME")
                    beds[other].tool("placement", "replace", lost, new.endpoints(), "--old-ttl", "0", "--endpoints", beds[other].endpoints())
                    got = session.acquire(name)
                    self.assertGreater(got.token, token)
                    session.release(name, got.token)
                    beds[other].tool("run", name, "--endpoints", beds[other].endpoints(), "--", "true")

    def test_backups_under_load_are_whole_and_the_load_goes_on(self):
        with Bed(nodes=3, options=["--snapshot-every", "300"]) as bed:
            stopping, failures = threading.Event(), []

            def load(k):
                try:
                    session = Session(bed, ttl_ms=60000)
                    while not stopping.is_set():
                        got = session.acquire(f"load/{k}")
                        session.release(f"load/{k}", got.token)
                except Exception as error:
                    failures.append(repr(error))

            threads = [threading.Thread(target=load, args=(k,)) for k in range(4)]
            for thread in threads:
                thread.start()
            tokens = []
            for k in range(5):
                path, told = backup(bed, f"b{k}")
                tokens.append(told["token"])
                check = run(DAEMON, "--check-backup", path, code=None)
                self.assertEqual(check.returncode, 0, check.stderr)
                self.assertIn("is valid", check.stdout)
            stopping.set()
            for thread in threads:
                thread.join()
            self.assertEqual(failures, [])
            self.assertEqual(tokens, sorted(tokens))

    def test_damage_is_refused_before_anything_changes(self):
        rng = random.Random(7)
        with Bed(nodes=3) as bed:
            session = Session(bed, ttl_ms=60000)
            for k in range(20):
                session.acquire(f"n/{k}")
            path, _ = backup(bed)
            session.crash()
            with open(path, "rb") as file:
                whole = file.read()
            bed.kill(*bed.nodes)
            target = Bed(nodes=1)
            broken = os.path.join(bed.dir, "broken")
            cases = [whole[:n] for n in (0, 7, 127, 128, 140, len(whole) // 2, len(whole) - 1)] + [whole + b"\0"]
            for at in rng.sample(range(len(whole)), 25):
                cases.append(whole[:at] + bytes([whole[at] ^ 1 << rng.randrange(8)]) + whole[at + 1:])
            for k, content in enumerate(cases):
                with open(broken, "wb") as file:
                    file.write(content)
                done = restore(target, broken)
                self.assertEqual(done.returncode, 1, k)
                self.assertRegex(done.stderr, "offset|truncated|later release")
                self.assertEqual(os.listdir(target.nodes[1].dir), [])
            self.assertEqual(restore(target, path).returncode, 0)
            again = restore(target, path)
            self.assertEqual(again.returncode, 1)
            self.assertIn("nothing was changed", again.stderr)
            target.__exit__()

    def test_no_second_cluster_beside_a_living_one(self):
        with Bed(nodes=3) as bed:
            target = Bed(nodes=1)
            path, _ = backup(bed)
            old = ("--peer", f"2=127.0.0.1:{bed.peer_ports[2]}")
            done = restore(target, path, *old)
            self.assertEqual(done.returncode, 1)
            self.assertIn("has a leader", done.stderr)
            self.assertEqual(os.listdir(target.nodes[1].dir), [])
            bed.kill(1, 3)  # or they are only out of reach
            self.assertIn("Stop all its nodes", restore(target, path, *old).stderr)
            bed.kill(2)
            self.assertEqual(restore(target, path, *old).returncode, 0)
            target.__exit__()

    def test_a_second_backup_leaves_the_file_of_the_first_alone(self):
        with Bed(nodes=1) as bed:
            path = pathlib.Path(bed.dir, "a.flb")
            unfinished = path.with_name(path.name + ".part")
            unfinished.write_bytes(b"FLBACKUP".ljust(100_000, b"x"))
            with unfinished.open() as first:
                fcntl.flock(first, fcntl.LOCK_EX)
                done = bed.tool("backup", path, "--endpoints", bed.endpoints(), check=False)
            self.assertIn("another backup is writing", done.stderr)
            self.assertEqual((unfinished.stat().st_size, path.exists()), (100_000, False))
            bed.tool("backup", path, "--endpoints", bed.endpoints())
            run(DAEMON, "--check-backup", path)

    def test_a_backup_names_the_end_of_the_node_that_sends_it(self):
        with Bed(nodes=3) as bed:
            stub = bed.lock(bed.leader())
            for i in range(400):  # more than one piece of 256 KiB
                stub.Acquire(name=f"lease/{i}", lease_ms=600_000, value="v" * 1000)
            with subprocess.Popen([TOOL, "backup", "-", "--timeout", "2s", "--endpoints", bed.endpoints()],
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE) as backup:
                backup.stdout.read(1)
                bed.kill(bed.leader())
                _, errors = backup.communicate()
            self.assertIn(b"the node that was sending the backup", errors)
            self.assertEqual(backup.returncode, 69)

    def test_a_file_that_cannot_be_written_is_told(self):
        with Bed(nodes=3) as bed:
            done = bed.tool("backup", os.path.join(bed.dir, "no", "such", "dir"), "--endpoints", bed.endpoints(),
                            check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("cannot write", done.stderr)
            device = bed.tool("backup", bed.dir, "--endpoints", bed.endpoints(), check=False)
            self.assertNotEqual(device.returncode, 0)
            self.assertIn("directory", device.stderr)
            stub = bed.lock(bed.leader())
            begun = stub.BeginBackup()
            code, reason, field = error_of(lambda: stub.ReadBackup(backup_id=begun.backup_id + 7, node_id=begun.node_id))
            self.assertEqual((reason, field), ("BAD_ARGUMENT", "backup_id"))
            first = stub.ReadBackup(backup_id=begun.backup_id, node_id=begun.node_id).data
            self.assertEqual(stub.ReadBackup(backup_id=begun.backup_id, node_id=begun.node_id).data, first)
            self.assertTrue(first.startswith(b"FLBACKUP"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
