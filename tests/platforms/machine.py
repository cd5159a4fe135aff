"""What the tests of this folder share: commands, and machines that lack something."""
import subprocess
import tempfile
import unittest
from pathlib import Path

import rig

TOP, BUILD = Path(rig.ROOT), Path(rig.BUILD)
HERE = BUILD / "tests/platforms"


def run(*command, code=None, timeout=None, **more):
    """Without a time limit: some commands are whole builds."""
    return rig.run(*command, stdin=subprocess.DEVNULL, code=code, timeout=timeout, **more)


def output(*command, **more):
    return run(*command, code=0, **more).stdout.strip()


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
