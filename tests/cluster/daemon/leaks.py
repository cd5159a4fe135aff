"""Memory, descriptors, threads and files of nodes and gateways do not grow, however their clients come and go."""
import contextlib
import gzip
import os
import pathlib
import signal
import socket
import ssl
import struct
import tempfile
import unittest

import grpc

from rig import PATIENCE, Bed, Certs, Redis, ask_http, free_address, run, wait_for
from rig.access import secret_line
from rig.calls import Stub, error_of
from rig.streams import Stream
from rig.usage import Meter, assert_no_growth

LONG_MS = 600000
GATEWAY = "gateway"
# About ten blocks, mostly of libc, live as long as the process.
BLOCKS_AT_EXIT_MAX = 18


class MeteredBed(Bed):
    def meter(self, host):
        return Meter(f"{self.dir}/blocks-{host}")

    def host_command(self, host, command):
        return self.meter(host).command + command if host in self.nodes else command

    def usage(self, i):
        """A node's log and history grow on purpose, so its memory is only judged at its exit."""
        return self.meter(i).usage(self.nodes[i].process.pid)._replace(blocks=0)

    def assert_clean_exit(self, host, daemon):
        daemon.terminate()
        assert daemon.wait(PATIENCE) == 0, daemon.log()[-2000:]
        blocks = self.meter(host).blocks()
        assert blocks <= BLOCKS_AT_EXIT_MAX, f"{host} never freed {blocks} blocks"


def connect(address):
    return socket.create_connection(address.rsplit(":", 1), PATIENCE)


def reset_at_close(link):
    link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def await_end(link):
    with contextlib.suppress(OSError):
        link.shutdown(socket.SHUT_WR)
    with contextlib.suppress(ConnectionError):
        while link.recv(65536):
            pass


DOCUMENT = ["tester all *", secret_line("tester")]


class Served(unittest.TestCase):
    """A node behind a standalone gateway, with TLS, access rules and Redis."""

    @classmethod
    def setUpClass(cls):
        cls.dir = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.redis, cls.certs = cls.enterClassContext(Redis()), Certs(str(cls.dir))
        cls.secret = "tester"
        options = ["--redis", cls.redis.address, "--audit-log", cls.dir / "audit", "--log-level=debug"]
        cls.bed = cls.enterClassContext(MeteredBed(1, certs=cls.certs, http=True, access=DOCUMENT, options=[
            *options, "--disk-reserve=4MiB", "--bootstrap-wait=0", "--gateway-name", GATEWAY, "--metrics-prefix=L"]))
        cert, key = cls.certs.make(GATEWAY, hosts=["127.0.0.1"])
        cls.gateway = cls.enterClassContext(cls.bed.gateway(
            *options, "--tls-cert", cert, "--tls-key", key, "--tls-ca", cls.certs.ca, "--http-listen", free_address(),
            through=cls.bed.meter(GATEWAY).command))
        cls.daemons = {GATEWAY: cls.gateway, 1: cls.bed.nodes[1].process}
        cls.lock = cls.bed.stubs[GATEWAY] = Stub(cls.gateway.grpc, tls=cls.certs.credentials("tester"))
        cls.tls = ssl.create_default_context(cafile=cls.certs.ca)
        cls.bed.fast_tier(GATEWAY)
        cls.session = cls.lock.create_session()
        cls.lock.Acquire(session_id=cls.session, name="held")
        cls.await_redis()
        cls.lock.Acquire(session_id=cls.session, name="held", tier="FAST")

    @classmethod
    def tearDownClass(cls):
        for host, daemon in cls.daemons.items():
            cls.bed.assert_clean_exit(host, daemon)

    @classmethod
    def await_redis(cls):
        for lock in map(cls.bed.lock, cls.daemons):
            wait_for(lambda: error_of(lambda: lock.Describe(name="L", tier="FAST"))[0].name == "OK", "Redis")

    def measure(self):
        return [self.bed.meter(GATEWAY).usage(self.gateway.pid), self.bed.usage(1)]

    def repeat(self, cycle, cycles=12):
        assert_no_growth(cycle, self.measure, cycles)

    def await_waiters(self, n):
        wait_for(lambda: self.lock.Describe(name="held").waiter_count == n, f"{n} waiters")

    def https(self, daemon):
        return self.tls.wrap_socket(connect(daemon.http), server_hostname="127.0.0.1")

    def request(self, path, body=b"", headers=""):
        return (f"{'POST' if body else 'GET'} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n"
                f"Authorization: Bearer {self.secret}\r\nContent-Type: application/json\r\n"
                f"{headers}\r\n").encode() + body

    def test_connections_that_end_early(self):
        def cycle():
            for address in self.gateway.grpc, self.gateway.http, self.bed.peer(1):
                with connect(address) as link:
                    reset_at_close(link)
                for data in b"", b"\x16\x03\x01\x02\x00half", b"GET / HTTP/1.1\r\n\r\n":
                    with connect(address) as link:
                        link.sendall(data)
                        await_end(link)
        self.repeat(cycle)

    def test_connections_that_end_after_the_handshake(self):
        tls = ssl.create_default_context(cafile=self.certs.ca)
        tls.load_cert_chain(self.certs.path(GATEWAY, ".crt"), self.certs.path(GATEWAY, ".key"))

        def cycle():
            for address in self.gateway.grpc, self.gateway.http, self.bed.peer(1):
                with tls.wrap_socket(connect(address), server_hostname="127.0.0.1") as link:
                    link.sendall(b"PRI * HT")
                    await_end(link)
        self.repeat(cycle)

    def test_grpc_clients_with_and_without_rights(self):
        def cycle():
            for secret in self.secret, "wrong", None:
                with contextlib.closing(Stub(self.gateway.grpc, secret, self.certs.credentials())) as stub:
                    for call in lambda: stub.Describe(name="L"), lambda: next(stub.watch(name="L")):
                        self.assertEqual(error_of(call)[0].name == "OK", secret == self.secret)
        self.repeat(cycle)

    def test_queries(self):
        def cycle():
            for lock in map(self.bed.lock, self.daemons):
                for call in ("ListSessions", "ListWaits", "ListHolds", "ListLosses", "ListBusyClients", "GetFastTier",
                             "GetFeatures"):
                    getattr(lock, call)()
                for tier in "STRICT", "FAST":
                    lock.Describe(name="held", tier=tier)
                    lock.List(tier=tier)
                lock.Describe(name="free")
                lock.GetPlacement()
                lock.History(name="held")
                lock.Status(all_nodes=True)
        self.repeat(cycle)

    def test_refused_calls(self):
        describe = self.lock.channel.unary_unary("/fencelock.v1.LockService/Describe")

        def cycle():
            for call in (self.lock.Acquire, self.lock.Release, self.lock.KeepAlive, self.lock.ExtendLease,
                         self.lock.AddNode, self.lock.ReadBackup, lambda: next(self.lock.watch()),
                         lambda: self.lock.SetPlacement(table="nonsense"), lambda: self.lock.TransferLeader(node_id=9),
                         lambda: describe(b"\xff"), lambda: describe(bytes(70000)),
                         lambda: describe(bytes(70000), compression=grpc.Compression.Gzip),
                         lambda: describe(bytes(1000), compression=grpc.Compression.Gzip),
                         lambda: self.lock.channel.unary_unary("/no/Method")(b"")):
                self.assertRaises(grpc.RpcError, call)
        self.repeat(cycle)

    def test_locks_and_leases(self):
        def cycle():
            lock, session = self.lock, self.lock.create_session()
            lock.KeepAlive(session_id=session)
            lock.Release(session_id=session, name="L", token=lock.Acquire(session_id=session, name="L").token)
            lock.ForceRelease(name="L", token=lock.Acquire(session_id=session, name="L").token, reason="test")
            lease = lock.Acquire(name="L", lease_ms=LONG_MS).lease_id
            lock.ExtendLease(name="L", lease_id=lease, lease_ms=LONG_MS)
            lock.ReleaseLease(name="L", lease_id=lease)
            token = lock.Acquire(session_id=session, name="F", tier="FAST").fast_token
            lock.Release(session_id=session, name="F", fast_token=token)
            for tier in "STRICT", "FAST":
                self.assertFalse(lock.Acquire(session_id=session, name="held", tier=tier, wait_ms=1).granted)
            lock.CloseSession(session_id=session)
        self.repeat(cycle)

    def test_streams_that_are_left_resumed_and_ended(self):
        def cycle():
            first = Stream(self.bed, GATEWAY, LONG_MS)
            for i, tier in enumerate(("STRICT", "FAST")):
                first.acquire("held", 1 + 2 * i, tier, wait_ms=LONG_MS)
                first.acquire("streamed", 2 + 2 * i, tier, wait_ms=LONG_MS)
                first.hear("acquired")
            first.leave()
            second = Stream(self.bed, GATEWAY, LONG_MS, resume=first.id)
            self.lock.CloseSession(session_id=first.id)
            self.assertTrue(second.has_left.wait(PATIENCE))
        self.repeat(cycle)

    def test_cancelled_waits_and_watches(self):
        session = self.lock.create_session()
        health = self.lock.channel.unary_stream("/grpc.health.v1.Health/Watch")

        def cycle():
            waits = [self.lock.future("Acquire", 900, session_id=session, name="held", tier=tier, wait_ms=LONG_MS)
                     for tier in ("FAST", "STRICT")]
            for watch in self.lock.watch(name="held"), self.lock.watch(name="h", is_prefix=True), health(b""):
                next(watch)
                watch.cancel()
            self.await_waiters(1)
            for wait in waits:
                wait.cancel()
            self.await_waiters(0)
        self.repeat(cycle)

    def test_pipelined_http_requests(self):
        describe = "/v1/LockService/Describe"
        requests = [*map(self.request, ("/", "/missing", "/healthz", "/readyz", "/metrics", "/v1/Monitor",
                                        describe + "?name=held", describe + "?name=L&wrong=1", "/v1/LockService/Watch",
                                        "/v1/AdminService/Status?all_nodes=true")),
                    *(self.request(describe, body) for body in (b'{"name": "L"}', b'{"name": 1}', b"{", b"[]")),
                    self.request(describe, gzip.compress(b'{"name": "L"}'), "Content-Encoding: gzip\r\n"),
                    self.request("/healthz", headers="Connection: close\r\n")]

        def cycle():
            for daemon in self.daemons.values():
                with self.https(daemon) as link, link.makefile("rb") as answers:
                    link.sendall(b"".join(requests))
                    self.assertEqual(answers.read().count(b"\r\nDate: "), len(requests))
        self.repeat(cycle)

    def test_http_clients_that_leave(self):
        wait = f'{{"session_id": "{self.lock.create_session()}", "name": "held", "wait_ms": {LONG_MS}}}'.encode()

        def cycle():
            with self.https(self.gateway) as waiter, self.https(self.gateway) as watcher:
                waiter.sendall(self.request("/v1/LockService/Acquire", wait) + self.request("/"))
                watcher.sendall(self.request("/v1/LockService/Watch?name=held"))
                self.assertIn(b" 200 ", watcher.recv(100))
                self.await_waiters(1)
                reset_at_close(watcher)
            for data in self.request("/metrics"), self.request("/v1/LockService/Acquire", wait)[:-1]:
                with self.https(self.daemons[1]) as link:
                    link.sendall(data)
            self.assertEqual(ask_http(self.gateway.http, "/metrics", tls=self.tls).status, 401)
            self.await_waiters(0)
        self.repeat(cycle)

    def test_lost_connections_to_redis(self):
        def cycle():
            self.redis("CLIENT", "KILL", "TYPE", "normal")
            self.redis("CLIENT", "KILL", "TYPE", "pubsub")
            self.await_redis()
        self.repeat(cycle, 6)

    def test_backups(self):
        self.repeat(lambda: self.bed.tool("backup", self.dir / os.urandom(8).hex()), 8)

    def test_reloads(self):
        def cycle():
            secret = os.urandom(8).hex()
            self.bed.apply(*DOCUMENT, secret_line("tester", secret))
            self.certs.make(GATEWAY, hosts=["127.0.0.1"], renew=True)
            for daemon in self.daemons.values():
                daemon.send_signal(signal.SIGHUP)
                wait_for(lambda: ask_http(daemon.http, "/v1/LockService/List", tls=self.tls,
                                          headers={"Authorization": f"Bearer {secret}"}).status == 200, "the reload")
        # Old certificates live as long as their connections, so memory is only judged at the exit.
        assert_no_growth(cycle, lambda: [usage._replace(blocks=0) for usage in self.measure()], 3)


class Replicated(unittest.TestCase):
    def test_restarts_of_a_peer(self):
        bed = self.enterContext(MeteredBed(3, options=["--disk-reserve=4MiB"]))

        def cycle():
            with bed.gateway() as gateway:
                bed.tool("run", "L", "--endpoints", gateway.grpc, "--timeout=60s", "--ttl=60s", "--", "true")
            error_of(lambda: bed.lock(1).TransferLeader(node_id=3))
            bed.assert_clean_exit(3, bed.nodes[3].process)
            bed.start(3)
            bed.converged()
        assert_no_growth(cycle, lambda: [bed.usage(1), bed.usage(2)], 5)
        for i, node in bed.nodes.items():
            bed.assert_clean_exit(i, node.process)

    def test_snapshots(self):
        bed = self.enterContext(MeteredBed(1, options=["--disk-reserve=4MiB", "--bootstrap-wait=0",
                                                       "--snapshot-every=16"]))

        def cycle():
            taken = bed.log(1).count("took a snapshot")
            wait_for(lambda: bed.lock(1).create_session() and bed.log(1).count("took a snapshot") > taken, "a snapshot")
        assert_no_growth(cycle, lambda: [bed.usage(1)], 16)
        wait_for(lambda: len(list(pathlib.Path(bed.nodes[1].dir).glob("data/snapshot*"))) == 2, "only two snapshots")
        pid = bed.nodes[1].process.pid
        wait_for(lambda: run("pgrep", "--parent", pid, code=None).returncode == 1, "the end of all children")
        bed.assert_clean_exit(1, bed.nodes[1].process)


if __name__ == "__main__":
    unittest.main(verbosity=2)
