"""scripts/toolchains refuses old versions, our files agree with it, and scripts/python-env keeps only what is whole."""
import os
import re
import shutil
import unittest
from pathlib import Path

from machine import TOP, Case, output, run, write_script

TOOLCHAINS, PYTHON_ENV = TOP / "scripts/toolchains", TOP / "scripts/python-env"
NAMES = "python", "go", "java", "maven", "node"
DEBIAN_12 = {"python3": "Python 3.11.2", "go": "go version go1.19.8 linux/amd64", "javac": "javac 17.0.15",
             "mvn": "Apache Maven 3.8.7", "node": "v18.19.0"}
LATER = {"python3": "Python 3.16.0a1", "go": "go version go1.100 linux/amd64", "javac": "javac 26",
         "mvn": "Apache Maven 4.0.0-rc-5", "node": "v27.1.0"}
# For each toolchain: the files that require a version, and the text before that version.
REQUIRED_IN = {
    "gcc": {"environment.yml": "gcc ="},
    "python": {"environment.yml": "python =", "clients/python/pyproject.toml": 'requires-python = ">=',
               ".github/actions/toolchains/action.yml": 'python-version: "'},
    "go": {"clients/go/go.mod": "\ngo ", ".github/actions/toolchains/action.yml": 'go-version: "'},
    "java": {"environment.yml": "openjdk =", ".github/actions/toolchains/action.yml": 'java-version: "'},
    "node": {"environment.yml": "nodejs =", ".github/actions/toolchains/action.yml": 'node-version: "'},
}


class Versions(Case):
    def machine(self, versions):
        path = self.links([Path(shutil.which("awk"))], ())
        for name, text in versions.items():
            write_script(path / name, f"echo {text}")
        return {"PATH": str(path)}

    def test_each_old_version_is_named_with_its_source(self):
        said = run(TOOLCHAINS, "check", *NAMES, env=self.machine(DEBIAN_12), code=1).stderr
        self.assertEqual(re.findall(r"  (.*) or later \(found: (.*)\). Get it from https:", said),
                         [("Python 3.15", "3.11.2"), ("Go 1.27", "1.19.8"), ("JDK 25", "17.0.15"),
                          ("Maven 3.10", "3.8.7"), ("Node.js 26", "18.19.0")])

    def test_a_missing_toolchain_is_named(self):
        self.assertIn("(found: none)", run(TOOLCHAINS, "check", "go", env=self.machine({}), code=1).stderr)

    def test_later_versions_are_accepted(self):
        output(TOOLCHAINS, "check", *NAMES, env=self.machine(LATER))

    def test_a_new_python_is_found_next_to_debians(self):
        env = self.machine(DEBIAN_12 | {"python3.15": "Python 3.15.0"})
        self.assertEqual(output(TOOLCHAINS, "python", env=env), "python3.15")

    def test_our_files_require_the_same_versions(self):
        for name, files in REQUIRED_IN.items():
            for file, before in files.items():
                with self.subTest(file, toolchain=name):
                    self.assertEqual(re.findall(rf"{before}([\d.]+)", (TOP / file).read_text()),
                                     [output(TOOLCHAINS, "version", name)])


class Compilers(Case):
    def machine(self, **compilers):
        """Each compiler is the real preprocessor, with the macros of another version."""
        path, real = self.directory(), shutil.which("cc", path="/usr/bin")
        for name, macros in compilers.items():
            write_script(path / name.replace("_", "-"), f'exec {real} -U__GNUC__ -U__clang__ {macros} "$@"')
        return {"PATH": str(path)}

    def test_the_first_that_is_new_enough_is_chosen(self):
        for gcc, chosen in (12, "clang-19"), (15, "clang-19"), (16, "cc"):
            env = self.machine(cc=f"-D__GNUC__={gcc}", clang_19="-D__clang__ -D__clang_major__=19")
            self.assertEqual(output(TOOLCHAINS, "cc", env=env), chosen)

    def test_the_users_choice_is_refused_rather_than_replaced(self):
        env = self.machine(cc="-D__GNUC__=16", clang="-D__clang__ -D__clang_major__=18") | {"CC": "clang"}
        self.assertIn("clang is missing or too old", run(TOOLCHAINS, "cc", env=env, code=1).stderr)

    def test_meson_refuses_an_old_compiler_before_it_compiles_our_sources(self):
        old = write_script(self.directory() / "cc", 'exec /usr/bin/cc -U__GNUC__ -D__GNUC__=12 "$@"')
        said = run("meson", "setup", self.directory(), TOP, env=os.environ | {"CC": old}, code=1).stdout
        self.assertIn("at least GCC 16 or Clang 19", said)


class PythonEnv(Case):
    """With a mock of Python, which notes each installation, and fails it while the file `broken` exists."""

    def setUp(self):
        self.home = self.directory()
        write_script(self.home / "python3.15", f"""case $* in
            --version) echo Python 3.15.0 ;;
            *" -m venv "*) mkdir -p "$4/bin" && ln -s "$0" "$4/bin/python" ;;
            *" pip install "*) echo >>{self.home}/installed && [ ! -e {self.home}/broken ] ;;
            esac""")

    def environment(self, pins, code=0):
        file = self.directory() / "requirements.txt"  # as in another clone
        file.write_text(pins)
        return run(PYTHON_ENV, file, env={"PATH": f"{self.home}:/usr/bin", "HOME": self.home}, code=code).stdout.strip()

    def installations(self):
        return len((self.home / "installed").read_text())

    def test_clones_with_the_same_pins_share_one_installation(self):
        first, same, other = map(self.environment, ("a==1", "a==1", "a==2"))
        self.assertEqual(first, same)
        self.assertNotEqual(first, other)
        self.assertEqual(self.installations(), 2)

    def test_a_failed_installation_is_not_kept(self):
        (self.home / "broken").touch()
        self.environment("a==1", code=1)
        (self.home / "broken").unlink()
        self.environment("a==1")
        self.assertEqual(self.installations(), 2)

    def test_it_is_installed_again_after_its_python_was_removed(self):
        python = Path(self.environment("a==1"), "python")
        python.unlink()
        python.symlink_to(self.home / "removed")
        self.environment("a==1")
        self.assertTrue(python.exists())


if __name__ == "__main__":
    unittest.main(verbosity=2)
