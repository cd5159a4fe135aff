"""`tier: FAST` through real gateways, for clients without the SDK. Here there is no Redis; tests/fast has one."""
import queue
import threading
import unittest

import grpc

from rig import Bed, call_http
from rig.calls import lock_pb2

FAST, STRICT = lock_pb2.FAST, lock_pb2.STRICT


class Stream:
    """A session on a stream, with its heartbeats: what it hears is in a queue, and at its end the error or None."""

    def __init__(self, bed, node, ttl_ms=60000, resume=None):
        self.said, self.heard = queue.Queue(), queue.Queue()
        self.has_left = threading.Event()
        if resume is None:
            options = lock_pb2.SessionOptions(client="stream", ttl_ms=ttl_ms)
            self.say(open=lock_pb2.OpenSessionRequest.Open(options=options))
        else:
            self.say(resume=lock_pb2.OpenSessionRequest.Resume(session_id=resume))
        self.answers = bed.lock(node).open_session(iter(self.said.get, None))
        threading.Thread(target=self.listen, daemon=True).start()
        self.opened = self.hear("opened")
        self.id = self.opened.session_id
        threading.Thread(target=self.beat, args=[ttl_ms / 10000], daemon=True).start()

    def beat(self, every_s):
        seq = 0
        while not self.has_left.wait(every_s):
            seq += 1
            self.say(keep_alive=lock_pb2.OpenSessionRequest.Heartbeat(seq=seq))

    def listen(self):
        try:
            for message in self.answers:
                self.heard.put(message)
            self.heard.put(None)
        except grpc.RpcError as error:
            self.heard.put(error)
        self.has_left.set()

    def say(self, **message):
        self.said.put(lock_pb2.OpenSessionRequest(**message))

    def hear(self, kind, patience=60):
        """The next message of that kind."""
        while True:
            message = self.heard.get(timeout=patience)
            if not isinstance(message, lock_pb2.OpenSessionResponse):
                raise AssertionError(f"no {kind}: the stream ended with {message}")
            if message.WhichOneof("message") == kind:
                return getattr(message, kind)

    def acquire(self, name, request_id, **more):
        self.say(acquire=lock_pb2.AcquireRequest(name=name, request_id=request_id, tier=FAST, **more))

    def leave(self):
        """Without a word."""
        self.answers.cancel()


class WithoutRedis(unittest.TestCase):
    def test_a_fast_lock_is_a_strict_one_and_stays_when_the_leader_dies(self):
        with Bed(nodes=3) as bed:
            leader = bed.leader()
            holder = Stream(bed, next(i for i in bed.nodes if i != leader))
            holder.acquire("cache/1", 1)
            granted = holder.hear("acquired").response
            self.assertEqual((granted.granted, granted.tier, granted.fast_token), (True, STRICT, granted.token))
            bed.kill(leader)
            self.assertEqual([hold.token for hold in holder.hear("opened").holds], [granted.token])
            holder.say(release=lock_pb2.ReleaseRequest(name="cache/1", token=granted.token, request_id=2))
            holder.hear("released")
            holder.leave()

    def test_curl_gets_a_strict_lock_too(self):
        with Bed(nodes=1, http=True) as bed:
            session = call_http(bed.http[1], "LockService/OpenSession", client="curl")["session_id"]
            granted = call_http(bed.http[1], "LockService/Acquire", session_id=session, name="a", tier="FAST")
            self.assertEqual((granted["granted"], granted["tier"]), (True, "STRICT"))
            self.assertEqual(granted["fast_token"], granted["token"])
            described = call_http(bed.http[1], "LockService/Describe", name="a", tier="FAST")
            self.assertEqual((described["tier"], described["holders"][0]["token"]), ("STRICT", granted["token"]))
            call_http(bed.http[1], "LockService/Release", session_id=session, name="a", fast_token=granted["token"])
            self.assertFalse(call_http(bed.http[1], "LockService/Describe", name="a")["held"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
