"""Strangers flood the ports of a leader in every way that TCP and HTTP/2 know; a thousand sessions live on."""
import concurrent.futures
import contextlib
import errno
import os
import resource
import socket
import ssl
import struct
import subprocess
import tempfile
import threading
import time
import unittest

from cluster.daemon.handshake_queues import client_hello
from rig import BUILD, PATIENCE, Bed, Certs, Process, ask_http, metrics, wait_for

LOAD = f"{BUILD}/bench/load/load"
SESSIONS = 1000

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE, CONTINUATION = 0, 1, 2, 3, 4, 6, 8, 9
END_STREAM, END_HEADERS = 1, 4
MEMORY_MAX = 512 * 1024  # kB that a flood may add to the process: the budget (net/budget.h), and what is being freed


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def literal(name, value):
    """A header that is not put into the table (RFC 7541 section 6.2.2); both shorter than 127 bytes."""
    return bytes([0, len(name)]) + name + bytes([len(value)]) + value


def call_headers(path=b"/fencelock.v1.LockService/Describe"):
    return b"".join(literal(*pair) for pair in [(b":method", b"POST"), (b":scheme", b"http"), (b":path", path),
                                                (b":authority", b"x"), (b"content-type", b"application/grpc"),
                                                (b"te", b"trailers")])


def opened(stream, flags=END_HEADERS):
    return frame(HEADERS, flags, stream, call_headers())


def watch(stream):
    """A whole request, whose answer never ends."""
    return (frame(HEADERS, END_HEADERS, stream, call_headers(b"/grpc.health.v1.Health/Watch")) +
            frame(DATA, END_STREAM, stream, b"\0\0\0\0\0"))


def rapid_reset():
    return b"".join(opened(i) + frame(RST_STREAM, 0, i, struct.pack(">I", 8)) for i in range(1, 60001, 2))


def header_bomb():
    """One entry of 3.9 kB in the table, then references to it, fifteen thousand in a block."""
    entry = b"x" * 3900
    length = 3900 - 127
    value = bytes([127, length & 127 | 128, length >> 7]) + entry
    first = frame(HEADERS, END_HEADERS, 1, call_headers() + b"\x40\x01a" + value)
    return first + b"".join(frame(HEADERS, END_HEADERS, i, call_headers() + b"\xbe" * 15000) for i in range(3, 203, 2))


FLOODS = [
    ("rapid reset", rapid_reset()),
    ("header bomb", header_bomb()),
    ("continuations without end", frame(HEADERS, 0, 1, call_headers()) + frame(CONTINUATION, 0, 1, b"") * 10000),
    ("pings", frame(PING, 0, 0, b"12345678") * 100000),
    ("settings", frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 65535)) * 100000),
    ("priorities", frame(PRIORITY, 0, 1, b"\0\0\0\0\1") * 200000),
    ("empty data", opened(1) + frame(DATA, 0, 1) * 200000),
    ("windows", opened(1) + frame(WINDOW_UPDATE, 0, 1, struct.pack(">I", 1)) * 200000),
    ("bytes that are nothing", os.urandom(1 << 20)),
]
SETTINGS_OF_CLIENT = frame(SETTINGS, 0, 0)


def half_sent(n):
    """Calls whose messages of 60 kB lack the last byte."""
    message = b"\0\0\0\xea\x60" + b"x" * 59999
    pieces = [message[i:i + 16384] for i in range(0, len(message), 16384)]
    return b"".join(opened(i) + b"".join(frame(DATA, 0, i, piece) for piece in pieces) for i in range(1, 2 * n, 2))


class Sessions:
    """The part that is the same with and without TLS."""
    certs = tls = None
    connections = SESSIONS

    @classmethod
    def setUpClass(cls):
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        # A busy machine elects nobody.
        cls.bed = cls.enterClassContext(Bed(nodes=3, options=["--election-timeout", "3000"], http=True, certs=cls.certs))
        cls.http_ports = {i: int(address.split(":")[1]) for i, address in cls.bed.http.items()}
        cls.leader = cls.bed.leader()

    def connect(self, port=None):
        s = socket.create_connection(("127.0.0.1", port or self.bed.grpc_ports[self.leader]), PATIENCE)
        self.addCleanup(s.close)
        return s

    def speak(self, port=None):
        """A connection that is ready for HTTP."""
        return self.connect(port)

    def memory(self):
        """The most that it ever had, in kB."""
        with open(f"/proc/{self.bed.nodes[self.leader].process.pid}/status") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("VmHWM"))

    def flood(self, data):
        """Sends all of it before it reads anything, then waits for the end of the connection."""
        s = self.speak()
        try:
            s.sendall(PREFACE + SETTINGS_OF_CLIENT + data)
            s.shutdown(socket.SHUT_WR)
            while s.recv(65536):
                pass
        except ssl.SSLEOFError:
            pass
        except OSError as error:  # it had enough, and may have ended the connection first
            self.assertIn(error.errno, (errno.ECONNRESET, errno.EPIPE, errno.ENOTCONN))

    def connect_and_reset(self, port):
        for _ in range(10000):
            s = socket.socket()
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            s.setblocking(False)
            s.connect_ex(("127.0.0.1", port))
            s.close()

    def hold(self, port, data, n):
        """Connections that stay open, and send no more than this."""
        held = []
        for _ in range(n):  # each sends at once: the time for a first message may end before the last handshake
            held.append(self.speak(port) if data and not data.startswith(b"\x16") else self.connect(port))
            with contextlib.suppress(OSError):  # it was evicted
                held[-1].sendall(data)
        return held

    def use_up_descriptors(self):
        """Unlike a flood of bytes, this reaches the limit at any speed: an idle connection has no timeout."""
        pid = self.bed.nodes[self.leader].process.pid
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (self.connections + 1000, limits[1]))
        held = []
        try:
            while not self.evicted():
                self.assertLess(len(held), self.connections + 1000, "no connection was evicted")
                held += self.hold(None, PREFACE + SETTINGS_OF_CLIENT, 100)
        finally:
            resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
        return held

    def floods(self):
        yield "more connections than descriptors", self.use_up_descriptors
        for name, data in FLOODS:
            yield name, lambda data=data: self.flood(data)
        ports = {"clients": self.bed.grpc_ports, "nodes": self.bed.peer_ports, "people": self.http_ports}
        for who, port in ports.items():
            yield f"connections to the port of {who}", lambda port=port: self.connect_and_reset(port[self.leader])
            yield f"silent ones to the port of {who}", lambda port=port: self.hold(port[self.leader], b"", 1500)
        yield "half-sent HTTP requests", lambda: self.hold(self.http_ports[self.leader], b"GET / HTTP/1.1\r\n", 1500)
        yield "half-sent calls", lambda: self.hold(None, PREFACE + SETTINGS_OF_CLIENT + half_sent(400), 30)

    def time_healthz(self):
        """Seconds."""
        began = time.monotonic()
        self.assertEqual(ask_http(self.bed.http[self.leader], "/healthz", tls=self.tls).status, 200)
        return time.monotonic() - began

    def evicted(self):
        """Connections that the leader closed to make room, by its metric."""
        return metrics(self.bed.http[self.leader], tls=self.tls)['fencelock_connections_evicted_total{port="clients"}']

    def test_a_thousand_sessions_outlive_every_flood(self):
        """None of their connections is closed, and the leader stays. The program ends when one is lost."""
        sessions = self.enterContext(Process(LOAD, "strict", self.bed.endpoints([self.leader]), SESSIONS, self.connections,
                                             1, 30000, *([self.certs.dir] if self.certs else []),
                                             stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        term = self.bed.statuses(self.leader)[self.leader]["term"]
        over, healthz = threading.Event(), []

        def probe():
            while not over.wait(0.05):
                healthz.append(self.time_healthz())
        prober = threading.Thread(target=probe)
        try:
            print(f"closed {SESSIONS} 256\nfinish", file=sessions.stdin, flush=True)  # opens each session
            self.assertNotEqual(sessions.stdout.readline(), "")
            before = self.memory()
            prober.start()
            for name, flood in self.floods():
                with self.subTest(name):
                    began, seen = time.monotonic(), len(healthz)
                    held = flood()
                    wait_for(lambda: len(healthz) > seen + 1 or not prober.is_alive(), "an answer after the flood")
                    self.assertTrue(prober.is_alive())
                    print(f"{name}: {time.monotonic() - began:.1f} s, {(self.memory() - before) // 1024} MB, "
                          f"/healthz within {max(healthz[seen:]):.2f} s", flush=True)
                    print("report", file=sessions.stdin, flush=True)
                    self.assertIn('"broken streams": 0,', sessions.stdout.readline())
                    self.assertLess(self.memory() - before, MEMORY_MAX)
                    for s in held or []:
                        s.close()
            self.assertEqual(self.bed.statuses(self.leader)[self.leader]["term"], term)
        finally:
            over.set()
            prober.join(PATIENCE)


class Floods(Sessions, unittest.TestCase):
    def flood_until(self, data, is_over):
        """Repeats the data without a pause. Connects again if the leader closes the connection or stops reading."""
        address = "127.0.0.1", self.bed.grpc_ports[self.leader]
        while not is_over():
            with contextlib.suppress(ConnectionError, TimeoutError), socket.create_connection(address, 1) as s:
                s.sendall(PREFACE + SETTINGS_OF_CLIENT)
                while not is_over():
                    s.sendall(data)

    def test_healthz_answers_during_a_flood_that_ends_only_then(self):
        for name, data in FLOODS:
            with self.subTest(name), concurrent.futures.ThreadPoolExecutor() as pool:
                answers = pool.submit(lambda: [self.time_healthz() for _ in range(5)])
                self.flood_until(data, answers.done)
                answers.result()

    def test_healthz_answers_before_half_sent_requests_time_out(self):
        *_, last = self.hold(self.http_ports[self.leader], b"GET /healthz HTTP/1.1\r\n", 1500)
        self.time_healthz()
        last.sendall(b"Host: localhost\r\n\r\n")
        self.assertEqual(last.recv(12, socket.MSG_WAITALL), b"HTTP/1.1 200")

    def frames_until(self, s, seconds):
        """The types of what comes; None at the end: the connection is closed."""
        data, types, until = b"", [], time.monotonic() + seconds
        while (left := until - time.monotonic()) > 0:
            s.settimeout(left)
            try:
                more = s.recv(65536)
            except TimeoutError:
                break
            if not more:
                return types + [None]
            data += more
            while len(data) >= 9 and len(data) >= 9 + int.from_bytes(data[:3]):
                types.append(data[3])
                data = data[9 + int.from_bytes(data[:3]):]
        return types

    def test_only_who_asks_for_something_must_answer_pings(self):
        """grpcio answers none between calls, since no thread of it runs then."""
        idle, waits = self.connect(), self.connect()
        idle.sendall(PREFACE + SETTINGS_OF_CLIENT)
        waits.sendall(PREFACE + SETTINGS_OF_CLIENT + watch(1))
        self.assertEqual(self.frames_until(waits, PATIENCE)[-2:], [PING, None])
        came = self.frames_until(idle, 1)
        self.assertIn(SETTINGS, came)
        self.assertNotIn(PING, came)
        self.assertNotIn(None, came)

    def test_pings_do_not_wait_for_the_time_limit_of_the_preface(self):
        mute, waits = self.connect(), self.connect()
        waits.sendall(PREFACE + SETTINGS_OF_CLIENT + watch(1))
        self.assertEqual(self.frames_until(waits, PATIENCE)[-2:], [PING, None])
        self.assertNotIn(None, self.frames_until(mute, 0.1))

    def test_a_call_whose_message_dribbles_is_ended(self):
        """One that dribbles to its end meanwhile is served."""
        endless, slow = self.connect(), self.connect()
        endless.sendall(PREFACE + SETTINGS_OF_CLIENT + opened(1) + frame(DATA, 0, 1, b"\0\0\0\xff\xff"))
        slow.sendall(PREFACE + SETTINGS_OF_CLIENT + opened(1) + frame(DATA, 0, 1, b"\0\0\0\0\3"))
        for byte in b"\x0a\1":
            self.assertNotIn(HEADERS, self.frames_until(slow, 0.5))
            slow.sendall(frame(DATA, 0, 1, bytes([byte])))
        slow.sendall(frame(DATA, END_STREAM, 1, b"a"))
        wait_for(lambda: DATA in self.frames_until(slow, 0.5), "the response")

        def is_ended():
            endless.sendall(frame(DATA, 0, 1, b"x"))
            came = self.frames_until(endless, 0.5)
            self.assertNotIn(DATA, came)
            self.assertTrue(HEADERS in came or None not in came)
            return HEADERS in came
        wait_for(is_ended, "the end of the call")

    def test_those_who_dribble_hold_a_connection_and_nothing_else(self):
        dribblers = [self.connect() for _ in range(200)]
        for s in dribblers:
            s.sendall(PREFACE[:5])
        self.bed.lock(self.leader).create_session()
        for s in dribblers:  # half a preface is borne for ten seconds
            while s.recv(1000):
                pass


class TlsFloods(Sessions, unittest.TestCase):
    """The strangers have no certificate."""
    connections = 100  # one thread plays all sessions, and would need minutes of a busy machine for more handshakes

    @classmethod
    def setUpClass(cls):
        cls.certs = Certs(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.certs.make("service-000")  # the identity of the sessions
        super().setUpClass()
        cls.tls, cls.h2 = (ssl.create_default_context(cafile=cls.certs.ca) for _ in range(2))
        cls.h2.set_alpn_protocols(["h2"])

    def speak(self, port=None):
        context = self.h2 if port is None else self.tls
        return self.enterContext(context.wrap_socket(self.connect(port), server_hostname="127.0.0.1"))

    def abandon(self, port, data):
        for s in self.hold(port, data, 3000):
            s.close()

    def floods(self):
        yield from super().floods()
        hello = client_hello()
        for who, port in {"clients": self.bed.grpc_ports, "nodes": self.bed.peer_ports, "people": self.http_ports}.items():
            port = port[self.leader]
            yield f"silent ones that close together, {who}", lambda port=port: self.abandon(port, b"")
            yield f"abandoned handshakes, {who}", lambda port=port: self.abandon(port, hello)
            yield f"half of a handshake's first message, {who}", lambda port=port: self.hold(port, hello[:99], 1500)


if __name__ == "__main__":
    unittest.main()
