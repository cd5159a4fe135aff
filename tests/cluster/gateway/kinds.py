"""Sets, leases, values and slots over plain gRPC, crossed with rules, quotas, rates, restarts and restores."""
import contextlib
import json
import unittest
import uuid

import grpc

from cluster.recovery.backup import Restored, backup
from rig import Bed, wait_for
from rig.access import OPEN
from rig.calls import error_of
from rig.streams import Stream

HOUR = 3600000
LONG_NAMES = ["x" * n + "\u8a9e" * 170 for n in range(3)]  # a cut at any byte splits a character of two of them


def locks(*names):
    return [{"name": name} for name in names]


def lease(stub, *names, **more):
    return stub.Acquire(locks=locks(*names), **{"lease_ms": HOUR, **more})


def queue(stub, at, **fields):
    """Starts an acquire, and returns when it waits at that name."""
    call = stub.future("Acquire", timeout=120, wait_ms=HOUR, **fields)
    wait_for(lambda: stub.Describe(name=at).waiter_count, "the wait")
    return call


@contextlib.contextmanager
def node(*options, rules=None, limits=None):
    access = ["anonymous admin *", rules] if rules else [*OPEN, f"* limit {limits}"] if limits else []
    with Bed(nodes=1, options=options, access=access) as bed:
        wait_for(lambda: "leases" in bed.lock(1).GetFeatures().features, "the feature")
        yield bed, bed.lock(1)


class Kinds(unittest.TestCase):
    def test_a_request_without_a_meaning_names_its_field_and_holds_nothing(self):
        with node("--lease-max", "2h") as (_, stub):
            held = lease(stub, "held")
            for field, request in [
                ("locks", {"locks": locks("a", "b", "a")}),
                ("locks", {"locks": locks(*map(str, range(65)))}),
                ("locks", {"locks": locks("a"), "name": "b"}),
                ("locks.name", {"locks": locks("a", "")}),
                ("locks.limit", {"locks": [{"name": "a"}, {"name": "b", "limit": 0}]}),
                ("take", {"name": "a", "take": 1}),
                ("take", {"name": "a", "mode": "COUNTED", "limit": 2, "take": 0}),
                ("take", {"name": "a", "mode": "COUNTED", "limit": 2, "take": 3}),
                ("locks", {"locks": [{"name": "a", "mode": "COUNTED", "limit": 2}], "take": 2}),
                ("locks.take", {"locks": [{"name": "a"}, {"name": "b", "take": 1}]}),
                ("locks.take", {"locks": [{"name": "a"}, {"name": "b", "mode": "COUNTED", "limit": 2, "take": 0}]}),
                ("locks.mode", {"locks": [{"name": "a"}, {"name": "b", "mode": 11, "limit": 2}]}),
                ("newest_only", {"locks": locks("a", "b"), "newest_only": True}),
                ("value", {"name": "a", "value": "x" * 1025}),
                ("lease_ms", {"name": "a", "lease_ms": 0}),
                ("lease_ms", {"name": "a", "lease_ms": 999}),
                ("lease_ms", {"name": "a", "lease_ms": 3 * HOUR}),
                ("lease_ms", {"name": "a", "tier": "FAST"}),
                ("lease_ms", {"name": "a", "session_id": held.lease_id}),
                ("min_hold_ms", {"name": "a", "min_hold_ms": 3 * HOUR}),
                ("lease_id", {"name": "a", "lease_id": "mine"}),
                ("request_id", {"name": "a", "request_id": 7}),
            ]:
                self.assertEqual(error_of(lambda: stub.Acquire(**{"lease_ms": HOUR, **request}))[1:],
                                 ("BAD_ARGUMENT", field), request)
            self.assertEqual(error_of(lambda: stub.ExtendLease(lease_id=held.lease_id, lease_ms=3 * HOUR))[2],
                             "lease_ms")
            self.assertEqual(error_of(lambda: stub.Acquire(session_id=held.lease_id, name="a"))[1], "SESSION_NOT_FOUND")
            self.assertEqual([item.name for item in stub.List().items], ["held"])
            self.assertEqual(len(lease(stub, *(f"{i:0512}" for i in range(64)), value="x" * 1024).locks), 64)

    def test_rules_apply_to_each_name_and_hide_values(self):
        with node(rules="anonymous acquire,read a/\nanonymous acquire,watch b/\n") as (_, stub):
            with self.assertRaisesRegex(grpc.RpcError, "c/1"):
                lease(stub, "a/1", "c/1")
            lease(stub, "a/1", "b/1", value="ticket")
            self.assertEqual([lease(stub, name).holder.value for name in ("a/1", "b/1")], ["ticket", ""])
            events = stub.watch(name="b/1")
            event = next(events)
            self.assertEqual((event.name, event.value), ("b/1", ""))
            waiting = stub.future("Acquire", timeout=120, locks=locks("a/2", "b/1"), lease_ms=HOUR, wait_ms=HOUR)
            self.assertEqual(wait_for(lambda: stub.Describe(name="a/2").blocks, "the wait")[0].waits_for, "")
            waiting.cancel()
            wait_for(lambda: not stub.Describe(name="a/2").blocks, "the end of the wait")

    def test_more_time_needs_the_right_to_each_name(self):
        with node(rules="anonymous acquire *\n") as (bed, stub):
            both, one = lease(stub, "a/1", "b/1").lease_id, lease(stub, "a/2").lease_id
            bed.apply("anonymous acquire a/")
            with self.assertRaisesRegex(grpc.RpcError, "b/1"):
                stub.ExtendLease(lease_id=both, name="a/1", lease_ms=2 * HOUR)
            self.assertLessEqual(stub.ExtendLease(lease_id=both).lease_ms, HOUR)
            self.assertGreater(stub.ExtendLease(lease_id=one, lease_ms=2 * HOUR).lease_ms, HOUR)
            stub.ReleaseLease(lease_id=both)

    def test_a_release_with_a_token_ends_only_that_lease(self):
        with node() as (_, stub):
            held = lease(stub, "a", "b")
            refusal = error_of(lambda: stub.ReleaseLease(lease_id=held.lease_id, token=held.token + 1))
            self.assertEqual(refusal[1], "LEASE_NOT_FOUND")
            self.assertFalse(lease(stub, "a").granted)
            stub.ReleaseLease(lease_id=held.lease_id, token=held.token)
            self.assertTrue(lease(stub, "a", "b").granted)

    def test_quotas_count_each_name_and_each_block(self):
        with node("--prefix-holds", "z/=2", limits="holds=3") as (_, stub):
            self.assertEqual(error_of(lambda: lease(stub, "a", "b", "c", "d"))[1], "OVER_QUOTA")
            self.assertEqual(error_of(lambda: lease(stub, "z/1", "z/2", "z/3"))[1], "OVER_QUOTA")
            first = lease(stub, "a", "b", "c", min_hold_ms=HOUR)
            stub.ReleaseLease(lease_id=first.lease_id)
            self.assertEqual(error_of(lambda: lease(stub, "d"))[1], "OVER_QUOTA")
            waiting = queue(stub, "a", locks=locks("a", "z/1", "z/2"), lease_ms=HOUR, client="second")
            self.assertEqual(error_of(lambda: lease(stub, "z/3", client="third"))[1], "OVER_QUOTA")
            self.assertEqual(error_of(lambda: lease(stub, "d", client="second"))[1], "OVER_QUOTA")
            stub.EndSession(session_id=first.lease_id)
            self.assertTrue(waiting.result().granted and lease(stub, "d").granted)

    def test_a_refusal_with_a_long_name_explains_itself_and_leaves_the_stream_open(self):
        with node(limits="holds=3") as (bed, stub):
            stream = Stream(bed, 1)
            self.addCleanup(stream.leave)
            for number, name in enumerate(LONG_NAMES, 1):
                stream.say(acquire={"request_id": number, "locks": locks("a", "b", "c", name)})
                self.assertIn("limit on holds", stream.hear("error").message)
                stub.Acquire(name=name, mode="COUNTED", limit=2, lease_ms=HOUR, client=f"pool-{number}")
                stream.say(acquire={"request_id": 10 + number, "locks": locks("a", name)})
                self.assertRegex(stream.hear("error").message,
                                 f"^{name[:100]}.*: the name is in use.* must have a wait time$")

    def test_json_output_has_an_error_whose_long_name_was_cut(self):
        with node() as (bed, stub):
            for name in LONG_NAMES:
                stub.Acquire(name=name, mode="COUNTED", limit=2, lease_ms=HOUR)
                done = bed.tool("acquire", name, "--hold-session", f"{bed.dir}/hold", "--json", check=False)
                self.assertIn("add --limit 2", json.loads(done.stdout)["error"]["message"])

    def test_the_newest_request_takes_the_place_of_the_older_one_in_each_quota(self):
        with node("--name-waits", "1", "--prefix-waits", "a=1", "--prefix-holds", "a=2",
                  limits="waits=1 holds=1") as (_, stub):
            held = lease(stub, "a", client="holder")
            deploy = {"name": "a", "lease_ms": HOUR, "newest_only": True}
            older = queue(stub, "a", **deploy)
            for other in {"newest_only": False}, {"client": "holder"}:
                self.assertEqual(error_of(lambda: stub.Acquire(wait_ms=1, **{**deploy, **other}))[1], "OVER_QUOTA")
            newer = queue(stub, "a", **deploy)
            self.assertFalse(older.result().granted)
            stub.ReleaseLease(lease_id=held.lease_id)
            self.assertTrue(newer.result().granted)
            self.assertRaisesRegex(grpc.RpcError, "Each name in the request counts separately, and . exceeds the quota",
                                   lease, stub, "b", "c", client="other")

    def test_a_watch_names_the_client_of_an_ended_lease(self):
        with node() as (_, stub):
            held = lease(stub, "a", client="job")
            events = stub.watch(name="a")
            next(events)
            stub.ReleaseLease(lease_id=held.lease_id)
            self.assertEqual(next(e for e in events if e.token).client, "job")

    def test_rates_count_each_name(self):
        with node(limits="acquires=1") as (_, stub):
            self.assertTrue(lease(stub, *map(str, range(64))).granted)
            self.assertEqual(error_of(lambda: lease(stub, "a"))[1], "RATE_LIMITED")

    def test_a_deadlock_over_a_reserved_name_is_reported(self):
        with node() as (_, stub):
            nested, other = (stub.create_session(ttl_ms=HOUR) for _ in range(2))
            stub.Acquire(session_id=nested, name="b")
            calls = [queue(stub, "b", session_id=other, locks=locks("b", "a"))]
            self.assertEqual(stub.Describe(name="a").blocks[0].waits_for, "b")
            self.assertFalse(stub.ListWaits().cycles)
            calls.append(queue(stub, "a", session_id=nested, name="a"))
            self.assertEqual(sorted(step.waits_for for step in stub.ListWaits().cycles[0].steps), ["a", "b"])
            calls[0].cancel()
            self.assertTrue(calls[1].result().granted)

    def test_a_restart_keeps_a_lease_its_time_and_its_id(self):
        with node() as (bed, stub):
            own = str(uuid.uuid4()).upper()
            held = lease(stub, "a", lease_id=own)
            wait_for(lambda: stub.Describe(name="a").log_index >= held.log_index + 2, "two idle entries")
            bed.kill(1)
            bed.start(1)
            bed.leader()
            again = lease(stub, "a", lease_id=own)
            self.assertEqual(again.token, held.token)
            self.assertLess(again.lease_ms, HOUR - 1900)
            self.assertGreater(stub.ExtendLease(lease_id=own, lease_ms=1000).lease_ms, HOUR / 2)
            self.assertTrue(stub.ForceRelease(name="a", token=held.token, reason="stuck").was_lease)
            self.assertEqual(error_of(lambda: stub.ReleaseLease(lease_id=own))[1], "LEASE_NOT_FOUND")
            self.assertEqual(error_of(lambda: lease(stub, "a", lease_id=own))[1], "REQUEST_ENDED")

    def test_a_restore_keeps_granted_leases_and_grants_no_waiting_one(self):
        with node() as (bed, stub):
            held = lease(stub, "a", "b", value="freeze")
            self.assertEqual(stub.GetPlacement().longest_ttl_ms, 30 * 24 * HOUR)
            stub.Acquire(session_id=stub.create_session(ttl_ms=HOUR), name="c")
            waiting = queue(stub, "c", name="c", lease_ms=HOUR)
            path, _ = backup(bed)
            waiting.cancel()
        with Restored(path) as bed:
            stub = bed.lock(1)
            self.assertEqual([(item.name, item.value) for item in stub.List().items],
                             [("a", "freeze"), ("b", "freeze")])
            self.assertEqual(stub.ExtendLease(lease_id=held.lease_id).token, held.token)


if __name__ == "__main__":
    unittest.main(verbosity=2)
