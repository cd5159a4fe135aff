"""The layout of --help and of the manual pages."""
import pathlib
import re
import sys
import tempfile
import unittest

from rig import DAEMON, ROOT, TOOL, output, run


def commands():
    return re.findall(r"(?m)^  ([a-z-]+)  ", output(TOOL, "--help"))


def groups(program):
    """The first words of the entries below each title."""
    return {title: re.findall(r"(?m)^  (\S+)", entries)
            for title, entries in re.findall(r"\n\n(.+):((?:\n  .*)+)", output(program, "--help"))}


class Help(unittest.TestCase):
    def test_all_help_fits_100_columns(self):
        for words in [DAEMON], [TOOL], *([TOOL, name] for name in commands()):
            self.assertEqual([line for line in output(*words, "--help").splitlines() if len(line) > 100], [])

    def test_help_and_version_work_without_dashes(self):
        self.assertEqual(output(TOOL, "version"), output(TOOL, "--version"))
        self.assertEqual(output(TOOL, "-h"), output(TOOL, "help"))
        for name in commands():
            self.assertEqual(output(TOOL, "help", name), output(TOOL, name, "--help"))

    def test_the_main_help_names_no_commit(self):
        self.assertNotRegex(output(TOOL, "--help"), r"\b[0-9a-f]{7,}\b")

    def test_run_suggests_the_dashes_only_if_they_are_missing(self):
        for words in "x echo hi", "x ls -l", "x ls --all", "--under file echo", "x y -- echo":
            said = run(TOOL, "run", *words.split(), code=64).stderr
            self.assertEqual("Put -- before the command" in said, " -- " not in words, said)

    def test_commands_have_groups_and_tls_has_its_variables(self):
        found = groups(TOOL)
        self.assertLess({"FENCELOCK_CA", "FENCELOCK_CERT", "FENCELOCK_KEY"}, set(found.pop("Environment")))
        self.assertEqual([name for group in found.values() for name in group], commands())
        self.assertIn("run", found["Take locks"])

    def test_each_option_of_the_daemon_has_a_group(self):
        self.assertIn("--node-id", groups(DAEMON)["Node and cluster"])
        self.assertNotIn("Other options", output(DAEMON, "--help"))

    def test_defaults_have_units_and_are_the_real_ones(self):
        entries = re.sub(r"\n {3,}", " ", output(DAEMON, "--help"))
        defaults = dict(re.findall(r"(--\S+) (?:TIME|SIZE) .*\(default (\S+)\)", entries))
        self.assertEqual(defaults["--lease-max"], "30d")
        self.assertEqual([value for value in defaults.values() if value.isdigit() and value != "0"], [])

        def settings(*options):
            return re.sub("#.*", "", output(DAEMON, "--check-config", "--gateway", "--peer=1=127.0.0.1:1", *options))
        self.assertEqual(settings(*map("=".join, defaults.items())), settings())

    def test_manual_pages_have_the_groups_and_one_reference_per_line(self):
        pages = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        output(sys.executable, f"{ROOT}/man/make_pages.py", TOOL, DAEMON, "1", pages)
        tool, daemon = ((pages / name).read_text().replace("\\-", "-") for name in ("fencelock.1", "fencelockd.8"))
        # .BR joins its arguments without spaces.
        references = re.findall(r"(?m)^\.BR (\S+) \(\d\),?$", tool.partition("SEE ALSO")[2])
        self.assertEqual(references, [f"fencelock-{name}" for name in commands()] + ["fencelockd"])
        self.assertEqual(re.findall(r'\.SS "(.*)"', daemon), list(groups(DAEMON)))
        self.assertEqual(re.findall(r"\.B (--\S+)", daemon),
                         [name for names in groups(DAEMON).values() for name in names])


if __name__ == "__main__":
    unittest.main()
