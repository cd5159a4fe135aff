"""fence/sqlite.sql: F1, F2 and the zombie writer of C84."""
import os
import sqlite3
import tempfile
import unittest

from rig import FENCES, at_once


class FenceTest(unittest.TestCase):
    def setUp(self):
        self.dir = tempfile.TemporaryDirectory()
        self.path = os.path.join(self.dir.name, "store.db")
        self.db = self.connect()
        with open(os.path.join(FENCES, "sqlite.sql")) as sql:
            text = sql.read()
        self.db.executescript(text)
        self.db.executescript(text)  # loading again is harmless
        self.db.executescript("CREATE TABLE ledger (paid INTEGER); INSERT INTO ledger VALUES (0);")

    def tearDown(self):
        self.db.close()
        self.dir.cleanup()

    def connect(self):
        return sqlite3.connect(self.path, timeout=60, isolation_level=None)

    def pay(self, token, how="claim", db=None, resource="inv"):
        db = db or self.db
        db.execute("BEGIN IMMEDIATE")
        try:
            db.execute(f"INSERT INTO fencelock_{how} VALUES (?, ?)", (resource, token))
            db.execute("UPDATE ledger SET paid = paid + 1")
            db.execute("COMMIT")
        except sqlite3.Error:
            db.execute("ROLLBACK")
            raise

    def paid(self):
        return self.db.execute("SELECT paid FROM ledger").fetchone()[0]

    def test_a_permit_fences_out_an_earlier_exclusive_holder(self):
        self.pay(4)
        self.db.execute("INSERT INTO fencelock_claim_slot VALUES ('inv', 92, 5)")
        for how in "claim", "check":
            with self.assertRaisesRegex(sqlite3.IntegrityError, "stale token"):
                self.db.execute(f"INSERT INTO fencelock_{how} VALUES ('inv', 4)")
        self.db.execute("INSERT INTO fencelock_claim VALUES ('in', 1)")

    def test_each_slot_has_its_own_token_until_an_exclusive_claim(self):
        claim = "INSERT INTO fencelock_claim_slot VALUES ('inv', ?, ?)"
        self.db.executemany(claim, [(1, 5), ("0", 4), (0.0, 6), (1, 5)])
        self.assertEqual(self.db.execute("SELECT resource, token FROM fencelock_fence").fetchall(),
                         [("inv\x1f0", 6), ("inv\x1f1", 5)])
        self.assertRaisesRegex(sqlite3.IntegrityError, "stale token", self.db.execute, claim, (0, 4))
        for slot in -1, None, "":
            self.assertRaisesRegex(sqlite3.IntegrityError, "a slot from 0", self.db.execute, claim, (slot, 9))
        self.pay(7)
        self.assertRaisesRegex(sqlite3.IntegrityError, "stale token", self.db.execute, claim, (0, 6))

    def test_a_stale_writer_is_refused_and_changes_nothing(self):
        self.pay(2)
        with self.assertRaisesRegex(sqlite3.IntegrityError, "fencelock: stale token"):
            self.pay(1)
        self.assertEqual(self.paid(), 1)

    def test_a_claim_rejects_a_stale_writer_before_the_new_holder_writes(self):
        self.pay(1)
        self.db.execute("INSERT INTO fencelock_claim VALUES ('inv', 2)")
        for how in ("check", "claim"):
            with self.assertRaisesRegex(sqlite3.IntegrityError, "stale token"):
                self.pay(1, how)
        self.assertEqual(self.paid(), 1)

    def test_an_equal_token_passes_so_one_holder_may_write_twice(self):
        for how in ("claim", "check", "claim"):
            self.pay(7, how)
        self.assertEqual(self.paid(), 3)

    def test_an_unclaimed_token_is_reported(self):
        for claimed in (None, 3):
            if claimed:
                self.pay(claimed)
            with self.assertRaisesRegex(sqlite3.IntegrityError, "was not claimed"):
                self.pay(4, "check")

    def test_invalid_arguments_are_refused(self):
        for token in (0, -1, None, "seven", 1.5):
            with self.assertRaises(sqlite3.IntegrityError):
                self.pay(token)

    def test_resources_are_independent(self):
        self.pay(100, resource="other")
        self.pay(1)

    def test_a_newer_claim_waits_for_a_checked_write_and_not_the_reverse(self):
        new = sqlite3.connect(self.path, timeout=0, isolation_level=None)
        token = 0
        for journal in ("DELETE", "WAL"):
            self.db.execute(f"PRAGMA journal_mode = {journal}")
            for begin in ("BEGIN IMMEDIATE", "BEGIN"):  # a check is an insert: it takes the write lock itself
                token += 1
                self.pay(token)
                self.db.execute(begin)
                self.db.execute("INSERT INTO fencelock_check VALUES ('inv', ?)", (token,))
                with self.assertRaisesRegex(sqlite3.OperationalError, "locked"):
                    new.execute("INSERT INTO fencelock_claim VALUES ('inv', ?)", (token + 1,))
                self.db.execute("UPDATE ledger SET paid = paid + 1")
                self.db.execute("COMMIT")
                new.execute("INSERT INTO fencelock_claim VALUES ('inv', ?)", (token + 1,))
                with self.assertRaisesRegex(sqlite3.IntegrityError, "stale token"):
                    self.pay(token, "check")
                self.assertEqual(self.paid(), 2 * token)
        new.close()

    def test_with_concurrent_writers_accepted_tokens_never_decrease(self):
        self.db.execute("CREATE TABLE seen (n INTEGER PRIMARY KEY AUTOINCREMENT, token INTEGER)")
        writers, rounds = 4, 50

        def write(first):
            db = self.connect()
            for i in range(rounds):
                token = first + i * writers
                db.execute("BEGIN IMMEDIATE")
                try:
                    db.execute("INSERT INTO fencelock_claim VALUES ('race', ?)", (token,))
                    db.execute("INSERT INTO seen (token) VALUES (?)", (token,))
                    db.execute("COMMIT")
                except sqlite3.IntegrityError:
                    db.execute("ROLLBACK")
            db.close()

        at_once(write, range(1, writers + 1))
        tokens = [row[0] for row in self.db.execute("SELECT token FROM seen ORDER BY n")]
        self.assertEqual(tokens, sorted(tokens))
        self.assertIn(writers * rounds, tokens)


if __name__ == "__main__":
    unittest.main(verbosity=2)
