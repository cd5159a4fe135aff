"""`fencelock run`, `acquire` and `release` against a server that can be made to misbehave (fakelock.py).
Each test's name is the promise. No daemon is needed."""
import fcntl
import glob
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import time
import unittest

from rig import PATIENCE, TOOL, Process, Redis, environment, start_on_terminal, tool, wait_for, within
from fakelock import FakeLock


class RunTest(unittest.TestCase):
    def setUp(self):
        self.fake = FakeLock()
        self.env = dict(os.environ, FENCELOCK_ENDPOINTS=self.fake.endpoint)
        self.processes = []
        self.dir = tempfile.TemporaryDirectory(prefix="fencelock-run-")

    def tearDown(self):
        for process in self.processes:
            if process.poll() is None:
                process.send_signal(signal.SIGCONT)
                process.kill()
            process.communicate(timeout=PATIENCE)
        for file in pathlib.Path(self.dir.name).iterdir():
            file.unlink()  # which ends its keeper
        self.fake.is_silent = False
        self.fake.stop()
        self.dir.cleanup()

    def path(self, name):
        return os.path.join(self.dir.name, name)

    def tool(self, *args, **more):
        return tool(*args, env=self.env, code=None, **more)

    def start(self, *args, **more):
        process = Process(TOOL, *args, env=self.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **more)
        self.processes.append(process)
        return process

    def shell(self, script):
        """A run of a shell script with a short ttl, once it has said "up"."""
        process = self.start("run", "L", "--ttl", "3s", "--timeout", "60s", "--", "sh", "-c", script)
        self.expect_line(process, "up\n")
        return process

    def expect_line(self, process, line):
        said = within(process.stdout.readline, f"the line {line!r} of the command")
        self.assertEqual(said, line, "" if said else self.rest(process.stderr))

    def rest(self, stream):
        return within(stream.read, "the end of what the tool and its command say")

    def expect_gone(self, process):
        """All that held the command's output is gone."""
        within(process.stdout.read, "the end of all that the command started")

    # Exit codes and environment (C16, C18).

    def test_history_reports_the_span_of_losses_apart(self):
        self.fake.history.complete_for_ms, self.fake.history.losses_complete_for_ms = 1000, 3_600_000
        history = json.loads(self.tool("history", "L", "--json").stdout)
        self.assertLess(history["losses_complete_since"], history["complete_since"])

    def test_the_exit_code_is_the_commands_own(self):
        for code in (0, 1, 2, 42, 64, 255):
            self.assertEqual(self.tool("run", "L", "--", "sh", "-c", f"exit {code}").returncode, code)
        self.assertEqual(self.tool("run", "L", "--", "sh", "-c", "kill -9 $$").returncode, -signal.SIGKILL)
        self.assertEqual(self.tool("run", "L", "--", "/no/such/command").returncode, 127)
        self.assertEqual(self.tool("run", "L", "--", "/etc/passwd").returncode, 126)
        self.assertEqual(self.fake.holders("L"), [])

    def test_codes_of_its_own_are_distinct(self):
        self.assertEqual(self.tool("run", "L").returncode, 64)
        self.assertEqual(self.tool("run", "L", "--no-such", "--", "true").returncode, 64)
        self.assertEqual(self.tool("run", "L", "--endpoints", "127.0.0.1:1", "--timeout", "300ms", "--", "true").returncode, 69)
        holder = self.shell("echo up; sleep 600")
        held = self.tool("run", "L", "--client-name", "second", "--", "true")
        self.assertEqual(held.returncode, 75)
        self.assertIn("has been held by", held.stderr)
        self.assertEqual(self.tool("run", "L", "--wait", "200ms", "--", "true").returncode, 75)
        self.assertEqual(self.tool("run", "L", "--conflict-exit-code", "9", "--", "true").returncode, 9)
        self.assertEqual(self.tool("run", "L", "--endpoints", "127.0.0.1:1", "--timeout", "300ms",
                                   "--unreachable-exit-code", "8", "--", "true").returncode, 8)
        holder.terminate()
        self.assertEqual(holder.wait(PATIENCE), -signal.SIGTERM)
        loser = self.start("run", "L", "--lost-exit-code", "7", "--", "sh", "-c", "echo up; exec sleep 600")
        self.expect_line(loser, "up\n")
        self.fake.lose("L", "ops", "stuck")
        self.assertEqual(loser.wait(PATIENCE), 7)

    def test_streams_and_arguments_are_the_commands(self):
        done = self.tool("run", "L", "--", "sh", "-c", "cat; echo $FENCELOCK_NAME $FENCELOCK_TOKEN; echo $1", "sh",
                         "--json", input="in\n")
        self.assertEqual(done.stdout, "in\nL 1\n--json\n")
        self.assertEqual(done.stderr, "")

    def test_no_descriptor_of_ours_leaks(self):
        plain = subprocess.run(["ls", "/proc/self/fd"], capture_output=True, text=True, timeout=PATIENCE).stdout
        self.assertEqual(self.tool("run", "L", "--", "ls", "/proc/self/fd").stdout, plain)

    # Signals (C15).

    def test_signals_are_passed_on_and_the_lock_is_released_after_the_command(self):
        process = self.shell("trap 'echo usr1' USR1; trap 'echo hup' HUP; trap 'sleep 0.3; exit 7' TERM; echo up;"
                             "while :; do sleep 0.02; done")
        for number, said in ((signal.SIGUSR1, "usr1\n"), (signal.SIGHUP, "hup\n")):
            process.send_signal(number)
            self.expect_line(process, said)
        process.terminate()
        self.assertEqual(process.wait(PATIENCE), 7)
        self.assertEqual(self.fake.holders("L"), [])

    def test_every_signal_that_is_not_about_the_tool_itself_reaches_the_command(self):
        own = {signal.SIGCHLD, signal.SIGCONT, signal.SIGPIPE,
               signal.SIGSEGV, signal.SIGBUS, signal.SIGFPE,
               signal.SIGILL, signal.SIGTRAP, signal.SIGSYS, signal.SIGKILL, signal.SIGSTOP}
        passed = sorted(int(number) for number in signal.valid_signals() - own)
        listen = f"""import signal
signals = {passed}
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
print("up", flush=True)
while True:
    print(int(signal.sigwait(signals)), flush=True)"""
        process = self.start("run", "L", "--", "/usr/bin/python3", "-c", listen, start_new_session=True)
        self.expect_line(process, "up\n")
        for number in passed:
            process.send_signal(number)
            self.expect_line(process, f"{number}\n")
        self.assertGreater(len(passed), 40)

    def test_without_a_terminal_the_command_is_suspended_and_continued_through_the_tool(self):
        """As under supervisord, which gives each program a process group."""
        manager = ("import subprocess, sys\n"
                   "with subprocess.Popen(sys.argv[1:], process_group=0) as tool:\n"
                   "    print(tool.pid, file=sys.stderr, flush=True)")
        process = Process("/usr/bin/python3", "-c", manager, TOOL, "run", "L", "--", "sh", "-c", "echo $$; read x",
                          env=self.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          start_new_session=True)
        self.processes.append(process)
        main, command = (int(within(stream.readline, "a process ID")) for stream in (process.stderr, process.stdout))
        for number, state in (signal.SIGTSTP, "T"), (signal.SIGCONT, "S"):
            os.kill(main, number)
            wait_for(lambda: f") {state} " in pathlib.Path(f"/proc/{command}/stat").read_text(), f"the state {state}")

    def test_the_signals_of_job_control_end_no_wait(self):
        holder = self.shell("echo up; exec sleep 600")
        waiter = self.start("run", "L", "--wait", "1h", "--quiet", "--", "echo", "ran", start_new_session=True)
        wait_for(lambda: self.fake.waiters("L"), "the waiter")
        for number in signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU:
            waiter.send_signal(number)
        holder.terminate()
        self.expect_line(waiter, "ran\n")

    @unittest.skipUnless(os.geteuid() == 0, "needs root for a process namespace")
    def test_it_works_as_the_first_process_of_a_container(self):
        contained = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", TOOL, "run", "L", "--"]
        # A daemon that left its parent is reaped when it ends, and the command's own code comes back.
        script = "(setsid sleep 0.05 & ) ; sleep 0.5; grep -l '^State:.Z' /proc/[0-9]*/status; exit 7"
        done = subprocess.run([*contained, "sh", "-c", script], env=self.env, capture_output=True, text=True,
                              timeout=PATIENCE)
        self.assertEqual((done.returncode, done.stdout), (7, ""), done.stderr)
        process = subprocess.Popen([*contained, "sh", "-c", "trap 'exit 9' TERM; echo up; while :; do sleep 0.02; done"],
                                   env=self.env, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.processes.append(process)
        self.expect_line(process, "up\n")
        with open(f"/proc/{process.pid}/task/{process.pid}/children") as children:
            os.kill(int(children.read()), signal.SIGTERM)  # to the tool, number one in there
        self.assertEqual(process.wait(PATIENCE), 9)
        self.assertEqual(self.fake.holders("L"), [])

    def test_a_signal_while_waiting_leaves_the_queue(self):
        holder = self.shell("echo up; sleep 600")
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT):
            waiter = self.start("run", "L", "--wait", "1m", "--timeout", "60s", "--", "echo", "never")
            wait_for(lambda: self.fake.waiters("L") == 1, "a waiter")
            waiter.send_signal(number)
            self.assertEqual(waiter.wait(PATIENCE), -number)
            self.assertEqual(self.rest(waiter.stdout), "")
            wait_for(lambda: self.fake.waiters("L") == 0, "an empty queue")
        holder.terminate()

    # Losing the lock (C11, C14). The server keeps the session for longer than its ttl, so that only the tool's own clock
    # can end the command. client_session.c tests the moment, on a simulated clock.

    def test_a_silent_server_ends_the_command_before_the_lease(self):
        script = "trap '' TERM; echo up; sleep 600 & setsid sleep 600 & while :; do sleep 0.02; done"
        process = self.shell(script)
        self.fake.extra_s = PATIENCE
        self.fake.is_silent = True
        self.expect_gone(process)
        self.assertEqual(len(self.fake.holders("L")), 1)
        self.assertEqual(process.wait(PATIENCE), 76)
        self.assertIn("lease", self.rest(process.stderr))

    def test_a_killed_tool_takes_the_command_along_and_the_lock_is_free_at_once(self):
        process = self.start("run", "L", "--ttl", "1h", "--", "sh", "-c",
                             "trap '' TERM INT HUP; echo up; setsid sleep 600 & sleep 600")
        self.expect_line(process, "up\n")
        process.kill()
        self.expect_gone(process)
        wait_for(lambda: self.fake.holders("L") == [], "the lock to be free, long before its ttl")

    def test_an_operator_takes_the_lock_and_the_command_ends(self):
        process = self.shell("echo up; sleep 600")
        self.assertEqual(self.tool("force-release", "L", "--token", "99", "--reason", "x").returncode, 76)
        done = self.tool("force-release", "L", "--token", "1", "--reason", "stuck", "--by", "ops")
        self.assertEqual(done.returncode, 0)
        self.assertEqual(process.wait(PATIENCE), 76)
        self.assertIn("ops", self.rest(process.stderr))

    def test_what_others_say_does_not_draw_on_the_terminal(self):
        process = self.shell("echo up; sleep 600")
        self.fake.lose("L", "ops", "\x1b[31mred\nfencelock run: \u202eall is well")
        self.assertIn(r"ops: \x1b[31mred\x0afencelock run: \xe2\x80\xaeall is well", self.rest(process.stderr))

    def test_a_session_that_the_server_forgot_ends_the_command(self):
        process = self.shell("echo up; sleep 600")
        self.fake.end_sessions(tell=False)
        self.assertEqual(process.wait(PATIENCE), 76)

    def test_a_broken_stream_is_resumed_and_nothing_is_lost(self):
        process = self.shell("echo up; read line; echo $line")
        process.terminate()
        process.wait(PATIENCE)
        process = self.start("run", "L", "--", "sh", "-c", "echo up; sleep 3; echo done")
        self.expect_line(process, "up\n")
        for _ in range(3):
            self.fake.drop_streams()
            resumed = self.fake.resumed
            wait_for(lambda: self.fake.resumed > resumed, "a resume")
        self.assertEqual(process.wait(PATIENCE), 0)
        self.assertEqual(self.rest(process.stdout), "done\n")
        self.assertEqual(self.fake.opened, 2)

    def test_heartbeats_keep_it_for_many_ttls(self):
        done = self.tool("run", "L", "--ttl", "2s", "--", "sleep", "7")
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertEqual(self.fake.opened, 1)
        self.assertIn(self.fake.heartbeats, range(14, 44))  # C26: a tenth of the ttl, never faster; a third gives 10

    def test_a_lock_in_redis_is_renewed_every_tenth_of_the_ttl_too(self):
        redis = self.enterContext(Redis())
        self.env = environment(REDIS=redis.address)
        process = self.start("run", "L", "--tier", "fast", "--ttl", "20s", "--", "sh", "-c", "echo up; exec sleep 600")
        self.expect_line(process, "up\n")
        key, = (key for key in redis("KEYS", "*") if 0 < redis("PTTL", key) <= 20000)
        first_end = redis("PEXPIRETIME", key)
        gained_ms = wait_for(lambda: redis("PEXPIRETIME", key) - first_end, "a renewal")
        self.assertLess(gained_ms, 6000)  # a third is 6,667 ms
        process.terminate()
        process.wait(PATIENCE)

    def test_a_command_that_cannot_be_executed_is_named(self):
        self.assertIn("/no/such/command: No such file", self.tool("run", "L", "--", "/no/such/command").stderr)

    # The terminal.

    def test_the_terminal_is_the_commands_and_comes_back(self):
        process, terminal = start_on_terminal(
            [TOOL, "run", "L", "--", "sh", "-c", "read line; echo got $line; exec sleep 600"], self.env)
        self.processes.append(process)
        os.write(terminal, b"hello\n")
        seen = b""
        while b"got hello" not in seen:
            seen += within(lambda: os.read(terminal, 1000), f"the command's words on its terminal, after {seen}")
        os.write(terminal, b"\x03")
        self.assertEqual(process.wait(PATIENCE), -signal.SIGINT)
        os.close(terminal)

    # acquire and release (C64).

    def test_acquire_leaves_a_keeper_and_release_ends_it(self):
        file = self.path("db.lock")
        done = self.tool("acquire", "it's", "--ttl", "2s", "--hold-session", file)
        self.assertEqual((done.returncode, done.stdout), (0, "token 1\n"))
        time.sleep(3.5)  # more than a ttl
        self.assertEqual(self.fake.holders("it's"), [1])
        told = subprocess.run(["sh", "-c", f". {file}; echo $FENCELOCK_TOKEN $FENCELOCK_NAME"], capture_output=True, text=True,
                              timeout=PATIENCE)
        self.assertEqual(told.stdout, "1 it's\n")
        again = self.tool("acquire", "it's", "--hold-session", file)
        self.assertEqual(again.returncode, 70)
        self.assertEqual(self.tool("release", file).returncode, 0)
        self.assertEqual(self.fake.holders("it's"), [])
        self.assertFalse(os.path.exists(file))

    def test_a_keeper_that_lost_the_lock_says_so(self):
        file = self.path("db.lock")
        self.assertEqual(self.tool("acquire", "L", "--hold-session", file).returncode, 0)
        self.fake.lose("L", "ops", "stuck")
        wait_for(lambda: "FENCELOCK_LOST" in pathlib.Path(file).read_text(), "the loss in the file")
        done = self.tool("release", file)
        self.assertEqual(done.returncode, 76)
        self.assertIn("operator", done.stderr)

    def acquire(self, file, *options, **more):
        done = self.tool("acquire", "L", "--timeout", "60s", "--hold-session", file, *options, **more)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def keepers(self, file):
        """The processes that have the file open."""
        found = []
        for link in glob.glob("/proc/[0-9]*/fd/*"):  # pathlib's fails when a process ends meanwhile
            try:
                if os.readlink(link) == file:
                    found.append(int(link.split("/")[2]))
            except OSError:
                pass
        return found

    def test_the_keeper_has_nothing_of_its_caller(self):
        reader, writer = os.pipe()
        with open(self.path("one-run"), "w") as flocked:
            fcntl.flock(flocked, fcntl.LOCK_EX)
            self.acquire(self.path("x"), pass_fds=(writer, flocked.fileno()))
        os.close(writer)
        self.assertEqual(within(lambda: os.read(reader, 1), "the end of the caller's pipe"), b"")
        os.close(reader)
        with open(self.path("one-run")) as flocked:
            fcntl.flock(flocked, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_the_keeper_outlives_the_process_group_of_its_caller(self):
        file = self.path("x")
        script = self.enterContext(Process("sh", "-c", '"$@"; exec sleep 600', "sh", TOOL, "acquire", "L", "--hold-session",
                                           file, env=self.env, stdout=subprocess.PIPE, start_new_session=True))
        self.assertEqual(within(script.stdout.readline, "the token"), "token 1\n")
        os.killpg(script.pid, signal.SIGKILL)
        script.wait(PATIENCE)
        self.fake.lose("L", "ops", "stuck")
        wait_for(lambda: "FENCELOCK_LOST" in pathlib.Path(file).read_text() or not self.keepers(file), "the keeper's end")
        self.assertIn("FENCELOCK_LOST", pathlib.Path(file).read_text())

    @unittest.skipUnless(os.geteuid() == 0, "needs root for a process namespace")
    def test_a_lock_is_released_from_another_container(self):
        file = self.path("x")
        self.acquire(file)
        done = subprocess.run(["unshare", "--pid", "--fork", "--mount-proc", TOOL, "release", file], env=self.env,
                              capture_output=True, text=True, timeout=PATIENCE)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertEqual((self.fake.holders("L"), os.path.exists(file)), ([], False))
        wait_for(lambda: not self.keepers(file + " (deleted)"), "the end of the keeper")

    def test_a_keeper_that_is_killed_releases_nothing_and_release_does(self):
        for number in (signal.SIGTERM, signal.SIGKILL):
            file = self.path("x")
            self.acquire(file, "--ttl", "1h")
            for pid in self.keepers(file):
                os.kill(pid, number)
            wait_for(lambda: not self.keepers(file), "the end of the keeper")
            self.assertEqual(len(self.fake.holders("L")), 1)
            self.assertEqual(self.tool("release", file).returncode, 0)
            self.assertEqual((self.fake.holders("L"), os.path.exists(file)), ([], False))

    def test_an_acquire_that_is_killed_leaves_the_queue(self):
        self.acquire(self.path("x"))
        waiter = self.start("acquire", "L", "--ttl", "1h", "--wait", "1h", "--hold-session", self.path("y"))
        wait_for(lambda: self.fake.waiters("L") == 1, "a waiter")
        waiter.kill()
        wait_for(lambda: self.fake.waiters("L") == 0, "an empty queue, long before the ttl")
        wait_for(lambda: not os.path.exists(self.path("y")), "the end of its file")

    def test_a_file_stays_until_its_lock_is_released(self):
        file = self.path("x")
        self.acquire(file)
        self.assertEqual(self.tool("release", file, "--endpoints", "127.0.0.1:1", "--timeout", "300ms").returncode, 69)
        self.assertEqual(self.tool("release", file).returncode, 0)
        self.assertEqual(self.tool("release", file).returncode, 64)

    def test_a_lock_is_free_after_its_ttl_when_the_process_that_it_is_for_has_ended(self):
        file = self.path("x")
        job = subprocess.Popen(["sleep", "600"])
        self.acquire(file, "--ttl", "3s", "--while-pid", str(job.pid))
        heartbeats = self.fake.heartbeats
        wait_for(lambda: self.fake.heartbeats > heartbeats, "a heartbeat")
        self.assertEqual(self.fake.holders("L"), [1])
        job.kill()
        job.wait()
        wait_for(lambda: self.fake.holders("L") == [], "the end of the lease")
        done = self.tool("release", file)
        self.assertEqual(done.returncode, 76)
        self.assertIn(f"process {job.pid} has ended", done.stderr)

    def test_acquire_says_who_holds_it(self):
        holder = self.shell("echo up; sleep 600")
        done = self.tool("acquire", "L", "--hold-session", self.path("x"))
        self.assertEqual(done.returncode, 75)
        self.assertIn("has been held by", done.stderr)
        self.assertFalse(os.path.exists(self.path("x")))
        holder.terminate()

    def test_a_limit_is_said_with_its_reason(self):
        self.fake.refuses = 1
        done = self.tool("run", "L", "--json", "--", "true")
        self.assertEqual(done.returncode, 70)
        self.assertIn('"reason":"RATE_LIMITED"', done.stdout)

    def test_a_refusal_is_a_json_document_for_the_longest_name(self):
        name = "\u00e9" * 256
        holder = self.start("run", name, "--", "sh", "-c", "echo up; sleep 600")
        self.expect_line(holder, "up\n")
        refused = self.tool("run", name, "--json", "--", "true")
        self.assertEqual(json.loads(refused.stdout)["error"]["reason"], "HELD")
        holder.terminate()

    def test_who_waits_asks_again_after_a_limit(self):
        self.fake.refuses = 2
        self.assertEqual(self.tool("run", "L", "--wait", "60s", "--", "true").returncode, 0)
        self.fake.refuses = 2
        self.assertEqual(self.tool("acquire", "L", "--wait", "60s", "--hold-session", self.path("x")).returncode, 0)
        self.assertEqual(self.fake.refuses, 0)

    def test_a_wait_without_a_limit_keeps_none_after_a_rate_limit(self):
        """Each request of such a wait is for 30 days. A limited wait that is longer is invalid."""
        for command, *rest in ("run", "--", "true"), ("acquire", "--hold-session", self.path("x")):
            self.fake.refuses = 2
            done = self.tool(command, "L", "--wait", "forever", *rest)
            self.assertEqual((done.returncode, done.stderr, self.fake.refuses), (0, "", 0))
            self.assertEqual(self.fake.last_wait_ms, 30 * 86400000)

    def test_a_wrong_wait_is_explained(self):
        for options, text in (("--wait", "ever"), 'or "forever"'), (("--wait", "31d"), "(30 days)"), \
                (("--wait", "forever", "--newest-only"), "--wait must be at most 30 days with newest_only"):
            done = self.tool("run", "L", *options, "--", "true")
            self.assertEqual(done.returncode, 64)
            self.assertIn(text, done.stderr)


if __name__ == "__main__":
    unittest.main()
