"""The packages for Windows, under Wine, against nodes on Linux (README.md)."""
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from subprocess import PIPE

from clients.conformance.protocol import Interpreter
from rig import BUILD, Dev, Process, environment, output, run, wait_for, within
from wine import HERE, TOP, Wine, windows_path

CLIENTS = TOP / "tests/clients"
DIST = Path(os.environ.get("DIST") or f"{BUILD}/tests/windows/dist").resolve()
FOLDER = "mes clés 鍵 🔑"
LONG = 900  # seconds
TRUST_IN_WINDOWS = """
import ctypes, ssl, sys
der = ssl.PEM_cert_to_DER_cert(sys.stdin.read())
crypt32, SYSTEM, OF_MACHINE, X509, ALWAYS = ctypes.windll.crypt32, 10, 2 << 16, 1, 4
crypt32.CertOpenStore.restype = ctypes.c_void_p
store = ctypes.c_void_p(crypt32.CertOpenStore(ctypes.c_void_p(SYSTEM), 0, None, OF_MACHINE, "ROOT"))
assert crypt32.CertAddEncodedCertificateToStore(store, X509, der, len(der), ALWAYS, None)
crypt32.CertCloseStore(store, 0)
"""


def setUpModule():
    global wine
    if platform.machine() != "x86_64":
        raise unittest.SkipTest("Wine needs an x86-64 processor")
    if not os.environ.get("DIST"):
        run(TOP / "packaging/dist/build", DIST.parent, "windows-x86_64", timeout=None)
    wine = Wine(Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="fencelock-wine-"))))
    unittest.addModuleCleanup(wine.stop)
    wine.start()
    wine.install(DIST)
    wine.compile("usage", "-lntdll")


class Case(unittest.TestCase):
    """Each class has a node with TLS, on which the lock `busy` is held."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Dev(nodes=1, tls=True))
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix=FOLDER)))
        cls.settings = {name: windows_path(shutil.copy(cls.cluster.env[name], cls.folder))
                        for name in ("FENCELOCK_CA", "FENCELOCK_CERT", "FENCELOCK_KEY")}
        cls.settings["FENCELOCK_ENDPOINTS"] = cls.cluster.endpoints
        cls.env = {name: value for name, value in environment().items() if not name.startswith("SSL_CERT")}
        cls.env |= cls.settings
        holder = cls.enterClassContext(cls.cluster.start(
            "run", "busy", "--ttl", "2m", "--timeout", "1m", "--", "sh", "-c", "echo; cat", stdin=PIPE, stdout=PIPE))
        cls.addClassCleanup(holder.communicate)
        assert holder.stdout.readline()

    def windows(self, *words, **more):
        return run(*wine.command(*words), **{"env": self.env, "input": "", "errors": "replace"} | more)

    def waiters(self):
        return len(self.cluster.json("describe", "busy")["waiters"])


class Package:
    """For each language, which sets the commands `app` and `interpreter`."""

    conformance_settings = {}

    def conformance(self, script, interpreter, only=""):
        env = environment() | self.conformance_settings | {"ONLY": only}
        command = [sys.executable, CLIENTS / "conformance" / script, *wine.command(*interpreter)]
        self.assertEqual(subprocess.call(command, env=env, timeout=LONG), 0, "see the output above")

    def scenarios(self, interpreter):
        """A throw-away node needs the server. The silent calls start 300 threads, which stalls other scenarios."""
        for only in "^(?!a_throw_away_node|silent_calls)", "^silent_calls":
            self.conformance("scenarios.py", interpreter, only)

    def test_conformance(self):
        self.scenarios(self.interpreter)

    def test_the_test_helper_uses_a_running_node(self):
        self.conformance("running_node.py", self.interpreter)

    def test_without_a_running_node_the_test_helper_asks_for_one(self):
        with Interpreter(wine.command(*self.interpreter), environment()) as interpreter:
            self.assertRegex(interpreter("node").answer()["message"], "Windows.*FENCELOCK_TEST_NODE")

    def test_paths_may_have_spaces_and_any_letters(self):
        self.assertGreater(int(self.windows(*self.app, "lock").stdout), 0)

    def test_ctrl_c_ends_a_wait(self, *style, errors=PIPE):
        command = wine.command(*self.app, "wait", *style, with_pipes=False)
        with Process(*command, env=self.env, stdin=PIPE, stdout=PIPE, stderr=errors) as app:
            wait_for(self.waiters, "the waiter")
            app.send_signal(signal.SIGINT)  # Wine turns it into CTRL_C_EVENT
            said, logged = app.communicate(timeout=120)
        self.assertEqual((said, self.waiters()), ("interrupted\n", 0), logged)

    def test_20000_locks_with_cancels_and_closes_leak_nothing(self):
        def usage_after(clients):
            print(clients, file=app.stdin, flush=True)
            pid, locks = within(app.stdout.readline, "the locks", LONG).split()
            self.assertEqual(int(locks), 100 * clients)
            return [int(number) for number in self.windows(wine.app / "usage.exe", pid).stdout.split()]

        with Process(*wine.command(*self.app, "soak"), env=self.env, stdin=PIPE, stdout=PIPE) as app:
            warm, final = usage_after(80), usage_after(120)
            app.communicate(timeout=120)
        print(f"handles, threads and bytes: {warm}, then {final}", flush=True)
        self.assertEqual((app.returncode, self.waiters()), (0, 0))
        # Less than a handle or thread for each client, and 700 bytes for each lock.
        for before, after, growth_max in zip(warm, final, [60, 30, 8 << 20], strict=True):
            self.assertGreater(before, 0)
            self.assertLess(after - before, growth_max)


class NativePackage(Package):
    def test_the_command_of_the_workflow_needs_no_node(self):
        self.windows(*self.app, "load", env=environment())


class SetsVariables:
    def test_the_library_sees_variables_that_the_program_has_set(self):
        settings = (f"{name}={value}" for name, value in self.settings.items())
        done = self.windows(*self.app, "lock", *settings, "FENCELOCK_CREDENTIALS=typo", env=environment())
        self.assertGreater(int(done.stdout), 0)
        self.assertEqual(re.findall(r"did you mean (\w+)", done.stderr), ["FENCELOCK_CREDENTIAL"])


class Python(NativePackage, SetsVariables, Case):
    def setUp(self):
        self.app = [wine.python, HERE / "app.py"]
        self.interpreter = [wine.python, CLIENTS / "python/interpreter.py", "threads"]

    def test_conformance_with_asyncio(self):
        self.scenarios([*self.interpreter[:-1], "asyncio"])

    def test_ctrl_c_ends_a_wait_in_asyncio(self):
        self.test_ctrl_c_ends_a_wait("asyncio")


class Node(NativePackage, SetsVariables, Case):
    def setUp(self):
        self.app = [wine.node, "--expose-gc", "--max-semi-space-size=1", HERE / "app.js"]
        self.interpreter = [wine.node, "--expose-gc", CLIENTS / "node/interpreter.js"]

    def test_ctrl_c_ends_a_wait(self):
        with (self.folder / "errors").open("w") as errors:  # Node.js cannot open a pipe of Unix
            super().test_ctrl_c_ends_a_wait(errors=errors)

    def test_a_terminated_worker_releases_its_locks(self):
        self.assertEqual(len(set(self.windows(*self.app, "workers").stdout.split())), 5)


class Java(NativePackage, Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        wine.call("javac", "-J-XX:TieredStopAtLevel=1", "--release", "24", "-d", "classes", "-cp", "classes",
                  HERE / "App.java", *CLIENTS.rglob("Interpreter.java"), *CLIENTS.rglob("Pause.java"))
        java = [wine.java, "-XX:+UseSerialGC", "--enable-native-access=ALL-UNNAMED",
                "-Dstdout.encoding=UTF-8", "-Dstderr.encoding=UTF-8"]
        cls.app = [*java, "-XX:TieredStopAtLevel=1", "-Xms16m", "-Xmx16m", "-XX:+AlwaysPreTouch", "App"]
        cls.interpreter = [*java, "-XX:-UseCountedLoopSafepoints", "-XX:CompileCommand=quiet",
                           "-XX:CompileCommand=BackgroundCompilation,Pause::spin,false", "Interpreter"]

    def test_copies_of_the_library_do_not_pile_up(self):
        folder = wine.app / "unpacked"
        for _ in range(3):
            self.windows(wine.java, f"-Dfencelock.tmpdir={windows_path(folder)}", *self.app[1:], "lock")
        self.assertEqual(sum(b"fl_client_new" in file.read_bytes() for file in folder.iterdir()), 1)


class Library(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        wine.call("tar", "--strip-components=1", "-xf", *DIST.glob("libfencelock-*-windows-x86_64.tar.gz"))
        cls.dll = shutil.copy(wine.app / "lib/fencelock.dll", wine.app)

    def lock(self, code=0, **settings):
        return self.windows(wine.python, HERE / "app.py", "lock", env=self.env | settings, code=code)

    def test_it_exports_the_api_of_linux_and_needs_only_the_system(self):
        tables = output("objdump", "-p", self.dll)
        linux = output("nm", "--dynamic", "--defined-only", f"{BUILD}/src/client/libfencelock.so.1.0.0")
        names = tables.partition("[Ordinal/Name Pointer] Table")[2].partition("\n\n")[0]
        self.assertEqual(set(re.findall(r"(?m)^\t\[.* (\S+)$", names)), set(re.findall(r" (fl_\w+)", linux)))
        needed = set(re.findall(r"dll name: (?!api-ms-win-)(.*)\.dll", tables.lower()))
        self.assertIn("kernel32", needed)
        self.assertLessEqual(needed, {"advapi32", "crypt32", "dbghelp", "iphlpapi", "kernel32", "ntdll", "ole32",
                                      "shell32", "user32", "userenv", "ws2_32"})

    def test_clients_leave_nothing_on_the_heap(self):
        program = wine.compile("heap", "-Iinclude", "-Llib", "-lfencelock")
        first, _, last = map(int, self.windows(program, timeout=LONG).stdout.split())
        print(f"heap blocks: {first}, then {last}", flush=True)
        self.assertGreater(first, 1000)  # so the count includes OpenSSL's tables
        self.assertLess(last - first, 50)  # after 100 more clients

    def test_an_unreadable_file_is_named_with_the_cause(self):
        for path, cause in (self.folder / "missing", "No such file"), (self.folder, "Is a directory"):
            self.assertIn(f"{windows_path(path)}: {cause}", self.lock(1, FENCELOCK_CA=windows_path(path)).stderr)

    def test_the_cas_of_the_system_are_the_store_of_windows_or_those_of_the_environment(self):
        self.assertIn("PermissionDenied", self.lock(1, FENCELOCK_CA="system").stderr)
        self.lock(FENCELOCK_CA="system", SSL_CERT_FILE=self.settings["FENCELOCK_CA"])
        self.windows(wine.python, "-c", TRUST_IN_WINDOWS, input=Path(self.cluster.told["ca"]).read_text())
        self.lock(FENCELOCK_CA="system")

    def test_a_certificate_may_last_beyond_the_year_3000(self):
        ca, lasting = Path(self.cluster.told["ca"]), self.folder / "lasting.crt"
        run("openssl", "req", "-x509", "-subj", "/CN=developer", "-key", self.cluster.told["key"],
            "-CA", ca, "-CAkey", ca.with_suffix(".key"), "-days", 2_000_000, "-out", lasting)
        self.assertEqual(self.lock(FENCELOCK_CERT=windows_path(lasting)).stderr, "")

    def test_the_table_of_endpoints_and_tls_settings(self):
        run(sys.executable, CLIENTS / "conformance/settings.py",
            *wine.command(wine.python, CLIENTS / "python/interpreter.py", "threads"), timeout=LONG)


if __name__ == "__main__":
    unittest.main(verbosity=2)
