"""The rig's waits fail at once when a node or gateway has died, but not when the test has ended it."""
import os
import signal
import threading
import unittest

from rig import Bed, wait_for, within
from rig.sessions import Session


class DeadNodes(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=3))

    def assert_death(self, daemon):
        """A wait that runs into its time limit has another message."""
        return self.assertRaisesRegex(AssertionError, rf"\(pid {daemon.pid}\) has died with exit code -9")

    def test_a_running_wait_fails_when_a_node_dies(self):
        node = self.bed.nodes[3].process
        node.send_signal(signal.SIGHUP)  # none of these three should end it
        node.stop()
        node.cont()
        with self.assert_death(node) as failure:
            wait_for(lambda: os.kill(node.pid, signal.SIGKILL) if node.poll() is None else None, "nothing")
        self.assertIn(node.log().splitlines()[-1], str(failure.exception))

    def test_each_kind_of_wait_fails_after_a_gateway_has_died(self):
        session, never = Session(self.bed, ttl_ms=600000), threading.Event()
        self.addCleanup(session.crash)
        self.addCleanup(never.set)
        with self.bed.gateway() as gateway:
            os.kill(gateway.pid, signal.SIGKILL)
            for wait in lambda: within(never.wait, "nothing"), self.bed.leader, lambda: session.acquire("L"):
                with self.assert_death(gateway):
                    wait()
        self.assertTrue(session.acquire("L").granted)

    def test_waits_continue_after_an_end_that_the_test_expects(self):
        first, second, third = nodes = [node.process for node in self.bed.nodes.values()]
        first.terminate()
        second.kill()
        third.expect_end()
        os.kill(third.pid, signal.SIGKILL)
        wait_for(lambda: not self.bed.alive(), "the end of all nodes")
        self.assertEqual(within(lambda: [node.poll() for node in nodes], "their exit codes"), [0, -9, -9])


if __name__ == "__main__":
    unittest.main(verbosity=2)
