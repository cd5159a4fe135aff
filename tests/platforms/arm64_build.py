"""The library compiles and links for ARM64, without warnings. arm64_emulated.py also builds tool and daemon."""
import fcntl
import struct
import unittest
from pathlib import Path

from machine import HERE, TOP, output

ROOT = Path(output(TOP / "scripts/arm64-root"))
ARM = HERE / f"arm64-{ROOT.name}"
LIBRARY = "src/client/libfencelock.so.1.0.0"
EM_AARCH64 = 183


def build(*targets):
    with open(f"{ARM}.lock", "w") as lock:  # two tests share the directory
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (ARM / "build.ninja").exists():
            output("meson", "setup", "--cross-file", ROOT / "cross.ini", "-Dwerror=true", "-Doptimization=0",
                   "-Ddebug=false", "-Dtests=false", ARM, TOP)
        if any(target.startswith("tests/") for target in targets):
            output("meson", "configure", "-Dtests=true", ARM)
        output("ninja", "-C", ARM, "--quiet", "-j2", "-k0", *targets)


class Arm64Build(unittest.TestCase):
    def test_the_library_builds(self):
        build(LIBRARY)
        self.assertEqual(struct.unpack_from("<4s14xH", (ARM / LIBRARY).read_bytes()), (b"\x7fELF", EM_AARCH64))


if __name__ == "__main__":
    unittest.main(verbosity=2)
