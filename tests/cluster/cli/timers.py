"""The packaged systemd timers keep their pace when the clocks change."""
import datetime
import itertools
import os
import pathlib
import re
import shutil
import unittest

from rig import ROOT, output

# A backup may be late by the hour that the clocks go back.
LONGEST_PAUSES = {"fencelock-placement": datetime.timedelta(seconds=5), "fencelock-backup": datetime.timedelta(hours=7)}
ZONE = "CET-1CEST,M3.5.0,M10.5.0/3"  # needs no time zone database
CHANGES = [datetime.datetime(2026, 3, 29, 1), datetime.datetime(2026, 10, 25, 1)]  # in UTC


def runs_after(timer: pathlib.Path, moment: datetime.datetime) -> list[datetime.datetime]:
    calendar, = re.findall(r"(?m)^OnCalendar=(.*)", timer.read_text())
    said = output("systemd-analyze", "calendar", f"--base-time={moment} UTC", "--iterations=5", calendar,
                  env=os.environ | {"TZ": ZONE})
    return [datetime.datetime.fromisoformat(run) for run in re.findall(r"\(in UTC\): \w+ (.*) UTC", said)]


@unittest.skipUnless(shutil.which("systemd-analyze"), "needs systemd")
class Timers(unittest.TestCase):
    def test_no_timer_rests_when_summer_time_begins_or_ends(self) -> None:
        timers = list(pathlib.Path(ROOT, "packaging/systemd").glob("*.timer"))
        self.assertCountEqual([timer.stem for timer in timers], LONGEST_PAUSES)
        for timer, change in itertools.product(timers, CHANGES):
            with self.subTest(timer=timer.name, change=change):
                longest = LONGEST_PAUSES[timer.stem]
                runs = runs_after(timer, change - 2 * longest)
                self.assertLessEqual(max(later - earlier for earlier, later in itertools.pairwise(runs)), longest)


if __name__ == "__main__":
    unittest.main()
