"""Runs a test in a virtual environment with the pinned frameworks.

    environment.py RELEASE COMMAND...    runs the command with that `python` first on PATH

RELEASE is `current` or `older`, and names a file requirements-RELEASE.txt.
A test that starts a Bed runs on tests/python, which has the rig's modules, and starts `python` itself.
"""
import os
import pathlib
import re
import sys

from frameworks.installing import INSTALL_SECONDS, NEWEST, installed
from rig import run

HERE = pathlib.Path(__file__).resolve().parent
LATEST = "current"


def pins_in(file):
    return re.findall(r"(?m)^(\S+)==(\S+)$", file.read_text())


def environment(release):
    files = common, own, constraints = [
        HERE / name for name in ("requirements.txt", f"requirements-{release}.txt", "constraints.txt")]
    packages = ["-r", common, "-r", own, "-c", constraints]
    if NEWEST:
        packages = [name for name, _ in pins_in(common)]
        packages += [name if release == LATEST else f"{name}~={version}" for name, version in pins_in(own)]

    def install(directory):
        run(sys.executable, "-m", "venv", directory, timeout=INSTALL_SECONDS)
        run(directory / "bin/python", "-Im", "pip", "install", "--no-compile", *packages, timeout=INSTALL_SECONDS)

    return installed(f"{sys.implementation.cache_tag}-{release}", files, install)


if __name__ == "__main__":
    programs = environment(sys.argv[1]) / "bin"
    os.environ["PATH"] = f"{programs}:{os.environ['PATH']}"
    os.execvp(sys.argv[2], sys.argv[2:])
