"""Each line of tests/tsan.supp hides a false race, and none hides a true one. In the daemon, these races are rare."""
import os
import pathlib
import re
import tempfile
import unittest

from rig import ROOT, run

SUPPRESSIONS = pathlib.Path(ROOT, "tests/tsan.supp")
CALLS = "epoll_create1", "eventfd", "pipe2", "socketpair"
REPORTED = 66  # ThreadSanitizer's exit code


class FalseRaces(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.program = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "false_races")
        run("clang-19", "-fsanitize=thread", "-o", cls.program, pathlib.Path(__file__).with_suffix(".c"), "-luv")

    def report(self, *arguments, suppressions, code):
        # scripts/run-tests sends reports to a file, by the options of other sanitizers too.
        options = {"PATH": os.environ["PATH"], "TSAN_OPTIONS": f"suppressions='{suppressions}'"}
        return run(self.program, *arguments, env=options, code=code).stderr

    def test_control_each_call_is_reported_without_the_file(self):
        for call in CALLS:
            self.assertRegex(self.report(call, suppressions="", code=REPORTED), rf"(?s)#0 accept4 .*#0 {call} ")

    def test_no_call_is_reported_with_the_file(self):
        self.assertEqual(len(re.findall(r"(?m)^race:", SUPPRESSIONS.read_text())), len(CALLS))
        for call in CALLS:
            self.assertEqual(self.report(call, suppressions=SUPPRESSIONS, code=0), "")

    def test_a_true_race_in_accept4_is_reported(self):
        self.assertRegex(self.report("pipe2", "racy", suppressions=SUPPRESSIONS, code=REPORTED),
                         r"(?s)#0 accept4 .*#0 create_and_close ")


if __name__ == "__main__":
    unittest.main(verbosity=2)
