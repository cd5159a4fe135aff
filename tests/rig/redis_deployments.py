"""Redis as teams run it: a Redis Cluster, and Sentinels with passwords and TLS."""
import contextlib
import os
import tempfile

from .certs import Certs
from .ports import free_port
from .redis import Redis
from .waiting import wait_for

SLOTS = 16384


def tls_options(certs):
    """For a server that requires client certificates, which is the default of Redis."""
    return {"tls_port": free_port(), "tls_replication": "yes", "tls_cert_file": certs.path("redis", ".crt"),
            "tls_key_file": certs.path("redis", ".key"), "tls_ca_cert_file": certs.ca}


def follow(replica):
    wait_for(lambda: "master_link_status:up" in replica("INFO", "replication"), "the replica to follow")


def replicate(primary, replica):
    """Waits until the replica has all that the primary has now."""
    offset = int(primary.info("master_repl_offset"))
    wait_for(lambda: int(replica.info("slave_repl_offset")) >= offset, "replication")


class RedisCluster(contextlib.ExitStack):
    def __init__(self, primaries=3, has_replicas=False, node_timeout_ms=60000, kind=Redis):
        super().__init__()
        self.nodes, self.node_timeout_ms, self.kind = [], node_timeout_ms, kind
        try:
            self.primaries = [self.add_node(SLOTS * i // primaries, SLOTS * (i + 1) // primaries - 1)
                              for i in range(primaries)]
            self.replicas = {primary: self.add_node() for primary in self.primaries if has_replicas}
            self.settle()
            for primary, replica in self.replicas.items():
                replica("CLUSTER", "REPLICATE", primary.id)
            for replica in self.replicas.values():
                follow(replica)
            wait_for(lambda: all(node("CLUSTER", "NODES").count("slave") == len(self.replicas) for node in self.nodes),
                     "all nodes to know the replicas")
        except BaseException:
            self.close()
            raise
        self.address = self.primaries[0].address
        self.addresses = ",".join(node.address for node in self.primaries)

    def add_node(self, *slots):
        node = self.enter_context(self.kind(cluster_enabled="yes", cluster_port=free_port(),
                                            cluster_node_timeout=self.node_timeout_ms,
                                            cluster_allow_replica_migration="no", cluster_replica_validity_factor=0))
        node.id = node("CLUSTER", "MYID")
        node("CLUSTER", "SET-CONFIG-EPOCH", len(self.nodes) + 1)
        if slots:
            node("CLUSTER", "ADDSLOTSRANGE", *slots)
        for other in self.nodes:
            node("CLUSTER", "MEET", "127.0.0.1", other.port, other.options["cluster-port"])
        self.nodes.append(node)
        return node

    def settle(self):
        def is_ready(node):
            known = node("CLUSTER", "NODES")
            return "cluster_state:ok" in node("CLUSTER", "INFO") and all(other.id in known for other in self.nodes)
        wait_for(lambda: all(map(is_ready, self.nodes)), "the cluster to form")

    def find(self, name):
        """The primary, the key and the slot of a held lock."""
        return next((node, key, node("CLUSTER", "KEYSLOT", key))
                    for node in self.primaries for key in node("KEYS", "*") if key.endswith("}:lock:" + name))

    def other_than(self, node):
        return self.primaries[self.primaries.index(node) - 1]

    @staticmethod
    def begin_move(slot, source, target):
        target("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        source("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)

    @staticmethod
    def move_key(key, source, target):
        source("MIGRATE", "127.0.0.1", target.port, key, 0, 60000)

    def end_move(self, slot, source, target):
        while keys := source("CLUSTER", "GETKEYSINSLOT", slot, 1):
            self.move_key(keys[0], source, target)
        for node in dict.fromkeys((target, source, *self.primaries)):
            node("CLUSTER", "SETSLOT", slot, "NODE", target.id)

    def move(self, slot, source, target):
        self.begin_move(slot, source, target)
        self.end_move(slot, source, target)


class SecureSentinel(Redis):
    def __init__(self, primary, **tls):
        self.primary = primary
        super().__init__(**tls)
        self("AUTH", "watcher", "sentinel-secret")

    def command(self):
        path = os.path.join(self.dir, "sentinel.conf")
        lines = [f"{name} {value}" for name, value in self.options.items() if name.startswith("tls-")]
        lines += [f"port {self.port}", f"dir {self.dir}", "bind 127.0.0.1", "user default off",
                  "user watcher on >sentinel-secret &* +@all",
                  f"sentinel monitor shard {self.primary.client_address.replace(':', ' ')} 1",
                  "sentinel auth-pass shard server-secret", "sentinel failover-timeout shard 5000"]
        with open(path, "w") as config:
            config.write("\n".join(lines) + "\n")
        return [self.program, path, "--sentinel"]


class Monitored(contextlib.ExitStack):
    """A primary, its replica and a Sentinel. `settings` are those of a client or a node, without "redis_"."""

    def __init__(self):
        super().__init__()
        try:
            self.certs = Certs(os.path.join(self.enter_context(tempfile.TemporaryDirectory()), "certs"))
            self.certs.make("redis", hosts=["127.0.0.1"])
            self.primary = self.add_server()
            self.replica = self.add_server(replicaof=self.primary.client_address.split(":"))
            follow(self.replica)
            self.sentinel = self.enter_context(SecureSentinel(self.primary, **tls_options(self.certs)))
            wait_for(lambda: any("ok" in replica for replica in self.sentinel("SENTINEL", "REPLICAS", "shard")),
                     "the Sentinel to know the replica")
        except BaseException:
            self.close()
            raise
        self.settings = {"sentinels": self.sentinel.client_address, "password": "server-secret",
                         "sentinel_user": "watcher", "sentinel_password": "sentinel-secret", "ca": self.certs.ca,
                         "cert": self.certs.path("redis", ".crt"), "key": self.certs.path("redis", ".key")}

    def add_server(self, **more):
        server = self.enter_context(Redis(requirepass="server-secret", masterauth="server-secret",
                                          **tls_options(self.certs), **more))
        server("AUTH", "server-secret")
        return server

    def kill_primary(self):
        replicate(self.primary, self.replica)
        self.primary.kill()
        self.sentinel("SENTINEL", "SET", "shard", "down-after-milliseconds", 2000)


def node_options(servers, **settings):
    return ["--redis", servers, *(f"--redis-{name.replace('_', '-')}={value}" for name, value in settings.items())]
