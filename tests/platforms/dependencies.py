"""What the build asks of a machine, with and without apt."""
import json
import os
import shutil
import unittest
from pathlib import Path

from machine import TOP, Case, output, run, write_script

INSTALL = TOP / "scripts/install-deps"
APT = "apt", "dpkg", "sudo"


class Dependencies(Case):
    def test_without_apt_the_build_continues(self):
        path = self.programs_without(*APT)
        for arguments in [], ["clients", "go"]:
            self.assertIn("has no apt", output(INSTALL, *arguments, env={"PATH": path}))

    def test_without_apt_all_that_is_missing_is_named(self):
        done = run(INSTALL, env={"PATH": self.programs_without(*APT, "ninja"),
                                 "PKG_CONFIG_LIBDIR": self.libraries_without("hiredis", "raft")})
        self.assertEqual((done.returncode, done.stderr.splitlines()[1:]), (1, [
            "  the program ninja (Debian: ninja-build)",
            "  the library hiredis, with headers (Debian: libhiredis-dev)",
            "Or get them all from conda-forge, without root: micromamba create -f environment.yml "
            "(docs/operations/install.md#without-root)"]))

    def test_a_client_installs_only_what_it_needs(self):
        path = self.programs_without(*APT, "id", "node", "pkg-config")
        for name, text in {"dpkg-query": "exit 1", "apt-get": "", "apt-config": f"echo parts={path}/",
                           "id": "echo 1000",
                           "sudo": 'echo "$@"'}.items():
            write_script(path / name, text)
        for name, version in {"python3.15": "3.15.0", "node": "26.0.0", "javac": "25"}.items():
            (path / name).unlink(missing_ok=True)
            write_script(path / name, f"echo {version}")
        watched = {"libuv1-dev", "python3-pip", "npm", "default-jdk-headless", "libjansson-dev", "postgresql"}
        for language in "python", "node", "java", "go":
            said = run(INSTALL, "clients", language, env={"PATH": path}, code=1).stdout  # the mock installs nothing
            self.assertEqual(set(said.split()) & watched, {"libuv1-dev"})
            self.assertNotIn("raft", said)
        self.assertIn('unknown language "ruby"', run(INSTALL, "clients", "ruby", env={"PATH": path}).stderr)

    def test_a_users_library_needs_nothing_of_the_daemon_and_survives_warnings(self):
        build = self.directory()
        env = {"PATH": str(self.programs_without("protoc-c")),  # deprecated
               "PKG_CONFIG_LIBDIR": self.libraries_without("raft", "jansson", "cmocka")}
        env["CC"] = output(TOP / "scripts/toolchains", "cc", env=env)
        output("meson", "setup", "-Dtests=false", "-Dprograms=false", build, TOP, env=env)
        output("ninja", "-C", build, "proto/lock.pb-c.c", env=env)
        for entry in json.loads((build / "compile_commands.json").read_text()):
            self.assertNotIn("-Werror", entry["command"].split())

    def test_on_macos_it_names_homebrews_packages_and_needs_no_static_library(self):
        folder = self.directory()
        write_script(folder / "uname", "echo Darwin")
        write_script(folder / "cc", "")
        env = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "CC": "cc"}
        output(TOP / "scripts/check-deps", "bundle", env=env)
        env["PKG_CONFIG_LIBDIR"] = self.libraries_without("libuv", "libnghttp2")
        self.assertRegex(run(TOP / "scripts/check-deps", "bundle", env=env, code=1).stderr,
                         r"\(brew install libuv\)\n.*\(brew install libnghttp2\)\n$")


class WithApt(Case):
    """A user without root, and mocks of sudo, dpkg and apt. dpkg knows only ca-certificates, even after an
    installation, which therefore ends with 1. apt_sources.py runs the real apt."""

    def install(self, release, *lacking, sudo='echo sudo "$@"', raft="0.18.1-1", code=0):
        """What it prints. `raft` is the version that apt offers."""
        tree = self.directory()
        real = "bash", "awk", "cat", "dirname", "grep", "head", "pkg-config", "uname"
        path = self.links((Path("/usr/bin", name) for name in real), ())
        for name in {"cc", "meson", "ninja", "protoc", "protoc-gen-c"} - set(lacking):
            write_script(path / name, "echo 1.0.0")
        script = shutil.copytree(TOP / "scripts", tree / "scripts") / "install-deps"
        write_script(tree / "scripts/backports", '[ "$1" != gone ]')
        (tree / "os-release").write_text("ID={}\nVERSION_ID={}\n".format(*release.split()))
        (tree / "llhttp").mkdir()
        if "libllhttp" not in lacking:
            (tree / "llhttp/llhttp.c").touch()
        script.write_text(script.read_text().replace("/etc/os-", f"{tree}/os-").replace("/usr/share/", f"{tree}/"))
        for name, text in {"id": "echo 1000", "sudo": sudo, "apt-get": "",
                           "dpkg-query": '[ "$3" = ca-certificates ] && echo install ok installed',
                           "apt-cache": f'[ "$2" != libraft-dev ] || echo "libraft-dev | {raft} | mirror"'}.items():
            write_script(path / name, text)
        done = run(script, env={"PATH": path, "PKG_CONFIG_LIBDIR": self.libraries_without(*lacking)}, code=code)
        return done.stderr + done.stdout

    def test_tools_from_elsewhere_need_no_root(self):
        self.assertEqual(self.install("debian 12"), "install-deps: all dependencies are installed\n")

    def test_clang_19_is_installed_if_no_compiler_is_new_enough(self):
        self.assertIn("--no-install-recommends clang-19\n", self.install("debian 12", "cc", code=1))

    def test_it_names_what_needs_root_and_the_way_without(self):
        self.assertRegex(self.install("debian 12", "ninja", "hiredis", sudo="exit 1", code=1),
                         "root is needed to install ninja-build libhiredis-dev\n.*environment.yml")

    def test_debian_gets_libraft_and_llhttp_from_apt(self):
        for release, llhttp in ("debian 12", "node-llhttp"), ("debian 13", "libllhttp-dev"):
            self.assertIn(f"--no-install-recommends libraft-dev=0.22.1-1 {llhttp}\n",
                          self.install(release, "raft", "libllhttp", raft="0.22.1-1", code=1))

    def test_without_root_they_are_left_to_meson(self):
        self.assertIn("continuing without root", self.install("debian 12", "raft", "libllhttp", sudo="exit 1"))

    def test_ubuntu_leaves_libraft_to_meson_and_needs_root_only_once(self):
        self.assertIn("--no-remove --no-install-recommends meson node-llhttp\n",
                      self.install("ubuntu 24.04", "raft", "libllhttp", "meson", code=1))
        self.assertEqual(self.install("ubuntu 24.04", "raft"), "install-deps: all dependencies are installed\n")


class WithoutServices(Case):
    """On a made-up /etc. no_services.py installs the real packages, on a machine that boots."""

    def setUp(self):
        self.root = self.directory()
        text = (TOP / "scripts/without-services").read_text()
        self.script = self.root / "without-services"
        self.script.write_text(text.replace("/etc/", f"{self.root}/etc/").replace("/run/", f"{self.root}/run/"))
        write_script(self.root / "update-rc.d", f'[ "$2" = disable ] && rm {self.root}/etc/rc?.d/S??"$1"')
        self.own = ["etc/rc2.d/S01own", "etc/systemd/system/multi-user.target.wants/own.service"]
        output("sh", "-ec", self.enabling(*self.own), cwd=self.root)

    def enabling(self, *links, target="/bin/sh"):
        return "".join(f"mkdir -p {os.path.dirname(link)}; ln -s {target} {link}\n" for link in links)

    def links_after(self, installation, code):
        run("bash", self.script, "sh", "-ec", installation, cwd=self.root, code=code,
            env={"PATH": f"{self.root}:{os.environ['PATH']}"})
        return sorted(str(path.relative_to(self.root)) for path in self.root.rglob("*") if path.is_symlink())

    def test_new_services_are_disabled_however_the_installation_ends(self):
        new = self.enabling("etc/rc2.d/S01new", "etc/rc5.d/S01new", "etc/systemd/system/alias.service",
                            "etc/systemd/system/timers.target.wants/new.timer",
                            "etc/systemd/user/sockets.target.wants/new.socket")
        for ending, code in {"exit 0": 0, "exit 100": 100, "kill -INT $PPID": 130, "kill -HUP $PPID": 143}.items():
            self.assertEqual(self.links_after(new + ending, code), self.own, ending)

    def test_the_links_of_a_removed_package_do_not_enable_it_again(self):
        left = self.enabling("etc/rc2.d/S01removed", "etc/systemd/system/removed.service", target=self.root / "removed")
        output("sh", "-ec", left, cwd=self.root)
        self.assertEqual(self.links_after("cp /bin/sh removed", 0), self.own)

    def test_a_new_mask_stays(self):
        mask = "etc/systemd/system/masked.service"
        self.assertIn(mask, self.links_after(f"ln -s /dev/null {mask}", 0))

    def test_systemctl_starts_nothing_meanwhile(self):
        said = run("bash", self.script, "systemctl", "start", "no-such-unit.service", code=0).stderr
        self.assertIn("ignoring command 'start'", said)


if __name__ == "__main__":
    unittest.main(verbosity=2)
