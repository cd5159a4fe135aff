"""A power cut leaves garbage at the end of the log. The runbook's commands lead back to a working cluster."""
import os
import random
import re
import shlex
import struct
import unittest
from pathlib import Path

from rig import DAEMON, ROOT, TOOL, Bed, run, wait_for

SECTOR, BLOCK = 512, 4096
NAMES = [f"job/{k:02}/".ljust(400, "x") for k in range(30)]


def data(bed, node):
    return Path(bed.nodes[node].dir, "data")


def segment(bed, node):
    return max(data(bed, node).glob("log-*"))


def log_end(path):
    log, at = path.read_bytes(), 128
    while log[at + 28] != 0:
        at += 32 + (struct.unpack_from("<I", log, at + 4)[0] + 7) // 8 * 8
    return at


def garble(path, start, end):
    with open(path, "r+b") as log:
        log.seek(start)
        log.write(random.Random(start).randbytes(end - start))


def garble_next_write(path):
    end = log_end(path)
    garble(path, end, end + SECTOR)


def garble_last_block(path):
    start = (log_end(path) - 1) // BLOCK * BLOCK
    garble(path, start, start + BLOCK)


def lease(bed, name):
    return bed.lock(bed.leader()).Acquire(name=name, lease_ms=600_000)


def runbook(title):
    """The blocks of commands in a section."""
    section = Path(ROOT, "docs/runbook.md").read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.S)


def follow(bed, node, block):
    """Runs commands on a node. The bed stands in for systemd and for the configuration file."""
    settings = shlex.join(["--node-id", str(node), "--dir", str(data(bed, node)), *bed.cluster_options()])
    block = block.replace("--config /etc/fencelock/fencelockd.conf", settings)
    block = block.replace("/var/lib/fencelock", str(data(bed, node)))
    block = re.sub(r"10\.0\.0\.(\d):3363", lambda match: bed.peer(int(match[1])), block)
    endpoints, said = None, ""
    for command in re.split("&&|\n", block):
        match shlex.split(command, comments=True):
            case ["systemctl", "stop", _]:
                bed.terminate(node)
            case ["systemctl", "start", _]:
                bed.start(node)
            case ["export", "FENCELOCK_ENDPOINTS=10.0.0.1:3362"]:
                endpoints = [1]
            case ["fencelock", *words]:
                said += bed.tool(*words, ids=endpoints).stderr
            case ["mv", *_]:
                run("sh", "-c", command)
            case words:
                assert not words or words[0] == "chown", command
    return said


class DamagedLogs(unittest.TestCase):
    def crashed_cluster(self, nodes, names=NAMES):
        """The cluster, and its highest token."""
        bed = self.enterContext(Bed(nodes=nodes))
        token = max(lease(bed, name).token for name in names)
        wait_for(lambda: all(names[-1].encode() in segment(bed, node).read_bytes() for node in bed.nodes),
                 "the last lease on all disks")
        bed.kill(*bed.nodes)
        return bed, token

    def assert_refuses(self, bed, node):
        advice = "keep the damaged directory" if len(bed.nodes) == 1 else "node replace.*damaged"
        self.assertRaisesRegex(AssertionError, advice + ".*fencelock restore", bed.start, node)

    def assert_works(self, bed, held, old_token):
        wait_for(lambda: sorted(status["role"] for status in bed.statuses(1).values()) ==
                 ["follower"] * (len(bed.nodes) - 1) + ["leader"], "all nodes")
        self.assertEqual([name for name in held if lease(bed, name).granted], [])
        self.assertGreater(lease(bed, f"after/{old_token}").token, old_token)
        bed.converged()

    def damage_all_and_restore(self, bed, damage):
        move_away, restore, add_others = runbook("Restore a backup")
        for node in bed.nodes:
            damage(segment(bed, node))
            self.assert_refuses(bed, node)
            follow(bed, node, move_away)
        source = data(bed, 1).with_suffix(".lost")
        before = max(source.glob("log-*")).read_bytes()
        self.assertRegex(run(DAEMON, "--check-backup", source).stdout, r"is damaged, but .* entry \d+")
        said = follow(bed, 1, restore.replace("fencelock.flb", "/var/lib/fencelock.lost").replace("10s", "0"))
        self.assertRegex(said, "the end of the log is damaged.*stop their holders")
        self.assertNotIn("cannot", said)
        self.assertTrue(max(source.glob("log-*")).read_bytes() == before)
        if len(bed.nodes) > 1:
            bed.start(2)
            bed.start(3)
            follow(bed, 1, add_others)

    def test_a_survivor_on_a_read_only_file_system_is_checked_and_restored(self):
        if run("unshare", "--map-root-user", "--mount", "true", code=None).returncode != 0:
            self.skipTest("mounts are forbidden here")
        bed, token = self.crashed_cluster(1)
        source = data(bed, 1).rename(data(bed, 1).with_suffix(".lost"))
        read_only = ["unshare", "--map-root-user", "--mount", "sh", "-ec",
                     'mount --bind "$0" "$0"; mount -o remount,bind,ro "$0"; exec "$@"', source]
        self.assertIn("is valid", run(*read_only, DAEMON, "--check-backup", source).stdout)
        (source / "lock").unlink()  # as in some copies
        run(*read_only, TOOL, "restore", source, "--node-id", "1", "--dir", data(bed, 1), *bed.cluster_options(),
            "--old-ttl", "0", "--leases-ended")
        bed.start(1)
        self.assert_works(bed, NAMES, token)
        self.assertIn("is in use", run(DAEMON, "--check-backup", data(bed, 1), code=1).stderr)

    def test_unfinished_writes_on_all_nodes_need_no_operator(self):
        bed, token = self.crashed_cluster(3)
        for node in bed.nodes:
            second_sector = (log_end(segment(bed, node)) // SECTOR + 1) * SECTOR
            garble(segment(bed, node), second_sector, second_sector + SECTOR)
            bed.start(node)
            self.assertRegex(bed.log(node), "(?i)warn.*bytes of an unfinished write")
        self.assert_works(bed, NAMES, token)

    def test_one_node_with_garbage_is_rebuilt(self):
        bed, token = self.crashed_cluster(3)
        garble_next_write(segment(bed, 3))
        self.assert_refuses(bed, 3)
        bed.start(1)
        bed.start(2)
        follow(bed, 3, runbook("A node refuses its directory")[0])
        self.assert_works(bed, NAMES, token)

    def test_garbage_in_an_unacknowledged_write_on_all_nodes_loses_no_lease(self):
        bed, token = self.crashed_cluster(3)
        self.damage_all_and_restore(bed, garble_next_write)
        self.assert_works(bed, NAMES, token)

    def test_a_single_node_is_restored_up_to_its_garbled_block(self):
        bed, token = self.crashed_cluster(1)
        self.damage_all_and_restore(bed, garble_last_block)
        self.assert_works(bed, NAMES[:20], token)

        # The new log is short, so only the restored snapshot is left after a second disaster.
        token = lease(bed, "latest").token
        bed.kill(1)
        self.damage_all_and_restore(bed, lambda path: garble(path, 0, log_end(path)))
        self.assert_works(bed, NAMES[:20], token)

    def test_a_single_node_is_restored_even_if_that_block_was_its_whole_log(self):
        bed, token = self.crashed_cluster(1, ["only"])
        self.damage_all_and_restore(bed, garble_last_block)
        self.assert_works(bed, [], token)

    def test_a_log_that_is_cut_off_in_its_last_lease_keeps_the_others(self):
        bed, token = self.crashed_cluster(1)
        self.damage_all_and_restore(bed, lambda path: os.truncate(path, path.read_bytes().index(NAMES[-1].encode())))
        self.assert_works(bed, NAMES[:-1], token)

    def test_a_log_that_has_grown_loses_no_lease(self):
        bed, token = self.crashed_cluster(1)
        self.damage_all_and_restore(bed, lambda path: garble(path, path.stat().st_size, path.stat().st_size + 100))
        self.assert_works(bed, NAMES, token)

    def test_a_restore_expects_a_lease_in_the_damaged_records(self):
        bed, _ = self.crashed_cluster(1, ["only"])
        garble_last_block(segment(bed, 1))
        restore = ["restore", str(data(bed, 1)), "--node-id", "1", "--dir", f"{bed.dir}/new", *bed.cluster_options()]
        refused = bed.tool(*restore, check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("--leases-ended", refused.stderr)
        bed.tool(*restore, "--check-config", "--leases-ended")
        self.assertIn("720.0 hours", bed.tool(*restore, "--check-config", "--lease-max", "1m", check=False).stderr)

    def test_a_mount_point_is_restored_from_its_latest_files_in_each_incident(self):
        bed = self.enterContext(Bed(nodes=1))
        _, move_files = runbook("A node refuses its directory")
        _, restore, _ = runbook("Restore a backup")
        for name in "first", "second":
            token = lease(bed, name).token
            bed.kill(1)
            run("sh", "-c", move_files.replace("/var/lib/fencelock", str(data(bed, 1))))
            follow(bed, 1, restore.replace("fencelock.flb", "/var/lib/fencelock/old").replace("10s", "0"))
            self.assert_works(bed, [name], token)


if __name__ == "__main__":
    unittest.main(verbosity=2)
