"""`tier: FAST` through real gateways, for clients without the SDK. Here there is no Redis; tests/fast has one."""
import unittest

from rig import Bed, call_http
from rig.calls import lock_pb2
from rig.streams import Stream

FAST, STRICT = lock_pb2.FAST, lock_pb2.STRICT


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

    def test_each_response_about_a_fast_lock_has_its_fast_token(self):
        with Bed(nodes=1) as bed:
            stub, holder = bed.lock(1), Stream(bed, 1)
            holder.acquire("a", 1)
            grant = holder.hear("acquired").response
            seen = [grant, stub.Acquire(session_id=stub.create_session(60000), name="a", tier="FAST").holder,
                    *stub.Describe(name="a", tier="FAST").holders, *stub.List(prefix="a", tier="FAST").items]
            self.assertFalse(stub.Describe(name="a").holders[0].HasField("fast_token"))
            stub.ForceRelease(name="a", token=grant.token, reason="test")
            seen.append(holder.hear("lost"))
            self.assertEqual([response.fast_token for response in seen], 5 * [grant.token])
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
