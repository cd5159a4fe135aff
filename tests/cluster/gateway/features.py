"""A cluster says what it supports, does it, and refuses what it does not know."""
import unittest

from rig import Bed, wait_for
from rig.calls import error_of, lock_pb2
from rig.sessions import Session


def document(serial, teams):
    """Clients without a name may acquire only under serial-N/, and read everything."""
    lines = ["anonymous read,admin *", f"anonymous acquire serial-{serial}/"]
    lines += [f"spiffe://production.example.org/ns/team-{team}/sa/{account} acquire,read team-{team}/"
              for team in range(teams) for account in ("api", "worker", "cron")]
    return lines


class Features(unittest.TestCase):
    def test_nearly_4_mib_of_rules_reach_all_nodes_and_survive_a_restart(self):
        with Bed(nodes=3, access=document(1, teams=1)) as bed:
            session = Session(bed, ttl_ms=600000)
            wait_for(lambda: "large_rules" in session.retry(lambda stub: stub.GetFeatures()).features, "the feature")
            bed.apply(*document(2, teams=16000))
            bed.kill(*bed.nodes)
            for i in bed.nodes:
                bed.start(i)
            self.assertTrue(session.acquire("serial-2/a").granted)
            self.assertEqual(error_of(lambda: session.acquire("serial-1/a"))[0].name, "UNAUTHENTICATED")
            session.crash()

    def test_a_field_of_a_later_release_is_refused(self):
        later = b"\xa0\x06\x01"  # field 100
        with Bed(nodes=1) as bed:
            stub = bed.lock(1)
            request = lock_pb2.AcquireRequest(session_id=stub.create_session(ttl_ms=600000), name="a")
            acquire = stub.channel.unary_unary("/fencelock.v1.LockService/Acquire")
            self.assertEqual(error_of(lambda: acquire(request.SerializeToString() + later))[1], "BAD_ARGUMENT")
            self.assertFalse(stub.Describe(name="a").held)
            options = lock_pb2.SessionOptions.FromString(later)
            self.assertEqual(error_of(lambda: stub.CreateSession(options=options))[1], "BAD_ARGUMENT")


if __name__ == "__main__":
    unittest.main(verbosity=2)
