"""The disk that the manual plans is enough, with the default settings, on the node that takes its snapshots last."""
import contextlib
import itertools
import os
import re
import tempfile
import unittest
from pathlib import Path

from rig import BUILD, ROOT, Bed, Daemon, ask_http, call_http, free_address, wait_for

HIGHEST_NODE_ID = 65535
# The log is longest just before a snapshot. At the third one, its start has been removed once.
SNAPSHOTS = 3


def planned_mib():
    return int(re.search(r"\| (\d+) MiB of disk", Path(ROOT, "docs/operations/cluster.md").read_text())[1])


def used_mib(directory):
    """Without the snapshots, which have their own row in the plan."""
    used = 0
    for file in os.scandir(directory):
        with contextlib.suppress(FileNotFoundError):
            used += 0 if file.name.startswith("snapshot") else file.stat().st_size
    return used / 2**20


def lease_of_set(prefix):
    """A request that makes much log, and holds its locks only briefly."""
    return {"locks": [{"name": f"{prefix}/{k}/".ljust(500, "x")} for k in range(64)], "lease_ms": 1000}


class DiskPlan(unittest.TestCase):
    def peak_mib(self, **daemon):
        directory, peer = self.enterContext(tempfile.TemporaryDirectory()), free_address()
        node = self.enterContext(Daemon(
            "--node-id", HIGHEST_NODE_ID, "--dir", directory, "--bootstrap", "--listen", free_address(),
            "--http-listen", free_address(), "--peer-listen", peer, "--peer", f"{HIGHEST_NODE_ID}={peer}",
            **daemon)).await_ready()
        wait_for(lambda: ask_http(node.http, "/v1/LockService/Acquire", lease_of_set("first")).status == 200, "a grant")
        peak = 0
        for turn in itertools.count():
            call_http(node.http, "LockService/Acquire", **lease_of_set(turn))
            peak = max(peak, used_mib(directory))
            if peak > planned_mib() or node.log().count("took a snapshot") >= SNAPSHOTS:
                print(f"log and reserve took {peak:.0f} MiB; the manual plans {planned_mib()} MiB")
                return peak

    def test_log_and_reserve_fit_into_the_plan(self):
        peak = self.peak_mib()
        self.assertLessEqual(peak, planned_mib())
        self.assertGreater(peak, 0.75 * planned_mib(), "the plan is too generous, or this load too light")

    def test_a_store_that_keeps_old_segments_exceeds_the_plan(self):
        peak = self.peak_mib(program=Path(BUILD, "tests/cluster/fencelockd_bugs"),
                             env=dict(os.environ, FENCELOCK_BUG="STORE_KEEPS_OLD_SEGMENTS"))
        self.assertGreater(peak, planned_mib())


class SnapshotPlan(unittest.TestCase):
    def test_locks_and_leases_take_no_more_than_planned(self):
        manual = Path(ROOT, "docs/operations/cluster.md").read_text()
        held, ended = (int(re.search(rf"(\d+)\sbytes\sfor\seach\s{what}", manual)[1]) for what in ("held", "lease"))
        bed = self.enterContext(Bed(nodes=1))
        stub, names, files = bed.lock(bed.leader()), [f"{k:020}" for k in range(1000)], itertools.count()

        def bytes_each():
            path = Path(bed.dir, f"backup-{next(files)}")
            bed.tool("backup", str(path))
            return path.stat().st_size / len(names)

        session, client = stub.create_session(600_000), "worker-7f9c6d5b8-x2x4q:4711"
        empty = bytes_each()
        for name in names:
            stub.Acquire(session_id=session, name="a" + name[1:])
        locks = bytes_each()
        leases = [stub.Acquire(name=name, lease_ms=600_000, client=client).lease_id for name in names]
        live = bytes_each() - locks
        for lease in leases:
            stub.ReleaseLease(lease_id=lease)
        found = locks - empty - len(names[0]), live - len(names[0]) - len(client), bytes_each() - locks - len(client)
        print("a lock takes {:.0f} bytes, a lease {:.0f}, an ended lease {:.0f}".format(*found))
        for size, planned in zip(found, (held, held, ended), strict=True):
            self.assertLessEqual(size, planned)


if __name__ == "__main__":
    unittest.main(verbosity=2)
