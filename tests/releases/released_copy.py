"""An old copy of the first node runs the last release."""
import collections
import contextlib
import socket
import struct
import unittest

import released
from cluster.raft import old_copies
from rig import Proxy, wait_for

# The start of a greeting (src/net/handshake.c): 14 bytes for the frame's header, the magic number and the version, then
# the role, 20 bytes for the cluster and the group, and the sender.
GREETING = struct.Struct("<14xB20xQ")
SPEAKS_LINK = 2


class PeerProxy(Proxy):
    """Can admit only gateways, and then counts how often each one connects."""

    admits_nodes = True

    def __init__(self, target):
        self.greetings = collections.Counter()
        super().__init__(target)

    def pump(self, pair, source, sink):
        if not self.admits_nodes and source is pair[0]:
            with contextlib.suppress(OSError, struct.error):
                role, sender = GREETING.unpack(source.recv(GREETING.size, socket.MSG_PEEK | socket.MSG_WAITALL))
                if role == SPEAKS_LINK:
                    self.greetings[sender] += 1
                else:
                    sink.shutdown(socket.SHUT_RDWR)
        super().pump(pair, source, sink)


class GatewaysArriveFirst(old_copies.Story):
    """This copy admits the members' gateways, until a member's node connects and stops it. The proxy at the copy's
    recorded address decides that race for the gateways."""

    def setUp(self):
        super().setUp()
        self.proxy = self.enterContext(PeerProxy(f"127.0.0.1:{self.ports[1]}"))

    def peer(self, node):
        return f"1={self.proxy.endpoint}" if node == 1 else super().peer(node)

    def test_the_gateways_of_the_members_do_not_follow_the_copy(self):
        self.begin()
        self.take_image()
        self.grow_and_lose_node_1()
        self.programs[1] = f"{released.build(released.last())}/bin/fencelockd"
        self.outgrow()
        self.meet()
        self.work(2)
        self.tool(2, "acquire", "held", "--lease=1h", "--hold-session", f"{self.dir}/held")
        self.proxy.admits_nodes = False
        self.start_copy()
        self.proxy.greetings.clear()
        self.proxy.disconnect()
        wait_for(lambda: sum(n > 1 for n in list(self.proxy.greetings.values())) == 2,
                 "both gateways to hang up on the copy, and to dial again")
        self.tool(1, "run", "held", "--", "true")  # the control: the copy has its own history
        for node in 2, 3:
            self.tool(node, "run", "held", "--", "true", code=75)
        self.stop(1)
        self.assert_majority_works()


if __name__ == "__main__":
    unittest.main(verbosity=2)
