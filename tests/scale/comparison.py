"""The parts of `make compare` that use packages run with every client. No speed is judged."""
import os
import re
import unittest

from frameworks.installing import INSTALL_SECONDS
from rig import BUILD, ROOT, output, run

COMPARE = f"{ROOT}/bench/compare/run"
PAIRS = ["Java, Redisson", "asyncio, redis-py", "Python with threads, redis-py", "Go with the C library, redsync",
         "pure Go, redsync", "Node.js, redis-semaphore",
         "Java, Curator", "Python with threads, kazoo", "Go with the C library, etcd", "pure Go, etcd"]


def rows_of_ratios(text, columns):
    return re.findall(rf"(?m)^\| ([^|]+?) +(?:\| \d+\.\d\d +){{{columns}}}\|$", text)


class Comparison(unittest.TestCase):
    def test_each_package_stands_beside_its_peers(self):
        text = output(COMPARE, "--brief", "--packages", timeout=INSTALL_SECONDS)
        self.assertEqual(rows_of_ratios(text, 2), PAIRS)
        self.assertRegex(text, r"Servers: etcd 3\.\S+, Fencelock \S+, Redis \S+, ZooKeeper 3\.")
        self.assertNotIn("unknown version", text)

    def test_a_selection_with_a_release(self):
        text = output(COMPARE, "--brief", "--packages", "python", "--tier=fast", "--against", BUILD,
                      timeout=INSTALL_SECONDS)
        self.assertEqual(rows_of_ratios(text, 4), PAIRS[1:3])

    def test_each_service_grants_locks_after_the_loss_of_a_zone(self):
        text = output(COMPARE, "--brief", "--lost-zone", timeout=INSTALL_SECONDS)
        if "needs user and network namespaces" in text:
            self.skipTest(text.splitlines()[0])
        rows = re.findall(r"(?m)^\| (\w+), .*\| \d+ of 10 +\| \d+ +\| ([\d.]+) s", text)
        self.assertEqual([service for service, _ in rows], ["etcd", "ZooKeeper", "Fencelock", "Fencelock"] * 2)
        # No service notices a silent leader this soon, but Fencelock does notice a closed connection.
        self.assertGreater(min(float(wait) for _, wait in rows[4:]), 0.3)

    def test_bad_input_is_named(self):
        self.assertIn("is not built", run(COMPARE, "--against", f"{ROOT}/docs", code=2).stderr)
        self.assertIn("only to --packages", run(COMPARE, "--speed", "--against", code=2).stderr)
        self.assertIn("is not a program", run(COMPARE, env=os.environ | {"ETCD": ROOT}, code=2).stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
