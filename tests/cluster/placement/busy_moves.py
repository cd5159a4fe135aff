"""Moves of names that are in use: their sets, the names that stay, signals, and moves that are too large."""
import concurrent.futures
import json
import re
import signal
import subprocess
import time
import unittest

from cluster.placement.placement_procedures import ROOT, Operator, state
from rig import PATIENCE, wait_for
from rig.calls import error_of, lock_pb2
from rig.sessions import Session
from rig.streams import Stream

TIMER = re.search(r"ExecStart=\S+/(.*)", (ROOT / "packaging/systemd/fencelock-placement.service.in").read_text())[1]
LONG_MS = 600000
SURVEY_S = 7  # after its wait, a replacement tries the lost cluster for one timeout, and then installs the table
SET = [{"name": "job/a"}, {"name": "job/b"}]


class Busy(Operator):
    """job/ begins at eu, and moves to us."""

    def setUp(self):
        super().setUp()
        self.eu, self.us = self.start("eu"), self.start("us")
        self.create()
        self.alice = self.session("alice")

    def session(self, client):
        session = Session(self.eu, ttl_ms=LONG_MS, client=client)
        self.addCleanup(session.crash)
        return session

    def table(self):
        return self.eu.lock(1).GetPlacement().table

    def move_at_once(self):
        return self.do("fencelock placement move job/ us --wait 0")

    def begin(self, arguments):
        return self.enterContext(self.eu.start_tool("placement", *self.localize(arguments).split(),
                                                    cwd=self.dir, stdout=subprocess.PIPE, stderr=subprocess.PIPE))

    def await_waiters(self, name, n):
        wait_for(lambda: len(self.eu.lock(1).Describe(name=name).waiters) == n, f"{n} waiters")


class Sets(Busy):
    def setUp(self):
        super().setUp()
        self.token = self.alice.acquire("job/a").token
        self.bob, self.stream = self.session("bob"), Stream(self.eu, 1, LONG_MS)
        self.addCleanup(self.stream.leave)

    def refusal(self, locks, **more):
        return error_of(lambda: self.eu.lock(1).Acquire(session_id=self.bob.id, locks=locks, **more))[1]

    def ask_on_stream(self):
        self.stream.acquire("", 1, lock_pb2.STRICT, locks=SET, wait_ms=LONG_MS)

    def test_a_set_may_retry_with_its_request_id_until_its_names_meet(self):
        self.move_at_once()
        self.ask_on_stream()
        error = self.stream.hear("error")
        self.assertEqual(error.reason, "NAME_MOVING")
        self.assertIn("job/a", error.message)
        self.assertEqual(self.refusal(SET), "NAME_MOVING")
        self.assertEqual(error_of(lambda: self.us.lock(1).Acquire(locks=SET, lease_ms=LONG_MS))[1], "NAME_MOVING")
        self.assertEqual(self.refusal([{"name": "job/b"}, {"name": "other"}]), "SET_SPLIT")
        self.do("fencelock placement move job/ eu")
        self.alice.release("job/a", self.token)
        self.ask_on_stream()
        self.assertTrue(self.stream.hear("acquired").response.granted)

    def test_a_cancelled_set_gets_its_final_answer(self):
        self.move_at_once()
        self.stream.say(cancel={"request_id": 1})
        self.stream.acquire("other", 2, lock_pb2.STRICT)
        self.stream.hear("acquired")  # so the cancellation is in the state
        self.ask_on_stream()
        answer = self.stream.hear("acquired")
        self.assertEqual((answer.request_id, answer.response.granted), (1, False))

    def test_a_set_that_is_already_in_the_log_survives_the_table_that_separates_it(self):
        self.ask_on_stream()
        pool = concurrent.futures.ThreadPoolExecutor()
        self.addCleanup(pool.shutdown, wait=False)
        call = pool.submit(self.refusal, SET, wait_ms=LONG_MS, timeout=2 * PATIENCE)
        job = self.hold(self.eu, "job/a", "--also", "job/b")
        self.await_waiters("job/a", 3)
        head, now = re.sub(r"(?m)^(prefix|version) .*\n", "", self.table()), re.findall(r"prefix .*\n", self.table())
        future = [*now, "prefix job/ us\n"]
        for version, lines in (2, now + [f"next {line}" for line in future]), (3, [*future, "name job/a eu\n"]):
            self.eu.lock(1).SetPlacement(table=f"version {version}\n{head}{''.join(lines)}")
        self.assertEqual((self.stream.hear("error").reason, call.result()), ("WRONG_HOME", "NAME_MOVING"))
        self.alice.release("job/a", self.token)
        self.do(TIMER)
        self.assertGreater(int(job.stdout.readline()), self.token)


class Paused(Busy):
    """A move is open. idle/ waits for its end, and so does job/pool, which has stayed behind and drains."""

    def setUp(self):
        super().setUp()
        self.held = self.alice.acquire("job/pool", mode="SHARED", request_id=1)
        self.move_at_once()
        head = re.sub(r"(?m)^(prefix|name|version) .*\n", "", self.table())
        now = re.findall(r"(?m)^(?:prefix|name) .*\n", self.table())
        future = [f"next {line}" for line in now if line.startswith("prefix")] + ["next prefix idle/ us\n"]
        version = int(re.search(r"version (\d+)", self.table())[1]) + 1
        self.eu.lock(1).SetPlacement(table=f"version {version}\n{head}{''.join(now + future)}")

    def written(self):
        return self.eu.lock(1).Acquire(session_id=self.alice.id, name="other", mode="SHARED").log_index

    def test_the_retries_of_every_kind_of_acquire_write_nothing(self):
        bob, n_retries = self.session("bob"), 100
        requests = [{"name": "idle/a"}, {"name": "job/pool", "mode": "SHARED"},
                    {"locks": [{"name": "idle/b"}, {"name": "idle/a"}]}]
        for request in requests:
            for owner in {"session_id": bob.id}, {"lease_ms": LONG_MS}:
                with self.subTest(**request, **owner):
                    before, began = self.written(), time.monotonic()
                    for _ in range(n_retries):
                        reason = error_of(lambda: self.eu.lock(1).Acquire(**request, **owner))[1]
                        self.assertEqual(reason, "NAME_MOVING")
                    written = self.written() - before
                    # The leader records the time each second.
                    self.assertLess(written, 10 + 2 * (time.monotonic() - began))

    def test_a_repeated_request_still_gets_its_grant(self):
        self.assertEqual(self.alice.acquire("job/pool", mode="SHARED", request_id=1).token, self.held.token)


class Stayed(Busy):
    def test_the_wait_for_a_lone_holder_opens_no_move_and_outlasts_another_change(self):
        held = self.alice.acquire("job/a").token
        move = self.begin("move job/ us --wait 10m")
        wait_for(lambda: "name job/a" in state(self.us)[0][0], "the name to stay")
        before = state(self.eu, self.us)
        self.do("fencelock placement sync --wait 300ms")
        self.assertEqual(state(self.eu, self.us), before)
        self.do("fencelock placement move other/ us --wait 300ms")
        self.assertIsNone(move.poll())
        self.alice.release("job/a", held)
        self.assertEqual(move.wait(PATIENCE), 0)
        self.assertNotIn("\nname ", self.table())

    def test_a_lock_that_its_only_user_takes_again_at_once_follows(self):
        first = self.alice.acquire("job/a").token
        self.move_at_once()
        self.alice.release("job/a", first)
        second = self.alice.acquire("job/a").token
        sync = self.begin("sync --wait 10m")
        wait_for(lambda: "\nnext " in self.table(), "the move")
        self.do("fencelock placement sync --wait 1ms")  # closes the move
        wait_for(lambda: "\nnext " in self.table(), "the move to open again")
        self.alice.release("job/a", second)
        self.assertEqual(sync.wait(PATIENCE), 0)
        self.assertNotIn("\nname ", self.table())

    def test_the_timer_does_not_outdate_the_removal_of_a_cluster_whose_names_stayed(self):
        self.move_at_once()
        carol = Session(self.us, ttl_ms=LONG_MS, client="carol")
        self.addCleanup(carol.crash)
        held = {name: carol.acquire(name).token for name in ("job/a", "job/b")}
        self.eu.tool("placement", "apply", "-", "--wait", "0",
                     input=re.sub(r"(?m)^(prefix \S+) .*", r"\1 eu", self.table()))
        edited = re.sub(r"(?m)^(cluster us|name) .*", "", self.eu.tool("placement", "show").stdout)
        carol.release("job/a", held["job/a"])
        self.do(TIMER)
        carol.release("job/b", held["job/b"])
        self.eu.tool("placement", "apply", "-", input=edited)
        self.assertNotIn("cluster us", self.table())

    def test_the_timer_lets_a_pool_drain_and_finishes_for_a_killed_command(self):
        held = [(each, each.acquire("job/pool", mode="COUNTED", limit=8)) for each in (self.alice, self.session("bob"))]
        self.move_at_once()
        sync = self.begin("sync --wait 10m")
        wait_for(lambda: "\nnext " in state(self.us)[0][0], "the move")
        opened, timer = self.table(), self.begin(TIMER.partition("placement ")[2])
        self.assertRaises(subprocess.TimeoutExpired, timer.wait, 2)
        self.assertEqual(self.table(), opened)
        sync.kill()
        for session, grant in held:
            session.release("job/pool", grant.token)
        self.assertEqual(timer.wait(PATIENCE), 0)
        self.assertNotRegex(self.table(), "\n(name|next) ")

    def begin_slow_move(self, options, seconds):
        """A pause in the move of version 4 stands in for a distant cluster. One of two names is released meanwhile."""
        held = self.alice.acquire("job/a").token
        for session in self.alice, self.session("bob"):
            session.acquire("job/pool", mode="SHARED")
        move = self.begin(f"move job/ us --timeout 10m {options}")
        wait_for(lambda: re.search("version [45]\n", self.table()), "the wait")
        move.send_signal(signal.SIGSTOP)
        self.alice.release("job/a", held)
        time.sleep(seconds)
        move.send_signal(signal.SIGCONT)
        return move

    def test_slow_requests_use_up_the_default_wait_of_a_move(self):
        self.assertEqual(self.begin_slow_move("", 2).wait(PATIENCE), 0)
        self.assertIn("version 5\n", self.table())  # no further move has shut the pool

    def test_slow_requests_do_not_use_up_a_requested_wait_for_a_pool(self):
        self.begin_slow_move("--wait 5s", 5)
        wait_for(lambda: re.search("version [67]\n", self.table()), "another move")

    def test_a_failure_during_the_wait_says_that_the_prefix_has_moved(self):
        for _ in range(2):
            self.us.lock(1).Acquire(name="us/pool", mode="SHARED", lease_ms=LONG_MS)
        move = self.begin("move us/ eu --wait 10m")
        wait_for(lambda: re.search(r"(?s)\nname .*\nnext ", self.table()), "the wait with an open move")
        self.us.kill(1)
        self.assertIn("The prefixes have moved", move.communicate(timeout=2 * PATIENCE)[1])
        self.assertIn("prefix us/ eu", self.table())

    def test_only_a_command_that_moves_a_prefix_waits_by_default(self):
        for session in self.alice, self.session("bob"):
            session.acquire("job/a", mode="SHARED")
        for _ in range(2):
            self.do("fencelock placement move job/ us")
            self.assertIn("version 5\n", self.table())  # two versions for the prefix, and two for the wait

    def test_the_timer_writes_nothing_while_no_name_is_idle(self):
        for session in self.alice, self.session("bob"):
            session.acquire("job/pool", mode="COUNTED", limit=8)
        self.move_at_once()
        before = state(self.eu, self.us), self.us.statuses(1)[1]["applied_index"]
        self.do(TIMER)
        self.assertEqual((state(self.eu, self.us), self.us.statuses(1)[1]["applied_index"]), before)

    def test_the_first_twenty_names_are_shown_with_their_holders(self):
        self.alice.acquire("", locks=[{"name": f"job/{i:02}"} for i in range(1, 23)])
        cron = self.session("cron")
        cron.release("job/00", cron.acquire("job/00", min_hold_ms=LONG_MS).token)
        said = self.move_at_once()
        self.assertEqual(re.findall(r"(?m)^(job/\d+) +eu .* (\w+) +(\w+)$", said),
                         [("job/00", "min_hold", "cron"), *((f"job/{i:02}", "session", "alice") for i in range(1, 20))])
        self.assertRegex(said, r"(?s)^23 names .*and 3 more.*placement sync --wait.*clusters: eu, us\n$")
        stayed = json.loads(self.do(f"{TIMER} --json"))["stayed"]
        self.assertEqual((stayed["count"], len(stayed["names"]), stayed["names"][1]["client"]), (23, 20, "alice"))


class Edits(Busy):
    """The timer moves a name between `show` and `apply`."""

    def setUp(self):
        super().setUp()
        held = self.alice.acquire("job/a").token
        self.move_at_once()
        self.shown = self.eu.tool("placement", "show").stdout
        self.alice.release("job/a", held)
        self.do(TIMER)
        self.assertNotIn("\nname ", self.table())

    def apply_edit(self, text):
        return self.eu.tool("placement", "apply", "-", input=text + "prefix mine/ us\n", check=False)

    def assert_outdated(self, text):
        before = self.table()
        self.assertIn("repeat your edit", self.apply_edit(text).stderr)
        self.assertEqual(self.table(), before)

    def test_the_timer_does_not_outdate_a_file_that_has_its_checksum(self):
        self.assert_outdated(re.sub("#.*", "", self.shown))
        self.assertEqual(self.apply_edit(self.shown.replace("\n", "\r\n").replace(" ", " \t ")).returncode, 0)
        self.assertIn("prefix mine/ us\n", self.table())
        self.assertEqual(self.eu.tool("placement", "show").stdout, self.table())
        self.assertNotIn("\nname ", self.table())

    def test_a_prefix_of_another_operator_does(self):
        self.do("fencelock placement move theirs/ us")
        self.assert_outdated(self.shown)

    def test_a_url_of_another_operator_does(self):
        theirs = re.sub(r"(?m)^(cluster us \S+).* id=", r"\1 http://127.0.0.1:1 id=", self.table())
        self.eu.tool("placement", "apply", "-", input=theirs)
        self.assert_outdated(self.shown)


class Signals(Busy):
    def open_move(self, arguments):
        command = self.begin(f"{arguments} --wait 10m --timeout 10m")
        wait_for(lambda: re.search(r"(?s)\nname .*\nnext ", state(self.us)[0][0]), "the wait with an open move")
        return command

    def elect(self):
        held = self.alice.acquire("job/leader").token
        standby = self.hold(self.eu, "job/leader")
        self.await_waiters("job/leader", 1)
        return held, standby

    def test_a_signal_closes_the_move_of_each_command(self):
        held, standby = self.elect()
        (self.dir / "edit").write_text(self.do("fencelock placement show") + "prefix job/ us\n")
        for arguments, number in (("apply edit", signal.SIGINT), ("sync", signal.SIGTERM),
                                  ("move job/ us", signal.SIGHUP)):
            command = self.open_move(arguments)
            command.send_signal(number)
            self.assertIn("no move is open", command.communicate(timeout=PATIENCE)[1])
            self.assertEqual(command.returncode, -number)
            self.assertNotIn("next ", str(state(self.eu, self.us)))
        self.alice.release("job/leader", held)
        self.assertGreater(int(standby.stdout.readline()), held)

    def test_the_move_is_closed_although_the_reader_of_the_output_has_ended(self):
        self.elect()
        command = self.open_move("move job/ us")
        command.stdout.close(), command.stderr.close()
        command.send_signal(signal.SIGINT)
        self.assertEqual(command.wait(PATIENCE), -signal.SIGINT)
        self.assertNotIn("next ", str(state(self.eu, self.us)))

    def test_a_second_signal_exits_and_names_sync(self):
        self.elect()
        command = self.open_move("move job/ us")
        self.eu.stop(1)
        command.send_signal(signal.SIGINT)
        self.assertIn("interrupt again", command.stderr.readline())
        time.sleep(0.1)  # an immediate repetition counts as the same signal
        command.send_signal(signal.SIGINT)
        self.assertEqual(command.wait(PATIENCE), -signal.SIGINT)
        self.assertIn("run `fencelock placement sync`", command.stderr.read())


class Replacements(Busy):
    def test_a_signal_in_the_wait_for_old_locks_installs_nothing(self):
        lost, table = self.eu.endpoints(), self.do("fencelock placement show")
        self.lose_and_restore("eu")
        heir = self.beds["eu"]
        (self.dir / "edit").write_text(table.replace(lost, heir.endpoints()))
        before = state(heir, self.us)
        for arguments, number in (("apply edit", signal.SIGINT),
                                  ("replace eu eu-1:3362 --endpoints us-1:3362", signal.SIGTERM)):
            command = self.begin(f"{arguments} --leases-ended --old-ttl 1h")
            self.assertRegex(command.stdout.readline(), "(?i)waiting")
            for _ in range(10):  # this signal has a handler that returns, and must not end the wait either
                command.send_signal(signal.SIGPIPE)
                time.sleep(0.02)
            self.assertRaises(subprocess.TimeoutExpired, command.wait, SURVEY_S)
            command.send_signal(number)
            self.assertIn("repeat the command", command.communicate(timeout=PATIENCE)[1])
            self.assertEqual(command.returncode, -number)
            self.assertEqual(state(heir, self.us), before)


def fill(session, prefix):
    """Holds enough names for more than half of the table's room. Returns a name and the token of each set."""
    sets = [[{"name": f"{prefix}{i}/{k:0490}"} for k in range(16)] for i in range(40)]
    return [(locks[0]["name"], session.acquire("", locks=locks).token) for locks in sets]


class Refusals(Operator):
    def test_a_move_that_outgrows_the_table_after_its_start_is_cancelled(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        session = Session(eu, ttl_ms=LONG_MS)
        fill(session, "device/a"), fill(session, "device/b")
        eu.lock(1).SetPlacement(table=state(eu)[0][0].replace("version 1", "version 2") + "next prefix * us\n")
        self.assertRegex(self.shell(TIMER).stderr, "busy prefixes. The move was cancelled\n")
        self.assertNotIn("next ", str(state(eu, us)))

    def test_too_many_held_names_are_refused_before_any_version(self):
        eu, us = self.start("eu"), self.start("us")
        session = Session(eu, ttl_ms=LONG_MS)
        first_half, _ = fill(session, "device/a"), fill(session, "device/b")
        self.write_table("prefix device/ us\n")
        self.refuse("apply FILE", "1280 names are in use", eu, us)
        self.create()
        self.refuse("move device/ us", "move only the busy prefixes", eu, us)
        self.do("fencelock placement move device/a us --wait 0")
        self.refuse("move device/b us", "1280 names are in use", eu, us)
        for name, held in first_half:  # idle names make room
            session.release(name, held)
        self.do("fencelock placement move device/b us --wait 0")

    def test_the_timer_fails_without_the_admin_right_even_if_it_sees_nothing_to_do(self):
        self.do("fencelock credential ops --add credentials > ops", endpoints="localhost")
        self.do("fencelock credential app --add credentials > app", endpoints="localhost")
        for name in "eu", "us":
            self.start(name).apply("ops admin *", "app acquire app/", "anonymous read,acquire *",
                                   (self.dir / "credentials").read_text())
        Session(self.beds["eu"], ttl_ms=LONG_MS).acquire("us/a")
        self.write_table()
        said = self.do("FENCELOCK_CREDENTIAL_FILE=ops fencelock placement apply FILE --wait 0")
        self.assertRegex(said, "us/a +holder unknown")
        self.assertEqual(self.shell(f"FENCELOCK_CREDENTIAL_FILE=app {TIMER}").returncode, 77)


if __name__ == "__main__":
    unittest.main()
