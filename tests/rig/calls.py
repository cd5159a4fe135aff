"""Calls on plain gRPC, with messages that protoc generates from proto/."""
import tempfile

import grpc

from .generated import import_generated
from .paths import ROOT
from .processes import run
from .waiting import PATIENCE

with tempfile.TemporaryDirectory(prefix="fl-stubs-") as directory:
    run("protoc", f"--proto_path={ROOT}/proto", f"--python_out={directory}", "fencelock/v1/lock.proto",
        "fencelock/v1/admin.proto")
    lock_pb2, admin_pb2 = import_generated(directory, "lock_pb2", "admin_pb2")


class Stub:
    """Calls of LockService and AdminService by name: stub.Acquire(name="L", ...)."""

    def __init__(self, address, credential=None, tls=None, user_agent=None, own_connection=False):
        """`credential` is a bearer token, `tls` grpcio's word for certificates. Without `own_connection`, grpcio
        shares one connection among all stubs of an address."""
        options = [("grpc.initial_reconnect_backoff_ms", 50), ("grpc.max_reconnect_backoff_ms", 500)]
        options += [("grpc.enable_http_proxy", 0)]  # no_proxy does not list the addresses in network namespaces
        options += [("grpc.use_local_subchannel_pool", 1)] if own_connection else []
        options += [("grpc.primary_user_agent", user_agent)] if user_agent else []
        self.metadata = [("authorization", f"Bearer {credential}")] if credential else None
        self.channel = grpc.secure_channel(address, tls, options) if tls else grpc.insecure_channel(address, options)

    def __getattr__(self, call):
        def invoke(timeout=10, **fields):
            return self.future(call, timeout, **fields).result()
        return invoke

    def future(self, call, timeout=10, **fields):
        service, messages = ("AdminService", admin_pb2) if hasattr(admin_pb2, call + "Request") else \
            ("LockService", lock_pb2)
        request = getattr(messages, call + "Request")(**fields)
        method = self.channel.unary_unary(f"/fencelock.v1.{service}/{call}",
                                          request_serializer=lambda m: m.SerializeToString(),
                                          response_deserializer=getattr(messages, call + "Response").FromString)
        return method.future(request, timeout=timeout, metadata=self.metadata)

    def create_session(self, ttl_ms=600000, client="test", **more):
        """Nothing renews it, so by default it outlasts the test."""
        return self.CreateSession(options=lock_pb2.SessionOptions(client=client, ttl_ms=ttl_ms, **more)).session_id

    def watch(self, timeout=PATIENCE, **fields):
        """The call, which iterates over the events."""
        method = self.channel.unary_stream("/fencelock.v1.LockService/Watch", lock_pb2.WatchRequest.SerializeToString,
                                           lock_pb2.WatchResponse.FromString)
        return method(lock_pb2.WatchRequest(**fields), timeout=timeout, metadata=self.metadata)

    def open_session(self, requests, **more):
        """The call, which iterates over the responses."""
        method = self.channel.stream_stream("/fencelock.v1.LockService/OpenSession",
                                            lock_pb2.OpenSessionRequest.SerializeToString,
                                            lock_pb2.OpenSessionResponse.FromString)
        return method(requests, metadata=self.metadata, **more)

    def statuses(self):
        """Of all nodes; none if this one does not answer."""
        try:
            return self.Status(all_nodes=True, timeout=5).nodes
        except grpc.RpcError:
            return []

    def close(self):
        self.channel.close()


def error_of(call):
    """(code, reason, field) of the call's failure, or (OK, None, None)."""
    try:
        call()
        return grpc.StatusCode.OK, None, None
    except grpc.RpcError as error:
        trailers = dict(error.trailing_metadata() or ())
        return error.code(), trailers.get("fencelock-reason"), trailers.get("fencelock-field")
