"""Sets, leases, values, slots and newest-only with the tool, on two clusters of one node."""
import fcntl
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

from rig import BIN, PATIENCE, ROOT, TOOL, Bed, Dev, free_address, wait_for

PAGE = pathlib.Path(ROOT, "docs/guide/locks.md")
SLOTS = ["--", "sh", "-c", "echo ${FENCELOCK_SLOT-none}/${FENCELOCK_SLOTS-none}"]


class Kinds(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Dev(nodes=1, clusters=2))
        cls.cluster.tool("placement", "move", "far/", "c2", "--timeout", "60s", check=True)

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file, self.name = self.dir / "lock", f"far/{self._testMethodName}"

    def tool(self, command, *arguments, code=0, saying=""):
        done = self.cluster.tool(command, "--timeout", "60s", *arguments, code=code)
        self.assertIn(saying, done.stderr)
        return done.stdout

    def json(self, *arguments, **expected):
        return json.loads(self.tool(*arguments, "--json", **expected))

    def lease(self, *options, **expected):
        return self.json("acquire", self.name, "--lease", "1h", "--hold-session", self.file, *options, **expected)

    def start(self, *arguments):
        return self.enterContext(self.cluster.start(*arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE))

    def in_use(self):
        return [item["name"] for item in self.json("ls", self.name)["names"]]

    def await_waiters(self, count):
        wait_for(lambda: self.json("describe", self.name)["waiter_count"] == count, f"{count} waiters")

    def test_the_lines_of_the_page_work(self):
        for name in "transfer", "train", "deploy":
            (self.dir / name).write_text(f"#!/bin/sh\necho {name}:$CUDA_VISIBLE_DEVICES\n")
            (self.dir / name).chmod(0o755)
        script = "".join(re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.S))
        env = dict(self.cluster.env, PATH=f"{BIN}:{os.environ['PATH']}")
        said = subprocess.check_output(["sh", "-ec", script], cwd=self.dir, env=env, text=True, timeout=PATIENCE)
        self.assertRegex(said, r'(?s)transfer:.*safe for 2 d 21 h.*train:0\ntrain:\ntrain:\ndeploy:')

    def test_a_value_is_shown_everywhere_as_text(self):
        value = "OPS-412\n\x1b[2J"
        self.lease("--value", value)
        for command in "describe", "ls", "history":
            self.assertIn(r"ops-412\x0a\x1b[2j", self.tool(command, self.name).lower())
            self.assertIn(r"ops-412\n\u001b[2j", self.tool(command, self.name, "--json").lower())
        self.assertIn(r"ops-412\x0a", self.start("watch", self.name).stdout.readline().lower())
        for options in [], ["--lease", "1m"]:
            told = self.json("acquire", self.name, "--hold-session", self.dir / "b", *options, code=75, saying="OPS")
            self.assertEqual((told["holder"]["value"], (self.dir / "b").exists()), (value, False))

    def test_the_file_of_a_lease_is_overwritten_only_after_its_end(self):
        token = self.lease()["token"]
        for options in [], ["--lease", "1m"]:
            self.tool("acquire", "other", "--hold-session", self.file, *options, code=70, saying="stores a lease")
        self.tool("force-release", self.name, "--token", token, "--reason", "over", saying="not told")
        self.tool("extend", self.file, code=76)
        self.tool("force-release", self.name, "--token", self.lease()["token"], "--reason", "over")
        self.tool("release", self.file, code=76)
        self.lease()

    def refuse_acquire(self, *options, saying):
        before = self.file.read_bytes()
        self.tool("acquire", self.name + "/next", "--hold-session", self.file, *options, code=70, saying=saying)
        self.assertEqual(self.file.read_bytes(), before)

    def test_a_damaged_file_of_a_lease_is_not_overwritten(self):
        self.file.write_text("\n")
        self.lease()
        text = self.file.read_text()
        for damaged in text[:40], "export " + text:
            self.file.write_text(damaged)
            self.refuse_acquire(saying="is damaged")
        self.file.write_text(text, encoding="utf-16")
        self.refuse_acquire("--lease", "1h", saying="is damaged")

    def test_another_service_does_not_take_a_lease_for_ended(self):
        self.lease()
        with Bed(nodes=1) as other:
            endpoints = "--endpoints", other.endpoints()
            self.refuse_acquire(*endpoints, "--lease", "1h", saying="but the endpoints reach")
            for command in "extend", "release":
                self.tool(command, self.file, *endpoints, code=76, saying="but the endpoints reach")
        self.tool("release", self.file)

    def test_an_acquire_without_an_answer_can_be_repeated(self):
        self.lease("--endpoints", free_address(), "--timeout", "200ms", code=69, saying="may be held")
        unanswered = self.file.read_text()
        first = self.lease()
        self.assertIn(first["lease_id"], unanswered)
        self.file.write_text(unanswered)
        self.assertEqual(self.lease()["token"], first["token"])
        by_id = "--lease-id", first["lease_id"], "--name", self.name
        self.assertGreater(self.json("extend", *by_id, "--lease", "2h")["lease_left_ms"], 3_600_000)
        self.tool("release", *by_id)
        self.file.write_text(unanswered)
        self.assertGreater(self.lease()["token"], first["token"])
        self.file.write_text(self.file.read_text(), encoding="utf-8-sig", newline="\r\n")
        self.tool("release", self.file)
        self.assertEqual(self.in_use(), [])

    def test_a_repeated_acquire_gives_the_whole_time(self):
        first = self.json("acquire", self.name, "--lease", "10m", "--hold-session", self.file)
        self.file.write_text(self.file.read_text().partition("FENCELOCK_TOKEN")[0])
        self.lease("--shared", code=70, saying="used the first time")
        self.assertEqual(self.lease()["token"], first["token"])
        self.assertGreater(self.json("extend", self.file)["lease_left_ms"], 3_000_000)

    def test_a_lease_that_lost_one_name_keeps_its_file_and_its_release_reports_the_loss(self):
        other = f"{self.name}/b"
        lease = self.lease("--also", other)
        self.tool("force-release", self.name, "--token", lease["token"], "--reason", "stuck")
        self.tool("acquire", self.name, "--lease", "1h", "--hold-session", self.file, code=70, saying=f"holds {other}")
        self.tool("release", self.file, code=76)
        self.assertEqual(self.in_use(), [])
        self.tool("release", "--lease-id", lease["lease_id"], "--name", other, code=76)

    def test_a_copy_of_an_unanswered_file_does_not_get_the_same_grant(self):
        first = self.lease()
        original, self.file = self.file, self.dir / "copy"
        self.file.write_text(original.read_text().partition("FENCELOCK_TOKEN")[0])
        self.tool("acquire", self.name, "--lease", "1h", "--hold-session", self.file, code=70, saying="a copy")
        self.tool("release", original)
        self.assertNotEqual(self.lease()["lease_id"], first["lease_id"])

    def test_a_file_with_another_token_does_not_reach_the_lease_with_its_id(self):
        lease = self.lease()
        self.file.write_text(self.file.read_text().replace("TOKEN=", "TOKEN=1"))
        for command in "extend", "release":
            self.tool(command, self.file, code=76, saying="has ended")
        by_id = "release", "--lease-id", lease["lease_id"], "--name", self.name, "--token"
        self.tool(*by_id, lease["token"] + 1, code=76, saying=f"is held with token {lease['token']}")
        self.assertEqual(self.in_use(), [self.name])
        self.tool(*by_id, lease["token"])

    def test_a_release_keeps_a_file_that_the_next_acquire_has_locked(self):
        self.lease()
        with self.file.open("a") as file:
            fcntl.lockf(file, fcntl.LOCK_EX)
            self.tool("release", self.file)
        self.tool("release", self.file)
        self.assertFalse(self.file.exists())

    def test_a_copied_file_releases_the_rest_of_a_set_whose_lost_name_has_moved(self):
        for lost, option in ("left/a", "--lease"), ("gone/a", "--ttl"):
            rest, file = f'{lost[:4]} "it\'s"', self.dir / option
            token = self.json("acquire", lost, "--also", rest, option, "10m", "--hold-session", file)["token"]
            self.tool("force-release", lost, "--token", token, "--reason", "stuck")
            wait_for(lambda: option == "--lease" or "FENCELOCK_LOST" in file.read_text(), "the loss")
            self.tool("placement", "move", lost[:5], "c2")
            self.file.write_text(file.read_text(), newline="\r\n")
            self.tool("release", self.file, code=76)
            self.assertFalse(self.json("describe", rest)["held"])

    def test_the_history_says_that_a_lease_expired(self):
        url = f"http://{self.cluster.nodes['c2', 1]['http']}/v1/LockService/Acquire"
        subprocess.check_output(["curl", "-fsS", url, "--json", json.dumps({"name": self.name, "lease_ms": 1000})])
        wait_for(lambda: not self.in_use(), "the expiry")
        self.assertEqual(self.json("history", self.name)["holds"][0]["cause"], "lease expired")

    def test_a_killed_wait_for_a_lease_leaves_the_queue(self):
        self.lease()
        wait = self.start("acquire", self.name, "--lease", "1h", "--wait", "1h", "--hold-session", self.dir / "b")
        self.await_waiters(1)
        wait.kill()
        self.await_waiters(0)
        self.tool("release", self.dir / "b", saying="file is kept")
        self.assertTrue((self.dir / "b").exists())

    def deploy(self, file, *options):
        return self.start("acquire", self.name, "--lease", "1h", "--wait", "30d", "--newest-only",
                          "--hold-session", self.dir / file, *options)

    def await_waiter(self, client):
        wait_for(lambda: [w["client"] for w in self.json("describe", self.name)["waiters"]] == [client], client)

    def test_a_cancelled_job_leaves_neither_a_wait_nor_a_file(self):
        self.lease()
        for number in signal.SIGTERM, signal.SIGHUP:
            job = self.deploy("b")
            self.await_waiters(1)
            job.send_signal(number)
            self.assertEqual(job.wait(PATIENCE), -number)
            self.assertEqual(self.json("describe", self.name)["waiter_count"], 0)
            self.assertFalse((self.dir / "b").exists())

    def test_the_file_of_a_killed_job_does_not_make_the_next_one_old(self):
        self.lease()
        killed = self.deploy("b", "--client-name", "1")
        self.await_waiter("1")
        killed.kill()
        killed.wait(PATIENCE)
        older = self.deploy("c", "--client-name", "2", "--superseded-exit-code", "3")
        self.await_waiter("2")
        newest = self.deploy("b", "--client-name", "3")
        self.assertEqual(older.wait(PATIENCE), 3)
        self.tool("release", self.file)
        self.assertEqual(newest.wait(PATIENCE), 0)

    def test_a_job_that_still_waits_with_the_file_gives_way(self):
        self.lease()
        older = self.deploy("b", "--client-name", "1", "--superseded-exit-code", "3")
        self.await_waiter("1")
        newer = self.deploy("b", "--client-name", "2")
        self.assertEqual(older.wait(PATIENCE), 3)
        self.await_waiter("2")
        self.tool("release", self.file)
        self.assertEqual(newer.wait(PATIENCE), 0)
        self.tool("release", self.dir / "b")
        self.assertEqual(self.in_use(), [])

    def test_the_last_job_wins_although_an_earlier_one_polls_for_the_file_after_it(self):
        def deploy(client):
            return self.deploy("b", "--client-name", client, "--superseded-exit-code", "3")

        self.lease()
        first = deploy("1")
        self.await_waiter("1")
        first.send_signal(signal.SIGSTOP)
        before = (self.dir / "b").read_text().count("# requested at ")
        second = deploy("2")
        wait_for(lambda: (self.dir / "b").read_text().count("# requested at ") > before, "the second job to poll")
        second.send_signal(signal.SIGSTOP)
        first.send_signal(signal.SIGCONT)
        self.assertEqual(first.wait(PATIENCE), 3)
        last = deploy("3")
        self.await_waiter("3")
        second.send_signal(signal.SIGCONT)
        self.assertEqual(second.wait(PATIENCE), 3)
        self.tool("release", self.file)
        self.assertEqual(last.wait(PATIENCE), 0)

    def test_an_arrival_from_before_a_change_of_the_clock_supersedes_nobody(self):
        self.lease()
        with self.file.open("a") as file:
            print("# requested at", 2**63, file=file)
        self.lease("--newest-only", "--wait", "1ms", code=75, saying="has been held")

    def test_newer_jobs_wait_behind_the_lease_of_their_file(self):
        token = self.lease()["token"]
        self.lease("--newest-only", "--wait", "1ms", code=75)
        self.refuse_acquire("--lease", "1h", "--newest-only", saying="stores a lease")
        self.tool("acquire", self.name, "--lease", "1h", "--hold-session", self.file, "--newest-only", "--shared",
                  code=70, saying="stores a lease")
        cancelled = self.deploy(self.file.name, "--client-name", "1")
        self.await_waiter("1")
        cancelled.terminate()
        cancelled.wait(PATIENCE)
        older = self.deploy(self.file.name, "--client-name", "2", "--superseded-exit-code", "3")
        self.await_waiter("2")
        newest = self.deploy(self.file.name, "--client-name", "3")
        self.assertEqual(older.wait(PATIENCE), 3)
        self.await_waiter("3")
        self.assertEqual(self.json("extend", self.file)["token"], token)
        self.tool("release", self.file)
        self.assertEqual(newest.wait(PATIENCE), 0)
        self.assertGreater(self.json("extend", self.file)["token"], token)

    def test_a_newest_only_wait_that_loses_its_session_has_lost_no_lock(self):
        self.name = "near/ended"
        self.lease()
        options = self.name, "--newest-only", "--wait", "1h", "--ttl", "2m"
        for job, code in ((("run", *options, "--unreachable-exit-code", "9", "--", "true"), 9),
                          (("acquire", *options, "--hold-session", self.dir / "b"), 69)):
            waiter = self.start(job[0], "--client-name", "ended", *job[1:])
            self.await_waiter("ended")
            [session] = [s["session_id"] for s in self.json("sessions")["sessions"] if s["client"] == "ended"]
            self.tool("end-session", session, "--reason", "test")
            self.assertEqual(waiter.wait(PATIENCE), code)

    def test_the_refusal_of_a_pool_says_what_is_in_the_way(self):
        self.lease("--limit", "8", "--take", "2")
        pool = "run", self.name, "--limit", "8"
        self.tool(*pool, "--take", "7", "--", "true", code=75, saying="; 6 of 8 permits are free\n")
        self.start(*pool, "--take", "8", "--wait", "1h", "--ttl", "2m", "--client-name", "big", "--", "true")
        self.await_waiters(1)
        self.tool(*pool, "--", "true", code=75,
                  saying="6 of 8 permits are free, and big is first in the queue, waiting for 8")
        self.tool("run", self.name, "--wait", "1h", "--", "true", code=70, saying="--wait does not help")

    def test_describe_shows_limits_where_they_differ(self):
        self.lease("--limit", "4", "--take", "2", "--client-name", "old")
        self.assertNotIn("LIMIT", self.tool("describe", self.name))
        self.tool("run", self.name, "--limit", "2", "--", "true", code=70, saying="limit 4")
        for count, (limit, told) in enumerate([("2", "limit 2 of the waiter new"), ("8", "limit 4 of old")]):
            job = self.start("run", self.name, "--limit", limit, "--take", 1 + 2 * count, "--client-name", "new",
                             "--wait", "1h", "--", "true")
            self.await_waiters(1)
            self.assertRegex(self.tool("describe", self.name), f"(?s){told} holds the queue back.*LIMIT.*LIMIT")
            found = self.json("describe", self.name)
            self.assertEqual([each["limit"] for each in (found, *found["holders"], *found["waiters"])],
                             [4, 4, int(limit)])
            job.terminate()
            self.await_waiters(0)

    def test_a_job_says_once_why_it_waits_unless_it_is_quiet(self):
        self.lease("--client-name", "freeze", "--value", "OPS\n412")
        commands = [("run", self.name, "--wait=1h", "--quiet", "--", "true"),
                    ("run", f"{self.name}/free", "--also", self.name, "--wait=1h", "--", "true"),
                    ("acquire", self.name, "--wait=1h", "--hold-session", self.dir / "b"),
                    ("acquire", self.name, "--wait=1h", "--hold-session", self.dir / "c", "--lease=1h")]
        jobs = []
        for command in commands:
            jobs.append(self.start(*command))
            self.await_waiters(len(jobs))
        for place, job in enumerate(jobs[1:], 2):
            self.assertRegex(job.stderr.readline(), rf"(?i)waiting for {self.name}: held by freeze for .* left "
                                                    rf"\(OPS\\x0a412\); this job is number {place} of")
        for file, granted in (self.file, jobs[:3]), (self.dir / "b", jobs[3:]):
            self.tool("release", file)
            for job in granted:
                self.assertEqual((job.stderr.read(), job.wait(PATIENCE)), ("", 0))

    def test_a_job_says_that_no_endpoint_answers(self):
        nowhere = free_address()
        options = self.name, "--wait=1h", "--quiet", "--timeout=500ms", "--endpoints", nowhere
        for job in [self.start("run", *options, "--", "true"),
                    self.start("run", *options, "--newest-only", "--", "true"),
                    self.start("acquire", *options, "--hold-session", self.dir / "b"),
                    self.start("acquire", *options, "--hold-session", self.dir / "c", "--lease=1h")]:
            self.assertRegex(job.stderr.readline(), f"still waiting for {self.name} after an error: .*{nowhere}")

    def test_a_refusal_names_the_limit_that_caused_it(self):
        self.tool("acquire", self.name, "--limit=4", "--take=3", "--lease=1m", "--client-name=old", "--hold-session",
                  self.enterContext(tempfile.TemporaryDirectory()) + "/file")
        for options, code, text in (
                ([], 70, "with limit 4: add --limit 4\n"),
                (["--limit=8", "--take=2"], 70, "this job has --limit 8: either add --wait"),
                (["--limit=2", "--wait=1500ms"], 75, "3 of 4 permits are taken, too many for this job's --limit 2"),
                (["--limit=8", "--take=2", "--wait=1500ms"], 75, "the limit 4 of old applies to all")):
            with self.subTest(options):
                self.tool("run", self.name, *options, "--", "true", code=code, saying=text)

    def test_a_job_warns_of_limits_that_differ(self):
        def said(*options):
            return self.cluster.tool("run", self.name, *options, "--", "true", code=0).stderr

        self.lease("--limit", "4", "--client-name", "old")
        self.assertEqual(said("--limit=4") + said("--limit=40", "--quiet"), "")
        self.assertIn("the clients' limits differ, from 4 to 40: the limit 4 of old applies to all", said("--limit=40"))
        job = self.start("run", self.name, "--limit=8", "--take=4", "--wait=1h", "--", "true")
        self.assertIn("1 of 4 permits are taken", job.stderr.readline())
        self.assertIn("the limit 4 of old holds the queue back", job.stderr.readline())

    def test_newest_only_without_a_wait_warns(self):
        self.tool("run", self.name, "--newest-only", "--", "true", saying="no effect without --wait")
        self.lease("--newest-only", saying="no effect without --wait")

    def test_the_limit_in_a_message_is_the_real_one(self):
        for option, limit, beyond in (("--wait", "30d", "30d1s"), ("--ttl", "1h", "1h1s"),
                                      ("--at-least", "30d", "30d1s")):
            self.tool("run", self.name, option, "1w", "--", "true", code=64, saying=f"up to {limit},")
            self.tool("run", self.name, option, beyond, "--", "true", code=64)
            self.tool("run", f"{self.name}/{option}", option, limit, "--", "true")

    def test_only_a_superseded_job_gets_that_exit_code(self):
        self.lease()
        options = self.name, "--newest-only", "--ttl", "2m", "--superseded-exit-code", "0", "--wait"
        for command, *rest in ("run", "--", "false"), ("acquire", "--hold-session", self.dir / "b"):
            older = self.start(command, *options, "1h", *rest)
            self.await_waiters(1)
            self.tool("run", *options, "3s", "--conflict-exit-code", "9", "--", "true", code=9)
            self.assertEqual(older.wait(PATIENCE), 0)

    def test_a_request_means_what_it_names(self):
        lease = self.lease("--also", f"{self.name}/a,b", saying="is one name, not a list")["lease_id"]
        for command in "release", "extend":
            self.tool(command, "--lease-id", lease, "--name", "far/other", code=64,
                      saying=f"a lease on {self.name}, not on far/other")
        self.tool("run", "far/a,b", "--also-limit", f"{self.name}=2", "--", "true", code=70,
                  saying=f"{self.name}: the name is in use in mode exclusive")
        self.tool("describe", "a,b", saying="is one name, not a list")

    def test_status_counts_what_stays_behind(self):
        def counts():
            node = self.json("status")["nodes"][0]
            return node["blocks"], node["lease_ids"]

        self.cluster = self.enterContext(Dev(nodes=1))  # the shared one forgets the IDs of other tests at any moment
        blocks, ids = counts()
        self.lease("--at-least", "1h")
        self.tool("release", self.file)
        self.assertEqual(counts(), (blocks + 1, ids + 1))
        self.assertIn("LEASE IDS", self.tool("status"))

    def test_slots_reach_the_command_and_the_file(self):
        self.assertEqual(self.lease("--limit", "4")["slot"], 0)
        self.assertIn("\nFENCELOCK_SLOT=0\n", self.file.read_text())
        self.assertEqual(self.tool("run", self.name, "--limit", "4", "--also-limit", "far/a=b=2", *SLOTS), "1/1 0\n")
        self.assertEqual(self.tool("run", self.name, "--limit", "4", "--", TOOL, "run", "inner", *SLOTS), "none/none\n")

    def test_several_permits_reach_the_command_the_file_and_the_operator(self):
        pool = self.name, "--limit", "8"
        self.assertEqual(self.tool("run", *pool, "--take", "2", "--wait", "1h", *SLOTS), "0/0 1\n")
        kept = self.json("acquire", *pool, "--take", "2", "--hold-session", self.dir / "kept")
        self.tool("run", *pool, "--at-least", "1h", "--", "true")
        self.tool("release", self.dir / "kept")
        self.assertEqual((kept["slots"], self.lease(*pool[1:], "--take", "4")["slots"]), ([0, 1], [0, 1, 3, 4]))
        self.assertIn("FENCELOCK_SLOTS='0 1 3 4'\n", self.file.read_text())
        self.assertEqual(self.tool("run", "--under", self.file, *SLOTS), "0/0 1 3 4\n")
        self.assertEqual(self.tool("run", *pool, "--take", "3", "--also-limit", "far/b=2", *SLOTS), "5/5 6 7 0\n")
        self.tool("run", *pool, "--take", "4", "--", "true", code=75)
        self.tool("run", "--under", self.file, "--", TOOL, "run", *pool, "--take", "5", *SLOTS, code=64, saying="outer")
        self.start("run", *pool, "--take", "8", "--wait", "1h", "--", "true")
        self.await_waiters(1)
        self.assertRegex(self.tool("describe", self.name),
                         r"(?s)4 of 8 permits taken.* 4 +0-1,3-4\b.*min_hold.* 1 +2\n.*counted +8 +127")
        self.assertIn(" 1 (5/8) ", self.tool("ls", self.name))

    def test_the_slots_of_a_large_pool_are_ranges_in_the_environment(self):
        pool = self.name, "--limit", "1000000"
        self.tool("run", *pool, "--take", "5000", "--", TOOL, "run", *pool, "--at-least", "1h", "--", "true")
        self.assertEqual(self.tool("run", *pool, "--take", "999999", *SLOTS), "0/0-4999 5001-999999\n")
        kept = self.json("acquire", *pool, "--take", "100000", "--hold-session", self.file)
        self.assertEqual(kept["slots"], [*range(5000), *range(5001, 100001)])
        said = self.tool("run", *pool, "--take", "4000", *SLOTS)
        self.assertEqual(said, f"100001/{' '.join(map(str, range(100001, 104001)))}\n")
        self.tool("release", self.file)

    def test_json_takes_several_permits(self):
        url = f"http://{self.cluster.nodes['c2', 1]['http']}/v1/LockService/Acquire"
        request = {"name": self.name, "mode": "COUNTED", "limit": 8, "take": 3, "lease_ms": 60000}
        grant = json.loads(subprocess.check_output(["curl", "-fsS", url, "--json", json.dumps(request)]))
        self.assertEqual((grant["slot"], grant["slots"]), (0, [{"first": 0, "last": 2}]))

    def test_a_lost_set_keeps_its_other_names_until_the_release(self):
        other = f"{self.name}/b"
        token = self.json("acquire", self.name, "--also-shared", other, "--ttl", "2m", "--hold-session", self.file)
        self.tool("force-release", self.name, "--token", token["token"], "--reason", "stuck")
        wait_for(lambda: "FENCELOCK_LOST" in self.file.read_text(), "the loss")
        self.assertEqual(self.json("describe", other)["mode"], "shared")
        self.tool("release", self.file, code=76)
        wait_for(lambda: not self.in_use(), "the release")

    def test_only_the_newest_deploy_runs(self):
        self.lease()
        deploy = "run", self.name, "--wait", "1h", "--ttl", "2m", "--newest-only", "--", "echo", "ran"
        old = self.start(*deploy)
        self.await_waiters(1)
        new = self.start(*deploy)
        self.assertIn("superseded", old.communicate(timeout=PATIENCE)[1])
        self.tool("release", self.file)
        self.assertEqual((old.returncode, new.communicate(timeout=PATIENCE)[0]), (75, "ran\n"))

    def test_a_wait_follows_its_name_unless_it_is_for_the_newest_only(self):
        self.name = "moving/deploy"
        self.tool("placement", "move", "moving/", "c2")
        self.lease()
        waits = [self.start("acquire", self.name, "--lease", "1h", "--wait", "1h", "--hold-session", self.dir / "b"),
                 self.start("run", self.name, "--wait", "1h", "--ttl", "2m", "--newest-only", "--", "true")]
        self.await_waiters(2)
        self.tool("placement", "move", "moving/", "c1")
        sync = self.start("placement", "sync", "--wait", "1m")
        table = f"http://{self.cluster.nodes['c2', 1]['http']}/v1/LockService/GetPlacement"
        wait_for(lambda: rb"\nnext " in subprocess.check_output(["curl", "-sS", table]), "the move at the old home")
        self.tool("release", self.file)
        self.assertEqual([process.wait(PATIENCE) for process in (*waits, sync)], [0, 70, 0])

    def test_a_waiting_set_outlasts_the_move_of_its_prefix(self):
        self.name = "whole/b"
        self.lease()
        wait = self.start("run", "whole/a", "--also", "whole/b", "--also", "whole/c", "--wait", "1h", "--ttl", "2m",
                          "--", "true")
        self.await_waiters(1)
        self.tool("placement", "move", "whole/", "c2")
        self.tool("placement", "sync")
        self.tool("release", self.file)
        self.assertEqual(wait.wait(PATIENCE), 0)
        self.tool("placement", "sync")
        self.assertNotIn("whole/c", self.tool("placement", "show"))

    def test_an_operator_sees_and_ends_a_minimum_hold(self):
        self.tool("run", self.name, "--at-least", "2d", "--client-name", "cron-1", "--", "true")
        self.tool("run", self.name, "--", "true", code=75, saying="by the minimum hold of cron-1")
        for command in "describe", "ls":
            self.assertRegex(self.tool(command, self.name), "cron-1 +min_hold")
        [blocker] = self.json("describe", self.name)["blockers"]
        self.tool("force-release", self.name, "--token", blocker["token"], "--reason", "again")
        self.tool("run", self.name, "--", "true")

    def test_a_list_says_that_it_was_cut(self):
        self.lease("--also", f"{self.name}/b")
        cut = self.json("ls", self.name, "--max", "1", saying="--max")
        self.assertEqual((len(cut["names"]), cut["more"]), (1, True))
        self.assertFalse(self.json("ls", self.name, "--max", "2")["more"])

    def test_refusals_name_their_cause_and_leave_nothing(self):
        for options, saying in [(["--lease", "0"], "1s to 30d"), (["--lease", "31d"], "1s to 30d"),
                                (["--lease", "1h", "--ttl", "5s"], "--ttl"),
                                (["--also", self.name], f"twice: {self.name}"),
                                (["--lease", "1h", "--tier", "fast"], "--lease is only valid for tier STRICT"),
                                (["--also-limit", "gpu"], "NAME=N"),
                                (["--take", "2"], "with a limit"), (["--limit", "2", "--take", "0"], "between 1"),
                                (["--limit", "2", "--take", "3"], "1 to the limit"),
                                (["--take", "2", "--also-limit", "far/b=2"], "with a limit"),
                                (["--limit", "2", "--take", "2", "--tier", "fast"], "must be EXCLUSIVE with tier FAST"),
                                ([f"--also=n{i}" for i in range(64)], "at most 64")]:
            self.tool("acquire", self.name, "--hold-session", self.file, *options, code=64, saying=saying)
        self.lease("--also", "near", code=70, saying="near")
        self.tool("run", "near", "--also", self.name, "--", "true", code=70, saying=self.name)
        self.tool("run", self.name, "--", TOOL, "run", "far/a", "--also", self.name, *SLOTS, code=64, saying="outer")
        self.assertEqual((self.in_use(), self.file.exists()), ([], False))


if __name__ == "__main__":
    unittest.main()
