"""The files of `make dist` work outside the checkout. `scripts/release-check dist downloads` runs this on x86-64."""
import itertools
import json
import re
import shlex
import shutil
import struct
import sys
import unittest
from pathlib import Path

from rig import Bed, Certs, Dev, wait_for
from rig.calls import error_of
from rig.sessions import Session
from from_git import NODE, PYTHON
from machine import BUILD, TOP, Case, output, run, write_script
from package_contents import HOLDERS

DIST = BUILD / "dist"
EMULATOR = {"x86_64": [], "aarch64": ["qemu-aarch64"]}
LINUX = list(itertools.product(["glibc", "musl"], EMULATOR))
PIP = [sys.executable, "-m", "pip", "install", "--no-index", "--no-cache-dir", "--find-links", DIST, "fencelock"]
CORE_JAR = "fencelock-[0-9]*[0-9].jar"  # the other jars contain no library
JAVA = """
public class First {
    public static void main(String[] args) throws Exception {
        try (var client = new dev.fencelock.Client(System.getenv("FENCELOCK_ENDPOINTS"));
             var lock = client.acquire("first", java.time.Duration.ofSeconds(60))) {
            System.out.println(lock.token());
        }
    }
}
"""
# Prints the library that the package would load on another machine.
NODE_ELSEWHERE = """
const [platform, arch, libc] = process.argv.slice(1);
const { readFileSync } = fs, maps = libc === "musl" ? "/lib/ld-musl-x86_64.so.1" : "/lib/libc.so.6";
fs.readFileSync = (file, ...more) => (file === "/proc/self/maps" ? maps : readFileSync(file, ...more));
process.dlopen = (loaded, file) => { loaded.exports = file; };
Object.defineProperties(process, { platform: { value: platform }, arch: { value: arch } });
console.log(require("fencelock/load.js").addon);
"""
VALIDATE = """
import json, pathlib, sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from license_expression import get_spdx_licensing
spdx = get_spdx_licensing()
for name in sys.argv[1:]:
    text = pathlib.Path(name).read_text()
    assert not (error := JsonStrictValidator(SchemaVersion.V1_6).validate_str(text)), (name, error)
    for component in json.loads(text)["components"]:
        if component["type"] != "operating-system":  # only names the release for scanners
            spdx.parse(component["licenses"][0]["expression"], validate=True, strict=True)
"""
# Text that only this library puts into a stripped file.
TRACES = {
    "openssl": b"TLS_AES_128_GCM_SHA256",
    "libuv1": b"!(handle->flags & UV_HANDLE_CLOSED)",
    "nghttp2": b"DATA: stream_id == 0",
    "hiredis": b"as reply type byte",
    "protobuf-c": b"protobuf-c.c",
    "jansson": b"string or '}' expected",
    "raft": b"server is not the leader",
    "zlib": b"incorrect header check",
    "llhttp": b"Invalid method encountered",
    "musl": b"No error information",
}


def download(pattern):
    [file] = DIST.glob(pattern)
    return file


def conda(spec):
    return Path(output(TOP / "scripts/conda-env", spec)).parent


def loader(libc, cpu):
    """Of glibc 2.17 or of musl."""
    if libc == "glibc":
        return next(conda(f"sysroot_linux-{cpu.removeprefix('x86_')}=2.17").glob("*/sysroot/lib64/ld-2.17.so"))
    root = "/" if cpu == "x86_64" else output(TOP / "scripts/arm64-root")
    return next(file for lib in ("usr/lib", "lib") for file in Path(root, lib).glob(f"{cpu}-linux-musl/libc.so"))


class Download(Case):
    def unpacked(self, pattern):
        file, directory = download(pattern), self.directory()
        shutil.unpack_archive(file, directory, "gztar" if file.name.endswith("gz") else "zip")
        return next(directory.iterdir()) if file.name.endswith("gz") else directory

    def program(self, name, cpu="x86_64"):
        command = [*EMULATOR[cpu], str(self.unpacked(f"fencelock-*-linux-{cpu}.tar.gz") / "bin" / name)]
        return write_script(self.directory() / name, f'exec {shlex.join(command)} "$@"')

    def library(self, system, cpu):
        tree = self.unpacked(f"libfencelock-*-{system}-{cpu}.tar.gz")
        return next(tree.glob("lib/libfencelock.*")).resolve()

    def assert_is_library(self, file, system, cpu):
        self.assertTrue(Path(file).read_bytes() == self.library(system, cpu).read_bytes(), f"{file}: {system} {cpu}")


class Contents(Download):
    def test_each_file_has_its_checksum(self):
        self.assertEqual(set(output("sha256sum", "--check", "SHA256SUMS", cwd=DIST).splitlines()), {
            f"{file.name}: OK" for file in DIST.iterdir() if file.is_file() and file.name != "SHA256SUMS"})

    def archives(self):
        names = [file.name for file in DIST.iterdir() if file.suffix in (".gz", ".tgz", ".whl")]
        names.append(download(CORE_JAR).name)
        self.assertEqual(len(names), 19)
        return names

    def test_each_archive_has_a_valid_bill_of_materials(self):
        programs = output(TOP / "scripts/conda-env", "python", "cyclonedx-python-lib", "jsonschema")
        output(f"{programs}/python", "-c", VALIDATE, *(DIST / f"{name}.cdx.json" for name in self.archives()))

    def test_a_bill_of_materials_lists_what_is_in_the_native_files(self):
        for name in self.archives():
            bill = json.loads((DIST / f"{name}.cdx.json").read_text())
            versions = {component["name"]: component["version"] for component in bill["components"]}
            files = [file.read_bytes() for file in self.unpacked(name).rglob("*") if file.is_file()]
            native = b"".join(file for file in files if file.startswith((b"\x7fELF", b"\xcf\xfa\xed\xfe", b"MZ")))
            self.assertEqual(versions.keys() & TRACES, {key for key, text in TRACES.items() if text in native}, name)
            self.assertTrue(f"{versions['openssl'].partition('-')[0]}\0".encode() in native, name)
            self.assertEqual(bill["metadata"]["component"]["hashes"][0]["content"],
                             output("sha256sum", DIST / name).split()[0])

    def test_a_bill_of_materials_names_the_debian_release_of_each_part(self):
        for name in self.archives():
            parts = {part["name"]: part for part in json.loads((DIST / f"{name}.cdx.json").read_text())["components"]}
            self.assertEqual((parts["debian"]["type"], parts["debian"]["version"]), ("operating-system", "13"), name)
            for key in parts.keys() - {"debian", "zig", "musl", "mingw-w64", "llhttp"}:
                release = 12 if key == "protobuf-c" else 13
                self.assertRegex(parts[key]["purl"], rf"^pkg:deb/debian/{key}@.*\?distro=debian-{release}$")

    def test_each_archive_has_all_licences(self):
        for name in self.archives():
            texts = {file.name: file.read_text() for file in self.unpacked(name).rglob("LICENSE*")}
            holders = [*HOLDERS, "Zig contributors"]
            if "-linux-" in name or "server" in name:
                holders += ["Rich Felker", "Canonical", "Petri Lehtinen", "Mark Adler", "Fedor Indutny", "dlmalloc"]
            self.assertEqual(texts["LICENSE"], (TOP / "LICENSE").read_text())
            self.assertEqual([holder for holder in holders if holder not in texts["LICENSE.third-party"]], [], name)

    def test_the_programs_need_no_library(self):
        for cpu in EMULATOR:
            programs = self.unpacked(f"fencelock-*-linux-{cpu}.tar.gz").glob("bin/*")
            self.assertNotRegex(output("readelf", "--dynamic", "--segments", *programs), "NEEDED|INTERP")

    def test_the_libraries_export_the_api_and_nothing_else(self):
        def exports(file):
            return output("nm", "--dynamic", "--defined-only", "--just-symbols", file).split()
        api = {name for name in exports(BUILD / "src/client/libfencelock.so.1.0.0") if name.startswith("fl_")}
        for libc, cpu in LINUX:
            self.assertEqual(set(exports(self.library(libc, cpu))), api)

    def test_the_library_for_macos_is_for_arm_and_needs_only_the_system(self):
        library = self.library("macos", "aarch64").read_bytes()
        self.assertEqual(struct.unpack_from("<II4xI", library), (0xfeedfacf, 0x0100000c, 6))  # 64 bits, ARM, dylib
        commands = library[:32 + struct.unpack_from("<I", library, 20)[0]]
        self.assertEqual(set(re.findall(rb"[\w.]+\.dylib", commands)), {b"libfencelock.dylib", b"libSystem.B.dylib"})


class Clients(Download):
    """The package of a language takes a lock on this machine. For other machines, it has the library that does."""

    @classmethod
    def setUpClass(cls):
        cls.env = cls.enterClassContext(Dev(nodes=1, tls=True)).env

    def setUp(self):
        self.app = self.directory()

    def assert_locks(self, *command):
        self.assertGreater(int(output(*command, cwd=self.app, env=self.env)), 0)

    def test_c(self):
        for libc, cpu in LINUX:
            with self.subTest(libc=libc, cpu=cpu):
                lib, start = self.library(libc, cpu).parent, loader(libc, cpu)
                flags = output("pkg-config", "--cflags", "--libs", lib / "pkgconfig/fencelock.pc").split()
                output(conda("zig=0.15.2") / "bin/zig", "cc", "-O2", "-s", "-dynamic", "-o", self.app / "first",
                       "-target", f"{cpu}-linux-{libc.replace('glibc', 'gnu.2.17')}",
                       TOP / "tests/platforms/first_lock.c", *flags)
                self.assert_locks(*EMULATOR[cpu], start, "--library-path", f"{lib}:{start.parent}", "./first")

    def test_python(self):
        output(*PIP, "--target", self.app)
        self.assert_locks(sys.executable, "-c", PYTHON)
        tags = {f"{'manylinux_2_17' if libc == 'glibc' else 'musllinux_1_2'}_{cpu}": (libc, cpu) for libc, cpu in LINUX}
        for tag, machine in {**tags, "macosx_14_0_arm64": ("macos", "aarch64")}.items():
            output(*PIP, "--target", self.app / tag, "--platform", tag, "--only-binary=:all:", "--no-compile")
            self.assert_is_library(self.app / tag / "fencelock/libfencelock.so", *machine)

    def test_node(self):
        (self.app / "package.json").write_text("{}")
        output("npm", "install", "--prefer-offline", "--no-audit", "--no-fund", download("fencelock-[0-9]*.tgz"),
               cwd=self.app)
        self.assert_locks("node", "--input-type=module", "-e", NODE)
        for system, cpu in *LINUX, ("macos", "aarch64"):
            machine = "darwin" if system == "macos" else "linux", "x64" if cpu == "x86_64" else "arm64", system
            addon = Path(output("node", "-e", NODE_ELSEWHERE, *machine, cwd=self.app))
            self.assertEqual(addon.parent.name, f"{machine[0]}-{machine[1]}" + "-musl" * (system == "musl"))
            # The same format and processor, and the same C library.
            library = self.library(system, cpu).read_bytes()
            header = slice(0, 8) if system == "macos" else slice(16, 20)
            self.assertEqual(addon.read_bytes()[header], library[header])
            self.assertEqual(b"libc.so.6" in addon.read_bytes(), system == "glibc")
        self.assertIn("no native library for darwin-x64, only for darwin-arm64, linux-arm64",
                      run("node", "-e", NODE_ELSEWHERE, "darwin", "x64", cwd=self.app).stderr)

    def test_java(self):
        self.assertEqual([len(list(DIST.glob(pattern))) for pattern in ("*.jar", "*.pom")], [6, 2])
        (self.app / "First.java").write_text(JAVA)
        jar = shutil.copy(download(CORE_JAR), self.app)
        self.assert_locks("java", "-cp", jar, "First.java")
        files = self.unpacked(CORE_JAR)
        native = files / "dev/fencelock/native"
        for libc, cpu in LINUX:
            folder = f"linux-{cpu.replace('x86_64', 'amd64')}{'/musl' if libc == 'musl' else ''}"
            self.assert_is_library(native / folder / "libfencelock.so", libc, cpu)
        self.assert_is_library(native / "mac-aarch64/libfencelock.dylib", "macos", "aarch64")
        self.assertEqual(next(files.rglob("pom.xml")).read_text(), download("fencelock-[0-9]*.pom").read_text())


class Programs(Download):
    def test_they_form_a_cluster_with_an_ordinary_node(self):
        bed, tokens = Bed(nodes=3, certs=Certs(str(self.directory())), options=["--snapshot-every", "16"]), []
        bed.programs = {i: self.program("fencelockd", cpu) for i, cpu in enumerate(EMULATOR, 1)}
        with bed:
            for leader, cpu in enumerate(EMULATOR, 1):
                bed.tool("transfer-leader", "--to", str(leader), "--timeout", "60s")
                tokens.append(int(output(self.program("fencelock", cpu), "run", "L", "--timeout", "60s",
                                         "--leftovers=leave", "--", "printenv", "FENCELOCK_TOKEN",
                                         env=bed.environment(), cwd="/")))
                session = Session(bed, ttl_ms=60000)
                for k in range(32):
                    session.acquire(f"n/{k}")
                session.close()
                wait_for(lambda: list(Path(bed.nodes[leader].dir).rglob("snapshot-" + "[0-9]" * 20)), "a snapshot")
                bed.kill(leader)
                bed.start(leader)
                bed.converged()
        self.assertLess(*tokens)

    def test_the_daemon_recovers_after_memory_was_short(self):
        def refusals(session):
            """Of 500 new locks."""
            calls = [bed.lock(1).future("Acquire", 60, session_id=session.id,
                                        name=f"{next(numbers)}/".ljust(500, "x")) for _ in range(500)]
            return {error_of(call.result)[1] for call in calls} - {None}

        # The history and the log keep their share of the limit, also when all locks are released.
        bed, numbers = Bed(nodes=1), itertools.count()
        bed.programs[1] = write_script(self.directory() / "limited",
                                       f'exec prlimit --data={160 << 20} {self.program("fencelockd")} "$@"')
        with bed:
            greedy, bystander = Session(bed, ttl_ms=60000), Session(bed, ttl_ms=60000)
            bystander.acquire("stays/".ljust(500, "x"))
            while not (reasons := refusals(greedy)):
                error_of(lambda: bystander.acquire(f"stays/{next(numbers)}"))
            self.assertEqual(reasons, {"MEMORY_FULL"})
            print(f"memory was short after {next(numbers)} locks")
            greedy.close()
            wait_for(lambda: int(bed.statuses(1)[1]["holds"]) < 1000, "the end of its holds")
            wait_for(lambda: bed.tool("run", "L", "--", "true", check=False).returncode == 0, "a new lock")
            self.assertEqual(refusals(bystander), set())
            bystander.close()

    def test_the_tool_runs_a_script_that_names_no_interpreter(self):
        script = self.directory() / "job"
        script.write_text('echo "$FENCELOCK_NAME,$1"')
        script.chmod(0o755)
        with Dev(nodes=1) as cluster:
            self.assertEqual(output(self.program("fencelock"), "run", "L", "--timeout", "60s", "--", script, "a $b",
                                    env=cluster.env), "L,a $b")

    def test_the_cli_reads_the_expiry_of_a_credential(self):
        work = self.directory()
        (work / "access").write_text("serial 1\nops all *\n")
        output(self.program("fencelock"), "credential", "ops", "--days", "90", "--add", work / "access")
        run(self.program("fencelock"), "access", "apply", work / "access", "--endpoints=127.0.0.1:1", "--timeout=100ms",
            code=69)  # an invalid document gives 64


if __name__ == "__main__":
    unittest.main(verbosity=2)
