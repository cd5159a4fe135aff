"""Pairs of similar stories, one right and one forged, which the judge must tell apart."""
import dataclasses
import unittest

from cluster.torture.life_cycle import programs
from cluster.torture.life_cycle.judge import FORCED, Judge
from cluster.torture.life_cycle.story import Story

PROGRAM = dataclasses.replace(programs.make(1), client={"ttl": programs.LONG})
# Each span has its begin, its end and its fields. Its key is its kind, and perhaps a digit.
BLOCK = {
    "lock": (0, 6, {"result": "ok", "lease": "0", "max_hold": "0", "cancel": "-1"}),
    "grant": (2, 7, {"name": "a", "token": "1"}),
    "block": (1, 5, {"of": "lock", "token": "1", "is_valid": "1", "is_valid_at_end": "1", "checked": "4",
                     "result": "ok"}),
    "on_lost": (8, 9, {"of": "lock"}),
}
LEAD = {
    "lead": (0, 9, {"max_hold": "0", "cancel": "50", "result": "ok"}),
    "term1": (1, 3, {"token": "1", "stops": "1"}),
    "grant": (4, 8, {"name": programs.LED, "token": "2"}),
    "term2": (5, 7, {"token": "2", "stops": "1"}),
}
FORCE = BLOCK | {"force": (2, 3, {"token": "1", "released": "1", "result": "ok"})}
FORGERIES = {
    "lock fails with InvalidArgument": (BLOCK, {"lock": {"result": "InvalidArgument"}}),
    "a cancellation that nobody asked for leaves a block": (BLOCK, {"lock": {"result": "Cancelled"}}),
    "a block that lost its lock succeeds": (BLOCK, {"block": {"is_valid_at_end": "0"}}),
    "the block's own error becomes ok": (BLOCK, {"block": {"result": "Own"}}),
    "a loss is reported twice": (BLOCK | {"on_lost2": BLOCK["on_lost"]}, {}),
    "a lock is valid although the cluster has passed it on": (BLOCK, {"grant": {"end": 3}, "lock": {"max_hold": "50"}}),
    "a lock is passed on while its block runs": (BLOCK, {"grant": {"end": 4.5}}),
    "a close waits for nothing": (BLOCK | {"stuck": (9, 9, {"fault": "a close waits for nothing"})}, {}),
    "two terms of lead share a time or a token": (LEAD, {"term1": {"end": 6}}),
    "lead tells its work twice to stop": (LEAD, {"term1": {"stops": "2"}}),
    "lead ends before its work": (LEAD, {"lead": {"end": 6}}),
    "lead releases its lock while the work runs": (LEAD, {"grant": {"end": 6}}),
    "lead gives up without a reason": (LEAD, {"lead": {"cancel": "-1"}}),
    "force fails with LockLost": (FORCE, {"force": {"result": "LockLost"}}),
    "force_release claims a release that it did not cause": (FORCE, {}),
    "force_release misses a lock that is held": (FORCE, {"force": {"released": "0"}}),
}


def broken_rules(spans, changes, package="python"):
    story = Story()
    for key, (begin, end, fields) in spans.items():
        story.begin(key, begin, what=key.rstrip("0123456789"), **fields)
        story.end(key, end)
        vars(story.spans[key]).update(changes.get(key, {}))
    return {rule for rule, _ in Judge(package, PROGRAM, story).faults()}


class Stories(unittest.TestCase):
    def test_right_stories_break_no_rule(self):
        self.assertEqual(broken_rules(BLOCK, {}), set())
        self.assertEqual(broken_rules(LEAD, {}), set())
        self.assertEqual(broken_rules(FORCE, {"grant": {"cause": FORCED}}), set())

    def test_each_forgery_breaks_its_rule(self):
        for rule, (spans, changes) in FORGERIES.items():
            with self.subTest(rule):
                self.assertEqual(broken_rules(spans, changes), {rule})

    def test_only_a_close_lets_lead_in_go_return_a_conflict_of_modes(self):
        conflict = {"lead": {"cancel": "-1", "result": "ModeConflict"}}
        closed = LEAD | {"close": (8.5, 10, {"result": "ok"})}
        self.assertEqual(broken_rules(closed, conflict, "go"), set())
        self.assertEqual(broken_rules(LEAD, conflict, "go"), {"lead gives up without a reason"})
        self.assertEqual(broken_rules(closed, conflict, "java"), {"lead fails with ModeConflict"})

    def test_a_patient_lock_is_unavailable_only_through_a_call_in_its_block(self):
        failed, alarm = {"result": "Unavailable"}, {"lock fails with Unavailable"}
        nested = BLOCK | {"lock2": (2, 3, BLOCK["lock"][2] | failed | {"lease": "1000", "inside": "lock"})}
        self.assertEqual(broken_rules(BLOCK, {"lock": failed}), alarm)
        self.assertEqual(broken_rules(FORCE, {"lock": failed, "force": failed}), set())
        self.assertEqual(broken_rules(FORCE, {"lock": failed, "force": failed | {"token": "2"}}), alarm)
        self.assertEqual(broken_rules(nested, {"lock": failed}), set())
        self.assertEqual(broken_rules(nested, {"lock": failed, "lock2": {"inside": ""}}), alarm)
        self.assertEqual(broken_rules(nested, {"lock": failed, "lock2": {"lease": "0"}}), alarm)

    def test_a_rival_shows_that_a_fast_lock_is_passed_on(self):
        for begin, rules in (0.5, set()), (4.5, {"a lock is passed on while its block runs"}), (6, set()):
            rival = {"rival": (begin, begin, {"name": programs.FAST})}
            self.assertEqual(broken_rules(BLOCK | rival, {"block": {"token": "0"}}), rules)

    def test_a_seed_repeats_its_program(self):
        self.assertEqual(programs.make(7), programs.make(7))
        self.assertNotEqual(programs.make(7).actors, programs.make(8).actors)


if __name__ == "__main__":
    unittest.main()
