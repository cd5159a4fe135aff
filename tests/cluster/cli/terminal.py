"""`fencelock run` at a terminal: it behaves there as the command alone would. Each test's name is the promise.

The tests type at a real shell on a pseudo-terminal, and wait for what the shell computes, never for its echo. A command that
gets ^C or ^Z is in a builtin or in bash: dash loses a signal that comes while it starts a program."""
import os
import pathlib
import select
import shutil
import signal
import tempfile
import termios
import time
import unittest

from rig import PATIENCE, TOOL, start_on_terminal, started_with, wait_for
from fakelock import FakeLock

SHELL = ["bash", "--norc", "--noprofile", "-i"]
RUN = "fencelock run L --ttl 30s --timeout 60s"
INTERRUPT, SUSPEND, QUIT = "\x03", "\x1a", "\x1c"


class Terminal:
    """A session on a terminal of its own."""

    def __init__(self, command, env):
        self.process, self.end = start_on_terminal(command, env)
        self.screen, self.seen = "", 0

    def expect(self, text):
        """The text comes after what was expected last."""
        end_at = time.monotonic() + PATIENCE
        while text not in self.screen[self.seen:]:
            if time.monotonic() > end_at:
                raise AssertionError(f"waited {PATIENCE} s for {text!r} on this screen:\n{self.screen}")
            if select.select([self.end], [], [], 0.1)[0]:
                try:
                    self.screen += os.read(self.end, 65536).decode(errors="replace")
                except OSError:
                    raise AssertionError(f"the shell ended before {text!r}:\n{self.screen}") from None
        self.seen = self.screen.index(text, self.seen) + len(text)

    def type(self, text, expected=None):
        os.write(self.end, text.encode())
        if expected is not None:
            self.expect(expected)

    def hang_up(self):
        os.close(self.end)
        self.end = -1

    def close(self):
        if self.end >= 0:
            self.hang_up()
        self.process.wait(PATIENCE)


class TerminalTest(unittest.TestCase):
    def setUp(self):
        self.fake = FakeLock()
        self.addCleanup(self.fake.stop)
        folder = tempfile.TemporaryDirectory(prefix="fencelock-terminal-")
        self.addCleanup(folder.cleanup)
        self.dir = pathlib.Path(folder.name)
        self.env = dict(os.environ, FENCELOCK_ENDPOINTS=self.fake.endpoint, PS1="$ ", TERM="xterm", LESS="", HISTFILE="",
                        PATH=f"{os.path.dirname(TOOL)}:{os.environ['PATH']}")

    def open(self, *command):
        terminal = Terminal(command or SHELL, self.env)
        self.addCleanup(terminal.close)
        return terminal

    def expect_shell(self, terminal):
        """The login shell lives and has the terminal."""
        terminal.type("echo back $((40 + 2))\n", "back 42")

    def script(self, text):
        path = self.dir / "script"
        path.write_text(text)
        return path

    @unittest.skipUnless(shutil.which("less"), "less is not installed")
    def test_a_pager_after_it_keeps_the_terminal(self):
        terminal = self.open()
        terminal.type(f"{RUN} -- sh -c 'seq 500; sleep 1; seq 500' | less\n", "20\r\n")
        terminal.type("G", "(END)")
        terminal.type("q")
        self.expect_shell(terminal)
        self.assertNotIn("Stopped", terminal.screen)

    def test_in_the_background_of_a_script_it_leaves_the_terminal_to_the_script(self):
        terminal = self.open()
        script = self.script(f'{RUN} -- sh -c "sleep 1; echo the job has ended" &\n'
                             'echo name$((1 + 1)); read name; echo "hello $name"; wait\n')
        terminal.type(f"bash {script}\n", "name2")
        terminal.expect("the job has ended")
        terminal.type("you\n", "hello you")
        self.expect_shell(terminal)

    def test_a_suspended_command_keeps_its_lock_and_goes_on_in_the_background(self):
        terminal = self.open()
        terminal.type(f"{RUN} --ttl 3s -- bash -c 'echo up$((1 + 1)); sleep 1; echo end$((1 + 1))'\n", "up2")
        terminal.type(SUSPEND, "Stopped")
        heartbeats = self.fake.heartbeats
        wait_for(lambda: self.fake.heartbeats > heartbeats + 11, "the heartbeats of a ttl")
        self.assertEqual(self.fake.holders("L"), [1])
        terminal.type("bg\n", "end2")
        self.expect_shell(terminal)

    def test_a_suspended_command_reads_the_terminal_when_it_is_back(self):
        terminal = self.open()
        pid = self.dir / "pid"
        terminal.type(f"{RUN} -- sh -c 'echo $$ >{pid}; echo up$((1 + 1)); read x; echo got $x'\n", "up2")
        terminal.type(SUSPEND, "Stopped")
        # The shell sees the tool stop. Until the command stops too, it may read what is typed.
        wait_for(lambda: ") T " in pathlib.Path(f"/proc/{pid.read_text().strip()}/stat").read_text(), "the command to stop")
        terminal.type("fg\n", "fencelock run")
        terminal.type("hi\n", "got hi")
        self.expect_shell(terminal)

    def test_suspended_while_it_waits_it_does_not_start_the_command(self):
        holder = self.open()
        holder.type(f"{RUN} -- sh -c 'echo up$((1 + 1)); read x'\n", "up2")
        terminal = self.open()
        terminal.type(f"{RUN} --wait 1h -- sh -c 'echo begun$((1 + 1))'\n")
        wait_for(lambda: self.fake.waiters("L") == 1, "a waiter")
        terminal.type(SUSPEND, "Stopped")
        holder.type("\n")
        wait_for(lambda: self.fake.holders("L") == [2], "the next holder")
        self.expect_shell(terminal)
        self.assertNotIn("begun2", terminal.screen)
        terminal.type("fg\n", "begun2")
        self.expect_shell(terminal)

    def test_an_interrupt_ends_the_shells_loop_around_it(self):
        terminal = self.open()
        terminal.type(f"for i in 1 2; do {RUN} -- sh -c 'echo turn$((1 + '$i')); read x'; done\n", "turn2")
        terminal.type(INTERRUPT, "$ ")
        self.expect_shell(terminal)
        self.assertNotIn("turn3", terminal.screen)

    def test_an_interrupt_reaches_the_command_once(self):
        script = self.script("n=0; trap 'n=$((n + 1))' INT; echo up$((1 + 1))\n"
                             "while [ $n = 0 ]; do sleep 0.05; done; sleep 0.5; echo signals=$n\n")
        terminal = self.open()
        terminal.type(f"{RUN} -- bash {script}\n", "up2")
        terminal.type(INTERRUPT, "signals=1")
        self.expect_shell(terminal)

    def test_an_interrupt_reaches_a_command_in_its_own_process_group(self):
        terminal = self.open()
        for redirection in "", "> >(cat)":
            terminal.type(f"{RUN} -- timeout 600 bash -c 'sleep 0.2; echo up$((1 + 1)); exec sleep 600' {redirection}\n", "up2")
            terminal.type(INTERRUPT, "$ ")
            self.expect_shell(terminal)
            self.assertEqual(self.fake.holders("L"), [])

    def test_an_interrupt_stops_what_the_command_left_running(self):
        terminal = self.open()
        terminal.type(f"{RUN} -- sh -c 'setsid sleep 600 & echo up$((1 + 1))'\n", "up2")
        terminal.expect("held until its child processes exit")
        terminal.type(INTERRUPT, "$ ")
        self.expect_shell(terminal)

    def start_step_to_leave(self, traps):
        """A script whose step is out of the terminal's reach. Returns the terminal, and whether the step runs."""
        mark = f"STEP={self.dir}"
        script = self.script(f"{traps}\n{mark} setsid sh -c 'echo up$((1 + 1)); exec sleep 600' &\nread x; exit 7\n")
        self.addCleanup(lambda: [os.kill(pid, signal.SIGKILL) for pid in started_with(mark)])
        terminal = self.open()
        terminal.type(f"{RUN} --leftovers leave -- bash {script}\n", "up2")
        return terminal, lambda: bool(started_with(mark))

    def test_an_interrupt_leaves_no_step_even_if_the_script_exits_with_0(self):
        for key in INTERRUPT, QUIT:
            terminal, is_running = self.start_step_to_leave("trap 'exit 0' INT QUIT")
            terminal.type(key, "$ ")
            self.assertEqual((is_running(), self.fake.holders("L")), (False, []))

    def test_a_closed_terminal_leaves_no_step(self):
        for traps in "", "trap 'exit 1' HUP":
            terminal, is_running = self.start_step_to_leave(f"{traps}\nread() {{ while :; do sleep 0.05; done; }}")
            terminal.hang_up()
            wait_for(lambda: not self.fake.holders("L"), "the release")
            self.assertFalse(is_running())

    def test_a_resized_terminal_cancels_nothing(self):
        terminal, is_running = self.start_step_to_leave("")
        termios.tcsetwinsize(terminal.end, (50, 132))
        terminal.type("\n", "$ ")
        self.assertEqual((is_running(), self.fake.holders("L")), (True, []))

    def test_the_command_can_be_an_interactive_shell(self):
        terminal = self.open()
        terminal.type(f"{RUN} -- {' '.join(SHELL)}\n")
        terminal.type("bash -c 'echo inner $((40 + 3)); read x'\n", "inner 43")
        terminal.type(SUSPEND, "Stopped")
        terminal.type("kill %1; wait; exit\n", "exit")
        self.expect_shell(terminal)

    def test_a_suspend_without_a_calling_shell_is_ignored(self):
        terminal = self.open(TOOL, *RUN.split()[1:], "--", "sh", "-c", "echo up$((1 + 1)); read x; echo got $x; sleep 1")
        terminal.expect("up2")
        terminal.type(SUSPEND)
        terminal.type("hi\n", "got hi")

    def test_a_suspend_without_a_calling_shell_reaches_a_handler_once(self):
        """As under `ssh -t`. The tool forwards in order, so a second SIGTSTP would arrive before SIGRTMIN."""
        listen = """import signal
signals = [signal.SIGTSTP, signal.SIGRTMIN]
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
print("up", flush=True)
for turn in "first", "second":
    print(turn, signal.sigwait(signals).name, flush=True)"""
        terminal = self.open(TOOL, *RUN.split()[1:], "--", "/usr/bin/python3", "-c", listen)
        terminal.expect("up")
        terminal.type(SUSPEND, "first SIGTSTP")
        terminal.process.send_signal(signal.SIGRTMIN)
        terminal.expect("second SIGRTMIN")

    def test_a_hangup_without_a_calling_shell_reaches_the_command(self):
        mark = self.dir / "hangup"
        script = f"trap 'touch {mark}; exit' HUP; echo up$((1 + 1)); while :; do sleep 0.05; done"
        terminal = self.open(TOOL, *RUN.split()[1:], "--", "sh", "-c", script)
        terminal.expect("up2")
        terminal.hang_up()
        wait_for(mark.exists, "the command's mark")

    def test_nohup_outlives_the_terminal_also_while_it_waits(self):
        mark = self.dir / "mark"
        holder = self.open()
        holder.type(f"{RUN} -- sh -c 'echo up$((1 + 1)); read x'\n", "up2")
        terminal = self.open("env", f"--chdir={self.dir}", "nohup", TOOL, *RUN.split()[1:], "--wait", "1h", "--", "touch",
                             str(mark))
        wait_for(lambda: self.fake.waiters("L") == 1, "a waiter")
        terminal.hang_up()
        holder.type("\n")
        self.assertEqual(terminal.process.wait(PATIENCE), 0)
        self.assertTrue(mark.exists())


if __name__ == "__main__":
    unittest.main()
