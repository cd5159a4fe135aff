"""A team's program that leaks. It writes HTTP/2 itself, because a gRPC library would need minutes and gigabytes to
fill a node, and would reconnect by itself."""
import contextlib
import functools
import itertools
import queue
import resource
import socket
import ssl
import struct
import threading

from cluster.security.connection_limits import (ACK, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, PING, PREFACE,
                                                RESET, frame, head)
from cluster.teams.team_bed import Secured
from rig import PATIENCE
from rig.calls import Stub, lock_pb2

WINDOW_UPDATE = 8
HOUR_MS = 3600000


@functools.cache
def header_block(call, secret):
    return head(("authorization", f"Bearer {secret}"), path=f"/fencelock.v1.LockService/{call}")[9:]


class Connection:
    """Nothing reads from it except answer(), so it suits calls that need no answer to a ping."""

    def __init__(self, address, context, secret):
        self.secret, self.streams = secret, itertools.count(1, 2)
        self.link = context.wrap_socket(socket.create_connection(address.split(":"), PATIENCE),
                                        server_hostname="127.0.0.1")
        self.link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.link.sendall(PREFACE + frame(WINDOW_UPDATE, struct.pack(">I", 1 << 30)))

    def close(self):
        self.link.close()

    def frames(self, call, request):
        """Returns the new stream's number, and its bytes."""
        stream, packed = next(self.streams), request.SerializeToString()
        body = struct.pack(">BI", 0, len(packed)) + packed
        parts = [body[at:at + 16384] for at in range(0, len(body), 16384)]
        return stream, b"".join([
            frame(HEADERS, header_block(call, self.secret), END_HEADERS, stream),
            *(frame(DATA, part, 0, stream) for part in parts[:-1]),
            frame(DATA, parts[-1], 0 if call == "OpenSession" else END_STREAM, stream)])

    def read(self, n):
        data = b""
        while len(data) < n:
            if not (more := self.link.recv(n - len(data))):
                raise ConnectionResetError("the node closed the connection")
            data += more
        return data

    def answer(self, stream):
        """The call's first message; None: it was refused."""
        while True:
            start = self.read(9)
            (kind, flags, number), payload = struct.unpack(">BBI", start[3:]), self.read(int.from_bytes(start[:3]))
            if kind == GOAWAY:
                raise ConnectionResetError("the node sent GOAWAY")
            if kind == PING and not flags & ACK:
                self.link.sendall(frame(PING, payload, ACK))
            elif number == stream and kind == DATA and payload:
                return payload[5:]
            elif number == stream and (kind == RESET or flags & END_STREAM):
                return None

    def call(self, call, request):
        stream, data = self.frames(call, request)
        self.link.sendall(data)
        return self.answer(stream)

    def open_session(self, resume=None):
        """Returns the message `opened`; None: refused. The session needs no heartbeat for an hour."""
        first = {"resume": {"session_id": resume}} if resume else {"open": {"options": {"ttl_ms": HOUR_MS}}}
        answer = self.call("OpenSession", lock_pb2.OpenSessionRequest(**first))
        return answer and lock_pb2.OpenSessionResponse.FromString(answer).opened


class Pipeline(threading.Thread):
    """Sends calls in batches on one connection. Between batches it makes a call every half second, or the node would
    take its open calls for dead."""

    def __init__(self, connection, session):
        super().__init__(daemon=True)
        self.connection, self.batches, self.is_open = connection, queue.Queue(), True
        self.barrier = lock_pb2.ReleaseRequest(session_id=session, name="leaky/none", token=1)
        self.done, self.n_calls = threading.Semaphore(0), 0
        self.start()

    def run(self):
        with contextlib.suppress(OSError):
            while self.is_open:
                try:
                    self.connection.link.sendall(b"".join(
                        self.connection.frames(*call)[1] for call in self.batches.get(timeout=0.5)))
                    self.connection.call("Release", self.barrier)  # follows the batch through the log
                    self.done.release()
                except queue.Empty:
                    self.connection.call("Release", self.barrier)
        self.is_open = False
        self.done.release()

    def send(self, calls):
        self.n_calls += len(calls)
        self.batches.put(calls)
        assert self.done.acquire(timeout=PATIENCE), "no answer to a batch"

    def close(self):
        self.is_open = False
        self.join()


class Leaking(Secured):
    """A secured cluster with the teams `leaky` and `small`."""

    def start_teams(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        self.start()
        self.add("leaky")
        self.add("small")
        self.context = ssl.create_default_context(cafile=self.certs.ca)
        self.context.set_alpn_protocols(["h2"])

    def limit(self, kind, value):
        for node in self.bed.nodes.values():
            resource.prlimit(node.process.pid, kind, (value, value))

    def connect(self, who, node=1, address=None):
        connection = Connection(address or self.bed.endpoints([node]), self.context, self.secrets[who])
        return self.enterContext(contextlib.closing(connection))

    def leak_idle(self, n, **where):
        for _ in range(n):
            request = lock_pb2.DescribeRequest(name="leaky/job")
            self.assertIsNotNone(self.connect("leaky", **where).call("Describe", request))

    def new_stub(self, who, node=1, address=None):
        return contextlib.closing(Stub(address or self.bed.endpoints([node]), self.secrets[who],
                                       self.certs.credentials(), own_connection=True))

    def take_small_locks(self, **where):
        """On a new connection, and without any retry."""
        with self.new_stub("small", **where) as stub:
            session = stub.create_session()
            self.assertTrue(stub.Acquire(session_id=session, name="small/1", timeout=PATIENCE).granted)
            stub.CloseSession(session_id=session, timeout=PATIENCE)
            lease = stub.Acquire(name="small/2", lease_ms=HOUR_MS, timeout=PATIENCE)
            stub.ReleaseLease(lease_id=lease.lease_id, timeout=PATIENCE)

    def team(self, who, **more):
        return self.json("team", "ls", who, f"--timeout={PATIENCE}s", **more)["teams"][0]

    def refused_teams(self, **more):
        verdict = self.json("status", f"--timeout={PATIENCE}s", code=None, **more)["verdict"]
        return [problem["text"] for problem in verdict["problems"] if problem["kind"] == "TEAM_REFUSED"]
