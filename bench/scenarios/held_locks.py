"""Fast locks that stay held during a run, so that their renewals compete with the measured acquires.

This tree's bench/load/idle holds them, but loads the libfencelock of the build under test. The library's ABI is stable,
so a release renews the locks with its own code, although its benchmark programs know nothing of this load."""
import math
import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import rig
from rig.conditions import ENDS_WITH_US, PROGRAMS

from .generator import PATIENCE_S
from .servers import IDENTITIES, Primaries

LARGE_HOLDER_SHARE = 0.3
LOCKS_PER_HOLDER = 1000  # of each other client, on each primary
FILL_RATE_MAX = 16000  # locks a second. A fill that fell behind would bunch the renewals for good


def fill_ms_of(locks: int, ttl_ms: int) -> int:
    """Whole renewal intervals, so that the renewals are spread evenly over each later interval."""
    interval_ms = ttl_ms // 3
    return interval_ms * math.ceil(1000 * locks / FILL_RATE_MAX / interval_ms)


def environment_of(library: str, certs: Any) -> dict[str, str]:
    tls = {"FENCELOCK_REDIS_CA": certs.ca, "FENCELOCK_REDIS_CERT": certs.path(IDENTITIES[0], ".crt"),
           "FENCELOCK_REDIS_KEY": certs.path(IDENTITIES[0], ".key")} if certs else {}
    search_path = ":".join(filter(None, [library, os.environ.get("LD_LIBRARY_PATH")]))
    return {**os.environ, **tls, "LD_LIBRARY_PATH": search_path}


def await_locks(holder: Any, library: str) -> None:
    if not rig.within(holder.stdout.readline, "the fast locks to be held", PATIENCE_S):
        raise SystemExit(f"cannot acquire the fast locks to hold: exit code {holder.wait()}")
    # The loader silently falls back to this tree's library, which would then be measured twice.
    if os.path.realpath(f"{library}/libfencelock.so.1") not in Path(f"/proc/{holder.pid}/maps").read_text():
        raise SystemExit(f"the holder of the fast locks did not load the libfencelock in {library}")


@contextmanager
def held_locks(primaries: Primaries, library: str, locks: int, ttl_ms: int, is_paced: bool) -> Iterator[list[Any]]:
    """Holds about `locks` on each primary, and yields the processes. Fails at the end if a lock was lost."""
    shards, large = len(primaries.servers), round(locks * LARGE_HOLDER_SHARE)
    groups = [(1, large), (math.ceil((locks - large) / LOCKS_PER_HOLDER), locks - large)]
    fill_ms = fill_ms_of(locks * shards, ttl_ms) if is_paced else 0
    with ExitStack() as stack:
        holders = [stack.enter_context(rig.Process(
            *ENDS_WITH_US, f"{PROGRAMS}/idle", "--consecutive", f"--ttl-ms={ttl_ms}", f"--fill-ms={fill_ms}",
            f"--prefix={IDENTITIES[0]}/settlement/customer/{group:08}/long-lived/",
            primaries.endpoints(), clients, count * shards,
            env=environment_of(library, primaries.certs), stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            for group, (clients, count) in enumerate(groups) if count]
        for holder in holders:
            await_locks(holder, library)
        yield holders
        if any(holder.poll() is not None for holder in holders):
            raise SystemExit("a held fast lock was lost")
