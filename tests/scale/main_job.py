"""`make compare ARGS=--main-job` runs in every language and on both databases. No speed is judged."""
import itertools
import re
import unittest

from frameworks.installing import INSTALL_SECONDS
from rig import ROOT, output, run

COMPARE = f"{ROOT}/bench/compare/run"
LANGUAGES = "Java", "Python", "Go", "Node.js"


def main_job(*options):
    """The text, and the cells of each table by database, names and language."""
    text = output(COMPARE, "--brief", "--main-job", *options, timeout=INSTALL_SECONDS)
    tables = [[re.split(r" *\| *", line)[1:-1] for line in paragraph.splitlines()[2:]]
              for paragraph in text.split("\n\n") if paragraph.startswith("|")]
    return text, [{tuple(row[:3]): row[3:] for row in rows} for rows in tables]


class MainJob(unittest.TestCase):
    def test_one_caller_has_times_and_costs_for_each_way(self):
        text, (summary, times, costs) = main_job("--callers", "1")
        self.assertEqual([row[0] for row in summary], list(LANGUAGES))
        for cells in summary.values():
            self.assertRegex(";".join(cells), r"^[\d.]+ ms;[\d.]+;[\d.]+ ms;[\d.]+$")
        rows = list(itertools.product(["PostgreSQL", "MariaDB"], ["1", "1 new", "64", "64 new"], LANGUAGES))
        self.assertEqual((list(times), list(costs)), (rows, rows))
        self.assertRegex(text, r"Servers: etcd 3\.\S+, Fencelock \S+, MariaDB \S+, PostgreSQL \d")
        self.assertNotIn("unknown version", text)
        for row in rows:
            with self.subTest(row):
                self.assertRegex(";".join(times[row]), r"^([\d.]+ ms;){3}([\d.]+ ms \([\d.]+\);?){2}$")
                self.assertRegex(";".join(costs[row]), r"^(\d+ / [1-9][\d,]* µs( \([\d.]+\))?;?){5}$")
                bare, advisory, etcd = (int(cell.split()[0]) for cell in costs[row][:3])
                database, _, language = row
                sends_no_begin = language == "Java" or (database, language) == ("MariaDB", "Python")
                self.assertEqual(bare, 3 if sends_no_begin else 4)
                self.assertEqual((advisory - bare, etcd - bare), (2 if database == "MariaDB" else 1, 1))

    def test_a_selection_with_many_callers(self):
        _, (rates,) = main_job("go", "python", "--databases", "postgresql", "--callers", "64", "--names", "1")
        self.assertEqual(list(rates), [("PostgreSQL", "1", "Go"), ("PostgreSQL", "1", "Python")])
        for cells in rates.values():
            self.assertRegex(";".join(cells), r"^([\d,]+;){3}([\d,]+ \([\d.]+\);?){2}$")

    def test_bad_input_is_named(self):
        self.assertIn("only to --main-job", run(COMPARE, "--speed", "--callers", "1", code=2).stderr)
        self.assertIn("1-new", run(COMPARE, "--main-job", "--names", "2", code=2).stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
