"""After a restart without a leader, a node has only the rules of its snapshot. They admit nobody."""
import unittest

from rig import Bed, Redis, wait_for
from rig.access import secret_lines
from rig.calls import Stub, error_of, lock_pb2


def reasons(stub):
    """Of the calls that need no leader."""
    return {"status": error_of(stub.Status)[1],
            "stale": error_of(lambda: stub.List(stale_ok=True))[1],
            "fast": error_of(lambda: stub.List(tier=lock_pb2.FAST))[1]}


SERVED = {"status": None, "stale": None, "fast": None}
ONLY_STATUS = {"status": None, "stale": "NODE_STARTING", "fast": "NODE_STARTING"}
NOTHING_YET = dict.fromkeys(SERVED, "NODE_STARTING")
SECRETS = secret_lines("ops", "removed", "added")
DENIED = dict.fromkeys(SERVED, "PERMISSION_DENIED")


class Restart(unittest.TestCase):
    def setUp(self):
        self.options = ["--redis", self.enterContext(Redis()).address]
        bed = Bed(nodes=3, options=self.options, access=["ops all *", "removed read *", *SECRETS])
        bed.credential = "ops"
        self.bed = self.enterContext(bed)
        # Without it, a gateway uses no node until it reaches a majority.
        self.options += ["--cluster-id", bed.lock(1).Status(all_nodes=True).cluster_id]

    def stub(self, endpoint, who):
        stub = Stub(endpoint, who)
        self.addCleanup(stub.close)
        return stub

    def expect(self, endpoint, **expected):
        for who, answers in expected.items():
            stub = self.stub(endpoint, who)
            wait_for(lambda: reasons(stub) == answers, f"{who} to get {answers}")

    def restart_one_node_with_an_old_snapshot(self):
        bed = self.bed
        self.expect(bed.endpoints([1]), removed=SERVED)
        node = bed.lock(1).BeginBackup().node_id  # it takes a snapshot
        bed.apply("ops all *", "added all *", *SECRETS)
        self.expect(bed.endpoints([node]), added=SERVED, removed=DENIED)
        bed.kill(*bed.nodes)
        bed.start(node)
        wait_for(lambda: bed.log(node).count("using the access document with serial 1") == 2, "the snapshot's rules")
        return node

    def test_the_rules_of_a_snapshot_show_no_locks(self):
        node = self.restart_one_node_with_an_old_snapshot()
        gateway = self.enterContext(self.bed.gateway(*self.options))
        gateway.await_log("using the access document with serial 1")
        endpoints = self.bed.endpoints([node]), gateway.grpc
        for endpoint in endpoints:
            self.expect(endpoint, ops=ONLY_STATUS, removed=ONLY_STATUS, added=NOTHING_YET)
        self.bed.start(node % 3 + 1)
        for endpoint in endpoints:
            self.expect(endpoint, added=SERVED, removed=DENIED)

    def test_a_gateway_that_has_no_rules_yet_is_not_open_to_strangers(self):
        self.bed.kill(*self.bed.nodes)
        gateway = self.enterContext(self.bed.gateway(*self.options, "--rules=cluster"))
        self.assertEqual(reasons(self.stub(gateway.grpc, None)), NOTHING_YET)


if __name__ == "__main__":
    unittest.main(verbosity=2)
