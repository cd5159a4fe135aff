"""Durations in messages."""
import math
import unittest

from fencelock._duration import format_duration


class Durations(unittest.TestCase):
    def test_they_have_at_most_two_units(self):
        for seconds, text in {0: "0 ms", 0.34: "340 ms", 9.5: "9 s 500 ms", 185.2: "3 min 5 s", 172800: "2 d",
                              183660: "2 d 3 h", math.inf: "inf s"}.items():
            self.assertEqual(format_duration(seconds), text)
