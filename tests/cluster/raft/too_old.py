"""A node or gateway whose release is too old (fencelockd-too-old) is refused with one clear line, and harms nobody."""
import time
import unittest

import grpc

from rig import BUILD, Bed, metrics, wait_for
from rig.calls import Stub, error_of
from rig.sessions import Session

TOO_OLD = f"{BUILD}/tests/cluster/fencelockd-too-old"
RETRIES_S = 3  # time enough for the refused program to try several times


class TooOld(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=3, http=True, options=["--election-timeout=3s"]))
        self.leader = self.bed.leader()
        self.session = Session(self.bed, ttl_ms=60000)
        self.token = self.session.acquire("held").token
        self.term = self.bed.statuses(self.leader)[self.leader]["term"]

    def lines(self, node, text):
        return [line for line in self.bed.log(node).splitlines() if text in line]

    def assert_unharmed(self):
        stub = self.bed.lock(self.leader)
        self.assertEqual([holder.token for holder in stub.Describe(name="held").holders], [self.token])
        self.assertGreater(stub.Acquire(name="next", lease_ms=60000).token, self.token)
        self.assertEqual(self.bed.statuses(self.leader)[self.leader]["term"], self.term)

    def test_a_node_is_refused_until_it_is_upgraded(self):
        bed = self.bed
        old = bed.new_node()
        bed.programs[old] = TOO_OLD
        bed.start(old)
        add = "node", "add", f"{old}={bed.peer(old)}"
        refusal = bed.tool(*add, f"--wait={RETRIES_S}s", ids=[self.leader], check=False)
        self.assertNotEqual(refusal.returncode, 0)
        self.assertIn("its release is too old for this cluster: install this release there", refusal.stderr)
        self.assertEqual(len(self.lines(self.leader, f"refused node {old}")), 1, bed.log(self.leader))
        self.assert_unharmed()
        bed.kill(old)
        del bed.programs[old]
        bed.start(old)
        self.assertIn("is a voter", bed.tool(*add, ids=[self.leader]).stdout)

    def test_a_member_that_returns_with_an_old_release_is_refused(self):
        bed = self.bed
        old = next(i for i in bed.nodes if i != self.leader)
        bed.kill(old)
        bed.programs[old] = TOO_OLD
        bed.start(old)
        wait_for(lambda: self.lines(self.leader, f"refused node {old}"), "the refusal")
        time.sleep(RETRIES_S)
        [line] = self.lines(self.leader, f"refused node {old}")
        self.assertIn("its release is too old for this cluster", line)
        self.assertGreater(metrics(bed.http[self.leader])['fencelock_greetings_refused_total{reason="too_old"}'], 0)
        self.assert_unharmed()
        bed.kill(old)
        del bed.programs[old]
        bed.start(old)
        bed.converged()

    def test_a_gateway_gets_no_service_and_does_not_flood_the_log(self):
        gateway = self.enterContext(self.bed.gateway(program=TOO_OLD))
        stub = Stub(gateway.grpc)
        self.addCleanup(stub.close)
        code = error_of(lambda: stub.Acquire(name="old", lease_ms=60000, timeout=RETRIES_S))[0]
        self.assertIn(code, (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.UNAVAILABLE))
        [line] = wait_for(lambda: self.lines(self.leader, "gateway 127."), "the warning")
        self.assertRegex(line, r"ignoring gateway \S+ its release is too old for this cluster. Upgrade it")
        self.assertFalse(self.bed.lock(self.leader).Describe(name="old").held)
        self.assert_unharmed()


if __name__ == "__main__":
    unittest.main(verbosity=2)
