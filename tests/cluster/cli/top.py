"""`fencelock top` on terminals of several sizes: nothing scrolls, and the lists give way."""
import json
import re
import subprocess
import unicodedata
import unittest

from rig import PATIENCE, TOOL, Bed, Process, wait_for
from rig.terminals import shown_on_terminal


def width_of(line):
    return sum(1 + (unicodedata.east_asian_width(c) == "W") for c in re.sub("\033\\[\\?7.|\r", "", line))


def rows_used(frame, columns):
    """With the row of the cursor. Lines do not wrap between the two codes for that."""
    used, wraps = 0, True
    for line in frame.split("\r\n"):
        wraps = "\033[?7h" in line or wraps
        wraps = "\033[?7l" not in line and wraps
        used += max(1, -(-width_of(line) // columns)) if wraps else 1
    return used


class Top(unittest.TestCase):
    def test_the_verdict_stays_on_the_screen(self):
        bed = self.enterContext(Bed(nodes=5))
        leader = bed.leader()
        bed.kill(leader % 5 + 1)
        stub, env = bed.lock(leader), bed.environment([leader])
        holder, waiter = (stub.create_session(ttl_ms=600000) for _ in range(2))
        for name in (f"{'請求書' * 20}/{i}" for i in range(12)):
            stub.Acquire(session_id=holder, name=name)
            self.addCleanup(stub.future("Acquire", 10 * PATIENCE, session_id=waiter, name=name, wait_ms=600000).cancel)
        wait_for(lambda: "4 of 5 voters" in bed.tool("status", ids=[leader], check=False).stdout, "the verdict")

        for columns, rows, words, n_queues in [(200, 60, "CONTENDED", [10]), (80, 24, "CONTENDED", range(1, 10)),
                                               (40, 8, "(more in fencelock status)", [0])]:
            shown = shown_on_terminal([TOOL, "top", "--iterations", "1"], env, columns, rows)
            frame = shown.split("\033[H\033[J")[1]
            with self.subTest(frame):
                self.assertLessEqual(rows_used(frame, columns), rows)
                self.assertIn("4 of 5 voters", frame.splitlines()[0])
                self.assertIn(words, frame)
                self.assertIn(frame.count("\n請求書"), n_queues)
                for row in re.findall("\n(請求書.*)", frame):
                    self.assertLessEqual(width_of(row), columns)
                    self.assertRegex(row, r"^\S+/\d+ ")

    def test_lines_wrap_between_words(self):
        bed = self.enterContext(Bed(nodes=1))
        bed.leader()
        shown = shown_on_terminal([TOOL, "top", "--iterations", "1"], bed.environment(), 30, 60)
        self.assertIn("Notice: no access rules: any\r\nadmitted client has full\r\naccess", shown)

    def test_each_grant_counts_in_one_update(self):
        bed = self.enterContext(Bed(nodes=1))
        stub = bed.lock(bed.leader())
        top = self.enterContext(Process(TOOL, "top", "--json", "--interval", "300ms", env=bed.environment(),
                                        stdout=subprocess.PIPE))
        looks = map(json.loads, top.stdout)
        next(look for look in looks if not look["incomplete"])
        for session in [stub.create_session(ttl_ms=600000) for _ in range(10)]:
            stub.Acquire(session_id=session, name="busy", mode="SHARED")
        grants = 0
        while grants < 10:
            grants += sum(each["grants"] for each in next(looks)["busiest"])
        self.assertEqual((grants, next(looks)["busiest"]), (10, []))

    def test_longer_queues_do_not_hide_the_longest_wait(self):
        bed = self.enterContext(Bed(nodes=1))
        stub = bed.lock(bed.leader())
        holder, *waiters = (stub.create_session(ttl_ms=600000) for _ in range(3))
        busy = [f"busy/{i}" for i in range(11)]

        def queue(session, name):
            self.addCleanup(stub.future("Acquire", 10 * PATIENCE, session_id=session, name=name, wait_ms=600000).cancel)

        def look():
            return bed.json("top", "--iterations", "1")
        for name in *busy, "stuck":
            stub.Acquire(session_id=holder, name=name)
        queue(waiters[0], "stuck")
        wait_for(lambda: any(row["longest_wait_ms"] > 100 for row in look()["contended"]), "the first wait")
        for name in busy:
            for session in waiters:
                queue(session, name)
        wait_for(lambda: look()["waits"] == 23, "all waits")
        self.assertEqual(look()["contended"][-1]["name"], "stuck")
        self.assertRegex(bed.tool("top", "--iterations", "1").stdout, "CONTENDED NAMES.*\nstuck ")

    def test_a_deadlock_outranks_notices(self):
        bed = self.enterContext(Bed(nodes=3))
        stub = bed.lock(1)
        sessions = {name: stub.create_session(ttl_ms=600000) for name in "ab"}
        for name, session in sessions.items():
            stub.Acquire(session_id=session, name=name)
        for name, session in zip("ba", sessions.values()):
            self.addCleanup(stub.future("Acquire", 10 * PATIENCE, session_id=session, name=name, wait_ms=600000).cancel)
        wait_for(lambda: "deadlock" in bed.tool("top", "--iterations", "1").stdout, "the deadlock")
        self.assertIn("deadlock", shown_on_terminal([TOOL, "top", "--iterations", "1"], bed.environment(), 40, 6))
        self.assertRegex(bed.tool("waits").stdout, "Possible deadlock: .*\n.*harmless")


if __name__ == "__main__":
    unittest.main(verbosity=2)
