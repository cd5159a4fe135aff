"""What the build asks of a machine, with and without apt."""
import json
import os
import unittest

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
            "  the library raft = 0.22.1, with headers (Debian: libraft-dev)"]))

    def test_a_client_installs_only_what_it_needs(self):
        path = self.programs_without(*APT, "node", "pkg-config")
        for name, text in {"dpkg-query": "exit 1", "apt-get": 'echo "$@"', "sudo": 'exec "$@"'}.items():
            write_script(path / name, text)
        watched = {"libuv1-dev", "python3-pip", "npm", "libjna-java", "libjansson-dev", "postgresql"}
        for language, own in {"python": ["python3-pip"], "node": ["npm"], "java": ["libjna-java"], "go": []}.items():
            said = output(INSTALL, "clients", language, env={"PATH": path})
            self.assertEqual(set(said.split()) & watched, {"libuv1-dev", *own})
            self.assertNotIn("raft", said)
        self.assertIn('unknown language "ruby"', run(INSTALL, "clients", "ruby", env={"PATH": path}).stderr)

    def test_a_users_library_needs_nothing_of_the_daemon_and_survives_warnings(self):
        build = self.directory()
        output("meson", "setup", "-Dtests=false", "-Dprograms=false", build, TOP,
               env={**os.environ, "PKG_CONFIG_LIBDIR": self.libraries_without("raft", "jansson", "cmocka")})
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


if __name__ == "__main__":
    unittest.main(verbosity=2)
