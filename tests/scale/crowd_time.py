"""From when the scenario small-nodes counts the time of a crowd."""
import time
import unittest

from rig.holders import Count
from scenarios.small_nodes import PARTS, seconds_until_all_hold

START_S = 0.2


class ServedDuringTheStart:
    size = 3

    def start(self):
        time.sleep(START_S)

    def count(self):
        return Count(held=self.size, lost=0)


class Crowd(unittest.TestCase):
    def test_its_time_includes_the_start_of_the_clients(self):
        holders = ServedDuringTheStart()
        began = PARTS["crowd"](None, holders)
        self.assertGreaterEqual(seconds_until_all_hold(holders, began), START_S)


if __name__ == "__main__":
    unittest.main()
