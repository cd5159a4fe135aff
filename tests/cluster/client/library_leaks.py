"""Memory, descriptors and threads of an application do not grow while it uses libfencelock (cycles.c)."""
import pathlib
import subprocess
import tempfile
import unittest

from rig import BUILD, PATIENCE, Bed, Certs, Process, Proxy, Redis, free_port, within
from rig.usage import Meter, assert_no_growth


class Library(unittest.TestCase):
    def test_no_cycle_leaves_anything_behind(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        redis = self.enterContext(Redis())
        bed = self.enterContext(Bed(1, certs=Certs(str(folder)),
                                    options=["--disk-reserve=4MiB", "--bootstrap-wait=0", "--redis", redis.address]))
        session = bed.lock(1).create_session()
        for tier in "STRICT", "FAST":
            bed.lock(1).Acquire(PATIENCE, session_id=session, name="held", tier=tier, wait_ms=50000)
        proxy, meter = self.enterContext(Proxy(bed.endpoints())), Meter(folder / "blocks")
        program = self.enterContext(Process(
            *meter.command, f"{BUILD}/tests/cluster/cycles", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=bed.environment() | {"FENCELOCK_ENDPOINTS": proxy.endpoint, "CLOSED_PORT": f"localhost:{free_port()}"}))

        def run(name):
            print(name, file=program.stdin, flush=True)
            self.assertEqual(within(program.stdout.readline, name).strip(), name)

        def reconnect():
            proxy.disconnect()
            redis("CLIENT", "KILL", "TYPE", "normal")
            run("locks")

        def measure():
            return [meter.usage(program.pid)]

        for name in "clients", "failures", "locks", "leases", "waits", "elections", "queries":
            with self.subTest(name):
                assert_no_growth(lambda: run(name), measure, 8)
        assert_no_growth(reconnect, measure, 6)
        program.stdin.close()
        self.assertEqual(program.wait(PATIENCE), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
