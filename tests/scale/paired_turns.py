"""The comparison with a release, on a simulated machine whose speed changes."""
import io
import unittest
from contextlib import nullcontext, redirect_stdout
from unittest import mock

from scenarios import pairs
from scenarios.generator import ENDLESS
from scenarios.table import open_loop, timed


def printed_ratios(our_cost, slowness_at):
    """The rate, the median and the cores. A program is its cost, and that of the release is 1."""
    now = 0

    def play(run):
        nonlocal now
        ms = run.load * slowness_at(now)
        now += run.seconds
        return [{"operations/s": 1000 / ms, "p50 ms": ms, "server cores": 1}]

    with mock.patch.object(pairs, "play_runs", play), redirect_stdout(io.StringIO()) as output:
        pairs.compare_with_release("load", 3, {"this tree": our_cost, "release": 1},
                                   lambda cost: nullcontext(timed(cost, 8, 4)))
    return output.getvalue().split()[-3:]


def slow_every_other_run(seconds):
    return 2 if seconds % 8 < 4 else 1


class Pairs(unittest.TestCase):
    def test_equal_builds_are_equal_on_a_machine_that_drifts(self):
        self.assertEqual(printed_ratios(1, slow_every_other_run), ["1.00", "1.00", "1.00"])

    def test_unbroken_runs_would_blame_the_drift_on_a_build(self):
        with mock.patch.object(pairs, "TURN_S", 4):
            self.assertEqual(printed_ratios(1, slow_every_other_run), ["0.50", "2.00", "1.00"])

    def test_a_slower_build_shows_through_the_drift(self):
        self.assertEqual(printed_ratios(1.25, slow_every_other_run), ["0.80", "1.25", "1.00"])

    def test_neither_build_gains_by_going_first(self):
        self.assertEqual(printed_ratios(1, lambda seconds: 1.2 ** seconds), ["1.00", "1.00", "1.00"])

    def test_the_turns_of_a_run_keep_its_load(self):
        self.assertEqual(pairs.turns_of(open_loop(None, 18000, 4)), [(None, "open", 2250, 9000, 0.25)] * 16)
        self.assertEqual(pairs.turns_of(timed(None, 8, 1)), [(None, "closed", ENDLESS, 8, 0.25)] * 4)
        self.assertEqual(pairs.turns_of(open_loop(None, 18000, 0.01)), [(None, "open", 90, 9000, 0.01)])


if __name__ == "__main__":
    unittest.main()
