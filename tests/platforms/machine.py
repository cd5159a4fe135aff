"""What the tests of this folder share: commands, and machines that lack something."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("FENCELOCK_BUILD", TOP / "build"))
HERE = BUILD / "tests/platforms"


def run(*command, **more):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, **more)


def output(*command, **more):
    done = run(*command, **more)
    assert done.returncode == 0, f"{command}: exit code {done.returncode}\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout.strip()


def write_script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


class Case(unittest.TestCase):
    def directory(self):
        return Path(self.enterContext(tempfile.TemporaryDirectory(prefix="fencelock-platforms-")))

    def programs_without(self, *prefixes):
        """For PATH."""
        return self.links(Path("/usr/bin").iterdir(), prefixes)

    def libraries_without(self, *prefixes):
        """For PKG_CONFIG_LIBDIR."""
        folders = output("pkg-config", "--variable=pc_path", "pkg-config").split(":")
        return self.links((file for folder in reversed(folders) for file in Path(folder).glob("*.pc")), prefixes)

    def links(self, files, left_out):
        directory = self.directory()
        for name, file in {file.name: file for file in files if not file.name.startswith(left_out)}.items():
            (directory / name).symlink_to(file)
        return directory
