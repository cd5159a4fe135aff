"""A node or gateway that stops sends its clients away one after the other (src/net/roster.h)."""
import contextlib
import http.client
import signal
import socket
import unittest

import grpc

from cluster.security.connection_limits import GOAWAY, PREFACE, call, outcome
from rig import PATIENCE, Bed, ask_http, free_address, metrics, wait_for
from rig.calls import Stub
from rig.holders import Holders

MANY = 450  # the last one gets its notice after 13 s
BEGUN, CUT_SHORT = "client connections gradually", "no other node can take over"
SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"


def await_goaway(link):
    with link.makefile("rb") as frames:
        while (start := frames.read(9))[3] != GOAWAY:
            frames.read(int.from_bytes(start[:3]))


class HandOver(unittest.TestCase):
    def ready_cluster(self, nodes=3):
        bed = self.enterContext(Bed(nodes, http=True))
        wait_for(lambda: all(ask_http(port, "/readyz").status == 200 for port in bed.http.values()), "ready nodes")
        bed.await_gossip()
        return bed

    def connect(self, address):
        """Returns when the server has answered."""
        link = self.enterContext(socket.create_connection(address.split(":"), PATIENCE))
        self.assertEqual(outcome(link, PREFACE + call()), "answered")
        return link

    def crowd_at(self, address, size=MANY):
        return [self.connect(address) for _ in range(size)]

    def test_a_leader_steps_down_first_and_serves_its_clients_until_their_turn(self):
        bed = self.ready_cluster()
        leader = bed.leader()
        node = bed.nodes[leader].process
        holders = [self.enterContext(Holders(endpoints, 12, bed.environment())).start().await_locks()
                   for endpoints in (bed.endpoints(), node.grpc)]
        web = self.enterContext(contextlib.closing(http.client.HTTPConnection(node.http, timeout=PATIENCE)))
        web.request("GET", "/readyz")
        web.getresponse().read()
        first, *_, last = self.crowd_at(node.grpc)
        node.terminate()
        await_goaway(first)
        self.assertEqual(ask_http(node.http, "/readyz").status, 503)
        self.assertEqual(outcome(last, call(stream=3), 3), "answered")
        wait_for(lambda: bed.leader(leader % 3 + 1) != leader, "another leader")
        returned = self.connect(node.grpc)
        await_goaway(last)
        self.assertEqual(outcome(returned, call(stream=3), 3), "answered")
        self.assertEqual(web.sock.recv(1), b"")
        self.assertEqual(node.wait(PATIENCE), 0)
        self.assertNotIn(CUT_SHORT, bed.log(leader))
        bed.start(leader)
        self.assertEqual([each.count() for each in holders], [(12, 0), (12, 0)])

    def test_a_gateway_hands_over_until_a_second_signal(self):
        bed = self.enterContext(Bed(nodes=1))
        gateway = self.enterContext(bed.gateway("--http-listen", free_address()))
        wait_for(lambda: ask_http(gateway.http, "/readyz").status == 200, "a leader")
        web = self.enterContext(contextlib.closing(http.client.HTTPConnection(gateway.http, timeout=PATIENCE)))
        web.request("POST", "/v1/LockService/Watch", '{"name": "job"}', {"Content-Type": "application/json"})
        events = web.getresponse()
        first, *_, last = self.crowd_at(gateway.grpc)
        gateway.terminate()
        self.assertIn(b"SHUTTING_DOWN", events.read().splitlines()[-1])
        await_goaway(first)
        self.assertEqual(outcome(last, call(stream=3), 3), "answered")
        gateway.terminate()
        self.assertEqual(gateway.wait(PATIENCE), 128 + signal.SIGTERM)

    def test_a_stopping_voter_fails_each_check_except_the_watch_of_its_clients(self):
        bed = self.ready_cluster()
        leader = bed.leader()
        stopped = leader % 3 + 1
        first, *_ = self.crowd_at(bed.endpoints([stopped]))
        bed.nodes[stopped].process.terminate()
        await_goaway(first)
        with grpc.insecure_channel(bed.endpoints([stopped])) as channel:
            watch = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", PATIENCE)
            wait_for(lambda: next(watch) == SERVING, "the watch to report SERVING")
            self.assertEqual(channel.unary_unary("/grpc.health.v1.Health/Check")(b"", PATIENCE), NOT_SERVING)
        status = bed.tool("status", "--check", ids=[leader], check=False)
        self.assertNotEqual(status.returncode, 0)
        self.assertRegex(status.stdout, rf"(?s)2 of 3 voters.*node {stopped} \S+ is stopping")
        wait_for(lambda: any(member.stopping for member in bed.lock(leader).Status().nodes[0].members), "the gossip")
        bed.kill(stopped)
        bed.start(stopped)
        wait_for(lambda: metrics(bed.http[leader])["fencelock_voters_up"] == 3, "the restarted voter to count")
        wait_for(lambda: bed.tool("status", "--check", check=False).returncode == 0, "a healthy status")

    def test_few_clients_leave_at_once(self):
        bed = self.ready_cluster()
        self.crowd_at(bed.endpoints([1]), 50)
        self.assertEqual(bed.terminate(1), 0)
        self.assertNotIn(BEGUN, bed.log(1))

    def test_the_only_node_does_not_hand_over(self):
        bed = self.enterContext(Bed(nodes=1))
        self.crowd_at(bed.endpoints(), 100)
        self.assertEqual(bed.terminate(1), 0)
        self.assertNotIn(BEGUN, bed.log(1))

    def test_nodes_that_all_stop_do_not_wait_for_each_other(self):
        bed = self.ready_cluster(2)
        for i in bed.nodes:
            self.crowd_at(bed.endpoints([i]))
        for node in bed.nodes.values():
            node.process.terminate()
        for i, node in bed.nodes.items():
            self.assertEqual(node.process.wait(PATIENCE), 0)
            self.assertEqual(BEGUN in bed.log(i), CUT_SHORT in bed.log(i))

    def check_waiter_keeps_its_place(self, n_others):
        bed = self.ready_cluster()
        leader = bed.leader()
        stopped, stub = leader % 3 + 1, bed.lock(leader)
        holder = stub.create_session()
        token = stub.Acquire(session_id=holder, name="job").token

        def queue():
            return [waiter.client for waiter in stub.Describe(name="job").waiters]

        requests = {client: {"session_id": stub.create_session(client=client), "name": "job", "request_id": 1,
                             "wait_ms": 600000} for client in ("early", "late")}
        self.crowd_at(bed.endpoints([stopped]), n_others)
        broken = bed.lock(stopped).future("Acquire", None, **requests["early"])
        wait_for(queue, "the first wait")
        self.addCleanup(stub.future("Acquire", None, **requests["late"]).cancel)
        wait_for(lambda: queue() == ["early", "late"], "the second wait")
        self.assertEqual(bed.terminate(stopped), 0)
        self.assertEqual(BEGUN in bed.log(stopped), n_others > 0)
        self.assertEqual(broken.code(), grpc.StatusCode.UNAVAILABLE)
        stub.Acquire(session_id=holder, name="after")  # a cancel would precede it in the log
        self.assertEqual(queue(), ["early", "late"])
        repeated = stub.future("Acquire", PATIENCE, **requests["early"])
        stub.Release(session_id=holder, name="job", token=token)
        self.assertTrue(repeated.result().granted)

    def test_a_unary_waiter_keeps_its_place_in_a_quick_stop(self):
        self.check_waiter_keeps_its_place(0)

    def test_a_unary_waiter_keeps_its_place_in_a_gradual_stop(self):
        self.check_waiter_keeps_its_place(70)

    def test_a_grant_that_a_stopping_gateway_cannot_send_is_withdrawn(self):
        """Not a node's gateway, which stops at once until its node has heard that another one is ready."""
        bed = self.enterContext(Bed(nodes=1))
        gateway, stub = self.enterContext(bed.gateway()), bed.lock(1)
        through_gateway = Stub(gateway.grpc)
        self.addCleanup(through_gateway.channel.close)
        holder = stub.create_session()
        token = stub.Acquire(session_id=holder, name="job").token
        broken = through_gateway.future("Acquire", None, session_id=stub.create_session(), name="job", request_id=1,
                                        wait_ms=600000)
        wait_for(lambda: stub.Describe(name="job").waiters, "the wait")
        self.crowd_at(gateway.grpc, 150)  # with more, the gateway would outlive the time for a repetition
        gateway.terminate()
        self.assertEqual(broken.code(), grpc.StatusCode.UNAVAILABLE)
        stub.Release(session_id=holder, name="job", token=token)
        self.assertIsNone(gateway.poll(), "the gateway has ended before the grant")
        wait_for(lambda: not stub.Describe(name="job").held, "the withdrawal")


if __name__ == "__main__":
    unittest.main()
