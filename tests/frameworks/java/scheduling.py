"""The recipes for scheduled jobs, on three replicas."""
import unittest

from frameworks import fates, replicas
from frameworks.java import toolchain


def spring(boot, job, *provider):
    return [*toolchain.java(boot), "-Dtimeout=5", "jobs.Replica", f"Replica${job}", *provider]  # the client's default


class Scheduled(replicas.Cases, unittest.TestCase):
    def command(self):
        return spring("boot3", "PlainJob")

    def control_command(self):
        return spring("boot3", "PlainControl")


class ShedLock(replicas.Cases, unittest.TestCase):
    control_reports = replicas.Cases.control_reports | {fates.the_work_is_slow: 0}  # it works inside the transaction
    control_locks = replicas.LongLeases

    def command(self):
        return spring("boot4", "ShedLockJob", "Locks")

    def control_command(self):
        return spring("boot4", "ShedLockControl", "Locks")


if __name__ == "__main__":
    unittest.main(verbosity=2)
