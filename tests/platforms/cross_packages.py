"""Images and Debian packages that x86-64 builds for both processors. scripts/release-check runs this, as root."""
import json
import shlex
import stat
import unittest

from arm64_emulated import QEMU
from rig import Bed
from downloads import DIST, EMULATOR
from machine import BUILD, TOP, Case, output, write_script


class Unpacked(Case):
    def assert_locks(self, emulator, root):
        daemon = shlex.join([*emulator, str(root / "usr/bin/fencelockd")])
        bed = Bed(nodes=1)
        bed.programs[1] = write_script(self.directory() / "fencelockd", f'exec {daemon} "$@"')
        with bed:
            self.assertGreater(int(output(*emulator, root / "usr/bin/fencelock", "run", "L", "--timeout", "60s",
                                          "--leftovers=leave", "--", "printenv", "FENCELOCK_TOKEN",
                                          env=bed.environment(), cwd=root)), 0)


class Images(Unpacked):
    def test_the_programs_of_each_image_take_a_lock(self):
        for cpu, architecture in {"x86_64": "amd64", "aarch64": "arm64"}.items():
            work, root = self.directory(), self.directory()
            podman = ["podman", "--root", work / "images", "--runroot", work / "run", "--storage-driver", "vfs"]
            output(*podman, "build", "--pull-never", "--platform", f"linux/{architecture}",
                   "--build-context", f"build={DIST}/image-{cpu}", "--tag", "fencelock", TOP)
            output(*podman, "save", "--format", "oci-dir", "--output", work / "saved", "fencelock")

            def blob(descriptor):
                return work / "saved/blobs" / descriptor["digest"].replace(":", "/")

            manifest = json.loads(blob(json.loads((work / "saved/index.json").read_text())["manifests"][0]).read_text())
            self.assertEqual(json.loads(blob(manifest["config"]).read_text())["architecture"], architecture)
            for layer in manifest["layers"]:
                output("tar", "-xf", blob(layer), "-C", root)
            data = (root / "var/lib/fencelock").stat()
            self.assertEqual((data.st_uid, data.st_gid, stat.S_IMODE(data.st_mode)), (65532, 0, 0o770))
            self.assert_locks(EMULATOR[cpu], root)


class Debian(Unpacked):
    def test_the_programs_of_the_arm64_packages_take_a_lock(self):
        output(TOP / "scripts/packages", "arm64")
        root = self.directory()
        for name in "fencelock", "fencelockd", "libfencelock1":
            [package] = BUILD.glob(f"packages/arm64/{name}_*_arm64.deb")
            self.assertRegex(output("dpkg-deb", "--field", package, "Depends"), r"libc6 \(.*libssl3.*libuv1")
            output("dpkg-deb", "--extract", package, root)
        self.assertIn("BIND_NOW", output("readelf", "--dynamic", root / "usr/bin/fencelockd"))  # Debian's hardening
        self.assert_locks(QEMU, root)


if __name__ == "__main__":
    unittest.main(verbosity=2)
