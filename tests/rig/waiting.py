"""Tests wait for events. A time limit only ends a test that hangs."""
import concurrent.futures
import threading
import time

PATIENCE = 60  # seconds; never what a test is about


def now():
    """Seconds on a clock that all processes share and nobody sets."""
    return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)


def wait_for(condition, what, patience=PATIENCE):
    """The condition's first true value; fails with `what` when none comes."""
    end = time.monotonic() + patience
    while time.monotonic() < end:
        value = condition()
        if value:
            return value
        time.sleep(0.02)
    raise AssertionError(f"waited {patience} s for: {what}")


def within(call, what, patience=PATIENCE):
    """What the call returns; fails with `what` when it hangs."""
    result = []
    thread = threading.Thread(target=lambda: result.append(call()), daemon=True)
    thread.start()
    thread.join(patience)
    if not result:
        raise AssertionError(f"waited {patience} s for: {what}")
    return result[0]


def at_once(call, arguments):
    """Calls with each argument in a thread of its own. Returns all results, or raises the first error."""
    with concurrent.futures.ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(call, arguments))
