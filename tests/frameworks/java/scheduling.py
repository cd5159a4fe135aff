"""The recipes for scheduled jobs, on three replicas."""
import unittest

from frameworks import fates, replicas
from frameworks.java import toolchain


def spring(job, *provider):
    return [*toolchain.java(), "-Dtimeout=5", "jobs.Replica", f"Replica${job}", *provider]  # the client's default


class Scheduled(replicas.Cases, unittest.TestCase):
    def command(self):
        return spring("PlainJob")

    def control_command(self):
        return spring("PlainControl")


class ShedLock(replicas.Cases, unittest.TestCase):
    control_reports = replicas.Cases.control_reports | {fates.the_work_is_slow: 0}  # it works inside the transaction
    control_locks = replicas.LongLeases

    def command(self):
        return spring("ShedLockJob", "Locks")

    def control_command(self):
        return spring("ShedLockControl", "Locks")


if __name__ == "__main__":
    unittest.main(verbosity=2)
