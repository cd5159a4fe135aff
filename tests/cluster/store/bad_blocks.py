"""A real ext4 on a device that cannot write some blocks, which the page cache hides.

The device is a file in a full tmpfs, so a hole in that file can never be written."""
import os
import pathlib
import re
import sys
import tempfile
import unittest

from cluster.store.file_systems import can_mount
from rig import DAEMON, Bed, at_once, call_http, run

BLOCK = 4096


@unittest.skipUnless(can_mount("ext4"), "needs root, loop devices and a kernel with ext4")
class BadBlocks(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.volume = self.dir / "volume"
        self.shell(f"""mkdir store volume; mount -t tmpfs -o size=129m none store; truncate -s 128M store/device
                       mkfs.ext4 -q -b {BLOCK} -E lazy_itable_init=0,lazy_journal_init=0 store/device
                       fallocate -l 128M store/device; mount -o loop store/device volume""")
        self.addCleanup(self.shell, "umount -l volume store")

    def shell(self, script, **more):
        return run("sh", "-ec", script, cwd=self.dir, **more).stdout

    def node(self, leases, directory=None):
        bed = self.enterContext(Bed(nodes=1, http=True, directory=directory, options=["--disk-reserve=4M"]))
        at_once(lambda first: [call_http(bed.http[1], "LockService/Acquire", name=f"L/{i}", lease_ms=3600000,
                                         value="v" * 1000) for i in range(first, leases, 8)], range(8))
        return bed

    def blocks_of(self, path):
        extents = re.findall(r"(?m)^ *\d+:[^:]+: *(\d+)\.\. *(\d+):", self.shell(f"filefrag -sv {path}"))
        return [block for first, last in extents for block in range(int(first), int(last) + 1)]

    def damage(self, blocks):
        self.shell("\n".join(f"fallocate -p -o {block * BLOCK} -l {BLOCK} store/device" for block in blocks))
        self.shell("cat /dev/zero >> store/rest", code=1)

    def damage_free_space(self):
        """Sparsely, so that the end of a file is usually intact, and its final sync finds no new error.

        But one block in every 2 MiB, because ext4 may scatter a file of 6 MiB in pieces of about that size."""
        self.shell("fallocate -l 128M volume/free", code=1)
        blocks = self.blocks_of("volume/free")
        self.shell("rm volume/free; sync -f volume")
        self.damage(block for block in blocks if block % 512 == 100)

    def test_a_backup_fails_and_the_older_ones_stay(self):
        bed = self.node(6000)
        series = "backup", self.volume, "--keep=2", "--timeout=60s"
        for _ in range(2):
            bed.tool(*series)
        good = set(self.volume.glob("fencelock-*"))
        self.damage_free_space()
        for command in series, series, ("backup", self.volume / "fencelock-single", "--timeout=60s"):
            self.assertIn("cannot write", bed.tool(*command, code=70).stderr)
            self.assertEqual(set(self.volume.glob("fencelock-*")), good)
        for path in good:
            run(DAEMON, "--check-backup", path)

    def test_the_check_of_a_backup_reads_the_disk(self):
        path = self.volume / "backup"
        self.node(100).tool("backup", path)
        run(DAEMON, "--check-backup", path)
        self.damage(self.blocks_of(path)[5:6])
        self.assertIn("checksum", run(DAEMON, "--check-backup", path, code=1).stderr)

    def test_a_snapshot_fails_and_the_node_starts_again(self):
        bed = self.node(6000, self.volume)
        before = set(self.volume.rglob("snapshot-*[0-9]"))
        self.damage_free_space()
        for _ in range(2):
            self.assertIn("cannot write a snapshot",
                          bed.tool("backup", self.dir / "backup", "--timeout=60s", code=70).stderr)
        self.assertEqual(set(self.volume.rglob("snapshot-*[0-9]")), before)
        bed.terminate(1)
        bed.nodes[1].process.close()  # its log is on the volume
        self.shell("umount volume; rm store/rest; mount -o loop store/device volume")
        bed.start(1)
        bed.leader()
        self.assertTrue(bed.json("describe", "L/5999")["holders"])


if __name__ == "__main__":
    if os.getuid() == 0 and "HAS_OWN_MOUNTS" not in os.environ:  # they end with the test, even if it is killed
        os.execvpe("unshare", ["unshare", "--mount", sys.executable, *sys.argv], os.environ | {"HAS_OWN_MOUNTS": "1"})
    unittest.main(verbosity=2)
