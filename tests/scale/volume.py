"""A simulated disk with a bandwidth. A busy machine only adds to these times, so they have no upper limit."""
import sys
import unittest

from rig.conditions import CLOUD, MEMORY, MIB, SSD, ZONES, Conditions
from rig.processes import output

VOLUME = Conditions(sync_us=(1000, 1000), bytes_per_s=4 * MIB)
MIB_S = 0.25
PRELUDE = f"""
import ctypes, os, tempfile, time
files = [tempfile.TemporaryFile(dir="{MEMORY}") for _ in range(64)]
first, second, *_ = descriptors = [file.fileno() for file in files]
WAIT_BEFORE, WRITE, WAIT_AFTER = 1, 2, 4
def write(file, pieces=16):
    for i in range(pieces):
        os.pwrite(file, bytes(65536), i * 65536)
def write_out(file, flags):
    assert ctypes.CDLL(None).sync_file_range(file, ctypes.c_int64(0), ctypes.c_int64(0), flags) == 0
start = time.monotonic()
"""


def printed(code: str, conditions: Conditions = VOLUME) -> list[float]:
    return [float(word) for word in output(*conditions.on_disk, sys.executable, "-c", PRELUDE + code).split()]


def seconds_of(code: str) -> float:
    return printed(f"{code}\nprint(time.monotonic() - start)")[0]


class Bandwidth(unittest.TestCase):
    def test_a_sync_waits_for_new_and_for_overwritten_bytes(self) -> None:
        self.assertGreater(seconds_of("write(first); os.fdatasync(first); write(first); os.fsync(first)"), 2 * MIB_S)

    def test_bytes_stay_in_the_cache_until_their_own_file_is_synced(self) -> None:
        self.assertGreater(seconds_of("write(first); os.fsync(second); start = time.monotonic(); os.fsync(first)"),
                           MIB_S)

    def test_a_snapshot_waits_for_its_previous_chunk(self) -> None:
        self.assertGreater(seconds_of("for _ in range(3): write(first); write_out(first, WAIT_BEFORE | WRITE)"),
                           2 * MIB_S)

    def test_a_writeback_can_wait_for_its_own_bytes(self) -> None:
        self.assertGreater(seconds_of("write(first); write_out(first, WRITE | WAIT_AFTER)"), MIB_S)

    def test_a_sync_waits_for_the_writeback_of_a_child(self) -> None:
        self.assertGreater(seconds_of("if os.fork() == 0: write(first); write_out(first, WRITE); os._exit(0)\n"
                                      "os.wait(); os.fsync(second)"), MIB_S)

    def test_no_bytes_are_forgotten_among_many_files(self) -> None:
        self.assertGreater(seconds_of("for file in descriptors: write(file, 1)\n"
                                      "for file in descriptors: os.fsync(file)"), 4 * MIB_S)


class Allocation(unittest.TestCase):
    CODE = (f"os.posix_fallocate(first, 0, {MIB}); os.posix_fallocate(first, 0, 1)\n"
            "print(os.fstat(first).st_size, os.fstat(first).st_blocks)")

    def test_it_takes_no_pages_and_never_shrinks_a_file(self) -> None:
        self.assertEqual(printed(self.CODE), [MIB, 0])

    def test_the_disks_of_other_scenarios_are_no_volumes(self) -> None:
        for conditions in SSD, ZONES, CLOUD:
            self.assertGreater(printed(self.CODE, conditions)[1], 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
