"""The other servers of a lost zone go dark too: gateways, Redis and a name server. Other locks stay held.

    lost_neighbours.py C_INTERPRETER GO_INTERPRETER [CASE...]

The test runs in a network namespace of its own, and drops the packets to the lost servers' ports."""
import os
import pathlib
import sys
import tempfile
import time
import unittest

from cluster.client.crowd import INTERPRETERS, MINUTE_MS, OUTAGE_S, Crowd, harm_to, new_name, spread
from rig import Bed, Daemon, Redis, Sentinel, Server, environment, free_port, run, wait_for
from rig.netbox import can_part_networks
from rig.redis_deployments import RedisCluster, follow, node_options

HOLDERS = 30
NAME_SERVERS = ["127.0.0.53", "127.0.0.54"]


class Case(unittest.TestCase):
    def setUp(self):
        self.addCleanup(run, "nft", "flush", "ruleset")

    def darken(self, process, packets):
        rules = f"table ip dark {{ chain in {{ type filter hook input priority 0; {packets} drop; }}; }}\n"
        run("nft", "-f", "-", input=rules)
        process.stop()

    def darken_follower(self, bed):
        node = bed.leader() % len(bed.nodes) + 1
        self.darken(bed.nodes[node].process, f"tcp dport {{ {bed.grpc_ports[node]}, {bed.peer_ports[node]} }}")

    def crowd(self, library, **settings):
        return self.enterContext(Crowd(library, environment(**settings)))


class GatewaysAndNames(Case):
    """Five separate gateways have a name each, and share the name locks.test."""

    def setUp(self):
        super().setUp()
        self.bed, self.port = self.enterContext(Bed(nodes=3)), free_port()
        hosts = [f"127.0.1.{i}" for i in range(1, 6)]
        self.gateways = {host: self.enterContext(Daemon("--gateway", "--listen", f"{host}:{self.port}",
                                                        *self.bed.cluster_options()).await_ready()) for host in hosts}
        records = [f"--host-record=gateway{host[-1]}.test,locks.test,{host}" for host in hosts]
        self.name_servers = [self.enterContext(Server(
            "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/test/",
            "--bind-interfaces", f"--listen-address={address}", *records)).await_log("started")
            for address in NAME_SERVERS]
        self.resolv_conf = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "resolv.conf")
        self.resolv_conf.write_text("".join(f"nameserver {address}\n" for address in NAME_SERVERS))
        run("mount", "--bind", self.resolv_conf, "/etc/resolv.conf")
        self.addCleanup(run, "umount", "/etc/resolv.conf")
        self.each_name = ",".join(f"gateway{host[-1]}.test:{self.port}" for host in hosts)

    def lose_zone(self):
        self.darken_follower(self.bed)
        self.darken(self.name_servers[0], f"ip daddr {NAME_SERVERS[0]}")
        for host in list(self.gateways)[:2]:
            self.darken(self.gateways[host], f"ip daddr {host}")

    def test_clients_of_a_name_with_several_addresses_notice_nothing(self):
        crowds = {library: self.crowd(library, ENDPOINTS=f"locks.test:{self.port}") for library in INTERPRETERS}
        for crowd in crowds.values():
            crowd.hold(HOLDERS)
            crowd.call(5)
        self.lose_zone()
        time.sleep(OUTAGE_S)
        self.assertEqual(harm_to(crowds), {})

    def test_a_process_reaches_a_name_that_it_has_never_dialled(self):
        crowds = {(library, i): self.crowd(library, ENDPOINTS=self.each_name)
                  for library in INTERPRETERS for i in range(15)}
        for crowd in crowds.values():
            crowd.begin(crowd.guard, crowd.client()("acquire", name=new_name(), wait=MINUTE_MS).ok())
        self.lose_zone()
        time.sleep(OUTAGE_S)
        self.assertEqual(harm_to(crowds), {})

    def test_a_new_process_needs_a_short_timeout_in_resolv_conf(self):
        def first_locks():
            return [self.crowd(library, ENDPOINTS=self.each_name).client()("acquire", name=new_name(), wait=0)
                    for library in INTERPRETERS]

        self.lose_zone()
        for lock in first_locks():
            lock.fails("Unavailable", "DNS")
        self.resolv_conf.write_text(self.resolv_conf.read_text() + "options timeout:1\n")
        for lock in first_locks():
            lock.ok()


class FastLocks(Case):
    """Each client holds a strict lock and a fast lock. A node is lost together with the Redis servers."""

    def lose_servers(self, options, primary, *others):
        bed = self.enterContext(Bed(nodes=3, options=options))
        crowds = {"direct": self.crowd("C", ENDPOINTS=bed.endpoints()),
                  "C": self.crowd("C", ENDPOINTS=bed.endpoints(), REDIS="gateway"),
                  "Go": self.crowd("Go", ENDPOINTS=bed.endpoints())}
        elsewhere = []
        for _ in spread(HOLDERS):
            for crowd in crowds.values():
                client, name = crowd.client(), new_name()
                crowd.begin(crowd.guard, client("acquire", name=new_name(), wait=MINUTE_MS).ok(), "strict lock")
                lock = client("acquire", name=name, wait=MINUTE_MS, fast=1).ok()
                depends = bool(primary("KEYS", f"*:lock:{name}"))
                crowd.begin(crowd.guard, lock, "dependent lock" if depends else "fast lock")
                elsewhere += [] if depends else [lock]
        self.darken_follower(bed)
        for server in primary, *others:
            self.darken(server.process, f"tcp dport {server.port}")
        time.sleep(OUTAGE_S)
        harms = harm_to(crowds)
        print(f"harm to {HOLDERS} clients of each kind: {harms}")
        self.assertEqual([kind for harm in harms.values() for kind in harm if not kind.startswith("dependent")], [])
        for crowd, lock in zip(crowds.values(), elsewhere):
            lock("release").ok()
            crowd.client()("acquire", name=lock.result["name"], wait=0, fast=1).ok()

    def test_the_first_sentinel_is_lost_with_one_of_its_primaries(self):
        primary, other = self.enterContext(Redis()), self.enterContext(Redis())
        follow(self.enterContext(Redis(replicaof=primary.address.split(":"))))
        sentinels = [self.enterContext(Sentinel(primary)) for _ in range(3)]
        for sentinel in sentinels:
            sentinel("SENTINEL", "SET", "shard", "down-after-milliseconds", 2000, "quorum", 2)
            sentinel("SENTINEL", "MONITOR", "other", "127.0.0.1", other.port, 2)
        wait_for(lambda: all(len(each("SENTINEL", "SENTINELS", "shard")) == 2 for each in sentinels),
                 "the Sentinels to meet")
        addresses = ",".join(sentinel.address for sentinel in sentinels)
        self.lose_servers(node_options("shard,other", sentinels=addresses), primary, sentinels[0])

    def test_the_first_seed_of_a_redis_cluster_is_lost(self):
        cluster = self.enterContext(RedisCluster(has_replicas=True, node_timeout_ms=15000))  # the default of Redis
        for node in cluster.nodes:
            node("CONFIG", "SET", "cluster-require-full-coverage", "no")
        self.lose_servers(node_options(cluster.addresses), cluster.primaries[0])


if __name__ == "__main__":
    if "IS_IN_NAMESPACE" not in os.environ:
        if not can_part_networks():
            sys.exit(77)
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   os.environ | {"IS_IN_NAMESPACE": "1"})
    run("ip", "link", "set", "lo", "up")
    unittest.main(argv=[sys.argv[0], "-v", *sys.argv[3:]], warnings="ignore")
