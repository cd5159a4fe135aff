"""A lock over generated gRPC stubs, for languages without a Fencelock package. Python has one: see clients/python.

After `pip install grpcio-tools`, generate the stubs in the root of the repository:

    python3 -m grpc_tools.protoc -Iproto --python_out=. --grpc_python_out=. fencelock/v1/lock.proto

Then, with a cluster (make run):

    PYTHONPATH=. python3 examples/grpc_stubs.py [127.0.0.1:3362[,HOST:PORT...] [SECONDS]]

The numbers in the comments are those of the list in docs/guide/other-languages.md. The thread for heartbeats cannot send
them while other code holds the interpreter; the Fencelock packages can.
"""
import sys
import threading
import time
from typing import Any

import grpc
from fencelock.v1 import lock_pb2 as pb
from fencelock.v1 import lock_pb2_grpc

NAME = "payout/INV-55102"
TTL_S = 10.0
WAIT_S = 5.0  # in the lock's queue
STEP_S = 0.5  # the longest that one step of the work takes
ANSWER_S = TTL_S / 6  # after this silence, another endpoint gets the call
RETRIED = grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.RESOURCE_EXHAUSTED


def now() -> float:
    """(2) Unlike time.monotonic(), this clock runs while the machine is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Cluster:
    def __init__(self, endpoints: list[str]) -> None:
        self.stubs = [lock_pb2_grpc.LockServiceStub(grpc.insecure_channel(endpoint)) for endpoint in endpoints]
        self.current = 0
        self.expected: list[tuple[str, str]] = []
        cluster_id = self.call("GetPlacement", pb.GetPlacementRequest(), now() + TTL_S)[0].cluster_id
        self.expected = [("fencelock-cluster", cluster_id)]  # (1)

    def call(self, method: str, request: Any, deadline: float, wait_s: float = 0) -> tuple[Any, float]:
        """(4) Repeats the request at one endpoint after the other. Returns the response, and when its request was sent.
        The one deadline limits each call and each pause."""
        cause = "no time is left"
        while (sent := now()) < deadline:
            used = self.current
            try:
                timeout = min(wait_s + ANSWER_S, deadline - sent)
                return getattr(self.stubs[used], method)(request, timeout=timeout, metadata=self.expected), sent
            except grpc.RpcError as error:
                trailers = dict(error.trailing_metadata() or ())
                if error.code() not in RETRIED and trailers.get("fencelock-reason") != "WRONG_CLUSTER":
                    raise
                cause, pause_s = error.details(), int(trailers.get("fencelock-retry-after-ms", 100)) / 1000
            self.current = (used + 1) % len(self.stubs)
            time.sleep(max(0, min(pause_s, deadline - now())))
        raise TimeoutError(f"{method} got no answer: {cause}")


class Session:
    def __init__(self, cluster: Cluster) -> None:
        options = pb.SessionOptions(client="grpc-stubs", ttl_ms=int(TTL_S * 1000))
        opened, sent = cluster.call("CreateSession", pb.CreateSessionRequest(options=options), now() + TTL_S)
        self.cluster, self.id = cluster, opened.session_id
        self.trust_from(sent)
        threading.Thread(target=self.send_heartbeats, args=[sent], daemon=True).start()

    def trust_from(self, sent: float) -> None:
        """(2) Counts from the sending, less a margin for clocks that run at different rates."""
        self.trusted_until = sent + 0.97 * TTL_S - 0.05

    def send_heartbeats(self, sent: float) -> None:
        """(3)"""
        try:
            while True:
                time.sleep(max(0, sent + TTL_S / 3 - now()))
                _, sent = self.cluster.call("KeepAlive", pb.KeepAliveRequest(session_id=self.id), self.trusted_until)
                self.trust_from(sent)
        except (grpc.RpcError, TimeoutError):  # such as SESSION_NOT_FOUND
            self.trusted_until = 0

    def is_valid_for(self, seconds: float) -> bool:
        return now() + seconds < self.trusted_until


def settle(session: Session, token: int, seconds: float) -> None:
    """The work. (7) A real step sends the token with its write, and the store refuses a lower one than it has seen."""
    done_at = now() + seconds
    print("settle the invoice with token", token, flush=True)
    while session.is_valid_for(STEP_S):  # (6)
        if now() >= done_at:
            return
        time.sleep(STEP_S / 5)  # one step
    print("the lock may be lost: the work is stopped", file=sys.stderr)
    sys.exit(76)


def main() -> None:
    cluster = Cluster((sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:3362").split(","))
    session = Session(cluster)
    try:
        # (5) Each acquire of a session gets a new request_id. A retry keeps it, and so finds a grant whose answer was lost.
        acquire = pb.AcquireRequest(session_id=session.id, name=NAME, wait_ms=int(WAIT_S * 1000), request_id=1)
        got, _ = cluster.call("Acquire", acquire, now() + WAIT_S + TTL_S, WAIT_S)
        if not got.granted:
            print("held by", got.holder.client, "for", got.holder.held_for_ms, "ms")
            return
        settle(session, got.token, float(sys.argv[2]) if len(sys.argv) > 2 else 0)
        cluster.call("Release", pb.ReleaseRequest(name=NAME, token=got.token, session_id=session.id), now() + TTL_S)  # (8)
    finally:
        if session.is_valid_for(ANSWER_S):  # (8) This also ends a grant whose answer never arrived.
            cluster.call("CloseSession", pb.CloseSessionRequest(session_id=session.id), session.trusted_until)


main()
