"""For `pip install` from the repository: compiles libfencelock. `make clients` uses the script `build` instead."""
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

TOP = Path(__file__).resolve().parent.parent.parent
BUILD = TOP / "build-library"
# By kind of build: the files of the package, and their build targets.
FILES = {
    "bundle": {"libfencelock.so": "clients/libfencelock.so", "LICENSE.third-party": "clients/LICENSE.third-party"},
    "library": {"libfencelock.so": "src/client/libfencelock.so.1.0.0"},
}


def compile_into(package: Path) -> None:
    if not (TOP / "meson.build").exists():
        sys.exit("the sources of libfencelock are missing: install from the whole repository, with pip 21.3 or later")
    # Some distributions have no static libraries. The package then uses their shared ones, as the bundle does on macOS.
    can_bundle = subprocess.run([TOP / "scripts/check-deps", "bundle"], capture_output=True).returncode == 0
    kind = "bundle" if can_bundle else "library"
    if subprocess.run([TOP / "clients/native/compile", kind, *FILES[kind].values()]).returncode != 0:
        sys.exit("libfencelock was not built: see the messages above")
    for name, target in FILES[kind].items():
        shutil.copy(BUILD / target, package / name)
    for file in TOP / "LICENSE", *TOP.glob("fence/*.sql"):
        shutil.copy(file, package)


class BuildWithLibrary(build_py):  # type: ignore[misc]  # setuptools has no types
    def run(self) -> None:
        super().run()
        compile_into(Path("." if getattr(self, "editable_mode", False) else self.build_lib, "fencelock"))


setup(cmdclass={"build_py": BuildWithLibrary},
      options={"build": {"build_base": str(BUILD / "setuptools")},
               "bdist_wheel": {"plat_name": sysconfig.get_platform()}})
