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
# The names of their cases that expect a behaviour which has changed since. Give the reason for each, and quote the
# beginning of its upgrade step in CHANGELOG.md. Empty this set when you add a release.
CHANGED = {
    # -Djna.tmpdir is now -Dfencelock.tmpdir. Step: "If you use Java, the package now calls its library"
    "anUnusableTemporaryDirectoryNamesTheOptionThatHelps",
    # No step, because these depend on private parts of the packages:
    "aPlainThreadWaitsInTheLibraryButAForkJoinWorkerDoesNot",  # waits for the callback thread's stack to be empty
    "test_a_commit_is_not_forgotten_when_another_thread_notes_its_own_transaction",  # calls a private method
    # The future is no longer cancelled. Step: "If a Python function under `locked()` can return an unfinished future"
    "test_a_future_of_a_pool_is_refused_and_cancelled_unless_it_is_done",
    # LostAfterCommit is gone. Step: "Everybody: search for `LostAfterCommit`"
    "anUnknownDetailOfAnErrorIsEmpty", "onlyALossOrAnEndedTransactionIsRetryable",
    "test_a_block_speaks_for_the_losses_in_a_group", "test_work_that_saw_no_sign_of_the_loss_has_finished",
    "test_a_release_by_the_listener_does_not_make_committed_work_repeat",
    "test_the_block_of_an_election_has_not_finished_with_an_inner_block",
    "test_work_that_asks_in_order_to_extend_its_lease_has_finished",
    # A loss after a commit is retried only with the option. Step: "If you have a retry loop"
    "test_a_loop_that_stops_at_any_sign_of_the_loss_gets_lock_lost",
    "test_a_task_that_swallows_the_cancellation_gets_lock_lost",
    # isValid() and is_valid() take no time. Step: "If you pass a time to `is_valid()` or `isValid()`"
    "aLossDoesNotHideTheErrorOfTheWork", "workThatStopsForLackOfTimeHasNotFinished", "aLackOfTimeExcusesNoError",
    "workMayFindEnoughTimeLaterOrUseUpItsLease", "aLostLockRefusesAReentryAndCanBeLockedAgainAfterItsUnlock",
    "aLostLockIsToldAndReplaced", "aClosedClientEndsWaitsAndRefusesCalls",
    "test_a_lack_of_time_excuses_no_error_of_the_work", "test_each_time_is_in_seconds", "test_usual_forms",
    "test_it_gets_lock_lost_even_if_the_lock_lasts_until_its_release", "test_work_may_use_up_its_lease",
    "test_so_does_one_that_stops_because_too_little_time_is_left",
    "test_work_that_found_enough_time_later_gets_no_error",
    # isHeldByCurrentThread() is gone. Step: "If you call Java's `isHeldByCurrentThread()`"
    "aNestedRetryGetsNoNewTokenHoweverOftenItAsks", "askingWhetherALostLockIsHeldThrowsAndSoDoesTheUnlockThatFollows",
    "callersThatAskBeforeTheyUnlockUnwindAndTheThreadCanLockAgain", "aThreadReentersThroughAnyObjectAndKeepsItsToken",
}
# The same for Python, but only on today's libraries. The released package still runs these cases, which shows that
# today's nodes accept its field `background`.
CHANGED_IN_LIBRARIES = {
    # background_release is gone. Step: "If you use background release"
    "test_a_background_release_survives_an_immediate_exit_or_freeze", "test_wrong_arguments_are_named",
    "test_a_loop_takes_grants_refusals_and_releases_itself",
}
# The same for Node.js, as parts of the names.
NODE_CHANGED = [
    # No step, because these call koffi or private functions.
    "a thread that has ended", "a watch pauses and resumes",
    # The token stays readable. Step: "If you rely on an error from `token` after the release"
    "a released lock has no token",
    # backgroundRelease is gone. Step: "If you use background release"
    "every option names a value of the wrong type",
    # The error of a plain release is not the signal's reason. Step: "If you rely on an error from `token`"
    "first used after the loss",
    # LostAfterCommit is gone. Step: "Everybody: search for `LostAfterCommit`"
    "only errors that another attempt", "loop reports that it has stopped early",
    # isValid() takes no time. Step: "If you pass a time to `is_valid()` or `isValid()`"
    "a loss does not hide", "each time is in milliseconds", "lease is too short", "lease which is too short",
    "an extension does not settle", "lack of time", "find enough time later",
]
# leftovers.test.js cannot load: it counts the objects of the private module relay.js, which the addon has replaced.
# It needs no step.
NODE_CASES = r'\"$0\"/*.test.js', rf"--test-skip-pattern='{'|'.join(NODE_CHANGED)}' \"$0/!(leftovers).test.js\""
# The upgrade steps without which the tests for Go do not compile: a pattern, and its replacement.
GO_STEPS = [
    (r".*LostAfterCommit.*\n", ""),  # Step: "Everybody: search for `LostAfterCommit`"
    # Step for the next five: "If you use one of these names in Go or Java"
    (r"\.(Describe|Names)\(", r".\1(noDeadline, "),
    (r"\.(Describe|Names)Context\(", r".\1("),
    (r"lost\.WithLoss\(lost\.Loss\(\)\), ", ""),
    (r"new\(fencelock\.LockLost\)\.WithLoss\((.*)\),", r"&fencelock.LockLost{Loss: \1},"),
    (r"\.Loss\(\)", ".Loss"),
    ("NewClientWithBackgroundRelease", "NewClient"),  # Step: "If you use background release"
]
TARGETS = ["examples/catalog", "examples/leader", "examples/payout_worker", "examples/permits",
           "tests/clients/go-installed", "tests/clients/java/java-tests", *interface.packages.TARGETS]


def java_filter(build):
    """The arguments that go before JUnit's main class, if the release has such tests."""
    sources = "".join(path.read_text() for path in build.parent.glob("tests/clients/java/*Test.java"))
    names = CHANGED & set(re.findall(r"void (\w+)", sources))
    return [pathlib.Path(__file__).resolve().with_name("JUnitExcept.java"), ",".join(names)] if names else []


def build_go_tests(old, directory):
    """Builds the released tests on today's module, after the upgrade steps."""
    module = "github.com/fencelock/fencelock/clients/go"
    shutil.copytree(old.parent / "clients/go/internal/apitest", directory / "apitest")
    for path in directory.glob("apitest/*.go"):
        for pattern, replacement in GO_STEPS:
            path.write_text(re.sub(pattern, replacement, path.read_text()))
    (directory / "apitest/context_test.go").write_text(
        'package apitest\nimport "context"\nvar noDeadline = context.Background()\n')
    for step in (["mod", "init", f"{module}/user"], ["mod", "edit", "-replace", f"{module}={BUILD}/clients/go/package"],
                 ["get", f"{module}@v0.13.0"],
                 ["test", "-buildvcs=false", "-vet=off", "-c", "-o", "tests", "./apitest"]):
        subprocess.run(["go", *step], cwd=directory, env=os.environ | {"GOPROXY": "off", "GOWORK": "off"}, check=True)


class Mixed(unittest.TestCase):
    def setUp(self):
        self.old = pathlib.Path(released.build(released.last(), *TARGETS)).resolve()

    def scratch(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def run_users(self, build, environment, replaced=(), skipped=frozenset()):
        """Runs tests of that build. `replaced`: pairs of a path in their commands, and the path to use instead."""
        listed = subprocess.check_output(["meson", "introspect", "--tests", build], text=True)
        for old, new in replaced:
            self.assertIn(str(old), listed)
            listed = listed.replace(str(old), str(new))
        tests = {test["name"]: test for test in json.loads(listed)}
        python, go = tests["client_python"]["cmd"], tests["client_go"]["cmd"]
        go_sources = "".join(path.read_text() for path in build.parent.glob("**/*_test.go"))
        go_cases = set(re.findall(r"func ((?:Test|Example)\w*)", go_sources)) - CHANGED
        self.assertTrue(go_cases)
        go.append(f"-test.run=^({'|'.join(go_cases)})$")  # Go 1.19 has no -test.skip
        sources = "".join(path.read_text() for path in build.parent.glob("tests/clients/**/*.py"))
        python += [f"-k*.{case}" for case in set(re.findall(r"def (test_\w+)", sources)) - CHANGED - skipped]
        tests["client_java"]["cmd"] += java_filter(build)  # the script adds the main class after its arguments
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

    def run_users_on_new_libraries(self, old):
        """C and Java programs are not compiled again."""
        go = self.scratch() / "go"
        build_go_tests(old, go)
        paths = "tests/clients/python-installed", "tests/clients/node/node-installed", "clients/java/package"
        library = {"LD_LIBRARY_PATH": BUILD / "src/client"}
        loaded = subprocess.check_output(["ldd", old / "examples/leader"], env=os.environ | library, text=True)
        self.assertIn(f"{BUILD}/src/client/libfencelock.so", loaded)
        self.run_users(old, library, [NODE_CASES, (old / "tests/clients/go-installed", go),
                                      *((old / path, BUILD / path) for path in paths)],
                       skipped=CHANGED_IN_LIBRARIES)

    def check_tool(self, tool, node):
        """`tool` and `node` are build directories."""
        fields = {fact for fact in interface.recorded() - interface.accepted_breaks() if fact.startswith("json")}
        seen = interface.programs.tour(tool / "bin/fencelock", node / "bin/fencelockd", self.scratch())
        self.assertEqual(fields - seen, set())

    def test_the_record_is_that_of_the_real_release(self):
        self.assertEqual(interface.recorded(), interface.facts_of_last_release())

    def test_each_tool_with_the_other_node(self):
        self.check_tool(tool=self.old, node=BUILD)
        self.check_tool(tool=BUILD, node=self.old)

    def test_released_examples_and_packages_with_new_nodes(self):
        self.run_users(self.old, self.new_nodes(self.old))

    def test_released_programs_on_new_libraries_with_released_nodes(self):
        self.run_users_on_new_libraries(self.old)


if __name__ == "__main__":
    unittest.main(verbosity=2)
