"""`--wait forever` with each kind of lock, on a real node."""
import subprocess
import tempfile
import unittest

from rig import PATIENCE, Bed, Redis, wait_for


class EndlessWaits(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())

    def start(self, bed, command, *arguments):
        return self.enterContext(bed.start_tool(command, "--wait", "forever", "--timeout", "1s", *arguments,
                                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))

    def test_a_wait_that_begins_in_an_outage_ends_with_the_grant(self):
        bed = self.enterContext(Bed(nodes=1))
        bed.tool("acquire", "L", "--lease", "1h", "--hold-session", f"{self.dir}/holder")
        bed.kill(1)
        waiters = [self.start(bed, "run", "L", "--", "true"),
                   self.start(bed, "run", "other", "--also", "L", "--", "true"),
                   self.start(bed, "acquire", "L", "--lease", "1s", "--hold-session", f"{self.dir}/lease"),
                   self.start(bed, "acquire", "free", "--hold-session", f"{self.dir}/kept")]
        bed.tool("run", "L", "--wait", "3s", "--timeout", "1s", "--", "true", code=69)
        self.assertEqual([waiter.poll() for waiter in waiters], 4 * [None])
        bed.start(1)
        wait_for(lambda: len(bed.json("describe", "L", "--timeout", "60s")["waiters"]) == 3, "the queue")
        bed.tool("release", f"{self.dir}/holder")
        self.assertEqual([waiter.wait(PATIENCE) for waiter in waiters], 4 * [0])

    def test_a_fast_lock_is_granted_after_its_holder(self):
        redis = self.enterContext(Redis())
        bed = self.enterContext(Bed(nodes=1, options=["--redis", redis.address]))
        bed.tool("acquire", "L", "--tier", "fast", "--wait", "forever", "--hold-session", f"{self.dir}/holder")
        waiter = self.start(bed, "run", "L", "--tier", "fast", "--timeout", "60s", "--", "true")
        bed.tool("run", "L", "--tier", "fast", "--wait", "1s", "--", "true", code=75)
        self.assertIsNone(waiter.poll())
        bed.tool("release", f"{self.dir}/holder")
        self.assertEqual(waiter.wait(PATIENCE), 0)


if __name__ == "__main__":
    unittest.main()
