"""A command under `fencelock run` gets the signals that it would get without it. Each test's name is the promise."""
import contextlib
import itertools
import os
import signal
import subprocess
import sys
import time
import unittest
from collections.abc import Callable, Iterator, Sequence
from signal import SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGRTMAX, SIGRTMIN, SIGSTOP, SIGTERM

from rig import PATIENCE, TOOL, Process, environment, output, wait_for, within
from containment import children, needs_root
from endings import GUARDED, LONG_GRACE, SLOW_WALK, Case, state_of

# Prints the number of each signal, until its input ends. Linux delivers the lowest number first.
LISTENER = [sys.executable, "-ISuc", """import os, signal, threading
awaited = signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGRTMIN, signal.SIGRTMAX
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
threading.Thread(target=lambda: (os.read(0, 1), os._exit(0))).start()
print(os.getpid())
while True:
    print(int(signal.sigwait(awaited)))"""]
RUN = [TOOL, "run", "L", "--timeout=60s", "--wait=60s", *LONG_GRACE]
SCRIPT = ["sh", "-c", '"$@"; true', "sh"]
type Sender = Callable[[int, int], None]


class Job:
    """A listener in a process group of its own, behind the programs of `before`."""

    def __init__(self, case: Case, before: Sequence[str]) -> None:
        self.process = case.enterContext(Process(
            "env", "--default-signal", *before, *LISTENER, env=environment(ENDPOINTS=case.fake.endpoint),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True))
        case.addCleanup(self.process.stdin.close)
        self.pid, self.listener = self.process.pid, self.read()

    def read(self) -> int:
        return int(within(self.process.stdout.readline, "a line of the listener"))

    def signals_before(self, mark: int, pid: int) -> list[int]:
        """`fencelock` forwards in order, so a mark that is sent to it follows all other signals."""
        os.kill(pid, mark)
        return list(iter(self.read, mark))

    @contextlib.contextmanager
    def held_up(self) -> Iterator[None]:
        """Stops `fencelock`, so that a signal that it repeats cannot merge with the original."""
        if self.pid != self.listener:
            os.kill(self.pid, SIGSTOP)
            wait_for(lambda: state_of(self.pid) == "T", "fencelock to stop")
        yield
        os.kill(self.pid, SIGCONT)

    def signals_after(self, send: Sender, number: int) -> list[int]:
        with self.held_up():
            send(self.pid, number)
            received = self.signals_before(SIGRTMAX, self.listener)
        return received + self.signals_before(SIGRTMIN, self.pid)

    def end(self) -> None:
        self.process.stdin.close()
        self.process.wait(PATIENCE)


class Commands(Case):
    def test_each_signal_arrives_as_often_as_without_fencelock(self) -> None:
        senders = os.killpg, os.kill, os.killpg, os.killpg, os.kill, os.kill
        table = list(itertools.product((SIGTERM, SIGINT, SIGHUP, SIGQUIT), senders))
        bare = Job(self, [])
        expected = [bare.signals_after(send, number) for number, send in table]
        self.assertEqual(expected, [[number] for number, _ in table])
        for name, before in {"plain": [*RUN, "--"], "with the guard": [*GUARDED, *RUN, "--"],
                             "behind setsid": [*RUN, "--", "setsid"]}.items():
            with self.subTest(name):
                job = Job(self, before)
                received = [job.signals_after(send, number) for number, send in table]
                job.end()
                self.assertEqual(received, expected)

    def test_the_same_holds_while_nested_runs_race_with_the_sender(self) -> None:
        job = Job(self, [*RUN, "--", TOOL, "run", "inner", "--timeout=60s", *LONG_GRACE, "--"])
        for send in [os.killpg, os.kill] * 200:
            send(job.pid, SIGTERM)
            self.assertEqual(job.signals_before(SIGRTMIN, job.pid), [SIGTERM])

    def test_a_signal_to_each_process_of_fencelock_reaches_the_command(self) -> None:
        """As from `killall /usr/bin/fencelock` or `start-stop-daemon --exec`."""
        def send(main: int, number: int) -> None:
            for pid in main, *children(main):
                os.kill(pid, number)

        for prefix in [], GUARDED:
            job = Job(self, [*prefix, *RUN, "--"])
            self.assertEqual(job.signals_after(send, SIGTERM), [SIGTERM])
            job.end()

    def test_a_signal_to_the_witness_alone_hides_no_later_signal(self) -> None:
        job = Job(self, [*RUN, "--"])
        os.kill(children(job.pid)[-1], SIGTERM)
        self.assertEqual(job.signals_after(os.kill, SIGHUP), [SIGHUP])
        self.assertEqual(job.signals_after(os.kill, SIGTERM), [SIGTERM])

    def test_signals_are_forwarded_if_the_witness_is_stopped_or_killed(self) -> None:
        job = Job(self, [*RUN, "--"])
        for fault in SIGSTOP, SIGKILL:
            os.kill(children(job.pid)[-1], fault)
            self.assertEqual(job.signals_after(os.kill, SIGTERM), [SIGTERM])

    def test_timeout_reaches_the_command(self) -> None:
        for options, inside in itertools.product(([], ["--foreground"]), ([], ["setsid"])):
            with self.subTest(options=options, inside=inside):
                job = Job(self, ["timeout", *options, "1h", *RUN, "--", *inside])
                os.kill(job.pid, signal.SIGALRM)  # the time is up
                self.assertEqual(job.read(), SIGTERM)
                job.end()

    @needs_root
    def test_programs_that_kill_by_name_reach_the_command(self) -> None:
        """In a process namespace, so that they find no other test's processes."""
        script = """"$@" sh -c 'trap "echo term; exit" TERM; echo up >$0; sleep 600 & wait' "$0" &
            read up <"$0"; eval "$KILLER"; wait"""
        os.mkfifo(self.dir / "up")
        for killer in "pkill fencelock", "pkill -f '^[^ ]*fencelock run'", "killall fencelock", f"killall {TOOL}", \
                f"kill $(pidof {TOOL})":
            with self.subTest(killer):
                said = output("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", script,
                              self.dir / "up", *RUN, "--",
                              env=environment(ENDPOINTS=self.fake.endpoint) | {"KILLER": killer})
                self.assertEqual(said, "term\n")


class Steps(Case):
    """The command is a script that dies of the signal, and its current step lives on."""

    def test_a_step_gets_a_signal_to_the_group_once(self) -> None:
        """The script also has a process outside the group, whose end shows that `fencelock` has sent its signals."""
        script = ["sh", "-c", '''setsid sh -c 'echo $$ >"$0"; exec sleep 600' "$0" & "$@"; true''', self.dir / "pid"]
        os.mkfifo(self.dir / "pid")
        for action, number, is_late in [*itertools.product(("wait", "stop", "leave"), [SIGTERM], (False, True)),
                                        ("wait", SIGHUP, False), ("wait", SIGHUP, True)]:
            with self.subTest(action=action, signal=number, is_late=is_late):
                job = Job(self, [*RUN, "--leftovers", action, "--", *script])
                outsider = int((self.dir / "pid").read_text())
                command, = children(children(job.pid)[0])
                time.sleep(1.1)  # a younger step may have started after the signal
                with job.held_up() if is_late else contextlib.nullcontext():
                    os.killpg(job.pid, number)
                    first = job.read()
                    wait_for(lambda: not os.path.exists(f"/proc/{command}"), "the end of the script")
                wait_for(lambda: not os.path.exists(f"/proc/{outsider}"), "the end of the process outside the group")
                later = job.signals_before(SIGRTMAX, job.listener)
                job.end()
                self.assertEqual([first, *later], [number])

    def test_a_second_signal_to_fencelock_alone_reaches_the_step(self) -> None:
        job = Job(self, [*RUN, "--", *SCRIPT])
        os.killpg(job.pid, SIGTERM)
        wait_for(lambda: children(children(job.pid)[0]) == [job.listener], "the end of the script")
        self.assertEqual(job.signals_before(SIGRTMIN, job.pid), [SIGTERM])
        os.kill(job.pid, SIGTERM)
        self.assertEqual(job.read(), SIGTERM)

    def test_a_process_that_starts_after_the_signal_does_not_keep_the_lock(self) -> None:
        """A handler that starts it at once is faster than `fencelock`'s look at the processes."""
        for handler in "sleep 1; sleep 600 &", "sleep 600 & sleep 1;":
            with self.subTest(handler):
                script = f"trap '{handler} exit 7' TERM; sh -c 'echo ready >&2; exec sleep 600' & wait"
                run = self.start_ready("sh", "-c", script, prefix=SLOW_WALK, start_new_session=True)
                os.killpg(run.tool.pid, SIGTERM)
                self.assertEqual(run.tool.wait(PATIENCE), 7)

    def test_leftovers_are_stopped_while_fencelock_is_suspended(self) -> None:
        job = Job(self, [*RUN, "--leftovers=stop", "--grace=2s", "--", *SCRIPT])
        with job.held_up():
            os.kill(*children(children(job.pid)[0]), SIGKILL)
            self.assertEqual(job.read(), SIGTERM)


if __name__ == "__main__":
    unittest.main()
