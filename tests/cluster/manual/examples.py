"""The examples run as they say, against a real cluster."""
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import unittest

from rig import BUILD, ROOT, TOOL, Bed, Process, output, wait_for

EXAMPLE = os.path.join(ROOT, "examples", "grpc_stubs.py")
EXAMPLES = f"{BUILD}/examples"
NAME = "payout/INV-55102"


class Examples(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Bed(nodes=3))
        cls.dir = cls.enterClassContext(tempfile.TemporaryDirectory())

    def generate(self):
        """Runs the command that the example tells, with another folder to write to."""
        with open(EXAMPLE) as file:
            told = re.search(r"^    python3 (-m .*\.proto)$", file.read(), re.MULTILINE).group(1)
        command = [sys.executable, *shlex.split(told)]
        command = [word.replace("_out=.", "_out=" + self.dir) for word in command]
        subprocess.run(command, cwd=ROOT, check=True)

    def run_stubs(self, seconds=0):
        endpoint = self.cluster.endpoints([1])
        return output(sys.executable, EXAMPLE, endpoint, seconds, env=dict(os.environ, PYTHONPATH=self.dir))

    def run_example(self, name, *args):
        return output(f"{EXAMPLES}/{name}", *args, env=self.cluster.environment())

    def start_example(self, name, *args):
        return Process(f"{EXAMPLES}/{name}", *args, env=self.cluster.environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def test_stubs_acquire_a_lock_or_name_its_holder(self):
        self.generate()
        first, second = (int(re.fullmatch(r"settle the invoice with token (\d+)\n", self.run_stubs()).group(1))
                         for _ in range(2))
        self.assertGreater(second, first)

        holder = self.cluster.start_tool("run", NAME, "--", "sh", "-c", "echo held; read _", stdin=subprocess.PIPE,
                                    stdout=subprocess.PIPE)
        self.assertEqual(holder.stdout.readline(), "held\n")
        self.assertRegex(self.run_stubs(), r"^held by \S+ for \d+ ms\n$")
        holder.communicate()

    def start_stubs(self, endpoints, seconds):
        self.generate()
        example = self.enterContext(Process(sys.executable, EXAMPLE, endpoints, str(seconds), stdout=subprocess.PIPE,
                                            env=dict(os.environ, PYTHONPATH=self.dir)))
        self.assertIn("token", example.stdout.readline())
        return example

    def test_stubs_stop_their_work_before_the_next_holder_if_their_gateway_hangs(self):
        gateway = self.enterContext(self.cluster.gateway())
        example = self.start_stubs(gateway.grpc, 600)
        gateway.stop()
        self.cluster.tool("run", NAME, "--wait", "60s", "--", "true")
        self.assertEqual(example.poll(), 76)

    def test_stubs_keep_their_lock_through_another_endpoint(self):
        gateway = self.enterContext(self.cluster.gateway())
        example = self.start_stubs(f"{gateway.grpc},{self.cluster.endpoints([1])}", 12)  # longer than the TTL
        gateway.stop()
        self.assertEqual(example.wait(60), 0)

    def test_the_page_for_other_languages_links_to_each_program(self):
        page = pathlib.Path(ROOT, "docs/guide/other-languages.md").read_text()
        for name in "pay.php", "pay.rb", "pay.rs", "Pay.cs":
            self.assertIn(f"](../../examples/languages/{name})", page)

    def test_the_c_worker_settles_its_invoice(self):
        self.assertRegex(self.run_example("payout_worker", "INV-1"), r"^settled INV-1 with token \d+\n$")
        wait_for(lambda: not self.cluster.json("describe", "payout/INV-1").get("holders"), "the release")

    def test_one_leader_follows_another_with_a_higher_token(self):
        first = self.start_example("leader", "first")
        token = int(re.fullmatch(r"elected, token (\d+)\n", first.stdout.readline()).group(1))
        second = self.start_example("leader", "second")
        wait_for(lambda: self.cluster.json("describe", "scheduler/leader").get("waiter_count") == 1, "the second stands")
        self.assertEqual(self.cluster.json("describe", "scheduler/leader")["holders"][0]["client"], "first")
        first.kill()
        first.communicate()
        next_token = int(re.fullmatch(r"elected, token (\d+)\n", second.stdout.readline()).group(1))
        self.assertGreater(next_token, token)
        second.kill()
        second.communicate()

    def test_readers_come_together_and_a_writer_alone(self):
        path = os.path.join(self.dir, "catalog.txt")
        self.run_example("catalog", "write", path, "first")
        self.assertEqual(self.run_example("catalog", "read", path), "first\n")
        reader = self.cluster.start_tool("run", "catalog", "--shared", "--", "sh", "-c", "echo held; read _",
                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.assertEqual(reader.stdout.readline(), "held\n")
        self.assertEqual(self.run_example("catalog", "read", path), "first\n")  # beside the other reader
        writer = self.start_example("catalog", "write", path, "second")
        wait_for(lambda: self.cluster.json("describe", "catalog").get("waiter_count") == 1, "the writer waits")
        reader.communicate()
        self.assertEqual(writer.wait(60), 0)
        writer.communicate()
        self.assertEqual(self.run_example("catalog", "read", path), "second\n")

    def test_a_pool_has_so_many_permits(self):
        holders = [self.start_example("permits", "pool", "2") for _ in range(2)]
        tokens = [holder.stdout.readline() for holder in holders]
        self.assertEqual(len(set(tokens)), 2)
        third = self.start_example("permits", "pool", "2")
        wait_for(lambda: self.cluster.json("describe", "pool").get("waiter_count") == 1, "the third waits")
        holders[0].communicate()
        self.assertRegex(third.stdout.readline(), r"^permit \d+\n$")
        for each in (holders[1], third):
            each.communicate()

    def test_a_nightly_job_runs_once_on_many_hosts(self):
        database, ran = (os.path.join(self.dir, name) for name in ("jobs.db", "ran"))
        env = dict(self.cluster.environment(), PATH=os.path.dirname(TOOL) + ":" + os.environ["PATH"], NIGHT="2026-12-01")
        command = [os.path.join(ROOT, "examples", "nightly.sh"), database, f"echo once >> {ran}"]
        hosts = [subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True) for _ in range(8)]
        said = "".join(host.communicate(timeout=60)[0] for host in hosts)
        self.assertEqual([host.returncode for host in hosts], [0] * 8)
        late = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60)  # by another host's clock
        self.assertEqual((late.returncode, late.stdout), (0, "nightly: 2026-12-01 is already done\n"))
        with open(ran) as file:
            self.assertEqual(file.read(), "once\n")
        self.assertEqual(said.count("done with token"), 1)

    def test_a_later_attempt_finishes_a_nightly_job_that_failed_or_was_overtaken(self):
        database = os.path.join(self.dir, "attempts.db")
        env = dict(self.cluster.environment(), PATH=os.path.dirname(TOOL) + ":" + os.environ["PATH"], NIGHT="2026-12-01")
        overtaken = f"sqlite3 {database} 'UPDATE nights SET token = token + 1'"
        for job, code, words in (("exit 3", 3, ""), (overtaken, 1, "not recorded"), ("true", 0, "done with token"),
                                 ("exit 3", 0, "already done")):
            attempt = subprocess.run([os.path.join(ROOT, "examples", "nightly.sh"), database, job], env=env,
                                     capture_output=True, text=True, timeout=60)
            self.assertEqual(attempt.returncode, code, attempt.stderr)
            self.assertIn(words, attempt.stdout + attempt.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
