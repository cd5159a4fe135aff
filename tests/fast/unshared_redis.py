"""Each host runs its own Redis at one loopback address. Clients that use Redis directly must stop, too.

Each gateway reaches Redis through its own proxy, which stands for its host's loopback address."""
import itertools
import time
import unittest
from unittest import mock

from fast.actor import LOCK, Actor
from releases import released
from rig import Bed, Proxy, Redis, wait_for
from rig.calls import error_of

ASK_INTERVAL_S = 10  # src/client/link/direct.c


class Hosts(unittest.TestCase):
    def setUp(self):
        self.redis, self.other = self.enterContext(Redis()), self.enterContext(Redis())
        self.bed = Bed(nodes=3)
        self.ways = {i: self.enterContext(Proxy(self.redis.address)) for i in self.bed.nodes}
        self.bed.own_options = {i: ["--redis", f"local={way.endpoint}"] for i, way in self.ways.items()}
        self.enterContext(self.bed)
        self.names = (f"name/{number}" for number in itertools.count())

    def direct_clients(self, node):
        """One client gets the server from its gateway, and one from FENCELOCK_REDIS."""
        self.bed.fast_tier(node)
        return [self.enterContext(Actor(servers, ttl_ms=60000, endpoints=self.bed.endpoints([node])))
                for servers in ("", f"local={self.ways[node].endpoint}")]

    def lead(self, node, server):
        self.ways[node].target = server.address
        self.ways[node].disconnect()

    def outcome(self, client):
        """How a new lock is granted, "directly" or "by the gateway", or else the reason of the refusal."""
        name = next(self.names)
        client.tell(f"acquire {name} 0")
        word, *rest = client.hear(name)
        if word == "refused":
            return rest[1]
        value = self.redis("GET", LOCK + name) or self.other("GET", LOCK + name)
        client.release(name)
        return "directly" if any(field.startswith("c_") for field in value.split()) else "by the gateway"

    def await_outcome(self, clients, expected):
        wait_for(lambda: {self.outcome(client) for client in clients} == {expected}, f"the outcome {expected!r}")


class Unshared(Hosts):
    def test_direct_clients_stop_while_the_servers_differ_and_then_resume(self):
        clients = self.direct_clients(1) + self.direct_clients(3)
        self.await_outcome(clients, "directly")
        holder, waiter = self.direct_clients(1)
        holder.acquire("held")
        waiter.tell("acquire held 600000")

        self.lead(3, self.other)
        wait_for(lambda: "same Redis server" in self.bed.tool("status", check=False).stdout, "the leader's verdict")
        self.await_outcome(clients + [waiter], "FAST_TIER_FAILED")
        for client in clients + self.direct_clients(3):
            self.assertIn("different servers at one loopback address", client.refusal("new")[2])
        self.assertEqual((holder.hears("held", "lost"), holder.release("held")), (None, 0))
        self.assertIsNone(waiter.hears("held", patience=2))

        self.lead(3, self.redis)
        self.await_outcome(clients, "directly")
        waiter.hear("held", "granted")


class Released(Hosts):
    def test_clients_of_the_last_release_stop_too(self):
        self.bed.fast_tier(3)
        with mock.patch("fast.actor.ACTOR", f"{released.build(released.last(), 'tests/fast/actor')}/tests/fast/actor"):
            clients = [self.enterContext(Actor("", ttl_ms=60000, endpoints=self.bed.endpoints([3])))]
        self.await_outcome(clients, "directly")
        self.lead(3, self.other)
        wait_for(lambda: "same Redis server" in self.bed.tool("status", check=False).stdout, "the leader's verdict")
        self.await_outcome(clients, "FAST_TIER_FAILED")
        self.lead(3, self.redis)
        wait_for(lambda: self.outcome(clients[0]) in ("directly", "by the gateway"), "a grant")


class Shared(Hosts):
    def test_direct_clients_continue_if_only_their_gateway_has_a_problem(self):
        """Gateway 1 loses Redis, gateway 3 gets a wrong setting, and at last gateway 2 loses its leader."""
        clients = [client for node in self.bed.nodes for client in self.direct_clients(node)]
        self.await_outcome(clients, "directly")

        def assert_all_stay_direct():
            end = time.monotonic() + ASK_INTERVAL_S + 3
            while time.monotonic() < end:
                self.assertEqual({self.outcome(client) for client in clients}, {"directly"})
                time.sleep(0.5)

        self.bed.terminate(3)
        self.bed.own_options[3] = ["--redis", self.other.address]
        self.bed.start(3)
        wait_for(lambda: error_of(self.bed.lock(3).GetFastTier)[1] == "FAST_TIER_FAILED", "gateway 3 to refuse")
        self.ways[1].is_closed = True  # this also cuts off the clients on that host
        self.ways[1].disconnect()
        clients[:2] = [self.enterContext(Actor(f"local={self.redis.address}", endpoints=self.bed.endpoints([1])))]
        assert_all_stay_direct()

        for node in 1, 3:
            self.bed.kill(node)
        assert_all_stay_direct()


if __name__ == "__main__":
    unittest.main(verbosity=2)
