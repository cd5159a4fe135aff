"""Short histories that no lock can produce, each beside a similar one that is possible. Both checkers tell them apart.

    forged_test.py Judge | Porcupine"""
import itertools
import pathlib
import tempfile
import unittest
import unittest.mock

from cluster.torture import history, linear, porcupine
from cluster.torture.history_test import Ideal

HOUR = 3600 * 10**9
EXCLUSIVE, SHARED, ONE_OF_TWO = "exclusive 0", "shared 0", "counted 2"


def acquire(at, answer, mode=EXCLUSIVE, client="B"):
    return [f"i {at} op{at} {client} acquire x {mode} 0", f"r {at + 1} op{at} {answer}"]


def lost(at, mode=EXCLUSIVE, session="first"):
    return acquire(at, f"unknown DEADLINE_EXCEEDED {session}", mode, "A")


def hold(at, until, token, mode=EXCLUSIVE):
    return [*acquire(at, f"ok {token}", mode), f"i {until} op{until} B release x op{at}", f"r {until + 1} op{until} ok"]


def read(at, holders=""):
    return [f"i {at} op{at} R describe x", f"r {at + 1} op{at} ok {at} holders={holders} waiters"]


def listing(at, sessions=""):
    return [f"s {at + 1} {at} {sessions}"]


PROMISED = [*acquire(10, "ok 1"), "i 20 op20 B release x op10", "r 21 op20 ok library"]
KILLED_WAITER = lost(1)[:1] + listing(5, "A=first") + ["e 30 op1"] + listing(60)

# What both histories have, what only the possible one has, and what only the forged one has.
CASES = {
    "two exclusive holders": (hold(10, 30, 1), hold(40, 50, 2), hold(20, 50, 2)),
    "a writer with a reader": (hold(10, 30, 1, SHARED), hold(20, 50, 2, SHARED), hold(20, 50, 2)),
    "one permit too many": (hold(10, 40, 1, ONE_OF_TWO) + hold(20, 70, 2, ONE_OF_TWO),
                            hold(50, 60, 3, ONE_OF_TWO), hold(30, 60, 3, ONE_OF_TWO)),
    "a token that falls": (hold(10, 20, 5), hold(30, 40, 6), hold(30, 40, 4)),
    "a token given twice": (hold(10, 20, 5), hold(30, 40, 6), hold(30, 40, 5)),
    "a grant within a lease": (acquire(10, "ok 1") + hold(30, 40, 2) + ["l 50 op10 1"], ["v 20 op10"], ["v 35 op10"]),
    "a stale read": (lost(1) + hold(10, 20, 1), read(30), read(30, "1")),
    "a read within the grace period": (PROMISED + read(3 * 10**9, "1"), read(10**9, "1"), read(30, "1")),
    "a late read after a commit": (read(3 * 10**9, "1"), PROMISED, hold(10, 20, 1)),
    "a read that misses a holder": (lost(1) + hold(10, 30, 1), read(20, "1"), read(20)),
    "an unknown holder with a writer": (lost(1, SHARED) + read(20, "7,8"), hold(10, 30, 7, SHARED), hold(10, 30, 7)),
    "two unknown writers": (read(20, "7,8") + lost(1, SHARED), lost(5, SHARED), lost(5)),
    "too many unknown permits": (lost(1, ONE_OF_TWO) + lost(3, ONE_OF_TWO) + lost(5, ONE_OF_TWO),
                                 read(20, "7,8"), read(20, "7,8,9")),
    "two tokens for one lost answer": (lost(1) + read(10, "7") + acquire(20, "no 8"), lost(5), []),
    "a holder before its request": (read(10, "7"), lost(1), lost(20)),
    "an unknown holder that returns": (lost(1) + read(10, "7") + read(30, "7"), read(40), read(20)),
    "an unknown token that falls": (lost(1) + hold(10, 20, 7), read(30, "8"), read(30, "6")),
    "a refusal after the unknown holder": (lost(1) + read(10, "7") + read(20) + acquire(30, "no 0"), lost(5), []),
    "a hold that never ends": (lost(1), read(10, "7"), read(HOUR, "7")),
    "a free lock refused for ever": (lost(1), acquire(10, "no 0"), acquire(HOUR, "no 0")),
    "a hold after its session": (lost(1) + read(HOUR, "7"), listing(10, "A=first"), listing(10)),
    "a refusal after the session": (lost(1) + acquire(20, "no 0"), listing(10, "A=first"), listing(10)),
    "a listing before the request": (lost(10) + read(30, "7"), listing(1), listing(20)),
    "a hold in a later session": (lost(1, session="") + listing(10, "A=second") + read(20, "7"), [], ["u 5 A second"]),
    "a hold of a killed client": (lost(1)[:1] + ["e 5 op1"] + listing(20), read(10, "7"), read(30, "7")),
    "two holds of a killed client": (KILLED_WAITER + read(10, "7") + read(50, "8"),
                                     listing(20, "A=second"), listing(20, "A=first")),
    "two holds in its last session": (KILLED_WAITER + listing(20, "A=second") + read(50, "8"),
                                      read(10, "7"), read(40, "7")),
    "a lost grant after its session": (acquire(1, "ok 7") + ["l 5 op1 1"] + listing(20), read(10, "7"), read(30, "7")),
}


class Cases:
    def assert_told_apart(self, both, possible, forged):
        self.assertEqual(self.faults(history.read(both + possible)), [])
        self.assertRegex("\n".join(self.faults(history.read(both + forged))), r"^L\d+: ")

    def test_each_forged_history_is_refused(self):
        for case, parts in CASES.items():
            with self.subTest(case):
                self.assert_told_apart(*parts)

    def test_an_ideal_service_passes_although_answers_are_lost(self):
        for seed in range(3):
            lines = [line.split() for line in Ideal(seed, ops=600).lines]
            releases = [words for words in lines if words[0] == "i" and words[4] == "release"][::7]
            unsent, unheard = ({words[at] for words in releases} for at in (2, 6))
            names = history.read(" ".join(words) for words in lines
                                 if words[2] not in unsent and (words[0] == "i" or words[2] not in unheard))
            self.assertTrue(any(name.unheard for name in names.values()))
            self.assertEqual(self.faults(names), [])


class Judge(Cases, unittest.TestCase):
    def faults(self, names):
        return [*history.check(names), *itertools.chain(*map(linear.search, names.values()))]

    def test_one_lost_answer_explains_refusals_only_until_the_lock_is_seen_free(self):
        self.assert_told_apart(lost(1) + acquire(10, "no 0") + acquire(30, "no 0"), read(40), read(20))

    def test_the_queue_is_checked_again_after_the_session_of_a_lost_answer(self):
        overtaken = ["i 20 a A acquire x shared 0 99", "i 30 d R describe x", "r 31 d ok 1 holders=1 waiters=A",
                     *hold(15, 35, 1), *hold(40, 50, 2), "r 60 a ok 3"]
        self.assert_told_apart(lost(1) + overtaken, listing(10, "A=first"), listing(10))


class Porcupine(Cases, unittest.TestCase):
    def faults(self, names):
        return porcupine.check(names)

    def test_only_a_full_pool_refuses(self):
        self.assert_told_apart(hold(10, 40, 1, ONE_OF_TWO) + acquire(30, "no 1", ONE_OF_TWO), lost(1, ONE_OF_TWO), [])

    def fault_after_reads(self, intervals, timeout):
        reads = [line for i, (call, returned) in enumerate(intervals)
                 for line in (f"i {call} {i} R describe x", f"r {returned} {i} ok 1 holders waiters")]
        with unittest.mock.patch.object(porcupine, "TIMEOUT", timeout):
            return self.faults(history.read(reads + read(200, "7")))[0]

    def test_a_search_that_gives_up_says_so(self):
        self.assertIn("undecided", self.fault_after_reads([(1 + i, 100 + i) for i in range(60)], "10ms"))

    def test_many_answers_that_wait_for_the_same_moment_are_decided(self):
        self.assertIn("not linearizable", self.fault_after_reads([(1 + i, 100) for i in range(60)], "10s"))

    def test_a_fault_gets_a_picture(self):
        picture = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "fault.html")
        self.assertIn(str(picture), porcupine.check(history.read(read(10, "7")), picture)[0])
        self.assertIn("read [7] (op op10)", picture.read_text())


if __name__ == "__main__":
    unittest.main(verbosity=2)
