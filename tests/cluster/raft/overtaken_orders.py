"""`fencelock node` when the cluster has already done what a request asks for, as after a lost answer."""
import contextlib
import unittest
from concurrent.futures import ThreadPoolExecutor

import grpc

from rig import PATIENCE, Bed, wait_for


class Repeater(grpc.GenericRpcHandler):
    """Forwards calls to a node, but repeats each order until the node refuses it, and answers only with that refusal.

    It hides the node's features, so the tool orders each step, as it does while a member runs release 0.1.0."""

    def __init__(self, channel):
        self.channel = channel
        self.refused = []

    def service(self, details):
        name = details.method.rpartition("/")[2]
        forward = self.channel.unary_unary(details.method)

        def answer(request, context):
            if name not in ("AddNode", "PromoteNode"):
                return forward(request, timeout=PATIENCE)

            def refusal():
                call = forward.future(request, timeout=PATIENCE)
                return call if call.code() == grpc.StatusCode.INVALID_ARGUMENT else None
            call = wait_for(refusal, f"a refusal of {name}")
            self.refused.append(name)
            context.set_trailing_metadata(call.trailing_metadata())
            context.abort(call.code(), call.details())

        return None if name == "GetFeatures" else grpc.unary_unary_rpc_method_handler(answer)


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
        self.bed = self.enterContext(Bed(nodes=3))
        self.endpoint, self.refused = self.enterContext(repeater_for(self.bed.endpoints([self.bed.leader()])))

    def test_two_steps_that_are_already_done_are_no_failure(self):
        new = self.bed.new_node()
        self.bed.start(new)
        done = self.bed.tool("node", "add", f"{new}=127.0.0.1:{self.bed.peer_ports[new]}", "--endpoints", self.endpoint)
        self.assertIn("is a voter", done.stdout)
        self.assertEqual(self.refused, ["AddNode", "PromoteNode"])

    def test_the_same_refusal_twice_is_final(self):
        taken = f"9=127.0.0.1:{self.bed.peer_ports[1]}"
        done = self.bed.tool("node", "add", taken, "--endpoints", self.endpoint, code=64)
        self.assertIn("another member has this address", done.stderr)
        self.assertEqual(self.refused, ["AddNode", "AddNode"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
