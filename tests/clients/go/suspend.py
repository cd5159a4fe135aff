"""Pure Go reports its locks as lost soon after the machine wakes up, although Go's timers have slept too.

    suspend.py INTERPRETER

The runtime reads its clocks without a system call, so strace moves only the clock of leases."""
import struct
import sys
import time
import unittest

from clients.conformance.protocol import Interpreter
from rig import Bed, Server, environment, run, wait_for

HOUR_MS = 3600_000


class Suspend(unittest.TestCase):
    def test_a_lock_and_a_lease_are_lost(self):
        if "clock_gettime" in run("strace", "date", code=None).stderr:
            self.skipTest("this machine reads every clock with a system call")
        bed = self.enterContext(Bed(nodes=1, options=["--disk-reserve", "4M"]))
        interpreter = Interpreter(sys.argv[1:], environment())
        self.addCleanup(interpreter.process.kill)
        client = interpreter("client", endpoints=bed.endpoints(), ttl=HOUR_MS, timeout=60000).ok()
        locks = [client("acquire", name="lock", wait=0).ok(),
                 client("acquire", name="lease", wait=0, lease=HOUR_MS).ok()]
        tomorrow = struct.pack("ll", int(time.clock_gettime(time.CLOCK_BOOTTIME)) + 86400, 0).hex()
        with Server("strace", "-f", "-p", interpreter.process.pid, "-e", "trace=clock_gettime",
                    "-e", f"inject=clock_gettime:poke_exit=@arg2={tomorrow}") as strace:
            if "not permitted" in wait_for(strace.log, "strace"):
                self.skipTest("this machine does not allow ptrace")
            for lock in locks:
                lock.next("lost")
                lock("check").fails("LockLost")
            self.assertIn("CLOCK_BOOTTIME", strace.log())


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
