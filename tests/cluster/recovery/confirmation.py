"""Whether a cluster that starts again learns that it was replaced, and what counts as proof that it was not."""
import contextlib
import glob
import signal
import time
import unittest

import grpc

from rig import Bed, Certs, ask_http, wait_for
from rig.calls import Stub, error_of
from cluster.placement.placement_procedures import Operator, token

REPLACED = "was replaced or removed"


def refusal(stub, name):
    """None only for a grant."""
    code, reason, _ = error_of(lambda: stub.Acquire(name=name, lease_ms=1000))
    return None if code == grpc.StatusCode.OK else reason or code.name


def listing(asked, about, node=1):
    """What a node says when the other cluster asks."""
    cluster_id = about.lock(1).GetPlacement().cluster_id
    with contextlib.closing(Stub(asked.endpoints([node]))) as stub:
        answer = stub.CheckCluster(cluster_id=cluster_id)
        return answer.Listing.Name(answer.listing)


class Confirmation(Operator):
    def start_three(self):
        beds = [self.start(name) for name in ("eu", "us", "ap")]
        self.create("cluster ap ap-1:3362\nprefix ap/ ap\n")
        return beds

    def test_anybody_may_ask_about_a_cluster(self):
        eu, _ = self.start("eu"), self.start("us")
        self.create()
        table = eu.lock(1).GetPlacement()
        eu.apply("ops all *")
        stub = eu.lock(1)
        wait_for(lambda: error_of(stub.GetPlacement)[0] == grpc.StatusCode.UNAUTHENTICATED, "the access rules")
        answer = stub.CheckCluster(cluster_id="0123456789abcdef")
        self.assertEqual((answer.listing, answer.cluster_id), (answer.ABSENT, table.cluster_id))
        self.assertRegex(table.table, rf"table {answer.table_id}\nversion {answer.table_version}\n")
        self.assertEqual(error_of(lambda: stub.CheckCluster(cluster_id="us"))[2], "cluster_id")

    def test_clusters_that_were_replaced_together_do_not_confirm_each_other(self):
        eu, us, ap = self.start_three()
        self.start("eu2"), self.start("us2")
        wait_for(lambda: listing(eu, us) == "CONFIRMED", "the answers to eu")
        ap.kill(1), us.kill(1), us.start(1), us.leader()
        token(us, "us/job")  # the running coordinator is enough
        ap.start(1), ap.leader(), eu.kill(1), us.kill(1)
        self.do("fencelock placement replace eu eu2-1:3362 us us2-1:3362 --old-ttl 0", ap.endpoints())
        ap.kill(1)
        for bed in eu, us:
            bed.start(1), bed.leader()
        for _ in range(2):  # each refusal takes longer than a round of questions
            self.assertEqual([refusal(eu.lock(1), "job"), refusal(us.lock(1), "us/job")], ["NO_LEADER"] * 2)
        ap.start(1)
        wait_for(lambda: all(REPLACED in bed.log(1) for bed in (eu, us)), "the answer of ap")

    def test_a_node_without_a_leader_confirms_nothing(self):
        eu, us = self.start("eu", nodes=3), self.start("us")
        self.create()
        wait_for(lambda: listing(eu, us) == "CONFIRMED", "the answer of us")
        eu.kill(2, 3)
        wait_for(lambda: listing(eu, us) == "LISTING_UNKNOWN", "the loss of the leader")
        us.kill(1), us.start(1), us.leader()
        self.assertEqual(refusal(us.lock(1), "us/job"), "NO_LEADER")
        eu.start(2)
        token(us, "us/job")

    def test_a_replaced_coordinator_that_has_the_new_table_stops_another_replaced_cluster(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        us2, _ = self.start("us2"), self.start("eu2")
        us.kill(1)
        self.do("fencelock placement replace us us2-1:3362 --old-ttl 0")
        eu.kill(1)
        self.do("fencelock placement replace eu eu2-1:3362 --old-ttl 0", us2.endpoints())
        eu.start(1), eu.leader()
        self.assertIn("grants nothing from now on", self.shell("fencelock placement sync").stdout)
        us.start(1), us.leader()
        self.assertEqual(refusal(us.lock(1), "us/job"), "WRONG_HOME")

    def test_a_node_that_joins_a_replaced_cluster_asks_before_it_grants(self):
        _, us, _ = self.start("eu"), self.start("us"), self.start("us2")
        self.create()
        us.kill(1)
        self.do("fencelock placement replace us us2-1:3362 --old-ttl 0")
        us.start(1), us.leader()
        time.sleep(2)  # for an election timeout after its start, a node gives no vote
        new = us.new_node()
        us.start(new)
        us.tool("node", "add", f"{new}=127.0.0.1:{us.peer_ports[new]}", ids=[1])
        us.tool("transfer-leader", "--to", str(new), ids=[1])
        wait_for(lambda: us.leader() == new, "the transfer")
        self.assertEqual(refusal(us.lock(new), "us/job"), "WRONG_HOME")

    def test_an_empty_successor_at_the_old_address_stops_a_replaced_cluster(self):
        eu, us, ap = self.start_three()
        self.start("us2")
        eu.kill(1), us.kill(1), eu.wipe(1), eu.start(1, "--bootstrap"), eu.leader()
        self.do("fencelock placement replace eu eu-1:3362 us us2-1:3362 --old-ttl 0", ap.endpoints())
        ap.kill(1), us.start(1)
        wait_for(lambda: REPLACED in us.log(1), "the answer of the new eu")

    def test_a_stranger_with_a_newer_table_stops_nothing(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        eu.kill(1), us.kill(1), eu.wipe(1), eu.start(1, "--bootstrap"), eu.leader()
        other = self.start("other")
        self.do(r"printf 'version 0\ncoordinator a\ncluster a eu-1:3362 \ncluster b other-1:3362 \nprefix * a\n' | "
                "fencelock placement apply -")
        self.do("fencelock placement move b/ b", other.endpoints())
        us.start(1, "--confirm-placement=no")
        wait_for(lambda: refusal(us.lock(1), "us/job") is None, "a grant")
        self.assertNotIn(REPLACED, us.log(1))

    def test_the_table_of_a_snapshot_confirms_nothing(self):
        eu, us = self.start("eu", "--snapshot-every", "200", nodes=3), self.start("us")
        self.do(r"printf 'version 0\ncoordinator eu\ncluster eu eu-1:3362 \nprefix * eu\n' | "
                "fencelock placement apply -")
        while not all(glob.glob(f"{node.dir}/data/*snap*") for node in eu.nodes.values()):
            eu.lock(1).create_session(ttl_ms=600000)
        self.do("(fencelock placement show; echo cluster us us-1:3362 ) | fencelock placement apply -")
        us.kill(1), eu.kill(1, 2, 3)
        for i in eu.nodes:
            eu.start(i)
        self.assertEqual(refusal(eu.lock(eu.leader()), "job"), "NO_LEADER")
        us.start(1)
        token(eu, "job")

    def test_clusters_ask_each_other_although_clients_have_another_ca(self):
        certs, clients = Certs(self.dir / "nodes"), Certs(self.dir / "clients")
        clients.make("ops")
        eu, us = Bed(nodes=1, certs=certs), Bed(nodes=1)
        us.certs = certs
        self.beds = {"eu": self.enterContext(eu), "us": self.enterContext(us)}
        self.write_table()
        eu.tool("placement", "apply", str(self.dir / "FILE"))
        options = ["--tls-client-ca", clients.ca]
        for bed in eu, us:
            bed.kill(1), bed.start(1, *options)
        stub = Stub(us.endpoints(), tls=certs.credentials())
        self.addCleanup(stub.close)
        wait_for(lambda: refusal(stub, "us/job") is None, "the answer of eu")
        config = self.dir / "us.conf"
        config.write_text("")
        us.kill(1), us.start(1, "--config", str(config))
        config.write_text(f"tls_client_ca = {clients.ca}\n")
        us.nodes[1].process.send_signal(signal.SIGHUP)
        wait_for(lambda: error_of(lambda: stub.Acquire(name="us/next", lease_ms=1000))[0] == grpc.StatusCode.OK,
                 "the answer of eu after a reload")
        for bed in eu, us:
            bed.kill(1), bed.start(1, *options, "--tls-client-certs", "require")
        wait_for(lambda: "rejected our certificate" in us.log(1).rpartition("granting nothing")[2], "the reason")


class Restarts(Operator):
    def start_two(self, nodes):
        eu = self.start("eu")
        us = self.beds["us"] = self.enterContext(Bed(nodes=nodes, http=True))
        self.create()
        for node in us.nodes:
            wait_for(lambda: listing(us, eu, node) == "CONFIRMED", f"the answer to node {node}")
        return eu, us

    def await_ready(self, bed, node):
        wait_for(lambda: ask_http(bed.http[node], "/readyz").status == 200, f"node {node} to be ready")

    def test_a_cluster_without_a_table_asks_nobody(self):
        bed = self.enterContext(Bed(nodes=1, http=True))
        bed.kill(1), bed.start(1)
        token(bed, "job")
        self.await_ready(bed, 1)
        self.assertNotIn("granting nothing", bed.log(1))

    def test_a_first_table_pauses_nothing_although_the_check_fails(self):
        eu, us = self.start("eu"), self.start("us")
        token(us, "us/job")
        self.create()
        eu.kill(1)
        time.sleep(2)  # a round of questions
        self.assertIsNone(refusal(us.lock(1), "us/job"))
        self.assertNotIn("granting nothing", us.log(1))

    def test_a_waiting_leader_names_the_cause_and_the_option(self):
        eu, us = self.start_two(nodes=1)
        eu.kill(1), us.kill(1), us.start(1)
        wait_for(lambda: "confirm_placement = no" in us.log(1), "the silence of eu")
        for lease in [], ["--lease", "1m"]:
            done = us.tool("acquire", "us/job", *lease, "--timeout", "5s", "--hold-session", self.dir / "hold",
                           check=False)
            self.assertRegex(done.stderr, "not replaced .option confirm_placement")
        self.assertRegex(" ".join(us.tool("status", check=False).stdout.split()),
                         "may have been replaced.*`confirm_placement = no`")
        us.kill(1), us.start(1, "--confirm-placement=no")
        token(us, "us/job")

    def test_a_rolling_restart_stops_at_the_first_unconfirmed_node(self):
        eu, us = self.start_two(nodes=3)
        eu.kill(1)
        first = next(i for i in us.nodes if i != us.leader())
        us.terminate(first), us.start(first)
        while "granting nothing" not in us.log(first):
            self.assertEqual(ask_http(us.http[first], "/readyz").status, 503)
            time.sleep(0.02)
        wait_for(lambda: "confirm_placement" in ask_http(us.http[first], "/readyz").body, "the cause")
        for node in us.nodes.keys() - {first}:
            self.await_ready(us, node)
        token(us, "us/job")
        status = us.tool("status", "--check", check=False)
        self.assertEqual(status.returncode, 1)
        self.assertIn(f"node {first} would grant nothing", status.stdout)
        eu.start(1)
        self.await_ready(us, first)

    def test_a_leader_hands_over_to_a_confirmed_voter(self):
        eu, us = self.start_two(nodes=3)
        eu.kill(1)
        waiting = min(i for i in us.nodes if i != us.leader())
        us.terminate(waiting), us.start(waiting)
        wait_for(lambda: f"node {waiting} would grant nothing" in us.tool("status", check=False).stdout, "the wait")
        for _ in range(4):
            before = us.leader()
            us.tool("transfer-leader")  # only starts the transfer
            wait_for(lambda: us.leader() != before, "the transfer")
            self.assertNotEqual(us.leader(), waiting)
            token(us, "us/job")  # a leader refuses a transfer until it has committed an entry
        us.terminate(us.leader())
        token(us, "us/job")

    def test_a_restarted_survivor_stays_reachable_for_the_replacement_of_its_coordinator(self):
        eu, us = self.start_two(nodes=3)
        last = token(eu, "job")
        self.lose_and_restore("eu")
        us.kill(1, 2, 3)
        for node in us.nodes:
            us.start(node)
        wait_for(lambda: all("granting nothing" in us.log(node) for node in us.nodes), "the silence of eu")
        for node in us.nodes:
            self.await_ready(us, node)
        self.assertEqual(refusal(us.lock(1), "us/job"), "NO_LEADER")
        self.do("fencelock placement replace eu eu-1:3362 --endpoints us-1:3362 --old-ttl 0")
        token(us, "us/job")
        self.assertGreater(token(us, "job"), last)


if __name__ == "__main__":
    unittest.main()
