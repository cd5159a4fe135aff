"""A removed node gets nothing from its former cluster, and sends its clients away when it is told."""
import json
import socket
import subprocess
import tempfile
import unittest

from cluster.daemon.hand_over import await_goaway
from cluster.security.connection_limits import PREFACE, call, outcome
from rig import PATIENCE, Bed, Certs, Proxy, ask_http, is_listening, wait_for
from rig.calls import Stub, error_of


def members(bed):
    return [member["node_id"] for member in json.loads(bed.tool("node", "ls", "--json", ids=[1]).stdout)["members"]]


def await_service(stub):
    wait_for(lambda: error_of(stub.create_session)[0].name == "OK", "a session")


def await_line(bed, ids, line):
    """Each of these nodes logs one line with all these parts."""
    for i in ids:
        try:
            wait_for(lambda: any(all(words in found for words in line) for found in bed.log(i).splitlines()),
                     f"node {i} to log {line}")
        except AssertionError as error:
            error.add_note("".join(f"\n--- node {node}\n{bed.log(node)[-3000:]}" for node in bed.nodes))
            raise


class Plain(unittest.TestCase):
    def certs(self):
        return None

    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=4, certs=self.certs()))
        self.bed.converged()
        wait_for(self.has_node_4_stored_the_members, "the log of node 4")

    def has_node_4_stored_the_members(self):
        """A node applies committed entries before it has stored them. If it is killed then, it returns empty, and
        cannot learn of its removal, because it looks like a node that is about to be added."""
        return any(member.node_id == 4 and member.match_index > 0 for node in self.bed.lock(1).statuses()
                   if node.role == "leader" for member in node.members)

    def await_links_of_node_4(self):
        wait_for(lambda: len(self.bed.statuses(4)) == 4, "node 4 to reach all nodes")

    def test_a_removed_node_is_told(self):
        self.bed.tool("node", "remove", "4", ids=[1])
        await_line(self.bed, [4], ("node", "refuses this node: this node was removed from the cluster"))
        wait_for(lambda: not is_listening(self.bed.grpc_ports[4]), "node 4 to close its client port")
        self.assertEqual(self.bed.terminate(4), 0)

    def test_the_members_shut_out_a_node_that_is_not_told(self):
        bed = self.bed
        self.await_links_of_node_4()
        bed.stop(4)
        bed.tool("node", "remove", "4", ids=[1])
        await_line(bed, (1, 2, 3), ("closed the connection of the gateway of node 4",))
        bed.kill(4)
        bed.start(4)
        for i in 1, 2, 3:
            await_line(bed, [4], (f"not using node {i}", "it does not count this node as a member"))
        await_line(bed, [4], ("this node was removed from the cluster. Stop it",))
        wait_for(lambda: not is_listening(bed.grpc_ports[4]), "node 4 to close its client port")
        await_service(bed.lock(1))


class Holders(unittest.TestCase):
    def test_a_client_of_a_removed_node_keeps_its_lock(self):
        bed = self.enterContext(Bed(nodes=4))
        proxy = self.enterContext(Proxy(None))  # the second endpoint fails, until the client uses the first
        holder = self.enterContext(bed.start_tool("run", "--endpoints", f"{bed.endpoints([4])},{proxy.endpoint}", "L",
                                                  "--", "sh", "-c", "echo held; read line",
                                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.assertEqual(holder.stdout.readline(), "held\n")
        proxy.target = bed.endpoints([1])
        bed.tool("node", "remove", "4", ids=[1])
        wait_for(proxy.is_in_use, "the client to move")
        self.assertEqual(len(bed.lock(1).Describe(name="L").holders), 1)
        holder.communicate("done\n", PATIENCE)
        self.assertEqual(holder.returncode, 0)

    def test_a_removed_node_tells_its_clients_to_reconnect(self):
        bed = self.enterContext(Bed(nodes=4))
        link = self.enterContext(socket.create_connection(bed.endpoints([4]).split(":"), PATIENCE))
        self.assertEqual(outcome(link, PREFACE + call()), "answered")
        bed.tool("node", "remove", "4", ids=[1])
        await_goaway(link)

    def test_the_log_and_the_http_port_say_why_the_client_port_is_closed(self):
        bed = self.enterContext(Bed(nodes=4, http=True))
        self.assertIn("update each list that names node 4", bed.tool("node", "remove", "4", ids=[1]).stderr)
        await_line(bed, [4], ("was removed", "client port now refuses connections"))
        ready, called = ask_http(bed.http[4], "/readyz"), ask_http(bed.http[4], "/v1/LockService/CreateSession", {})
        for answer in ready, called:
            self.assertEqual(answer.status, 503)
            self.assertIn("this node was removed", str(answer.body))
        self.assertEqual(called.headers["Connection"], "close")
        self.assertEqual(ask_http(bed.http[4], "/healthz").status, 200)


class OnlyEndpoint(unittest.TestCase):
    """The operator runs the command on the machine that leaves."""

    def test_a_node_is_removed_through_itself(self):
        with Bed(nodes=4) as bed:
            bed.tool("node", "remove", "4", ids=[4])
            self.assertEqual(members(bed), [1, 2, 3])

    def test_a_node_is_replaced_through_itself(self):
        with Bed(nodes=3) as bed:
            new = bed.new_node()
            bed.start(new)
            bed.tool("node", "replace", "3", f"{new}={bed.peer(new)}", ids=[3])
            self.assertEqual(members(bed), [1, 2, new])


class OwnNames(Plain):
    def certs(self):
        return Certs(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_gateway_with_the_certificate_of_the_removed_node_is_shut_out(self):
        bed, stubs = self.bed, {}
        for i in 3, 4:
            gateway = self.enterContext(bed.gateway(*bed.certs.node_options(i, bed.nodes)))
            stubs[i] = Stub(gateway.grpc, tls=bed.certs.credentials("tester"))
            self.addCleanup(stubs[i].close)
            wait_for(lambda: sum(not node.error for node in stubs[i].statuses()) == 4, "the gateway to reach all nodes")
        bed.tool("node", "remove", "4", ids=[1])
        await_line(bed, (1, 2, 3), ("closed the connection of a gateway", '(certificate "node-4")', "matches no node"))
        wait_for(lambda: error_of(stubs[4].create_session)[1] == "NO_LEADER", "the end of the gateway's links")
        await_service(stubs[3])


class SharedName(Plain):
    """As in the Helm chart."""

    def certs(self):
        certs = Certs(self.enterContext(tempfile.TemporaryDirectory()))
        certificate, key = certs.make("nodes", hosts=["127.0.0.1"])
        certs.node_options = lambda _, ids: ["--tls-cert", certificate, "--tls-key", key, "--tls-ca", certs.ca,
                                             *(f"--peer-name={i}=nodes" for i in ids)]
        return certs


if __name__ == "__main__":
    unittest.main(verbosity=2)
