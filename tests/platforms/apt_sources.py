"""Our scripts work with the apt that people have, and leave it working."""
import fcntl
import shutil
import tempfile
import unittest
from pathlib import Path

from machine import Case, run
from small_debian import BACKPORTS, CROSS, RAFT, Debian, Mirror, build_archive

COMPLETE = "all dependencies are installed"
SUBPROJECT = "Meson downloads and builds it as a subproject"
GONE = {BACKPORTS: 404, "bpo12": 404}  # the suite, and its libraft


class WithMirror(Case):
    @classmethod
    def setUpClass(cls):
        if not shutil.which("apt-get"):
            raise unittest.SkipTest("this machine has no apt")
        cls.archive = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="fencelock-mirror-")))
        build_archive(cls.archive)
        cls.path = cls.archive / "programs"
        cls.path.mkdir()
        for program in Path("/usr/bin").iterdir():
            if not program.name.startswith("valkey"):
                (cls.path / program.name).symlink_to(program)

    def setUp(self):
        self.mirror = self.enterContext(Mirror(self.archive))
        self.debian = Debian(self.directory(), self.mirror, self.path)
        self.backports = f"deb {self.mirror.url} {BACKPORTS} main\n"

    def add_own_source(self, line):
        self.debian.sources.write_text(self.debian.sources.read_text() + line)

    def add_dead_source(self):
        self.add_own_source(f"deb {self.mirror.url}ppa bookworm main\n")
        self.debian.update(code=100)

    def add_source_of_earlier_release(self):
        self.debian.our_source.write_text(self.backports)
        self.debian.update()

    def remove_backports(self):
        self.mirror.errors = GONE


class Installing(WithMirror):
    def test_libraft_and_valkey_come_from_backports(self):
        self.debian.lacks("libraft-dev", "valkey-server", "jq")
        self.assertIn(COMPLETE, self.debian.install_deps("test-extra"))
        self.assertEqual(self.debian.unpacked(), {"libraft-dev": RAFT, "valkey-server": "8", "jq": "1"})
        self.assertEqual(self.debian.our_source.read_text(), self.backports)
        self.debian.update()

    def test_no_source_is_added_without_need(self):
        self.debian.lacks("jq")
        self.assertIn(COMPLETE, self.debian.install_deps("test"))
        self.assertFalse(self.debian.our_source.exists())

    def test_without_backports_it_continues_and_asks_for_root_only_once(self):
        self.remove_backports()
        self.debian.lacks("libraft-dev", "valkey-server", "jq", "ca-certificates")
        for uses_sudo in True, False:
            said = self.debian.install_deps("test-extra")
            self.assertRegex(said, f"(?s){SUBPROJECT}.*without valkey-server.*conda-forge")
            self.assertNotIn(COMPLETE, said)
            self.assertEqual(self.debian.used_sudo(), uses_sudo)
        self.assertEqual(self.debian.unpacked(), {"jq": "1", "ca-certificates": "1"})
        self.debian.update()

    def test_an_outage_does_not_skip_the_tests_of_valkey(self):
        self.debian.lacks("valkey-server")
        for errors in {BACKPORTS: 503}, {"valkey": 503}, {"valkey": 403}, {"/": 503}:
            self.mirror.errors = errors
            said = self.debian.install_deps("test-extra", code=100)
            self.assertRegex(said, "(?s)conda-forge.*E: .*valkey-server", errors)

    def test_a_broken_source_does_not_skip_the_tests_of_valkey(self):
        self.debian.lacks("valkey-server")
        self.add_own_source("debb typo\n")
        self.assertIn("debb", self.debian.install_deps("test-extra", code=100))

    def test_without_root_the_tests_of_valkey_are_skipped_only_without_backports(self):
        self.debian.update()
        self.debian.mock("sudo", "exit 1")
        self.debian.lacks("valkey-server")
        said = self.debian.install_deps("test-extra", code=1)
        self.assertRegex(said, "(?s)root is needed to install valkey-server.*valkey-server in your PATH")
        self.remove_backports()
        self.assertIn("without valkey-server", self.debian.install_deps("test-extra"))

    def test_a_valkey_from_elsewhere_will_do(self):
        self.debian.lacks("valkey-server")
        self.debian.mock("valkey-server", "")
        self.assertIn(COMPLETE, self.debian.install_deps("test-extra"))
        self.assertFalse(self.debian.used_sudo())

    def test_a_source_that_apt_cannot_read_is_not_added(self):
        self.debian.lacks("libraft-dev")
        for errors in {BACKPORTS: 503}, {BACKPORTS: 403}, {f"{BACKPORTS}/main": 404}:
            self.mirror.errors = errors
            self.assertIn(SUBPROJECT, self.debian.install_deps())
            self.assertFalse(self.debian.our_source.exists(), errors)

    def test_a_dead_source_of_the_user_is_a_warning(self):
        self.add_dead_source()
        before = self.debian.sources.read_text()
        self.debian.lacks("libraft-dev", "jq")
        self.assertRegex(self.debian.install_deps("test"), f"(?s){COMPLETE}.*warning: `apt-get update` failed")
        self.assertEqual(self.debian.unpacked(), {"libraft-dev": RAFT, "jq": "1"})
        self.assertEqual(self.debian.sources.read_text(), before)

    def test_a_package_that_apt_cannot_get_is_an_error(self):
        self.debian.lacks("jq")
        self.mirror.errors = {"/": 503}
        self.assertRegex(self.debian.install_deps("test", code=100), "E: .*jq")

    def test_the_users_own_backports_are_used_and_never_edited(self):
        self.add_own_source(f"deb [signed-by={self.mirror.key}] {self.mirror.url} {BACKPORTS} main\n")
        before = self.debian.sources.read_text()
        self.debian.update()
        self.debian.lacks("libraft-dev", "jq")
        self.remove_backports()  # apt's lists still offer libraft
        self.assertIn(SUBPROJECT, self.debian.install_deps("test"))
        self.assertEqual(self.debian.unpacked(), {"jq": "1"})
        self.mirror.errors = {"libraft": 503}  # a second source would not help, and would conflict
        self.assertIn(SUBPROJECT, self.debian.install_deps("test"))
        self.mirror.errors = {}
        self.assertIn(COMPLETE, self.debian.install_deps("test"))
        self.assertEqual(self.debian.unpacked(), {"libraft-dev": RAFT, "jq": "1"})
        self.assertEqual((self.debian.sources.read_text(), self.debian.our_source.exists()), (before, False))

    def test_an_interrupted_apt_is_an_error(self):
        self.debian.lacks("jq", "less")
        self.debian.before_dpkg('case "$*" in *--unpack*) kill -INT $PPID ;; esac')
        said = self.debian.install_deps("test", code=1)
        self.assertRegex(said, "apt ended without installing (jq )?less.*dpkg --configure -a")
        self.assertNotIn(COMPLETE, said)

    def test_a_lock_of_another_apt_does_not_pass_for_missing_backports(self):
        self.add_source_of_earlier_release()
        self.debian.lacks("libraft-dev")
        with open(self.debian.root / "var/lib/dpkg/lock-frontend", "w") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            said = self.debian.install_deps(code=100)
        self.assertIn("Could not get lock", said)
        self.assertNotIn(SUBPROJECT, said)

    def test_a_virtual_package_counts_as_installed(self):
        self.debian.lacks("curl")
        self.assertIn(COMPLETE, self.debian.install_deps("test"))
        self.assertEqual(self.debian.unpacked(), {"mawk": "1"})


class TakingBack(WithMirror):
    def setUp(self):
        super().setUp()
        self.add_source_of_earlier_release()
        self.advice = f"sudo rm {self.debian.our_source}\n"

    def test_an_installation_removes_it_once_the_suite_is_gone(self):
        self.remove_backports()
        self.debian.update(code=100)
        self.debian.lacks("libraft-dev", "jq")
        said = self.debian.install_deps("test")
        self.assertRegex(said, f"(?s)removed {self.debian.our_source}.*{SUBPROJECT}")
        self.assertNotIn("warning: `apt-get update`", said)
        self.debian.update()

    def test_with_nothing_to_install_it_prints_the_command(self):
        self.assertEqual(self.debian.install_deps(), f"install-deps: {COMPLETE}\n")
        self.remove_backports()
        self.assertIn(self.advice, self.debian.install_deps())
        self.assertFalse(self.debian.used_sudo())
        self.debian.run("sh", "-c", self.advice)
        self.debian.update()

    def test_without_root_it_prints_the_command(self):
        self.remove_backports()
        self.debian.mock("sudo", "exit 1")
        self.debian.lacks("jq")
        self.assertIn(self.advice, self.debian.install_deps("test", code=1))
        self.assertTrue(self.debian.our_source.exists())

    def test_an_outage_is_no_reason(self):
        self.debian.mock("id", "echo 0")
        for errors in {BACKPORTS: 503}, {BACKPORTS: 403}, {BACKPORTS: None}, {"InRelease": 404}, {"/": 404}:
            self.mirror.errors = errors
            self.assertEqual(self.debian.install_deps(), f"install-deps: {COMPLETE}\n", errors)
        self.mirror.errors = {BACKPORTS: 503, "libraft": 503}
        self.debian.lacks("libraft-dev", "jq")
        self.assertIn(SUBPROJECT, self.debian.install_deps("test"))
        self.assertEqual(self.debian.our_source.read_text(), self.backports)

    def test_root_removes_it_after_the_user_has_left_an_emptied_mirror(self):
        self.debian.mock("id", "echo 0")
        self.debian.sources.write_text(f"deb {self.enterContext(Mirror(self.archive)).url} bookworm main\n")
        self.mirror.errors = {"/": 404}
        self.debian.install_deps()
        self.debian.update()

    def test_it_yields_to_a_later_source_of_the_user(self):
        # An early install-deps named a key. Debian 13's apt sees a conflict only if both sources do.
        key = self.debian.root / "etc/apt/trusted.gpg.d/key.gpg"
        self.debian.our_source.write_text(self.backports.replace("deb ", f"deb [signed-by={key}] "))
        self.add_own_source(f"deb [signed-by={self.mirror.key}] {self.mirror.url} {BACKPORTS} main\n")
        self.debian.update(code=100)
        self.debian.lacks("libraft-dev")
        self.assertRegex(self.debian.install_deps(), f"(?s)conflicts with your own source.*{COMPLETE}")
        self.debian.update()

    def test_a_file_that_the_user_has_edited_stays(self):
        self.debian.lacks("libraft-dev", "jq")
        for text, errors in (f"{self.backports}# mine\n", GONE), (f"# {self.backports}", {}):
            self.debian.our_source.write_text(text)
            self.mirror.errors = errors
            self.assertIn(SUBPROJECT, self.debian.install_deps("test"))
            self.assertEqual(self.debian.our_source.read_text(), text)

    def test_apt_may_speak_german(self):
        self.debian.env |= {"LANG": "de_DE", "LOCPATH": self.directory()}
        shutil.copytree("/usr/lib/locale/C.utf8", self.debian.env["LOCPATH"] / "de_DE")
        self.remove_backports()
        if "Fehl" not in self.debian.update(code=100):
            self.skipTest("this machine lacks apt's translations")
        self.assertIn(self.advice, self.debian.install_deps())


class Arm64Root(WithMirror):
    def libraries(self):
        done = run(self.debian.scripts / "arm64-root", env=self.debian.env, code=0)
        return self.debian.unpacked(Path(done.stdout.strip())), done.stderr

    def test_it_takes_libraft_from_backports_despite_a_dead_source(self):
        self.add_own_source(self.backports)
        self.add_dead_source()
        self.assertEqual(self.libraries()[0], dict.fromkeys(CROSS, "1") | {"libraft-dev": RAFT})

    def test_without_backports_it_leaves_libraft_to_meson(self):
        libraries, said = self.libraries()
        self.assertEqual(libraries, dict.fromkeys(CROSS, "1"))
        self.assertIn(SUBPROJECT, said)


if __name__ == "__main__":
    unittest.main(verbosity=2)
