"""One way back from each disaster, as docs/operations/recovery.md lists them, and the tool names it."""
import gzip
import os
import shlex
import subprocess
import time
import unittest

from rig import DAEMON, TOOL, Bed, Daemon, free_address, metrics, run, throw_away_node, tool, wait_for

YEAR_2020_S = 1577836800


def token_line():
    return int((time.time() - YEAR_2020_S) * 1000) * 1000


def token(bed):
    return int(bed.tool("run", "invoice", "--", "sh", "-c", "echo $FENCELOCK_TOKEN").stdout)


class Disasters(unittest.TestCase):
    def waiting_nodes(self, n):
        bed = Bed(nodes=n, http=True)
        self.addCleanup(bed.__exit__)
        for i in bed.nodes:
            bed.start(i)
        return bed

    def restore_words(self, bed, source):
        return ["restore", source, "--node-id", "1", "--dir", f"{bed.nodes[1].dir}/data", *bed.cluster_options()]

    def test_without_a_backup_a_new_cluster_continues_above_the_lost_one(self):
        before = token_line()
        bed = self.waiting_nodes(3)
        tool("init", *bed.cluster_options())
        first = token(bed)
        self.assertTrue(before < first <= token_line() + 1, first)

        bed.kill(2, 3)
        for i in 2, 3:
            bed.wipe(i)
            bed.start(i)
        verdict = wait_for(lambda: "majority is lost" in (text := bed.tool(
            "status", "--endpoints", bed.endpoints([1]), check=False).stdout) and " ".join(text.split()),
            "the loss in `status`")
        self.assertRegex(verdict, "2 of 3 voters.*fencelock restore.*stop all holders.*fencelock init")
        wait_for(lambda: bed.json("status", "--local", ids=[1])["nodes"][0]["leader_id"] == 0,
                 "the survivor to give up its leader")  # until then, `init` reports that leader
        replace = bed.tool("node", "replace", "2", "--wait", "4s", "--endpoints", bed.endpoints([1]), check=False)
        self.assertRegex(replace.stderr, "waiting for a leader.*fencelock status")
        self.assertIn("stop all its nodes and all holders", tool("init", *bed.cluster_options(), code=1).stderr)

        bed.kill(1, 2, 3)
        for i in bed.nodes:
            bed.wipe(i)
            bed.start(i)
        tool("init", *bed.cluster_options())
        self.assertGreater(token(bed), first + 1)

    def test_min_token_raises_a_new_cluster_and_is_never_ignored(self):
        highest = 8_000_000_000_000_123
        bed = self.waiting_nodes(3)
        self.assertIn("maximum", tool("init", *bed.cluster_options(), "--min-token", 2**53, code=1).stderr)
        tool("init", *bed.cluster_options(), "--min-token", highest)
        self.assertEqual(token(bed), highest + 1)
        wait_for(lambda: metrics(bed.http[1])["fencelock_token"] == highest + 1, "the exact token in the metric")
        tool("init", *bed.cluster_options(), "--min-token", highest)
        self.assertIn("exists already", tool("init", *bed.cluster_options(), "--min-token", highest + 9, code=1).stderr)
        self.assertEqual(token(bed), highest + 2)

    def test_a_test_node_has_long_tokens_and_a_restart_keeps_small_ones(self):
        before = token_line()
        with throw_away_node() as endpoints:
            done = tool("run", "x", "--endpoints", endpoints, "--", "sh", "-c", "echo $FENCELOCK_TOKEN")
        self.assertGreater(int(done.stdout), before)
        bed = self.enterContext(Bed(nodes=1))
        bed.tool("ls")
        bed.kill(1)
        bed.start(1)
        self.assertEqual(token(bed), 1)

    def test_a_backup_goes_through_a_pipe_into_the_directory_of_a_waiting_node(self):
        with Bed(nodes=1) as old:
            lost = token(old)
            taken = subprocess.run([TOOL, "backup", "-", "--json", "--endpoints", old.endpoints()],
                                   capture_output=True, check=True)
            old.kill(1)
            self.assertIn("already contains", tool(*self.restore_words(old, f"{old.nodes[1].dir}/data"), code=1).stderr)
        self.assertIn(f'"bytes": {len(taken.stdout)}'.replace(" ", ""), taken.stderr.decode().replace(" ", ""))

        def pipe(data, *command):
            done = subprocess.run(command, input=data, capture_output=True)
            return done.returncode, (done.stdout + done.stderr).decode()

        self.assertIn("is valid", pipe(taken.stdout, DAEMON, "--check-backup", "-")[1])
        bed = self.waiting_nodes(1)
        restore = [TOOL, *self.restore_words(bed, "-"), "--old-ttl", "0"]
        self.assertIn("stop its node first", pipe(taken.stdout, *restore)[1])
        bed.terminate(1)
        self.assertIn("incomplete", pipe(taken.stdout[:-9], *restore)[1])
        self.assertIn("compressed", pipe(gzip.compress(taken.stdout, 0), *restore)[1])
        self.assertEqual(pipe(taken.stdout, *restore)[0], 0)
        self.assertIn("already contains", pipe(taken.stdout, *restore)[1])
        bed.start(1)
        self.assertGreater(token(bed), lost)

    def test_old_nodes_that_return_beside_a_restored_one_are_critical_on_both_sides(self):
        self.return_beside_restored(node_id="1")

    def test_that_holds_also_if_the_restored_node_has_another_id(self):
        self.return_beside_restored(node_id="4")

    def return_beside_restored(self, node_id):
        bed = self.enterContext(Bed(nodes=3))
        backup = f"{bed.dir}/backup.flb"
        bed.tool("backup", backup)
        bed.kill(1, 2, 3)
        own = ["--node-id", node_id, "--dir", f"{bed.dir}/restored", "--cluster", "bed",
               "--peer", f"{node_id}={bed.peer(1)}"]
        tool("restore", backup, *own, "--old-ttl", "0")
        self.enterContext(Daemon(*own, "--listen", bed.endpoints([1]), "--peer-listen", bed.peer(1)).await_ready())
        token(bed)
        for i in 2, 3:
            bed.start(i)

        def check(node):
            return bed.tool("status", "--check", "--endpoints", bed.endpoints([node]), check=False)

        for node in 1, 2:
            wait_for(lambda node=node: "two clusters may grant" in check(node).stdout, "the second cluster in `status`")
            done = check(node)
            self.assertEqual(done.returncode, 2)
            self.assertNotIn("node replace", done.stdout)
        bed.kill(2, 3)
        wait_for(lambda: check(1).returncode < 2, "the end of the alarm")

    def test_a_restore_can_be_tried_while_the_old_cluster_runs(self):
        bed = self.enterContext(Bed(nodes=1))
        bed.tool("acquire", "freeze", "--lease", "2d", "--hold-session", f"{bed.dir}/freeze.lock")
        bed.tool("backup", f"{bed.dir}/backup.flb")
        trial = ["restore", f"{bed.dir}/backup.flb", "--node-id", "1", "--dir", f"{bed.dir}/new",
                 *bed.cluster_options(), "--check-config"]
        self.assertIn("rely on their leases", tool(*trial, code=1).stderr)
        self.assertIn("can begin", tool(*trial, "--leases-ended", "--old-ttl", "10s").stdout)
        self.assertFalse(os.path.exists(f"{bed.dir}/new"))

    def backup_before_a_lease(self, *options):
        """The words that restore a backup which shows no lease, although its cluster has granted one since."""
        bed = self.enterContext(Bed(nodes=1, options=options))
        bed.tool("run", "job", "--ttl", "1s", "--", "true")
        bed.tool("backup", f"{bed.dir}/backup.flb")
        bed.tool("acquire", "deploy", "--lease", "3s", "--hold-session", f"{bed.dir}/deploy.lock")
        bed.kill(1)
        bed.wipe(1)
        return bed, self.restore_words(bed, f"{bed.dir}/backup.flb")

    def test_a_restore_expects_a_lease_that_began_after_the_backup(self):
        bed, restore = self.backup_before_a_lease()
        for options in [], ["--old-ttl", "1m"], ["--lease-max", "3s"]:
            self.assertRegex(tool(*restore, *options, code=1).stderr, "leases for 720.0 hours.*--leases-ended")
        self.assertFalse(os.path.exists(f"{bed.nodes[1].dir}/data"))
        copy = tool("restore", restore[1], "--node-id", "1", "--dir", f"{bed.dir}/copy", "--cluster", "drill",
                    "--peer", f"1={free_address()}")
        self.assertNotIn("Waiting", copy.stdout)
        self.assertIn("Waiting 1 s", tool(*restore, "--leases-ended", "--old-ttl", "1s").stdout)

    def test_a_restore_waits_for_a_lease_max_that_was_lowered_in_time(self):
        _, restore = self.backup_before_a_lease("--lease-max", "11s")
        self.assertIn("can begin", tool(*restore, "--check-config").stdout)
        self.assertIn("2.0 hours", tool(*restore, "--lease-max", "2h", code=1).stderr)
        self.assertIn("720.0 hours", tool(*restore, "--lease-max", "30d", code=1).stderr)
        self.assertIn("Waiting 11 s", tool(*restore, "--lease-max", "1s").stdout)

    def test_the_refusal_because_of_leases_prints_a_command_that_works(self):
        bed = self.enterContext(Bed(nodes=1))
        backup = os.path.join(bed.dir, "it's $HOME.flb")
        bed.tool("run", "nightly", "--ttl", "12s", "--", "true")
        bed.tool("acquire", "freeze", "--lease", "2d", "--hold-session", f"{bed.dir}/freeze.lock")
        bed.tool("backup", backup)
        bed.kill(1)
        bed.wipe(1)
        refusal = tool(*self.restore_words(bed, backup), code=1).stderr
        command = refusal[refusal.rindex("fencelock restore"):].strip()
        self.assertEqual(shlex.split(command)[-3:], ["--leases-ended", "--old-ttl", "12s"])
        done = run("sh", "-c", command.replace("fencelock", shlex.quote(TOOL), 1))
        self.assertRegex(done.stdout, "Waiting 12 s.*Interrupt if")

        secret = tool(*self.restore_words(bed, backup)[:4], "--dir", f"{bed.dir}/other", *bed.cluster_options(),
                      "--redis", "redis://:hunter2@127.0.0.1:1", code=1).stderr
        self.assertIn("fencelock ... --leases-ended", secret)
        self.assertNotIn("hunter2", secret)


if __name__ == "__main__":
    unittest.main(verbosity=2)
