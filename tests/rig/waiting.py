"""Tests wait for events. A time limit only ends a test that hangs, and each wait fails at once if a daemon has died."""
import concurrent.futures
import os
import threading
import time

PATIENCE = 60  # seconds; never what a test is about
POLL_S = 0.02

needed_daemons = set()  # those that have become ready, and whose end the test does not expect (daemon.py)
os.register_at_fork(after_in_child=needed_daemons.clear)  # poll() reports an end for any process that is not our child


def now():
    """Seconds on a clock that all processes share and nobody sets."""
    return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)


def check_daemons():
    """Fails if one has died. A loop that waits without wait_for() calls this in each round."""
    for daemon in needed_daemons.copy():
        if daemon.poll() is not None and daemon in needed_daemons:  # another thread may just have ended it
            raise AssertionError(f"fencelockd (pid {daemon.pid}) has died with exit code {daemon.returncode}: "
                                 f"{' '.join(daemon.args)}\n{daemon.log()[-2000:]}")


def wait_for(condition, what, patience=PATIENCE):
    """The condition's first true value; fails with `what` when none comes."""
    end = time.monotonic() + patience
    while time.monotonic() < end:
        check_daemons()
        value = condition()
        if value:
            return value
        time.sleep(POLL_S)
    raise AssertionError(f"waited {patience} s for: {what}")


def within(call, what, patience=PATIENCE):
    """What the call returns; fails with `what` when it hangs."""
    result = []
    thread = threading.Thread(target=lambda: result.append(call()), daemon=True)
    thread.start()
    end = time.monotonic() + patience
    while thread.is_alive() and time.monotonic() < end:
        check_daemons()
        thread.join(POLL_S)
    if not result:
        raise AssertionError(f"waited {patience} s for: {what}")
    return result[0]


def at_once(call, arguments):
    """Calls with each argument in a thread of its own. Returns all results, or raises the first error."""
    with concurrent.futures.ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(call, arguments))
