"""clean_tests.py COMMAND...: with a package's test helper, a test inherits no lock from an earlier one."""
import sys
import unittest

from clients.conformance.protocol import Interpreter
from rig import BIN, Dev, environment, tool

COMMAND, HOUR_MS = sys.argv[1:], 3_600_000


class OwnNode(unittest.TestCase):
    settings = {}

    @classmethod
    def setUpClass(cls):
        cls.interpreter = cls.enterClassContext(Interpreter(COMMAND, environment(BIN=BIN, **cls.settings)))

    def start(self):
        """A helper, and the application's own client."""
        node = self.interpreter("node").ok()
        self.addCleanup(lambda: node("close").ok())
        client = self.interpreter("client", endpoints=node.result["endpoints"], ttl=600_000, timeout=60_000).ok()
        return node, client

    def run_job(self, client):
        client("acquire", name="job", wait=0, min_hold=HOUR_MS).ok()("release").ok()

    def leave_each_kind(self, node, client):
        self.run_job(client)
        client("acquire", names="exclusive:a,exclusive:b", wait=0, lease=HOUR_MS, min_hold=HOUR_MS).ok()
        client("acquire", name="forgotten", wait=0).ok()
        node("hold", name="busy").ok()

    def test_lose_ends_a_minimum_hold_and_a_lease(self):
        node, client = self.start()
        for _ in range(2):
            self.run_job(client)
            client("acquire", name="lease", wait=0, lease=HOUR_MS).ok()
            for name in "job", "lease":
                client("acquire", name=name, wait=0).fails("LockTimeout")
                node("lose", name=name).ok()

    def test_a_test_passes_again_after_a_reset(self):
        node, client = self.start()
        for _ in range(2):
            self.leave_each_kind(node, client)
            node("reset").ok()

    def test_a_test_passes_again_with_a_new_helper(self):
        for _ in range(2):
            self.leave_each_kind(*self.start())
            self.doCleanups()


class RunningNode(OwnNode):
    @classmethod
    def setUpClass(cls):
        cls.dev = cls.enterClassContext(Dev(1))
        cls.settings = {"TEST_NODE": cls.dev.nodes[1]["grpc"], "TEST_HTTP": cls.dev.nodes[1]["http"]}
        super().setUpClass()

    def test_another_program_keeps_a_name_that_the_test_had_before(self):
        node, client = self.start()
        client("acquire", name="theirs", wait=0).ok()("release").ok()
        tool("run", "theirs", "--at-least=1h", "--timeout=60s", "--", "true", env=self.dev.env)
        node("reset").ok()
        client("acquire", name="theirs", wait=0).fails("LockTimeout")

    def test_a_parallel_test_keeps_its_lock(self):
        (other, _), (node, client) = self.start(), self.start()
        self.run_job(client)
        other("reset").ok()
        client("acquire", name="job", wait=0).fails("LockTimeout")
        node("reset").ok()
        self.run_job(client)


unittest.main(argv=sys.argv[:1])
