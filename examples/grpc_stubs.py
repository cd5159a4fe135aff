"""A lock over generated gRPC stubs, for languages without a Fencelock package. Python has one: see clients/python.

On Debian (packages protobuf-compiler, protobuf-compiler-grpc and python3-grpcio), generate the stubs in the root of the
repository:

    protoc -Iproto --python_out=. --grpc_python_out=. \\
        --plugin=protoc-gen-grpc_python=/usr/bin/grpc_python_plugin fencelock/v1/lock.proto

Then, with a cluster (make run):

    PYTHONPATH=. /usr/bin/python3 examples/grpc_stubs.py [127.0.0.1:3362 [SECONDS]]

The heartbeats are the part that is easy to forget: without them the lock is lost after 10 seconds. This thread cannot send
them while other code holds the interpreter; the Fencelock packages can.
"""
import os
import sys
import threading
import time

import grpc
from fencelock.v1 import lock_pb2 as pb
from fencelock.v1 import lock_pb2_grpc

endpoint = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:3362"
seconds = float(sys.argv[2]) if len(sys.argv) > 2 else 0
lock = lock_pb2_grpc.LockServiceStub(grpc.insecure_channel(endpoint))


def send_heartbeats(session, ttl, sent):
    """The lease ends `ttl` seconds after the last acknowledged heartbeat was sent, less a margin of a tenth."""
    while time.monotonic() < sent + 0.9 * ttl:
        time.sleep(ttl / 5)
        now = time.monotonic()
        try:
            lock.KeepAlive(pb.KeepAliveRequest(session_id=session), timeout=ttl / 5)
            sent = now
        except grpc.RpcError as error:
            print("no heartbeat:", error.details(), file=sys.stderr)
    os._exit(76)  # the lock may be lost: stop the work at once


began = time.monotonic()
opened = lock.CreateSession(pb.CreateSessionRequest(options=pb.SessionOptions(client="grpc-stubs")))
session = opened.session_id
threading.Thread(target=send_heartbeats, args=(session, opened.ttl_ms / 1000, began), daemon=True).start()
# Each acquire of a session gets a new request_id. A retry keeps it, and so finds a grant whose answer was lost.
got = lock.Acquire(pb.AcquireRequest(session_id=session, name="payout/INV-55102", wait_ms=5000, request_id=1))
if got.granted:
    print("settle the invoice with token", got.token)
    time.sleep(seconds)  # the work
    lock.Release(pb.ReleaseRequest(session_id=session, name="payout/INV-55102", token=got.token))
else:
    print("held by", got.holder.client, "for", got.holder.held_for_ms, "ms")
lock.CloseSession(pb.CloseSessionRequest(session_id=session))
