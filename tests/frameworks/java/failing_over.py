"""The errors of JDBC drivers during a failover."""
import unittest

from frameworks import failovers
from frameworks.java import toolchain


class Drivers(failovers.Cases, unittest.TestCase):
    command = [*toolchain.java(), "probe.Probe"]


if __name__ == "__main__":
    unittest.main()
