"""The commands of a contributor, most of them on a small project: they do not succeed or fail for a wrong reason."""
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

from rig import BUILD, ROOT, TOOL, Process, free_address, output, run, wait_for
from rig.user_settings import REMOVED

PROJECT = """project('small')
if get_option('tests')
    test('passes', find_program('true'), suite: 'unit')
    test('fails', find_program('false'), suite: 'unit')
    test('skips', find_program('echo'), args: 'OK (skipped=2)')
    test('has_no_settings', find_program('sh'), args: ['-c', 'test -z "$FENCELOCK_CA"'])
    test('has_the_usual_heap', find_program('sh'), args: ['-c', 'test -z "$MALLOC_TOP_PAD_"'])
    test('selects_nothing', find_program('python3'), args: ['-m', 'unittest', '-k', 'mistyped'])
endif
"""
# Each test notes its run. `hangs` waits while the file `hang` exists, and `end-of-NAME` has a test's last commands.
IN_PARTS = """project('small', 'c')
foreach name, suite : {'net_loop': 'unit', 'core_order': 'unit', 'kinds': 'cluster', 'hangs': 'long'}
    test(name, find_program('note'), args: name, suite: suite)
endforeach
"""
SAFETY = "tsan:net_loop asan:core_order asan:kinds\n"
NOTE = """#!/bin/sh
echo "${PWD##*/}/$1" >>../../ran
while [ "$1" = hangs ] && [ -e ../../hang ]; do sleep 1; done
[ ! -e ../../daemon ] || ../../daemon 2>/dev/null || true
[ ! -e "../../end-of-$1" ] || . "../../end-of-$1"
"""
UNIT_TEST = f"{BUILD}/tests/unit/test_client_contract"


def shell_of_a_user(**variables):
    return {name: value for name, value in os.environ.items()
            if name not in (REMOVED, "FENCELOCK_CLIENT_CONFIG", "MAKEFLAGS", "CONTINUE")} | variables


class SmallProject(unittest.TestCase):
    copied = ()

    def setUp(self):
        self.tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "my project")
        for path in self.copied:
            shutil.copy(f"{ROOT}/{path}", self.write(path, ""))

    def write(self, path, text):
        (self.tree / path).parent.mkdir(parents=True, exist_ok=True)
        (self.tree / path).write_text(text)
        return self.tree / path

    def call(self, *command, code=0, **variables):
        return run(*command, cwd=self.tree, env=shell_of_a_user(**variables), code=code)


class RunTests(SmallProject):
    copied = ("scripts/run-tests", "scripts/result_record.py", "scripts/check-build", "scripts/toolchains",
              "tests/rig/user_settings.py", "tests/safety.txt", "tests/seconds.txt", "Makefile")

    def setUp(self):
        super().setUp()
        self.write("meson.build", PROJECT)
        self.write("tests/core.txt", "passes # and not fails\n")
        self.write("meson_options.txt", "option('tests', type: 'boolean')")
        self.call("meson", "setup", "build", "-Dtests=false")  # as `make run` does

    def verdict(self, name, **more):
        return self.call("scripts/run-tests", name, **more).stdout.splitlines()[-1]

    def test_finds_the_tests_of_a_tree_that_was_built_without_them(self):
        self.assertEqual(self.verdict("passes"), "1 passed, 0 failed")

    def test_the_objects_of_make_run_are_kept(self):
        self.write("meson.build", PROJECT.replace("'small')", "'small', 'c')\nexecutable('a', 'a.c')"))
        self.write("a.c", "int main(void) { return 0; }\n")
        self.call("ninja", "-C", "build")
        self.call("scripts/run-tests")
        self.assertIn("no work to do", self.call("ninja", "-C", "build").stdout)

    def test_reports_a_failure(self):
        self.assertEqual(self.verdict("unit", code=1), "1 passed, 1 failed")

    def test_a_python_test_without_a_case_fails(self):
        self.assertEqual(self.verdict("selects_nothing", code=1), "0 passed, 1 failed")

    def test_other_programs_get_the_usual_allocator(self):
        self.assertEqual(self.verdict("has_the_usual_heap"), "1 passed, 0 failed")

    def test_names_the_cases_that_this_machine_skips(self):
        self.assertIn("skipped: 2 of the cases of skips\n", self.call("scripts/run-tests", "skips").stdout)

    def test_removes_the_settings_of_the_user(self):
        self.assertEqual(self.verdict("has_no_settings", FENCELOCK_CA="mine"), "1 passed, 0 failed")

    def test_a_moved_build_directory_is_refused(self):
        self.tree = self.tree.rename(self.tree.with_name("moved"))
        for command, code in (("scripts/run-tests", "passes"), 1), (("make",), 2), (("make", "sim"), 2):
            self.assertIn("copied or moved", self.call(*command, code=code).stderr)


class Committed(SmallProject):
    def commit(self):
        self.call("git", "init")
        self.call("git", "add", ".")
        self.call("git", "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "--no-gpg-sign", "-mall")
        self.notes = self.write("../ran", "")
        self.head = self.call("git", "rev-parse", "--short=8", "HEAD").stdout.strip()

    def ran(self):
        """Since the last call."""
        found = self.notes.read_text().split()
        self.notes.write_text("")
        return sorted(found)

    def interrupt(self, *command):
        """Returns its output."""
        hang = self.write("../hang", "")
        with Process(*command, cwd=self.tree, env=shell_of_a_user(CONTINUE="1"), stdout=subprocess.PIPE,
                     start_new_session=True) as process:
            wait_for(lambda: "hangs" in self.notes.read_text(), "the step that hangs")
            os.killpg(process.pid, signal.SIGINT)
            said = process.communicate()[0]
        self.assertNotEqual(process.returncode, 0)
        hang.unlink()
        return said


class InParts(Committed):
    copied = *RunTests.copied, "scripts/tree-id", "scripts/release-check", "tests/releases/commits", ".gitignore"

    def setUp(self):
        super().setUp()
        self.write("meson.build", IN_PARTS)
        self.write("tests/core.txt", "unit\n")
        self.write("tests/safety.txt", SAFETY)
        self.write("meson_options.txt", "option('tests', type: 'boolean')")
        self.write("note", NOTE).chmod(0o755)
        self.commit()


class TestAll(InParts):
    command = "scripts/run-tests", "all"

    def test_parts_and_an_interrupted_run_add_up_to_the_whole(self):
        self.assertIn("not run (build): hangs\n", self.call(*self.command, "unit", "cluster").stdout)
        self.assertEqual(self.ran(), ["build-asan/core_order", "build-asan/kinds", "build-asan/net_loop",
                                      "build-tsan/net_loop", "build/core_order", "build/kinds", "build/net_loop"])
        self.assertRegex(self.interrupt(*self.command), r"\(build\): hangs\n.*\n.*\n7 passed, 0 failed, 1 not run\n$")
        self.assertIn("\n8 passed, 0 failed\n", self.call(*self.command, CONTINUE="1").stdout)
        self.assertEqual(self.ran(), ["build/hangs"] * 2)

    def test_after_an_edit_it_continues_and_keeps_earlier_results_apart(self):
        failure = self.write("../end-of-hangs", "exit 1")
        self.assertIn("8 tests to run: expect about 1 min", self.call(*self.command, code=1).stdout)
        self.assertCountEqual(self.notes.read_text().split()[:3],
                              ["build-asan/core_order", "build-asan/kinds", "build-tsan/net_loop"])
        self.ran()
        failure.unlink()
        new = self.write("new.c", "")
        said = self.call(*self.command, CONTINUE="1").stdout
        self.assertEqual(self.ran(), ["build/hangs"])
        self.assertIn(f"not run since {self.head}, where they passed (build): core_order kinds net_loop\n", said)
        self.assertIn("\n1 passed, 0 failed, 7 with only an earlier result\n", said)
        new.unlink()
        self.assertIn(f"since {self.head} with uncommitted changes, where they passed (build): hangs\n",
                      self.call(*self.command, CONTINUE="1").stdout)

    def test_the_declared_times_give_the_order_and_the_estimate(self):
        self.write("meson.build", IN_PARTS.replace("suite: suite", "suite: 'long', is_parallel: false"))
        self.write("tests/safety.txt", "")
        self.write("tests/seconds.txt", "# a comment\ncore_order 60\nhangs 600\nkinds 120\n")
        self.assertIn("4 tests to run: expect about 14 min", self.call(*self.command).stdout)
        self.assertEqual(self.notes.read_text().split(),
                         ["build/hangs", "build/kinds", "build/core_order", "build/net_loop"])

    def test_neither_a_failure_nor_a_part_of_the_cases_leaves_a_result(self):
        self.call(*self.command, "hangs", STORY="one")
        self.call(*self.command, "hangs", CONTINUE="1")
        self.write("../end-of-hangs", "exit 1")
        self.call(*self.command, "hangs", code=1)
        self.call(*self.command, "hangs", code=1, CONTINUE="1")
        self.assertEqual(self.ran(), ["build/hangs"] * 4)

    def test_each_short_test_belongs_to_one_of_the_two_targets(self):
        self.write("meson.build", IN_PARTS.replace("{", "{'a': 'lint', 'b': 'bugs', 'c': ['cluster', 'tooling'], "))
        self.call("scripts/run-tests")
        self.assertEqual(self.ran(), ["build/core_order", "build/net_loop"])
        self.assertFalse((self.tree / "build-asan").exists())
        self.call("scripts/run-tests", "extra")
        self.assertEqual(self.ran(), ["build-asan/net_loop", "build/a", "build/b", "build/c", "build/kinds"])

    def test_make_test_runs_any_suite_and_installs_what_it_needs(self):
        self.write("meson.build", IN_PARTS.replace("{", "{'a': 'lint', 'b': ['browser', 'long'], "))
        self.write("scripts/install-deps", '#!/bin/sh\necho "install-$1" >>../ran').chmod(0o755)
        for suite, test, target in (("net_loop", "net_loop", "test"), ("lint", "a", "lint"),
                                    ("cluster", "kinds", "test-extra"), ("browser", "b", "test-all")):
            self.call("make", "test", f"SUITE={suite}")
            self.assertEqual(set(self.ran()), {f"build/{test}", "install-test", f"install-{target}"})

    def test_a_warning_stops_test_extra_even_after_make_run(self):
        self.write("meson.build", IN_PARTS + "executable('a', 'a.c')")
        self.write("a.c", "int main(void) { int unused; }\n")
        self.call("meson", "setup", "build")
        self.assertIn("failed: cannot build build\n", self.call("scripts/run-tests", "extra", code=1).stdout)

    def test_a_memory_error_fails_a_test_that_ignores_its_daemon(self):
        source = self.write("../daemon.c", "int main(int argc, char **argv) { char a[1]; return a[argc]; }")
        self.call("clang-19", "-fsanitize=address", "-o", "../daemon", source)
        self.assertIn("stack-buffer-overflow", self.call(*self.command, "kinds", code=1).stdout)


class TestSafety(InParts):
    command = "scripts/run-tests", "safety"

    def is_enough_for_a_release(self):
        return "ok      safety" in self.call("scripts/release-check", "safety", code=None, CONTINUE="1").stdout

    def test_it_runs_its_list_in_one_piece_and_no_short_test(self):
        self.write("meson.build", IN_PARTS.replace("{", "{'short': 'sim', 'deep': ['sim', 'long'], "))
        self.write("tests/safety.txt", SAFETY + "sim")
        self.commit()
        self.call(*self.command, "sim")
        self.assertEqual(self.ran(), ["build/deep"])
        self.assertFalse(self.is_enough_for_a_release())
        self.assertRegex(self.call(*self.command, CONTINUE="1").stdout,
                         rf"\ncommit {self.head}, \d+ min \d+ s, nothing skipped\n4 passed, 0 failed\n$")
        self.assertEqual(self.ran(), ["build-asan/core_order", "build-asan/kinds", "build-tsan/net_loop", "build/deep"])
        self.assertTrue(self.is_enough_for_a_release())
        self.write("new.c", "")
        self.assertFalse(self.is_enough_for_a_release())

    def test_a_skipped_test_or_case_is_a_failure(self):
        self.call(*self.command)
        self.write("../end-of-kinds", "exit 77")
        self.write("../end-of-net_loop", "echo 'OK (skipped=2)'")
        self.assertRegex(self.call(*self.command, code=1).stdout,
                         r"skipped: 2 of the cases of net_loop\nskipped: kinds\n(.*\n){3}1 passed, 2 failed\n$")
        self.assertFalse(self.is_enough_for_a_release())


class ReleaseCheck(Committed):
    copied = "scripts/release-check", "scripts/tree-id", ".gitignore", "meson.build"

    def test_it_continues_with_what_has_failed_or_not_run(self):
        self.write("note", NOTE).chmod(0o755)
        self.write("scripts/try-targets", """#!/bin/sh
            [ "$1" != --list ] || exec printf '%s\\n' passes fails hangs
            cd build && ../note "$4" && [ "$4" != fails ]""").chmod(0o755)
        self.commit()
        command, every = ("scripts/release-check", "targets"), ["build/fails", "build/hangs", "build/passes"]
        self.assertRegex(self.interrupt(*command),
                         r"not run: committed .* containers make-hangs\nfailed: make-fails\n")
        self.assertEqual(self.ran(), every)
        self.call(*command, code=1, CONTINUE="1")
        self.assertEqual(self.ran(), every[:2])
        self.write("meson.build", "")
        self.assertIn(f"not run since {self.head}, where they passed: make-passes make-hangs\n",
                      self.call(*command, code=1, CONTINUE="1").stdout)
        self.assertEqual(self.ran(), every[:1])
        self.assertNotIn("not run since", self.call(*command, code=1).stdout)
        self.assertEqual(self.ran(), every)

    def test_a_check_of_earlier_downloads_is_an_earlier_result(self):
        for program in "scripts/try-targets", "tests/python":
            self.write(program, "#!/bin/sh\n").chmod(0o755)
        self.write("Makefile", "build:\n")
        self.commit()
        self.call("scripts/release-check", "dist")
        self.write("new.c", "")
        self.assertIn(f"not run since {self.head}, where they passed: dist downloads\n",
                      self.call("scripts/release-check", "dist", "downloads", CONTINUE="1").stdout)


class Format(SmallProject):
    copied = "Makefile", "scripts/check-build", "scripts/toolchains"

    def test_a_file_that_git_does_not_track_yet_is_formatted(self):
        self.write("scripts/install-deps", "#!/bin/sh\n").chmod(0o755)
        new = self.write("new.c", "int   a;\n")
        self.call("git", "init")
        self.call("make", "format")
        self.assertEqual(new.read_text(), "int a;\n")


class Jobs(SmallProject):
    copied = Format.copied

    def test_with_several_jobs_the_dependencies_still_come_first(self):
        self.write("scripts/install-deps", "#!/bin/sh\nsleep 1; touch installed").chmod(0o755)
        self.write("meson", "#!/bin/sh\ntest -e installed").chmod(0o755)
        self.write("ninja", "#!/bin/sh\necho built").chmod(0o755)
        self.assertIn("built", self.call("make", "-j4", PATH=f"{self.tree}:{os.environ['PATH']}").stdout)


class Checkout(SmallProject):
    def test_a_script_runs_after_a_checkout_with_the_defaults_of_git_for_windows(self):
        output("git", "-C", ROOT, "-c", "core.autocrlf=true", "checkout-index", f"--prefix={self.tree}/",
               "scripts/check-deps", "scripts/toolchains")
        self.assertIn("usage:", self.call("scripts/check-deps", "--help", code=64).stderr)


class Lint(SmallProject):
    copied = "scripts/lint-new",

    def test_a_clone_without_the_history_is_named(self):
        self.call("git", "init")
        self.assertIn("git fetch --unshallow", self.call(sys.executable, "scripts/lint-new", code=1,
                                                         FENCELOCK_BUILD="build").stderr)


class CondaEnv(SmallProject):
    copied = ("scripts/conda-env",)

    def test_a_failed_installation_names_its_cause_and_is_not_kept(self):
        self.write("bin/micromamba", "#!/bin/sh\nmkdir \"$4\"\necho the disk is full\nexit 1\n").chmod(0o755)
        variables = {"PATH": f"{self.tree}/bin:{os.environ['PATH']}", "XDG_CACHE_HOME": str(self.tree)}
        for _ in range(2):
            failed = self.call("scripts/conda-env", "go=1", code=1, **variables)
            self.assertEqual(failed.stderr, "the disk is full\ncannot install go=1 from conda-forge\n")


class SeededBugs(SmallProject):
    copied = "tests/seeded/edit", "tests/seeded/seed", "src/raft/rules.h"

    def setUp(self):
        super().setUp()
        self.write("tests/seeded/bugs.h", 'X(NO_CHECK, "nothing is checked")\n')
        self.write("src/a.c", "check();\n")
        self.call("tests/seeded/edit", "src/a.c", EDITOR="sed -i s/^/if(!FL_BUG(NO_CHECK))/")
        self.patch = self.tree / "tests/seeded/patches/a.c.patch"

    def test_a_switch_is_dropped_only_with_its_name(self):
        before = self.patch.read_text()
        self.write("src/a.c", "verify();\n")
        refused = self.call("tests/seeded/edit", "src/a.c", code=1, EDITOR="true", TMPDIR=str(self.tree.parent))
        self.assertIn("would lose these switches: NO_CHECK", refused.stderr)
        self.assertEqual(self.patch.read_text(), before)
        self.write("tests/seeded/bugs.h", "")
        self.call("tests/seeded/edit", "src/a.c", EDITOR="true")
        self.assertFalse(self.patch.exists())

    def test_a_copy_is_written_once_although_its_path_has_a_space(self):
        self.write("build.ninja", f"rule seed\n  command = '{self.tree}/tests/seeded/seed' ./$in $out $out.d\n"
                                  "  depfile = $out.d\nbuild copy.c: seed src/a.c\n")
        self.call("ninja")
        self.assertIn("FL_BUG(NO_CHECK)", (self.tree / "copy.c").read_text())
        self.assertIn("no work to do", self.call("ninja").stdout)


class ByHand(unittest.TestCase):
    def test_a_mistyped_story_fails(self):
        self.assertIn("matches no test", run(UNIT_TEST, env=shell_of_a_user(STORY="mistyped"), code=1).stderr)

    def test_a_mistyped_bug_or_seed_fails(self):
        simulator = f"{BUILD}/tests/sim/region/fencelock-sim"
        self.assertIn("begins with MISTYPED", run(simulator, "--bugs", "MISTYPED", code=1).stderr)
        self.assertIn("MISTYPED is neither", run(f"{BUILD}/tests/explore/explore", "MISTYPED", code=2).stderr)
        for words in "frehs", "1 --seeds many", "1 --seconds 1h", "1 --hours x", "--bugs INIT_ MISTYPED":
            self.assertIn("usage:", run(simulator, *words.split(), code=2).stderr)

    def test_a_unit_test_sees_no_settings_of_the_user(self):
        env = shell_of_a_user(STORY="the_session_closes_*", FENCELOCK_CA="/missing", FENCELOCK_REDIS="not a server")
        self.assertIn("[  PASSED  ] 1 test", run(UNIT_TEST, env=env).stderr)

    def test_the_tool_of_a_test_sees_no_settings_of_the_user(self):
        home = self.enterContext(tempfile.TemporaryDirectory())
        os.mkdir(f"{home}/fencelock")
        pathlib.Path(home, "fencelock/client.conf").write_text("mine = yes\n")
        status = [TOOL, "status", "--endpoints", free_address(), "--timeout", "1ms"]
        by_rig = [sys.executable, "-c", "import os, rig, sys; os.execve(sys.argv[1], sys.argv[1:], rig.environment())"]
        for mine, refusal in ({"XDG_CONFIG_HOME": home}, '"mine"'), ({"FENCELOCK_CA": "/missing"}, "/missing"):
            env = shell_of_a_user(**mine)
            self.assertIn(refusal, run(*status, env=env, code=None).stderr)
            for starter in by_rig, [f"{ROOT}/tests/rig/user_settings.py"]:
                run(*starter, *status, env=env, code=os.EX_UNAVAILABLE)

    def test_the_rig_is_imported_without_any_package(self):
        self.assertEqual(output(sys.executable, "-S", "-c", "import rig; print(rig.ROOT)"), f"{ROOT}\n")


if __name__ == "__main__":
    unittest.main()
