"""What a `peer` list does after the members have changed, and what a process says of an outdated one."""
import tempfile
import unittest

from rig import Bed, Certs, tool, wait_for


class ListedBed(Bed):
    """A process that starts has the nodes of `listed` in its `peer` list."""
    listed = 1, 2, 3

    def cluster_options(self):
        return ["--cluster", "bed", *(f"--peer={i}={self.peer(i)}" for i in self.listed)]

    def replace(self, old):
        new = self.new_node()
        self.listed = [*(i for i in self.listed if i != old), new]
        self.start(new)
        done = self.tool("node", "replace", old, f"{new}={self.peer(new)}", ids=[1])
        self.kill(old)
        return done

    def await_log(self, i, words):
        self.nodes[i].process.await_log(words)


def await_grant(bed, endpoint):
    bed.tool("run", "L", "--endpoints", endpoint, "--timeout", "60s", "--wait", "60s", "--", "true")


class Warnings(unittest.TestCase):
    def test_a_gateway_warns_before_its_restart_and_explains_itself_afterwards(self):
        bed = self.enterContext(ListedBed(3))
        gateway = self.enterContext(bed.gateway())
        await_grant(bed, gateway.grpc)
        self.assertNotIn("is not a member", gateway.log())
        done = bed.replace(2)
        self.assertEqual(done.stdout, "node 4 has replaced the old node\n")
        self.assertRegex(done.stderr, "(?s)names node 2.*endpoints.*`peer`.*placement table.*balancers")
        gateway.await_log("`peer` names a node that is not a member")
        bed.replace(3)
        await_grant(bed, self.enterContext(bed.gateway()).grpc)
        bed.listed = 1, 2, 3
        outdated = self.enterContext(bed.gateway()).await_log("restart it with the current members in `peer`")
        status = bed.tool("status", "--endpoints", outdated.grpc, check=False).stdout
        self.assertIn("`peer`", status)
        self.assertNotIn("restore", status)
        await_grant(bed, self.enterContext(bed.gateway("--cluster-id", bed.lock(1).GetPlacement().cluster_id)).grpc)

    def test_a_list_that_stops_auto_replace_is_reported_before_and_after_the_loss(self):
        bed = self.enterContext(ListedBed(3, options=["--auto-replace", "1s"]))
        bed.replace(2)
        self.assertNotIn("`auto_replace`", bed.log(1))
        bed.replace(3)
        bed.await_log(1, "`auto_replace` will not rebuild this node")
        bed.kill(1)
        bed.wipe(1)
        bed.listed = 1, 2, 3
        bed.start(1)
        wait_for(lambda: "node 1 is empty, but is not replaced" in bed.log(4) + bed.log(5), "the leader's hint")
        bed.kill(1)
        bed.listed = 1, 4, 5
        bed.start(1)
        wait_for(lambda: "rejoins the cluster automatically" in bed.log(4) + bed.log(5), "the replacement")


class Restore(unittest.TestCase):
    def test_a_gateway_serves_a_restored_cluster_only_with_the_new_id(self):
        """The steps of "From a backup" in docs/operations/recovery.md."""
        bed = self.enterContext(Bed(1))
        old_id = bed.lock(1).GetPlacement().cluster_id
        bed.tool("backup", f"{bed.dir}/backup", "--timeout", "60s")
        bed.kill(1)
        bed.wipe(1)
        tool("restore", f"{bed.dir}/backup", "--node-id=1", "--dir", f"{bed.nodes[1].dir}/data", "--old-ttl=0",
             *bed.cluster_options())
        bed.start(1)
        bed.leader()
        forgotten = self.enterContext(bed.gateway("--cluster-id", old_id))
        await_grant(bed, self.enterContext(bed.gateway("--cluster-id", bed.lock(1).GetPlacement().cluster_id)).grpc)
        forgotten.await_log("also change `cluster_id`")
        self.assertIn("reaches no node", bed.tool("status", "--endpoints", forgotten.grpc, check=False).stdout)


class ReturningNode(unittest.TestCase):
    """With TLS. Node 3 is down while node 4 replaces node 2."""

    def setUp(self):
        certs = Certs(self.enterContext(tempfile.TemporaryDirectory()))
        named = certs.node_options
        certs.node_options = lambda i, _: named(i, [])  # so certificates must match the addresses
        self.bed = self.enterContext(ListedBed(3, certs=certs))
        self.bed.converged()

    def miss_a_replacement(self):
        self.bed.kill(3)
        self.bed.replace(2)
        self.bed.converged()
        self.bed.kill(1)

    def test_it_accepts_a_new_member_only_at_the_listed_address(self):
        bed = self.bed
        self.miss_a_replacement()
        bed.listed = 1, 2, 3
        bed.start(3)
        bed.await_log(3, "restart this node with the current members in `peer`")
        bed.kill(3)
        bed.start(3, f"--peer=4=127.0.0.2:{bed.peer_ports[4]}")
        bed.await_log(3, "its certificate does not match")
        bed.kill(3)
        bed.start(3, f"--peer=4={bed.peer(4)}")
        await_grant(bed, bed.endpoints([3]))

    def test_it_refuses_a_listed_node_whose_removal_it_knows(self):
        bed = self.bed
        bed.kill(2)
        bed.replace(2)
        bed.converged()
        bed.kill(1, 3, 4)
        bed.listed = 1, 2, 3
        bed.start(3)
        bed.start(2)
        bed.await_log(3, "refused node 2")


if __name__ == "__main__":
    unittest.main()
