"""scripts/run-tests on a small project: it finds the tests of a tree that was built without them, and reports failures."""
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

PROJECT = """project('small')
if get_option('tests')
    test('passes', find_program('true'), suite: 'unit')
    test('fails', find_program('false'), suite: 'unit')
endif
"""


class RunTests(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory(prefix="fencelock-run-tests-")
        self.addCleanup(directory.cleanup)
        self.tree = pathlib.Path(directory.name)
        top = pathlib.Path(sys.argv[1]).parent.parent
        for path in "scripts/run-tests", "scripts/check-build", "tests/rig/user_settings.py":
            (self.tree / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(top / path, self.tree / path)
        (self.tree / "meson.build").write_text(PROJECT)
        (self.tree / "meson_options.txt").write_text("option('tests', type: 'boolean')")
        self.run_in_tree("meson", "setup", "build", "-Dtests=false")  # as `make run` does

    def run_in_tree(self, *command):
        return subprocess.run(command, cwd=self.tree, capture_output=True, text=True, timeout=120)

    def test_finds_the_tests_of_a_tree_that_was_built_without_them(self):
        done = self.run_in_tree("scripts/run-tests", "passes")
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]), (0, "1 passed, 0 failed"), done)

    def test_reports_a_failure(self):
        done = self.run_in_tree("scripts/run-tests", "unit")
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]), (1, "1 passed, 1 failed"), done)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
