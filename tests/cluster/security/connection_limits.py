"""Each limit on a connection, with as little input as reaches it. gateway/floods.py tests the limits under load."""
import contextlib
import http.client
import os
import resource
import socket
import ssl
import struct
import unittest
from functools import partial

from cluster.daemon.typed_input import NODE, TLS, Programs
from rig import PATIENCE, TOOL, Daemon, ask_http, free_address, output, wait_for, within
from rig.access import OPEN, secret_line

SMALL = NODE + "disk_reserve = 4M\nhttp_listen = 127.0.0.1:0\n"
DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, CONTINUATION = 0, 1, 3, 4, 6, 7, 9
END_STREAM = ACK = 1
END_HEADERS = 4


def frame(kind, payload=b"", flags=0, stream=0):
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def head(*more, stream=1, flags=END_HEADERS, path="/fencelock.v1.AdminService/Status"):
    fields = [(":method", "POST"), (":scheme", "http"), (":path", path), (":authority", "a"),
              ("content-type", "application/grpc"), ("te", "trailers"), *more]
    block = b"".join(b"\0%c%s%c%s" % (len(name), name.encode(), len(value), value.encode()) for name, value in fields)
    return frame(HEADERS, block, flags, stream)


def call(*more, stream=1):
    return head(*more, stream=stream) + frame(DATA, bytes(5), END_STREAM, stream)


PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS)


def outcome(link, data, stream=1):
    """What becomes of the call: "answered", "refused", or "closed" with its connection. Answers pings meanwhile."""
    result = "refused"
    with contextlib.suppress(ConnectionError, ssl.SSLError), link.makefile("rb") as file:
        link.sendall(data)
        for _ in range(30):  # pings come every two seconds, so the socket never times out
            if not (start := file.read(9)):
                return "closed"
            (kind, flags, number), payload = struct.unpack(">BBI", start[3:]), file.read(int.from_bytes(start[:3]))
            if kind == GOAWAY:
                return "closed"
            if kind == PING and not flags & ACK:
                link.sendall(frame(PING, payload, ACK))
            if kind == DATA:
                result = "answered"
            if number == stream and (kind == RESET or flags & END_STREAM):
                return result
        return "still open"
    return "closed"


class Limits(Programs):
    def connect(self, address):
        return self.enterContext(socket.create_connection(address.split(":"), PATIENCE))

    def test_what_is_too_large_or_too_frequent_is_refused(self):
        endpoint = self.start(SMALL)[1]
        for what, wanted, data in (
                ("a usual call", "answered", call(*[("x", "y")] * 400)),
                ("many headers", "refused", call(*[("x", "y")] * 600)),
                ("many continuations", "closed", head(flags=0) + frame(CONTINUATION, stream=1) * 20 +
                 frame(CONTINUATION, b"", END_HEADERS, 1) + frame(DATA, bytes(5), END_STREAM, 1)),
                ("many settings", "closed", frame(SETTINGS, struct.pack(">HI", 99, 0) * 17) + call()),
                ("many pings", "closed", frame(PING, bytes(8)) * 5 + call()),
                ("many empty frames", "closed",
                 head() + frame(DATA, stream=1) * 150000 + frame(DATA, bytes(5), END_STREAM, 1))):
            with self.subTest(what):
                self.assertEqual(outcome(self.connect(endpoint), PREFACE + data), wanted)

    def test_every_step_of_a_silent_client_has_a_time_limit(self):
        self.call(TOOL, "cert", "node-1", "--host=127.0.0.1")
        peer = free_address()
        plain, secure = self.start(SMALL, peer=peer)[0], self.start(SMALL.replace("= data", "= other") + TLS)[0]
        silent = [self.connect(address) for address in (plain.grpc, peer, secure.grpc, secure.http)]
        self.assertEqual(outcome(self.connect(plain.grpc), PREFACE + head()), "refused")
        for link in silent:
            with contextlib.suppress(ConnectionResetError):
                while link.recv(1000):  # or a TimeoutError
                    pass

    def test_unfinished_greetings_share_32_mib(self):
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        if min(limit, int(output("cat", "/proc/sys/net/core/somaxconn"))) < 4096:
            self.skipTest("this machine allows too few connections")
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
        peer = free_address()
        node = self.start(SMALL, peer=peer)[0]
        node.stop()  # or on a busy machine, the first greetings would time out before the last ones are sent
        for _ in range(3000):
            self.connect(peer).sendall(struct.pack("<I", 16000) + bytes(15000))
        node.cont()
        node.await_log("they use too much memory")

    def test_only_authenticated_connections_are_never_closed_to_make_room(self):
        self.call(TOOL, "cert", "node-1", "--host=127.0.0.1")
        node = self.start(SMALL + TLS, access=[*OPEN, secret_line("ops", "valid"),
                                               secret_line("ops", "expired", -86400)])[0]

        def client(protocol, kind):
            """Returns a function that makes a request, and says whether the connection is still open."""
            context = ssl.create_default_context(cafile=self.dir / "certs/ca.crt")
            context.set_alpn_protocols([protocol])
            if kind == "certificate":
                context.load_cert_chain(self.dir / "certs/node-1.crt", self.dir / "certs/node-1.key")
            headers = {} if kind in ("certificate", "anonymous") else {"authorization": f"Bearer {kind}"}
            address = node.grpc if protocol == "h2" else node.http
            link = self.enterContext(context.wrap_socket(self.connect(address), server_hostname="127.0.0.1"))

            def is_open(stream):
                if protocol == "h2":
                    request = call(*headers.items(), stream=stream)
                    return outcome(link, PREFACE + request if stream == 1 else request, stream) != "closed"
                web = http.client.HTTPConnection(address)
                web.sock = link
                with contextlib.suppress(ConnectionError, ssl.SSLError):
                    web.request("GET", "/v1/Monitor", headers=headers)
                    return bool(web.getresponse().read())
                return False
            self.assertTrue(is_open(1))
            return is_open

        clients = {(protocol, kind): client(protocol, kind) for protocol in ("h2", "http/1.1")
                   for kind in ("certificate", "valid", "anonymous", "unknown", "expired")}
        limit = (len(os.listdir(f"/proc/{node.pid}/fd")) + 10) * 4 // 3  # ten more, and the reserve
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (limit, limit))
        for _ in range(80):  # the node keeps connections with and without a request in separate lists
            self.connect(node.grpc)
        for _ in range(20):
            client("h2", "anonymous")
        # Each on its own thread: Python 3.13 reports a broken TLS connection again at the thread's next TLS read.
        self.assertEqual({who for who, is_open in clients.items() if within(partial(is_open, 3), "an answer")},
                         {who for who in clients if who[1] in ("certificate", "valid")})

    def test_authenticated_clients_are_refused_before_the_descriptors_run_out(self):
        """Each client is a team of its own, so no team has to make room."""
        peer = free_address()
        node = self.start(SMALL, peer=peer, access=[*OPEN, *(secret_line(f"app{i}", f"s{i}") for i in range(400))])[0]
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (200, 200))
        requests = (PREFACE + call(("authorization", f"Bearer s{i}")) for i in range(400))
        first = self.connect(node.grpc)
        self.assertEqual(outcome(first, next(requests)), "answered")
        admitted = []
        while outcome(link := self.connect(node.grpc), next(requests)) == "answered":
            admitted.append(link)
        admitted[0].close()
        wait_for(lambda: len(os.listdir(f"/proc/{node.pid}/fd")) < 150, "a free descriptor")
        # The first of two takes that descriptor, and is closed so that the second can take a reserved one.
        for _ in range(60):
            node.stop()
            pair = [self.connect(node.grpc), self.connect(node.grpc)]
            node.cont()
            for link in reversed(pair):
                outcome(link, next(requests))
        node.await_log("refusing new connections: open connections have used up the file descriptors")
        self.assertLessEqual(len(os.listdir(f"/proc/{node.pid}/fd")), 200 - 35)
        for _ in range(30):  # more than the reserve has for them, so each must end with its answer
            probe = http.client.HTTPConnection(node.http)
            self.addCleanup(probe.close)
            probe.request("GET", "/healthz")
            self.assertEqual(probe.getresponse().status, 200)
        gateway = self.enterContext(Daemon("--gateway", "--listen", free_address(), "--peer", f"1={peer}",
                                           "--http-listen", free_address())).await_ready()
        wait_for(lambda: ask_http(gateway.http, "/readyz").status == 200, "a link to the full node")
        self.assertEqual(outcome(first, call(("authorization", "Bearer s0"), stream=3), 3), "answered")


if __name__ == "__main__":
    unittest.main()
