"""`fencelock node` when the cluster has already done what a request asks for, as after a lost answer."""
import contextlib
import unittest
from concurrent.futures import ThreadPoolExecutor

import grpc

from rig import PATIENCE, Bed, wait_for


class Repeater(grpc.GenericRpcHandler):
    """Forwards calls to a node, but repeats each order until the node refuses it, and answers with that refusal."""

    def __init__(self, channel):
        self.channel = channel
        self.refused = []

    def service(self, details):
        name = details.method.rpartition("/")[2]
        forward = self.channel.unary_unary(details.method)

        def answer(request, context):
            if name not in ("AddNode", "RemoveNode"):
                return forward(request, timeout=PATIENCE)

            def refusal():
                call = forward.future(request, timeout=PATIENCE)
                return call if call.code() == grpc.StatusCode.INVALID_ARGUMENT else None
            call = wait_for(refusal, f"a refusal of {name}")
            self.refused.append(name)
            context.set_trailing_metadata(call.trailing_metadata())
            context.abort(call.code(), call.details())

        return grpc.unary_unary_rpc_method_handler(answer)


@contextlib.contextmanager
def repeater_for(endpoint):
    with grpc.insecure_channel(endpoint) as channel:
        repeater = Repeater(channel)
        server = grpc.server(ThreadPoolExecutor(4), [repeater])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            yield f"127.0.0.1:{port}", repeater.refused
        finally:
            server.stop(None)


class OvertakenOrders(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=4))
        self.endpoint, self.refused = self.enterContext(repeater_for(self.bed.endpoints([self.bed.leader()])))

    def test_a_removal_that_is_already_done_is_no_failure(self):
        follower = next(i for i in self.bed.nodes if i != self.bed.leader())
        done = self.bed.tool("node", "remove", follower, "--endpoints", self.endpoint)
        self.assertIn("removed", done.stdout)
        self.assertEqual(self.refused, ["RemoveNode"])

    def test_the_same_refusal_twice_is_final(self):
        taken = f"9=127.0.0.1:{self.bed.peer_ports[1]}"
        done = self.bed.tool("node", "add", taken, "--endpoints", self.endpoint, code=64)
        self.assertIn("another member has this address", done.stderr)
        self.assertEqual(self.refused, ["AddNode", "AddNode"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
