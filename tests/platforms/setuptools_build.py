"""setuptools builds the Python package from the repository, and warns of nothing."""
import shutil
import sys
import unittest
import zipfile

from machine import TOP, Case, output, write_script

BUILD_WHEEL = "import setuptools.build_meta as backend; backend.build_wheel('dist')"


class Setuptools(Case):
    def metadata(self, *python):
        """Builds the wheel as pip does from the repository. from_git.py also compiles the library."""
        top = self.directory()
        package = shutil.copytree(TOP / "clients/python", top / "clients/python")
        for folder in "scripts", "clients/native", "build-library/clients":
            (top / folder).mkdir(parents=True)
        for file in ("meson.build", "LICENSE", "build-library/clients/libfencelock.so",
                     "build-library/clients/LICENSE.third-party"):
            (top / file).touch()
        write_script(top / "scripts/check-deps", "exit 1")
        write_script(top / "clients/native/compile", "exit 0")
        output(*python, "-c", BUILD_WHEEL, cwd=package)
        [wheel] = package.glob("dist/*.whl")
        with zipfile.ZipFile(wheel) as archive:
            self.assertIn("fencelock/libfencelock.so", archive.namelist())
            [name] = (name for name in archive.namelist() if name.endswith("/METADATA"))
            return archive.read(name).decode().splitlines()

    def test_the_wheel_has_its_library_and_names_its_licence(self):
        self.assertIn("License-Expression: Apache-2.0", self.metadata(sys.executable, "-W", "error"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
