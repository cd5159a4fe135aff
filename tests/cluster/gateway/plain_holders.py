"""Holders of a lock that use grpcio or Python's HTTP client, by the rules in docs/guide/other-languages.md."""
import http.client
import itertools
import json
import os
import ssl
import threading

import grpc
from google.protobuf import json_format

from rig import PATIENCE, now, wait_for
from rig.calls import lock_pb2

TTL_S = 10  # the default
# An idle grpcio reads its connections only every 5 s, which would hide what a busy application sees.
os.environ["GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS"] = "100"


class PlainHolder:
    """Within its `with` block, it holds the lock `name`. With `certs`, it uses TLS as "tester"."""

    def __init__(self, name, addresses, certs):
        self.name, self.addresses, self.certs = name, addresses, certs
        self.errors, self.is_lost = [], False
        self.ending, self.thread = threading.Event(), threading.Thread(target=self.send_heartbeats)

    def __enter__(self):
        self.connect()
        options = {"client": self.name, "ttl_ms": TTL_S * 1000}
        self.session = wait_for(lambda: self.renew("CreateSession", options=options), "a session")["session_id"]
        assert self.call("Acquire", PATIENCE, session_id=self.session, name=self.name)["granted"]
        self.errors.clear()
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        self.thread.join()
        self.link.close()

    def renew(self, method, **fields):
        """The response; None: the call failed."""
        sent = now()
        try:
            response = self.call(method, TTL_S / 6, **fields)
        except (grpc.RpcError, OSError, http.client.HTTPException) as error:
            self.errors.append(error.details() if isinstance(error, grpc.RpcError) else repr(error))
            self.recover()
            return None
        self.renewed = sent
        return response

    def send_heartbeats(self):
        pause = 0
        while not self.is_lost and not self.ending.wait(pause):
            deadline = self.renewed + 0.97 * TTL_S
            pause = 0.2 if self.renew("KeepAlive", session_id=self.session) is None else TTL_S / 3
            self.is_lost = now() > deadline


class Grpcio(PlainHolder):
    """One channel for all addresses, with the default policy."""
    port, config = "grpc", {}

    def files(self):
        return self.certs and (self.certs.read("trusted.crt"), self.certs.read("tester.crt"))

    def connect(self):
        target, self.loaded = "ipv4:" + ",".join(self.addresses), self.files()
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0),
                   ("grpc.service_config", json.dumps(self.config)), ("grpc.ssl_target_name_override", "127.0.0.1")]
        self.link = (grpc.secure_channel(target, self.certs.credentials("tester"), options) if self.certs else
                     grpc.insecure_channel(target, options))

    def recover(self):
        """The channel reconnects by itself, but never reads its TLS files again."""
        if self.files() != self.loaded:
            self.link.close()
            self.connect()

    def call(self, method, timeout, **fields):
        request = json_format.ParseDict(fields, getattr(lock_pb2, f"{method}Request")())
        answer = self.link.unary_unary(f"/fencelock.v1.LockService/{method}")(request.SerializeToString(), timeout)
        return json_format.MessageToDict(getattr(lock_pb2, f"{method}Response").FromString(answer),
                                         preserving_proto_field_name=True)

    def take_turn(self, name, request_id):
        """Waits for the lock and releases it. Returns its token, and how often the wait was interrupted."""
        for interruptions in itertools.count():
            try:
                grant = self.call("Acquire", 600, session_id=self.session, name=name, wait_ms=500000,
                                  request_id=request_id)
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise
                self.ending.wait(0.2)
            else:
                self.call("Release", PATIENCE, session_id=self.session, name=name, token=grant["token"])
                return int(grant["token"]), interruptions


class GrpcioWithHealthChecks(Grpcio):
    config = {"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": ""}}


class Json(PlainHolder):
    """Keeps its connection, and takes the next address after a failure."""
    port = "http"

    def __init__(self, name, addresses, certs):
        super().__init__(name, itertools.cycle(addresses), certs)

    def connect(self):
        address = next(self.addresses)
        self.link = (http.client.HTTPSConnection(address, context=tls_of(self.certs)) if self.certs else
                     http.client.HTTPConnection(address))

    def recover(self):
        self.link.close()
        self.connect()

    def call(self, method, timeout, **fields):
        self.link.timeout = timeout
        if self.link.sock:
            self.link.sock.settimeout(timeout)
        self.link.request("POST", f"/v1/LockService/{method}", json.dumps(fields), {"Content-Type": "application/json"})
        answer = self.link.getresponse()
        if answer.status != 200:
            raise http.client.HTTPException(answer.read())
        return json.load(answer)


def tls_of(certs):
    context = ssl.create_default_context(cafile=certs.ca)
    context.load_cert_chain(certs.path("tester", ".crt"), certs.path("tester", ".key"))
    return context
