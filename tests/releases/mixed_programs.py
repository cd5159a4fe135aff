"""The programs of the last release work with today's nodes, and today's programs with its nodes."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

import interface
import released

BUILD = pathlib.Path(os.environ["FENCELOCK_BUILD"])
# Tests of the release itself: they use its examples and packages as its users do.
USERS = ["examples", "client_python", "client_node", "client_go", "client_java"]
# Their tests that expect a behaviour which was corrected since (CHANGELOG.md).
CORRECTED = {
    # The garbage collector released a lock while its work continued.
    "4a3fb76": {"test_a_forgotten_lock_is_released", "test_a_grant_for_a_cancelled_task_is_released"},
    # It asserts that `with` returns the lock object itself. On the second thread, that object must answer with the
    # second token, and the first hold with the first: they cannot be one object. Today's copy keeps the other checks.
    "15dc6d8f": {"test_a_second_thread_waits_and_gets_its_own_token"},
    # A connection's timeout is now retryable.
    "ee478d10": {"TestOnlyALossOrAnEndedTransactionIsRetryable"},
    # An election led again while a listener of its last leadership ran, or waited for another election's listener.
    "dc70d3d4": {"test_a_queued_on_elected_runs", "test_a_queued_on_elected_does_not_run_after_a_close",
                 "test_a_queued_on_elected_does_not_run_after_a_resignation",
                 "test_a_queued_on_elected_does_not_run_after_a_loss", "aQueuedOnElectedDoesNotRunAfterAResignation",
                 "aQueuedOnElectedDoesNotRunAfterALoss"},
}
# In several releases, it expects that a block succeeds although it has closed its client, and so lost its lock.
CORRECTED_IN_ALL = {"aBlockThatClosesItsClientDoesNotWaitForItself"}
# These match the words of a message that was rewritten. Today's copies make the same checks with the new words.
REWORDED = {
    "test_a_misspelt_variable_is_named_once", "test_a_release_from_a_pool_warns_after_a_refused_request",
    "test_the_holder_releases_without_a_warning_after_a_refused_request",
    "test_zero_permits_warn_unless_they_are_the_default",
}
# It cancels a leader that may still be reporting its loss. Today's copy waits for that.
RACY = {"TestLeadersFollowEachOther"}
JUNIT = "org.junit.runner.JUnitCore"
TARGETS = ["examples/catalog", "examples/leader", "examples/payout_worker", "examples/permits",
           "tests/clients/go-installed", *interface.packages.TARGETS]


def build_with_users(commit):
    java_tests = "tests/clients/java-tests" if commit == "4a3fb76" else "tests/clients/java/java-tests"
    return pathlib.Path(released.build(commit, *TARGETS, java_tests)).resolve()


def java_filter(build, left_out):
    """The arguments that go before JUnit's main class, if the release has such tests."""
    sources = "".join(path.read_text() for path in build.parent.glob("tests/clients/java/*Test.java"))
    names = left_out & set(re.findall(r"void (\w+)", sources))
    return [pathlib.Path(__file__).resolve().with_name("JUnitExcept.java"), ",".join(names)] if names else []


class Case(unittest.TestCase):
    def scratch(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def run_users(self, build, environment, replaced=()):
        """Runs tests of that build. `replaced`: pairs of a path in their commands, and the path to use instead."""
        listed = subprocess.check_output(["meson", "introspect", "--tests", build], text=True)
        for old, new in replaced:
            self.assertIn(str(old), listed)
            listed = listed.replace(str(old), str(new))
        tests = {test["name"]: test for test in json.loads(listed)}
        python, go = tests["client_python"]["cmd"], tests["client_go"]["cmd"]
        left_out = RACY | (REWORDED | CORRECTED_IN_ALL | CORRECTED.get(build.parent.name, set()) if replaced else set())
        go_sources = "".join(path.read_text() for path in build.parent.glob("**/*_test.go"))
        go_cases = set(re.findall(r"func ((?:Test|Example)\w*)", go_sources)) - left_out
        self.assertTrue(go_cases)
        go.append(f"-test.run=^({'|'.join(go_cases)})$")  # Go 1.19 has no -test.skip
        if replaced:
            sources = "".join(path.read_text() for path in build.parent.glob("tests/clients/**/*.py"))
            cases = set(re.findall(r"def (test_\w+)", sources)) - left_out
            python += [f"-k*.{case}" for case in cases]
            java = tests["client_java"]["cmd"]  # since 0.6.0 a script, which adds the main class after its arguments
            place = java.index(JUNIT) if JUNIT in java else len(java)
            java[place:place] = java_filter(build, left_out)
        # A released tree has no git history, from which its tests could read the releases before it.
        for commit in released.commits():
            released.source(commit)
        inherited = {**os.environ, "FENCELOCK_RELEASES": released.CACHE}
        for name in USERS:
            with self.subTest(name):
                subprocess.run(tests[name]["cmd"], cwd=build, env={**inherited, **tests[name]["env"], **environment},
                               check=True)

    def new_nodes(self, old):
        """The environment for run_users(). `fencelock dev` starts the daemon that lies beside it."""
        both = self.scratch()
        shutil.copy(old / "bin/fencelock", both)
        shutil.copy(BUILD / "bin/fencelockd", both)
        return {"FENCELOCK_BIN": both}

    def run_users_on_new_libraries(self, old, environment):
        """C and Java programs are not compiled again."""
        go = self.scratch() / "go"
        subprocess.run([old.parent / "tests/clients/go/build", BUILD / "clients/go/package", go], check=True)
        paths = "tests/clients/python-installed", "tests/clients/node/node-installed", "clients/java/package"
        self.run_users(old, environment | {"LD_LIBRARY_PATH": BUILD / "src/client"},
                       [(old / "tests/clients/go-installed", go), *((old / path, BUILD / path) for path in paths)])

    def check_tool(self, tool, node):
        """`tool` and `node` are build directories."""
        fields = {fact for fact in interface.recorded() - interface.accepted_breaks() if fact.startswith("json")}
        seen = interface.programs.tour(tool / "bin/fencelock", node / "bin/fencelockd", self.scratch())
        self.assertEqual(fields - seen, set())


class Mixed(Case):
    def setUp(self):
        self.old = build_with_users(released.last())

    def test_the_record_is_that_of_the_real_release(self):
        self.assertEqual(interface.recorded(), interface.facts_of_last_release())

    def test_each_tool_with_the_other_node(self):
        self.check_tool(tool=self.old, node=BUILD)
        self.check_tool(tool=BUILD, node=self.old)

    def test_released_examples_and_packages_with_new_nodes(self):
        self.run_users(self.old, self.new_nodes(self.old))

    def test_released_programs_on_new_libraries_with_released_nodes(self):
        self.run_users_on_new_libraries(self.old, {})


if __name__ == "__main__":
    unittest.main(verbosity=2)
