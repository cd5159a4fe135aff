"""What reaches a service manager from a command under `fencelock run`. A socket of the test stands for systemd's, so
that it can be slow or missing. services.py runs the real one. Each test's name is the promise."""
import os
import pathlib
import signal
import socket
import stat
import struct
import subprocess
import tempfile
import unittest

from rig import PATIENCE, TOOL, Process, run, wait_for, within
from fakelock import FakeLock

PYTHON = "/usr/bin/python3"
PROLOGUE = """import os, socket, sys
def notify(text, *fds):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as link:
        link.connect(os.environ["NOTIFY_SOCKET"].replace("@", "\\0", 1))
        socket.send_fds(link, [text.encode()], fds)
"""
NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")


class Notifications(unittest.TestCase):
    def setUp(self):
        self.fake = FakeLock()
        self.addCleanup(self.fake.stop)
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.listen(str(self.dir / "notify"))

    def listen(self, name):
        self.manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.manager.bind(name.replace("@", "\0", 1))
        self.manager.settimeout(PATIENCE)
        self.env = dict(os.environ, FENCELOCK_ENDPOINTS=self.fake.endpoint, NOTIFY_SOCKET=name)

    def start(self, code, *options, inside=()):
        process = Process(TOOL, "run", "L", "--timeout=60s", *options, "--", *inside, PYTHON, "-uc", PROLOGUE + code,
                          env=self.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(process.communicate, timeout=PATIENCE)
        return process

    def line_of(self, process):
        return within(process.stdout.readline, "a line of the command").strip()

    def receive(self):
        text, fds, _, _ = socket.recv_fds(self.manager, 8192, 253)
        return text.decode(), [self.enterContext(open(fd, "rb", 0)) for fd in fds]

    def receive_with_sender(self):
        text, ((_, _, credentials),), _, _ = self.manager.recvmsg(8192, socket.CMSG_SPACE(12))
        return text.decode(), struct.unpack("iII", credentials)[0]

    def test_only_the_command_and_its_named_successor_speak_as_the_main_process(self):
        self.manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        process = self.start(r"""
def in_child(work):
    if os.fork() == 0:
        work(), os._exit(0)
    os.wait()
for i in range(50):
    notify(f"COMMAND={i}")
    in_child(lambda: (notify(f"MAINPID={os.getpid()}"), notify(f"CHILD={i}")))
notify("MAINPID=1"), notify("COMMAND=last")
turn, pass_turn = os.pipe()
if (successor := os.fork()) == 0:
    os.read(turn, 1), notify("SUCCESSOR=1"), sys.stdin.read(), os._exit(0)
notify(f"MAINPID={successor}\n"), notify("FORMER=1"), os.write(pass_turn, b"x"), os.wait()""")
        expected = [entry for i in range(50) for entry in ((f"COMMAND={i}", True), (f"CHILD={i}", False))]
        expected += ("COMMAND=last", True), ("FORMER=1", False), ("SUCCESSOR=1", True)
        received = [self.receive_with_sender() for _ in expected]
        self.assertEqual([(text, sender == process.pid) for text, sender in received], expected)

    @needs_root
    def test_a_command_that_sends_in_the_name_of_its_parent_speaks_as_the_main_process(self):
        """Root's systemd-notify does that, unless its parent is systemd."""
        self.manager.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        process = self.start("""import struct
parent = socket.SOL_SOCKET, socket.SCM_CREDENTIALS, struct.pack("iII", os.getppid(), 0, 0)
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendmsg([b"READY=1"], [parent], 0, os.environ["NOTIFY_SOCKET"])""")
        self.assertEqual(self.receive_with_sender(), ("READY=1", process.pid))

    def test_a_childs_descriptors_arrive_even_if_the_command_exits_at_once(self):
        process = self.start("""
if os.fork() == 0:
    kept = os.pipe()
    os.write(kept[1], b"state"), notify("FDSTORE=1", *[kept[0]] * 253), notify("STATUS=last")""")
        self.assertEqual(process.wait(PATIENCE), 0)
        text, files = self.receive()
        self.assertEqual((text, len(files), files[-1].read(5)), ("FDSTORE=1", 253, b"state"))
        self.assertEqual(self.receive(), ("STATUS=last", []))

    def test_all_but_the_main_process_id_arrives_in_order(self):
        self.start(r"""
for text in "READY=1\nMAINPID=7", "MAINPID=7", "MAINPID=7\nSTATUS=MAINPID=7\n", "A=1\nMAINPID=7\nMAINPIDFDID=9\nB=2":
    notify(text)
notify("MAINPIDFD=1\nREADY=1", 0)
notify("STATUS=" + "x" * 5000)
notify("STOPPING=1")""")
        for text in "READY=1\n", "STATUS=MAINPID=7\n", "A=1\nB=2", "READY=1", "STOPPING=1":
            self.assertEqual(self.receive(), (text, []))

    def test_descriptors_arrive_and_a_barrier_ends_when_the_manager_closes_it(self):
        process = self.start("""
kept, (barrier, end) = os.pipe(), os.pipe()
os.write(kept[1], b"state")
notify("FDSTORE=1", *[kept[0]] * 253)
notify("BARRIER=1", end)
os.close(end)
os.read(barrier, 1)
print("passed")""")
        text, files = self.receive()
        self.assertEqual((text, len(files), files[-1].read(5)), ("FDSTORE=1", 253, b"state"))
        text, (barrier,) = self.receive()
        self.assertEqual((text, process.poll()), ("BARRIER=1", None))
        barrier.close()
        self.assertEqual(self.line_of(process), "passed")

    def test_a_manager_that_does_not_read_loses_nothing_and_delays_no_signal(self):
        count = int(pathlib.Path("/proc/sys/net/unix/max_dgram_qlen").read_text())

        def fill():
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as link:
                link.sendto(b"full", self.env["NOTIFY_SOCKET"])

        for _ in range(count + 1):
            fill()
        self.assertRaises(BlockingIOError, fill)
        process = self.start("""import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
notify("A=1"), notify("B=2"), print("up")
print(signal.sigwait([signal.SIGHUP]).name)
sys.stdin.read()""")
        self.assertEqual(self.line_of(process), "up")
        process.send_signal(signal.SIGHUP)
        self.assertEqual(self.line_of(process), "SIGHUP")
        self.assertEqual([self.receive()[0] for _ in range(count + 3)][-3:], ["full", "A=1", "B=2"])

    def test_the_socket_is_a_file_that_is_removed_at_the_exit(self):
        for ending, code in ("", 0), ("os.kill(os.getpid(), 15)", -signal.SIGTERM):
            process = self.start(f"print(os.environ['NOTIFY_SOCKET']); input(); {ending}")
            path = pathlib.Path(self.line_of(process))
            self.assertEqual(stat.filemode(path.stat().st_mode), "srw-rw-rwT")  # systemd-tmpfiles spares a sticky file
            print(file=process.stdin, flush=True)
            self.assertEqual((process.wait(PATIENCE), path.exists()), (code, False))

    def test_nested_runs_reach_an_abstract_socket(self):
        self.listen(f"@{self.dir}")
        self.start(r"notify('MAINPID=7\nREADY=1')", inside=(TOOL, "run", "inner", "--timeout=60s", "--"))
        self.assertEqual(self.receive()[0], "READY=1")

    def test_a_missing_manager_fails_no_command(self):
        self.manager.close()
        self.assertEqual(self.start("notify('READY=1', 0); sys.exit(7)").wait(PATIENCE), 7)

    def test_a_daemon_that_is_left_running_talks_to_the_manager_itself(self):
        self.start("notify('MAINPID=7')", "--leftovers", "leave")
        self.assertEqual(self.receive()[0], "MAINPID=7")

    @needs_root
    def test_a_command_may_change_its_user_but_another_process_of_that_user_is_not_relayed(self):
        process = self.start("print(os.environ['NOTIFY_SOCKET']); input(); notify('READY=1'); sys.stdin.read()",
                             inside=NOBODY)
        run(*NOBODY, PYTHON, "-c", PROLOGUE + "notify('STATUS=outside')", env={"NOTIFY_SOCKET": self.line_of(process)})
        print(file=process.stdin, flush=True)
        self.assertEqual(self.receive()[0], "READY=1")

    def test_the_command_does_not_hang_in_a_notification_after_the_main_process_was_killed(self):
        process = self.start("""import signal
signal.signal(signal.SIGTERM, signal.SIG_IGN)
print(os.environ["NOTIFY_SOCKET"]); input()
try:
    notify("STOPPING=1")
except ConnectionRefusedError:
    print("refused")""", "--ttl=10m", "--grace=3m")
        self.addCleanup(os.unlink, self.line_of(process))
        process.kill()
        process.wait(PATIENCE)
        print(file=process.stdin, flush=True)
        self.assertEqual(self.line_of(process), "refused")
        wait_for(lambda: not self.fake.holders("L"), "the release")


if __name__ == "__main__":
    unittest.main()
