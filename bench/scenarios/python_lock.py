"""python_lock.py REDIS SECONDS: the median time of a lock and its release, with redis-py and on the fast tier."""
import os
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

import fencelock
import redis

LOCKS_PER_TURN = 100


def main(address: str, seconds: float) -> None:
    os.environ["FENCELOCK_REDIS"] = address
    theirs = redis.Redis.from_url(f"redis://{address}")
    with fencelock.Client(address) as ours:  # a fast lock does not use the endpoint
        ways: dict[str, Callable[[], Any]] = {
            "Fencelock, fast": lambda: ours.lock("ours", fast=True),
            "redis-py": lambda: theirs.lock("theirs", timeout=10)}
        times: dict[str, list[float]] = {title: [] for title in ways}
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for title, lock in ways.items():
                for _ in range(LOCKS_PER_TURN):
                    start = time.perf_counter()
                    with lock():
                        pass
                    times[title].append(time.perf_counter() - start)
    medians = [statistics.median(taken) for taken in times.values()]
    for title, median in zip(ways, medians):
        print(f"{title:32} {median * 1000:.3f} ms")
    print(f"{'ratio':32} {medians[0] / medians[1]:.2f}")


if __name__ == "__main__":
    main(sys.argv[1], float(sys.argv[2]))
