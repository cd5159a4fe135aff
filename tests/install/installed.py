"""libfencelock as a distribution would have it: installed into a folder, found by pkg-config, linked shared and static,
used by a newcomer's program under valgrind. Usage: installed.py BUILD_DIR"""
import json
import itertools
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest

from rig import ROOT, Bed, output, wait_for

BUILD = sys.argv.pop(1)
PROGRAM = r"""
#include <inttypes.h>
#include <stdio.h>
#include <fencelock/fencelock.h>
/* Patient: under valgrind on a busy machine an answer may take long, and the one before us may not have got its close
 * through before it gave up. */
int main(void)
{
    const struct fl_client_options options = {.ttl_ms = 60000, .timeout_ms = 60000};
    const struct fl_acquire_options patient = {.wait_ms = 120000};
    struct fl_client *client = NULL;
    struct fl_lock *lock = NULL;
    struct fl_error_info why = {0};
    int r = fl_client_new(NULL, &options, &client, &why);
    if (r == 0 && (r = fl_acquire(client, "newcomer", &patient, &lock, &why)) == 0)
        printf("token %" PRIu64 "\n", fl_lock_token(lock));
    if (r != 0)
        fprintf(stderr, "%d: %s\n", r, why.message);
    fl_lock_free(lock);
    fl_client_free(client);
    return r != 0;
}
"""


def output_of(*command, **more):
    return output(*command, timeout=300, **more)


class Installed(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="fencelock-install-")
        output_of("meson", "install", "-C", BUILD, "--no-rebuild", "--destdir", cls.dir)
        options = output_of("meson", "introspect", BUILD, "--buildoptions")
        cls.prefix = cls.dir + re.search(r'"name": "prefix", "value": "([^"]*)"', options).group(1)
        cls.libdir = os.path.join(cls.prefix, re.search(r'"name": "libdir", "value": "([^"]*)"', options).group(1))
        cls.source = os.path.join(cls.dir, "newcomer.c")
        with open(cls.source, "w") as file:
            file.write(PROGRAM)

    @classmethod
    def tearDownClass(cls):
        shutil.rmtree(cls.dir)

    def flags(self, *more):
        """What pkg-config says, with the folder that stands for the root before every path of ours."""
        env = dict(os.environ, PKG_CONFIG_PATH=os.path.join(self.libdir, "pkgconfig"))
        said = output_of("pkg-config", f"--define-variable=prefix={self.prefix}", "--cflags", "--libs", *more, "fencelock",
                         env=env)
        return shlex.split(said)

    def compile(self, name, flags, source=None):
        program = os.path.join(self.dir, name)
        output_of("cc", "-Wall", "-Wextra", "-Werror", source or self.source, "-o", program, *flags)
        return program

    def run_under_valgrind(self, program, cluster):
        done = subprocess.run(["valgrind", "-q", "--leak-check=full", "--show-leak-kinds=definite,indirect,possible",
                               "--errors-for-leak-kinds=definite,indirect,possible", "--error-exitcode=9", program],
                              env=dict(cluster.environment(), LD_LIBRARY_PATH=self.libdir), capture_output=True, text=True,
                              timeout=300)
        self.assertEqual(done.returncode, 0, f"{program}: {done.stderr}")
        self.assertRegex(done.stdout, r"^token \d+\n$")

    def test_systemd_accepts_the_units(self):
        if shutil.which("systemd-analyze") is None:
            self.skipTest("there is no systemd-analyze here")
        folder = os.path.join(self.prefix, "lib", "systemd", "system")
        copies = []
        for name in sorted(os.listdir(folder)):
            with open(os.path.join(folder, name)) as file:
                text = file.read()
            self.assertNotIn("@bindir@", text)
            # The program is in another folder, and the manual pages are not installed.
            text = re.sub(r"ExecStart=\S*/", "ExecStart=" + os.path.join(self.prefix, "bin", ""), text)
            copies.append(os.path.join(self.dir, name))
            with open(copies[-1], "w") as file:
                file.write(re.sub(r"Documentation=.*\n", "", text))
        self.assertEqual(len(copies), 5)
        done = subprocess.run(["systemd-analyze", "verify", *copies], capture_output=True, text=True, timeout=120)
        said = [line for line in (done.stdout + done.stderr).splitlines() if "fencelock" in line]
        self.assertEqual(said, [], done.stderr)

    def test_a_newcomers_program_runs_without_a_leak_shared_and_static(self):
        shared = self.compile("shared", self.flags())
        static = self.compile("static", [flag.replace("-lfencelock", "-l:libfencelock.a")
                                         for flag in self.flags("--static")])
        self.assertIn("libfencelock.so.1", output_of("ldd", shared, env=dict(os.environ, LD_LIBRARY_PATH=self.libdir)))
        self.assertNotIn("libfencelock", output_of("ldd", static))
        with Bed(nodes=1) as cluster:
            for program in (shared, static):
                self.run_under_valgrind(program, cluster)

    def test_a_program_also_builds_without_an_installation(self):
        env = dict(os.environ, PKG_CONFIG_PATH=os.path.join(BUILD, "meson-uninstalled"))
        flags = shlex.split(output_of("pkg-config", "--cflags", "--libs", "fencelock", env=env))
        self.assertIn("libfencelock.so.1", output_of("ldd", self.compile("uninstalled", flags)))

    def test_the_page_for_c_leads_to_a_fenced_write(self):
        with open(os.path.join(ROOT, "docs", "reference", "c.md")) as file:
            exports, program, commands = re.findall(r"(?ms)^```\w+\n(.*?)^```$", file.read())
        work = tempfile.mkdtemp(dir=self.dir)
        os.symlink(os.path.abspath(BUILD), os.path.join(work, "build"))
        with Bed(nodes=1) as cluster:
            with open(os.path.join(work, "pay.c"), "w") as file:
                file.write(program.replace("127.0.0.1:3362", cluster.endpoints()))
            script = f"PATH=$PWD/build/bin:$PATH\n{exports}{commands}sqlite3 pay.db 'SELECT * FROM paid'"
            self.assertEqual(output_of("bash", "-ec", script, cwd=work), "17\n")

    def test_each_public_header_stands_alone(self):
        headers = sorted(os.listdir(os.path.join(self.prefix, "include", "fencelock")))
        self.assertEqual(headers, ["admin.h", "election.h", "fence_postgresql.h", "fence_sqlite.h", "fencelock.h",
                                   "inspect.h", "lease.h"])
        # The sources are C23, but users include the headers with older compilers, such as Debian's own.
        for compiler, language in itertools.product({"cc", "/usr/bin/cc"}, ("c99", "c++11")):
            for header in headers:
                source = os.path.join(self.dir, f"{header}.{'c' if language == 'c99' else 'cc'}")
                with open(source, "w") as file:
                    file.write(f"#include <fencelock/{header}>\n")
                output_of(compiler, f"-std={language}", "-Wall", "-Wextra", "-Werror", "-pedantic", "-fsyntax-only",
                          f"-I{self.prefix}/include", *shlex.split(output_of("pkg-config", "--cflags", "libpq")), source)

    def test_what_the_headers_promise_is_exported_and_nothing_else(self):
        promised = set()
        folder = os.path.join(self.prefix, "include", "fencelock")
        for header in [*os.listdir(folder), *(f"{ROOT}/include/fencelock/{own}.h" for own in ("bindings", "teams"))]:
            with open(os.path.join(folder, header)) as file:
                promised |= set(re.findall(r"^FL_API\s[^(;]*?\b(fl_\w+)\(", file.read(), re.MULTILINE))
        library = os.path.join(self.libdir, "libfencelock.so")
        exported = dict(re.findall(r" T (\w+)@@(\w+\.?\w*)", output_of("nm", "-D", "--defined-only", "--with-symbol-versions",
                                                                     library)))
        self.assertGreater(len(promised), 30)
        self.assertEqual(set(exported), promised)
        self.assertEqual(set(exported.values()), {"FENCELOCK_0.1", "FENCELOCK_0.2", "FENCELOCK_0.3", "FENCELOCK_0.5",
                                                  "FENCELOCK_0.8", "FENCELOCK_0.9", "FENCELOCK_0.10", "FENCELOCK_0.13",
                                                  "FENCELOCK_0.14"})

    def commands(self):
        said = output_of(os.path.join(self.prefix, "bin", "fencelock"), "--help")
        return re.findall(r"^  ([a-z][a-z-]+) {2,}", said, re.MULTILINE)

    def test_each_command_has_its_page_with_every_option(self):
        pages = {}
        for folder, _, files in os.walk(os.path.join(self.prefix, "share", "man")):
            for name in files:
                with open(os.path.join(folder, name)) as file:
                    pages[name] = file.read().replace("\\-", "-")
        self.assertGreater(len(self.commands()), 10)
        self.assertEqual(set(pages), {"fencelock.1", "fencelockd.8"} | {f"fencelock-{name}.1" for name in self.commands()})
        for name in self.commands():
            said = output_of(os.path.join(self.prefix, "bin", "fencelock"), name, "--help")
            for option in re.findall(r"^  (--[a-z-]+)", said, re.MULTILINE):
                self.assertIn(f".B {option}", pages[f"fencelock-{name}.1"])
            self.assertIn(f"fencelock-{name}", pages["fencelock.1"])

    def complete(self, env, *words):
        """What bash would offer for the last word."""
        script = """. "$1"; shift; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _fencelock; printf '%s\\n' "${COMPREPLY[@]}" """
        file = os.path.join(self.prefix, "share", "bash-completion", "completions", "fencelock")
        return output_of("bash", "-c", script, "bash", file, *words, env=env).split()

    def test_bash_completes_commands_options_and_names(self):
        with Bed(nodes=1) as cluster:
            env = dict(cluster.environment(), PATH=os.path.join(self.prefix, "bin") + ":" + os.environ["PATH"])
            self.assertEqual(set(self.complete(env, "fencelock", "")) - {"--help", "--version"}, set(self.commands()))
            self.assertEqual(self.complete(env, "fencelock", "force"), ["force-release"])
            self.assertEqual(self.complete(env, "fencelock", "run", "x", "--sh"), ["--shared"])
            self.assertIn("cat", self.complete(env, "fencelock", "run", "x", "--", "ca"))
            holder = cluster.start_tool("run", "payout/INV-1", "--", "sh", "-c", "echo held; read _", stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE)
            self.assertEqual(holder.stdout.readline(), "held\n")
            wait_for(lambda: self.complete(env, "fencelock", "describe", "pay") == ["payout/INV-1"],
                     "the name, for which the cluster has a second each time")
            holder.communicate()

    def test_the_programs_are_installed(self):
        version = json.loads(output_of("meson", "introspect", BUILD, "--projectinfo"))["version"]
        for program in ("fencelock", "fencelockd"):
            self.assertIn(version, output_of(os.path.join(self.prefix, "bin", program), "--version"))


unittest.main(verbosity=2)
