"""The ARM64 build under qemu, which keeps the memory order of this machine's processor."""
import shlex
import unittest
from pathlib import Path

from arm64_build import ARM, ROOT, build
from rig import DAEMON, Bed, wait_for
from rig.sessions import Session
from machine import TOP, Case, output, write_script

QEMU = ["qemu-aarch64", "-L", "/usr/aarch64-linux-gnu",
        "-E", f"LD_LIBRARY_PATH={ROOT}/usr/lib/aarch64-linux-gnu:{ROOT}/lib/aarch64-linux-gnu"]
# Formats, checksums and parsers: they would notice alignment, or that char is unsigned.
UNIT_TESTS = [*sorted(file.stem for file in TOP.glob("tests/unit/base/*.c")), "cli_values", "client_session",
              "core_format", "core_machine", "core_types", "daemon_options", "node_message", "placement", "raft_backup",
              "raft_message", "raft_store_golden", "typed_files"]


class Arm64Emulated(Case):
    def setUp(self):
        build("bin/fencelock", "bin/fencelockd")
        command = shlex.join([*QEMU, str(ARM / "bin/fencelockd")])
        self.arm_daemon = write_script(self.directory() / "fencelockd", f'exec {command} "$@"')

    def test_unit_tests(self):
        programs = [f"tests/unit/test_{name}" for name in UNIT_TESTS]
        build(*programs)
        for program in programs:
            with self.subTest(program):
                output(*QEMU, ARM / program)

    def test_a_mixed_cluster_agrees_under_either_leader(self):
        bed, tokens = Bed(nodes=3), []
        bed.programs[1] = self.arm_daemon
        with bed:
            for leader in 1, 2:
                bed.tool("transfer-leader", "--to", str(leader), "--timeout", "60s")
                tokens.append(int(output(*QEMU, ARM / "bin/fencelock", "run", "L", "--timeout", "60s",
                                         "--leftovers=leave", "--", "printenv", "FENCELOCK_TOKEN",
                                         env=bed.environment())))
                bed.converged()
        self.assertLess(*tokens)

    def test_a_data_directory_changes_processors(self):
        with Bed(nodes=1, options=["--snapshot-every", "20"]) as bed:
            session, tokens = Session(bed, ttl_ms=60000), {}

            def snapshots():
                return set(Path(bed.dir).rglob("snapshot-" + "[0-9]" * 20))

            for turn, program in enumerate([self.arm_daemon, DAEMON]):
                earlier = snapshots()
                for name in (f"größe/{turn}/{i}" for i in range(50)):
                    tokens[name] = session.acquire(name).token
                wait_for(lambda: snapshots() - earlier, "a snapshot")
                bed.kill(1)
                bed.programs[1] = program
                bed.start(1)
                bed.leader()
                self.assertEqual({name: bed.lock(1).Describe(name=name).holders[0].token for name in tokens}, tokens)
            rising = [*tokens.values(), session.acquire("last").token]
            self.assertEqual(rising, sorted(set(rising)))
            session.close()


if __name__ == "__main__":
    unittest.main(verbosity=2)
