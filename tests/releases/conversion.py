"""`fencelock convert` on the stored data of a5448a7 (stored.py), and what is said about data of other releases."""
import fcntl
import json
import os
import pathlib
import re
import socket
import struct
import unittest

import stored
from stored import run

from rig import DAEMON, TOOL, Dev, wait_for
from rig.calls import Stub

SEGMENT = f"log-{1:020}"
USED_BYTES = 1 << 18  # the rest of a stored segment is zero


def crc32c(data, seed=0):
    crc = seed ^ 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def read(path):
    with open(path, "rb") as file:
        return file.read(USED_BYTES)


def overwrite(path, offset, data):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(data)


def floor_of(done):
    return int(re.search(r"tokens are above (\d+)", done.stdout)[1])


class Case(unittest.TestCase):
    commit = stored.CONVERTED

    def setUp(self):
        self.bed = self.enterContext(stored.stopped_bed(1))
        self.old = pathlib.Path(self.bed.dir, "old")
        self.facts = stored.unpack(self.commit, self.old)

    def start_node(self, directory, node_id=3):
        """For a node that must refuse to start."""
        address = f"127.0.0.1:{self.bed.peer_ports[1]}"
        return run(DAEMON, "--cluster", "bed", "--node-id", str(node_id), "--dir", directory, "--bootstrap",
                   "--listen", self.bed.endpoints(), "--peer-listen", address, "--peer", f"{node_id}={address}")

    def convert(self, *nodes, options=()):
        return run(TOOL, "convert", *(f"{i}/data" for i in nodes), *stored.as_first_node(self.bed), *options,
                   cwd=self.old)

    def restore(self, *options):
        return run(TOOL, "restore", "backup.flb", "--old-ttl=0", "--access=backup", *stored.as_first_node(self.bed),
                   *options, cwd=self.old)

    def files(self):
        return {path: (path.stat().st_size, read(path)) for path in self.old.rglob("*") if path.is_file()}

    def assert_fails(self, done, pattern, exit_code=1):
        self.assertEqual(done.returncode, exit_code, done)
        self.assertRegex(done.stderr, pattern)
        self.assertNotRegex(done.stderr, "empty|delete")

    def assert_refused(self, nodes, pattern, *options):
        before = self.files()
        self.assert_fails(self.convert(*nodes, options=options), pattern)
        self.assertTrue(self.files() == before)
        self.assertFalse(os.path.exists(stored.data(self.bed, 1)))


class Conversion(Case):
    def assert_converts(self, *nodes):
        done = self.convert(*nodes)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.bed.start(1)
        stored.give_document(self.bed)
        state = self.facts["state"]
        self.assertEqual(stored.observe(self.bed.lock(self.bed.leader()), state["locks"]), state)
        self.bed.kill(1)

    def test_the_tool_finds_the_converted_node_among_empty_ones(self):
        bed = self.enterContext(stored.stopped_bed(3))
        done = run(TOOL, "convert", *self.old.glob("dev/nodes/*/data"), *stored.as_first_node(bed), "--cluster", "dev")
        self.assertEqual(done.returncode, 0, done.stderr)
        for i in bed.nodes:
            bed.start(i, "--cluster", "dev")
        wait_for(lambda: bed.tool("node", "ls", ids=[1], check=False).returncode == 0, "a leader")
        for _ in range(6):  # the first endpoint is random
            for command in ["node", "ls"], ["status"]:
                self.assertIn("leader", bed.tool(*command, "--timeout", "60s").stdout)
        for i in 2, 3:
            bed.tool("node", "add", f"{i}=127.0.0.1:{bed.peer_ports[i]}")

    def test_it_warns_of_fast_locks_that_were_in_no_directory(self):
        self.assertRegex(self.convert(2, 3, 4).stderr, "(?s)no Redis.*fast locks.*stop their holders")

    def test_a_minority_is_refused(self):
        self.assert_refused([3], "1 of 3 voters are not a majority.*node 2 .*node 4 ")

    def test_a_majority_of_former_members_is_refused(self):
        self.assert_refused([1, 2], "not a majority")

    def test_a_node_counts_once(self):
        stored.unpack(self.commit, self.old / "copy")
        self.assert_refused([3, 3], "both belong to node 3")
        self.assert_refused([3, "copy/3"], "both belong to node 3")

    def test_other_clusters_are_refused(self):
        self.assert_refused([3, "dev/nodes/2"], "different clusters")
        self.assert_refused([3, 4], "--cluster", "--cluster", "other")

    def test_bad_arguments_change_nothing(self):
        self.assert_refused([3, 4, 5], "5/data/identity.*data directory")
        self.assert_refused([3, 4], "already contains the data of a node", "--dir", "3/data")
        self.assert_refused([3, 4], "mkdir", "--dir", "no/parent")
        self.assert_refused([3, 4], "above the maximum", "--min-token", str(2**53 - 1))
        self.assertEqual(self.convert().returncode, 64)
        self.assert_fails(run(TOOL, "convert", self.old / "backup.flb", *stored.as_first_node(self.bed)),
                          "not a directory.*fencelock restore")

    def test_running_nodes_are_refused(self):
        with open(self.old / "4/data/lock", "w") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            self.assert_fails(self.convert(3, 4), "4/data is in use")
        with socket.create_server(("127.0.0.1", self.bed.peer_ports[1])):
            self.assert_refused([3, 4], "still answers")
            self.assert_fails(self.restore(), "still answers")

    def test_a_damaged_log_is_refused_and_the_others_convert(self):
        overwrite(self.old / "3/data" / SEGMENT, 1000, b"damage")
        self.assert_refused([2, 3, 4], "3/data/log.*damaged.*convert without this directory")
        self.assert_converts(4, 2)

    def test_torn_writes_convert_and_only_the_identity_changes(self):
        node = self.old / "3/data"
        next_sector = (len(read(node / SEGMENT).rstrip(b"\0")) // 512 + 1) * 512
        overwrite(node / SEGMENT, next_sector, b"half a record")
        overwrite(node / "vote", 20, b"torn")
        overwrite(max(node.glob("snapshot-*")), 300, b"damage")
        (node / "spare.tmp").write_text("unfinished")
        before = self.files()
        self.assert_converts(2, 3)
        for kept in self.old.glob("*/data/identity.unconverted"):
            kept.rename(kept.with_suffix(""))
        self.assertTrue(self.files() == before)

    def test_it_does_not_run_twice(self):
        self.assertEqual(self.convert(2, 3).returncode, 0)
        self.assert_fails(self.convert(2, 3), "already contains")
        self.bed.wipe(1)
        self.assert_refused([4, 3], "3/data was already converted")
        self.assert_refused([1, 4], "not a majority")
        self.assert_fails(self.start_node(self.old / "3/data"), "`fencelock convert` has made a new cluster")

    def test_an_interrupted_conversion_can_only_be_repeated(self):
        obstacle = self.old / "3/data/identity.tmp"
        obstacle.mkdir()
        self.assert_fails(self.convert(2, 3), "3/data/identity: writing failed")
        obstacle.rmdir()
        self.assert_fails(self.start_node(stored.data(self.bed, 1), 1), "has not finished")
        self.assert_fails(self.convert(2, 3, options=["--dir", "other"]), "2/data was already converted")
        self.assert_converts(2, 3)

    def test_tokens_do_not_fall_when_an_older_backup_is_restored_later(self):
        converted = floor_of(self.convert(3, 4))
        self.assertGreaterEqual(floor_of(self.restore("--dir", "restored")), converted)

    def test_a_node_names_the_command(self):
        before = self.files()
        self.assert_fails(self.start_node(self.old / "3/data"), "earlier release.*`fencelock convert`")
        self.assertTrue(self.files() == before)
        (self.old / "3/data/identity").unlink()
        self.assert_fails(self.start_node(self.old / "3/data"), "earlier release.*`fencelock convert`")

    def test_dev_prints_commands_that_work(self):
        layout = json.loads(read(self.old / "dev/dev.json"))
        layout["nodes"][0]["peer_port"] = self.bed.peer_ports[1]
        (self.old / "dev/dev.json").write_text(json.dumps(layout))
        done = run(TOOL, "dev", "--dir", self.old / "dev")
        self.assert_fails(done, "earlier release", 70)
        _, *commands, start = done.stderr.splitlines()
        run("sh", "-ec", "\n".join(commands), cwd=self.old / "dev", check=True,
            env={"PATH": f"{os.path.dirname(TOOL)}:{os.defpath}"})
        self.assertIn("fencelock dev --nodes 1 --dir converted", start)
        with Dev(1, self.old / "dev/converted") as dev:
            self.assertGreater(stored.next_token(Stub(dev.endpoints)), self.facts["dev_token"] + 2**40)


class LaterReleases(Case):
    commit = "4a3fb76"

    def test_they_need_no_conversion(self):
        self.assert_refused([3, 4], "needs no conversion")

    def test_a_later_version_of_any_file_is_not_called_damage(self):
        node = self.old / "3/data"
        identity = read(node / "identity")
        vote_seed = crc32c(identity[16:32] + identity[12:16] + identity[32:40])
        for path, size, seed in ((node / "identity", 64, 0), (node / "vote", 1024, vote_seed), (node / SEGMENT, 128, 0),
                                 (max(node.glob("snapshot-*")), 80, 0)):
            with self.subTest(path.name):
                original = read(path)[:size]
                later = original[:8] + struct.pack("<I", 99) + original[12:-4]
                overwrite(path, 0, later + struct.pack("<I", crc32c(later, seed)))
                self.assert_fails(self.start_node(node), "later release")
                overwrite(path, 0, original)

    def test_a_restore_says_that_it_cannot_find_the_old_nodes(self):
        self.assertRegex(self.restore().stderr, "(?s)does not list.*same locks")
        self.assertEqual(self.restore("--dir", "copy", "--cluster", "test").stderr, "")

    def test_a_directory_that_restores_is_valid(self):
        before = self.files()
        self.assertIn("is valid", run(DAEMON, "--check-backup", self.old / "3/data", check=True).stdout)
        self.assertTrue(self.files() == before)

    def test_the_check_refuses_the_tokens_that_a_restore_refuses(self):
        self.assertEqual(self.restore("--dir", "ahead", "--min-token", str(2**52)).returncode, 0)
        check = DAEMON, "--check-backup", self.old / "ahead"
        self.assert_fails(run(*check), "derived from this machine's clock")
        self.assertIn("is valid", run(*check, "--min-token", str(2**52 + 2**50)).stdout)
        self.assert_fails(run(*check, "--min-token", str(2**53 - 1)), "above the maximum")

    def test_no_other_action_skips_the_check(self):
        for action in "--check-config", "--init":
            self.assert_fails(run(DAEMON, "--check-backup", self.old / "missing", action), "cannot be combined", 64)

    def test_right_checksums_do_not_make_a_backup_valid(self):
        backup = self.old / "backup.flb"
        seed, size = struct.unpack_from("<II", read(backup), 124)
        state = read(backup)[136:136 + size]
        for changed, pattern in (state[:-1] + b"\xff", "no valid lock state"), (b"LSNP\xff" + state[5:], "later"):
            overwrite(backup, 132, struct.pack("<I", crc32c(struct.pack("<QI", 128, size) + changed, seed)) + changed)
            check = run(DAEMON, "--check-backup", backup)
            self.assert_fails(check, pattern)
            self.assertEqual(check.stdout, "" if pattern == "later" else f"{backup} is damaged\n")
            self.assert_fails(self.restore(), pattern)


if __name__ == "__main__":
    unittest.main()
