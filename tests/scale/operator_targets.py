"""The command line with which performance.md checks the targets reports what the page says. No latency is judged."""
import os
import re
import unittest
from pathlib import Path

from rig import BIN, ROOT, Bed, Redis, run

PAGE = Path(ROOT, "docs/reference/performance.md").read_text()


def reports(bed):
    """The lines of each report by their first word. A tenth of the load fits a small machine."""
    line, = re.findall(r"^fencelock bench .*", PAGE, re.MULTILINE)
    line = re.sub(r"(--(?:rate|connections|seconds) \d+)0\b", r"\1", line)
    output = run("sh", "-c", line, env=bed.environment() | {"PATH": f"{BIN}:{os.environ['PATH']}"}).stdout
    return [dict(row.split(maxsplit=1) for row in report.splitlines())
            for report in re.split(r"^(?=machine )", output, flags=re.MULTILINE)[1:]]


def tiers_without_failures(found):
    return sorted(report["tier"] for report in found if list(report)[-1] == "cpu")


class Targets(unittest.TestCase):
    def setUp(self):
        self.redis = self.enterContext(Redis())
        self.bed = self.enterContext(Bed(nodes=3, options=["--redis", self.redis.address]))

    def test_both_tiers_report_their_load_and_their_p99(self):
        found = reports(self.bed)
        self.assertEqual(tiers_without_failures(found), ["fast", "strict"], found)
        for report in found:
            rate = {"strict": 540, "fast": 1260}[report["tier"]]
            self.assertIn(f"{rate} operations/s over 120 connections", report["load"])
            self.assertRegex(report["rate"], r"^[1-9]\d* operations/s")
            self.assertRegex(report["acquire"], r"p99 [\d.]+ ms")

    def test_a_full_redis_does_not_pass(self):
        self.redis("CONFIG", "SET", "maxmemory", 1)
        self.assertEqual(tiers_without_failures(reports(self.bed)), ["strict"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
