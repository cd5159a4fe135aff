"""Runs the tool and other programs: to their end, or beside the test."""
import contextlib
import glob
import os
import signal
import subprocess
import tempfile

from .paths import TOOL
from .ports import is_listening
from .user_settings import without_settings
from .waiting import PATIENCE, wait_for

TICK = os.sysconf("SC_CLK_TCK")

# `make test &` and `nohup make test` ignore these signals, and the processes that a test starts would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGQUIT, signal.SIG_DFL)


def environment(**variables):
    """Ours without any setting of Fencelock, and then with these: environment(ENDPOINTS="...")."""
    return without_settings(os.environ) | {f"FENCELOCK_{name}": str(value) for name, value in variables.items()}


def run(*command, code=0, timeout=2 * PATIENCE, **more):
    """The ended process, with its output as text. Fails unless it exits with `code`; None allows any."""
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=timeout, **more)
    if code not in (None, done.returncode):
        raise AssertionError(f"{done.args}: exit code {done.returncode}, not {code}\n"
                             f"{done.stdout[-4000:]}{done.stderr[-4000:]}")
    return done


def output(*command, **more):
    """What a command prints that must succeed."""
    return run(*command, **more).stdout


def tool(*arguments, **more):
    """Runs `fencelock`, as run() does."""
    return run(TOOL, *arguments, **more)


class Process(subprocess.Popen):
    """A program that runs beside the test, with pipes of text. The end of its `with` block kills it."""

    def __init__(self, *command, **more):
        super().__init__(list(map(str, command)), text=True, **more)

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.kill()
        with contextlib.suppress(BrokenPipeError):
            super().__exit__(None, None, None)

    def stop(self):
        """Returns when no thread of it runs any more: on a busy machine they go on for a while."""
        self.send_signal(signal.SIGSTOP)
        wait_for(lambda: all(stat_of(path)[0] == "T" for path in glob.glob(f"/proc/{self.pid}/task/*")),
                 "the process to stand still")

    def cont(self):
        self.send_signal(signal.SIGCONT)


class Server(Process):
    """A process whose output is added to the file `log`, or to a temporary one."""

    def __init__(self, *command, log=None, **more):
        self.log_file = open(log, "a+b") if log else tempfile.TemporaryFile("a+b")
        super().__init__(*command, **{"stdout": self.log_file, "stderr": self.log_file} | more)

    def close(self):
        super().close()
        self.log_file.close()

    def log(self):
        file = self.log_file.fileno()
        return os.pread(file, os.fstat(file).st_size, 0).decode(errors="replace")

    def wait_for(self, condition, what):
        """Fails at once, with the log, if the server ends. A server for which we waited in vain is killed."""
        def look():
            if self.poll() is not None:
                raise AssertionError(f"{self.args[0]} ended with {self.returncode}:\n{self.log()[-2000:]}")
            return condition()
        try:
            wait_for(look, what)
        except BaseException:
            self.kill()
            raise
        return self

    def await_log(self, words):
        return self.wait_for(lambda: words in self.log(), f"{self.args[0]} to log: {words}")

    def await_ports(self, *ports):
        return self.wait_for(lambda: all(map(is_listening, ports)), f"{self.args[0]} to listen")


def started_with(setting):
    """The IDs of the processes that have this in their environment."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/environ", "rb") as file:
            found += [int(pid)] if setting.encode() in file.read() else []
    return found


def stat_of(directory):
    """The fields of a process or thread in /proc, from its state on."""
    with open(f"{directory}/stat") as stat:
        return stat.read().rsplit(")", 1)[1].split()


def cpu_seconds(pid):
    return sum(map(int, stat_of(f"/proc/{pid}")[11:13])) / TICK


def stolen_seconds():
    """Time that the host of a virtual machine gave to others: nobody here ran then."""
    with open("/proc/stat") as stat:
        return int(stat.readline().split()[8]) / TICK
