"""What a fenced transaction promises (clients/transactions.md), for every language, driver and database."""
import contextlib
import itertools

import plans
from rig import wait_for
from databases import connect_to_postgresql

numbers = itertools.count()
REFUSED = "error .*"
ENDED = "fence TRANSACTION_ENDED"


class Steps:
    """play.py adds `language`, `player`, `driver`, `database` and `cluster`."""

    def setUp(self):
        self.database.reset()
        self.name = f"invoice/{next(numbers)}"
        self.token = self.lock("a")

    def tearDown(self):
        """After every outcome the connection is usable."""
        while self.player.depth:
            self.player.ask("throw")
        if self.driver.startswith("sqlalchemy"):  # a session stays fenced until the release
            self.expect("ok", "release_claimed")
        self.player.ask("grant", "last", "last", 1)
        self.assertEqual(self.pay("last", 99), "ok")
        self.assertIn(99, self.database.payments())

    def expect(self, pattern, *command):
        self.assertRegex(self.player.ask(*command), f"^(?:{pattern})$", command)

    def lock(self, key, mode="exclusive", name=None):
        return int(self.player.ask("lock", key, name or self.name, mode))

    def enter(self, keys="a"):
        self.expect("working", "fenced", keys, "")

    def insert(self, amount, pattern="ok"):
        self.expect(pattern, "sql", f"INSERT INTO payment VALUES ({amount})")

    def pay(self, keys, amount, resource=""):
        """The outcome of a whole transaction."""
        answer = self.player.ask("fenced", keys, resource)
        if answer != "working":
            return answer
        self.insert(amount)
        return self.player.ask("return")

    def notices_a_new_transaction(self) -> bool:
        return plans.notices_a_new_transaction(self.language, self.database.name)

    def assert_payments(self, *amounts):
        self.assertEqual(self.database.payments(), list(amounts))

    def assert_highest(self, resource, token):
        with self.assertRaisesRegex(Exception, "stale"):
            self.database.claim(resource, token - 1)
        self.database.claim(resource, token)

    def take_away(self, name=None, token=None):
        self.cluster.tool("force-release", name or self.name, "--token", str(token or self.token), "--by", "ops",
                          "--reason", "test", check=True)

    def lose(self, key="a", name=None):
        self.take_away(name, self.player.ask("token", key))
        self.expect("ok", "await_loss", key)

    def expect_loss(self, commit, *command):
        self.expect("lost", *command)
        self.expect(commit, "last_commit")

    @contextlib.contextmanager
    def connected_to(self, name):
        self.player.open(self.driver, self.database, name)
        try:
            yield
        finally:
            self.player.open(self.driver, self.database)


class Cases:
    def test_the_work_is_committed_at_its_end_and_a_holder_can_write_again(self):
        self.enter()
        self.insert(1)
        self.assert_payments()
        self.expect("ok", "return")
        self.assertEqual(self.pay("a", 2), "ok")
        self.assert_payments(1, 2)

    def test_an_error_of_the_work_rolls_back_and_stays_itself(self):
        self.enter()
        self.insert(1)
        self.expect("thrown", "throw")
        self.assert_payments()

    def test_a_stale_token_is_lock_lost_before_the_work(self):
        self.database.claim(self.name, self.token + 1)
        self.expect_loss("not_committed", "fenced", "a", "")

    def test_a_loss_after_a_rollback_can_be_repeated(self):
        self.enter()
        self.expect("thrown", "throw")
        self.lose()
        self.expect_loss("not_committed", "fenced", "a", "")
        self.expect_loss("not_committed", "release", "a")

    def test_a_loss_during_work_that_commits_ends_the_block_and_not_the_transaction(self):
        self.expect("working", "block", "b", self.name + "/block")
        self.enter("b")
        self.insert(1)
        self.lose("b", self.name + "/block")
        self.expect("ok", "return")
        self.expect_loss("committed", "return")
        self.assert_payments(1)

    def test_a_plain_release_does_not_say_that_the_work_has_finished(self):
        self.lock("b", "plain", self.name + "/plain")
        self.assertEqual(self.pay("b", 1), "ok")
        self.enter("b")
        self.lose("b", self.name + "/plain")
        self.expect("thrown", "throw")
        self.expect_loss("committed", "release", "b")

    def test_a_loss_between_two_transactions_says_that_one_is_committed(self):
        self.assertEqual(self.pay("a", 1), "ok")
        self.database.claim(self.name, self.token + 1)
        self.expect_loss("committed", "fenced", "a", "")
        self.lose()
        self.expect_loss("committed", "release", "a")

    def test_a_loss_is_unknown_after_work_without_a_fence_or_with_its_own_commit(self):
        self.lock("b", name=self.name + "/other")
        self.lose("b", self.name + "/other")
        self.expect_loss("unknown", "release", "b")
        self.enter()
        self.expect("ok", "sql", "COMMIT")
        self.expect(ENDED, "return")
        self.lose()
        self.expect_loss("unknown", "fenced", "a", "")

    def test_a_holder_that_missed_its_loss_cannot_write_after_the_next(self):
        self.player.ask("grant", "unaware", self.name, self.token)
        self.take_away()
        self.lock("b")
        self.assertEqual([self.pay("b", 2), self.pay("a", 1), self.pay("unaware", 1)], ["ok", "lost", "lost"])
        self.assert_payments(2)

    def test_the_next_holder_waits_for_a_holder_that_is_paused_in_its_work(self):
        self.enter()
        self.take_away()
        with self.assertRaisesRegex(Exception, "timeout|locked"):
            self.database.claim(self.name, self.token + 1)
        self.insert(1)
        self.expect("ok", "return")
        self.database.claim(self.name, self.token + 1)
        self.assert_payments(1)

    def test_a_released_lock_is_lock_lost(self):
        self.expect("ok", "release", "a")
        self.expect("lost", "fenced", "a", "")

    def test_a_fast_lock_is_refused(self):
        self.assertEqual(self.lock("fast", "fast", self.name + "/fast"), 0)
        self.expect("invalid lock", "fenced", "fast", "")

    def test_readers_refuse_no_reader_and_a_later_writer_refuses_them(self):
        self.assertEqual(self.pay("a", 1), "ok")
        self.expect("ok", "release", "a")
        self.lock("early", "shared")
        token = self.lock("late", "shared")
        for reader in "late", "early":
            self.enter(reader)
            self.expect("1", "read", "SELECT count(*) FROM payment")
            self.expect("ok", "return")
        self.database.claim(self.name, token + 1)
        self.expect("lost", "fenced", "late", "")

    def test_a_reader_accepts_nothing_from_a_first_writer_that_overtakes_it(self):
        token = self.lock("reader", "shared", self.name + "/new")
        self.enter("reader")
        if self.database.name == "postgresql":  # where the writer waits
            self.assertRaisesRegex(Exception, "timeout", self.database.claim, self.name + "/new", token + 1)
            self.expect("ok", "return")
            return
        self.database.claim(self.name + "/new", token + 1)
        self.database.query("INSERT INTO payment VALUES (1)")
        seen = self.player.ask("read", "SELECT count(*) FROM payment")
        self.expect({"1": "lost", "0": "ok|lost"}[seen], "return")

    def test_counted_holders_need_a_resource_each(self):
        pool = self.name + "/gpu"
        self.lock("early", "counted", pool)
        token = self.lock("late", "counted", pool)
        self.expect("invalid resource", "fenced", "early", pool)
        self.assertEqual([self.pay("late", 2, "gpu/2"), self.pay("early", 1, "gpu/1")], ["ok", "ok"])
        self.assert_highest("gpu/2", token)

    def test_counted_holders_claim_their_slots_and_check_the_name(self):
        pool = self.name + "/gpu"
        self.lock("early", "counted", pool)
        token = self.lock("late", "counted", pool)
        self.assertEqual([self.pay("late", 2), self.pay("early", 1)], ["ok", "ok"])
        self.database.claim(pool + "\x1f0", token + 1)
        self.expect("lost", "fenced", "early", "")
        self.assertEqual(self.pay("late", 3), "ok")
        self.database.claim(pool, token + 2)
        self.expect("lost", "fenced", "late", "")

    def test_a_holder_of_several_permits_claims_each_slot(self):
        pool = self.name + "/gpu"
        early, late = self.lock("early", "several", pool), self.lock("late", "several", pool)
        self.assertEqual([self.pay("late", 2), self.pay("early", 1)], ["ok", "ok"])
        for slot, token in enumerate([early, early, late, late]):
            self.assert_highest(f"{pool}\x1f{slot}", token)
        self.database.claim(pool + "\x1f1", late + 1)
        self.expect("lost", "fenced", "early", "")
        self.assertEqual(self.pay("late", 3), "ok")

    def test_each_name_of_a_set_is_fenced_by_its_mode(self):
        name = self.name + "/set"
        token = self.lock("set", "set", name)
        self.assertEqual(self.pay("set", 1), "ok")
        self.assert_highest(name + "/written", token)
        self.database.claim(name + "/read", token - 1)
        self.expect("invalid resource", "fenced", "set", "other")
        self.database.claim(name + "/read", token + 1)
        self.expect("lost", "fenced", "set", "")

    def test_each_of_several_locks_is_claimed(self):
        token = self.lock("b", name=self.name + "/other")
        self.assertEqual(self.pay("b,a", 1), "ok")
        self.assert_highest(self.name + "/other", token)
        self.database.claim(self.name, self.token + 1)
        self.expect("lost", "fenced", "b,a", "")

    def test_large_tokens_and_odd_resources_arrive_unchanged(self):
        resource = "Größe/✓🔒 '\"\\ %s :name ? $1 {0}; --"
        for token in 2**31 + 1, 2**53 + 1, 2**63 - 1:
            self.player.ask("grant", "large", resource, token)
            self.assertEqual(self.pay("large", 1), "ok")
            self.assert_highest(resource, token)

    def test_a_missing_kit_is_named(self):
        with self.connected_to("bare"):
            self.expect("fence NO_KIT", "fenced", "a", "")

    def test_a_commit_in_the_work_is_forbidden_or_reported(self):
        self.enter()
        is_committed = self.player.ask("commit") == "ok"
        self.expect(ENDED if is_committed else "ok", "return")

    def test_a_transaction_that_sql_has_ended_is_reported(self):
        begun_again = [["COMMIT", "BEGIN", "INSERT INTO payment VALUES (1)"]] * self.notices_a_new_transaction()
        for statements in ["COMMIT"], ["ROLLBACK"], *begun_again:
            self.enter()
            for statement in statements:
                self.expect(f"ok|{ENDED}", "sql", statement)
            self.expect(ENDED, "return")
        self.assert_payments()

    def test_after_a_caught_error_success_means_committed(self):
        self.enter()
        self.insert(1)
        self.expect(REFUSED, "sql", "INSERT INTO invoice VALUES ('INV-55102', true)")
        outcome = self.player.ask("return"), self.database.payments()
        self.assertEqual(outcome, (ENDED, []) if self.database.name == "postgresql" else ("ok", [1]))

    def test_a_nested_call_neither_hangs_nor_commits(self):
        self.enter()
        self.insert(1)
        self.assertEqual(self.pay("a", 2), "ok" if self.driver == "django" else "fence IN_TRANSACTION")
        self.assert_payments()
        self.expect("ok", "return")
        self.assertIn(1, self.database.payments())


class ConnectionCases:
    """For drivers on which the application can have a transaction open."""

    def test_an_open_transaction_is_refused_and_left_alone(self):
        self.expect("ok", "begin")
        self.expect("0", "read", "SELECT count(*) FROM payment")
        self.expect("fence IN_TRANSACTION", "fenced", "a", "")
        self.insert(1)
        self.expect("fence IN_TRANSACTION", "fenced", "a", "")
        self.assert_payments()
        self.expect("ok", "commit")
        self.assert_payments(1)


class PostgresqlCases:
    def test_a_serialization_failure_is_the_drivers_error_and_can_be_repeated(self):
        other = connect_to_postgresql(self.database.address, "serial")
        with self.connected_to("serial"), contextlib.closing(other):
            other.cursor().execute("BEGIN; SELECT fencelock.claim(%s, 1)", (self.name,))
            self.player.tell("fenced", "a", "")
            wait_for(lambda: self.database.query("SELECT 1 FROM pg_locks WHERE NOT granted"), "the claim to wait")
            other.cursor().execute("COMMIT")
            self.assertRegex(self.player.hear(), "^error .*could not serialize")
            self.enter()
            self.expect("ok", "return")

    def test_a_reader_can_make_its_transaction_read_only(self):
        self.lock("reader", "shared", self.name + "/new")
        self.enter("reader")
        self.expect("ok", "sql", "SET TRANSACTION READ ONLY")
        self.expect("ok", "return")

    def test_a_commit_that_fails_leaves_the_connection_usable(self):
        self.enter()
        self.expect("ok", "sql", "CREATE TABLE once (id int UNIQUE INITIALLY DEFERRED)")
        self.expect("ok", "sql", "INSERT INTO once VALUES (1), (1)")
        self.expect("error .*duplicate key.*", "return")
        self.database.claim(self.name, self.token + 1)
        self.expect_loss("unknown", "fenced", "a", "")
        if isinstance(self, ConnectionCases):
            self.expect("ok", "commit")

    def test_the_guard_accepts_the_work(self):
        self.database.query("CREATE TRIGGER fenced BEFORE INSERT ON payment EXECUTE FUNCTION fencelock.guard('ledger')")
        outcome = self.pay("a", 1, "ledger")
        self.database.query("DROP TRIGGER fenced ON payment")
        self.assertEqual((outcome, self.database.payments()), ("ok", [1]))

    def test_a_broken_connection_is_no_success_and_hides_no_error(self):
        for end, outcome in ("return", REFUSED), ("throw", "thrown"):
            with self.connected_to("payouts"):
                self.enter()
                self.insert(1)
                process = int(self.player.ask("read", "SELECT pg_backend_pid()"))
                self.database.query("SELECT pg_terminate_backend(%s, 60000)", process)
                self.expect(outcome, end)
        self.assert_payments()


class MysqlCases:
    def test_the_work_may_change_the_default_database(self):
        self.enter()
        self.insert(1)
        self.expect("ok", "sql", "USE information_schema")
        answer = self.player.ask("return")
        self.player.open(self.driver, self.database)
        self.assertEqual(answer, "ok")
        self.assert_payments(1)

    def test_a_claim_that_has_waited_for_the_previous_holder_sees_its_commit(self):
        for _ in range(2):  # without a row, and with one
            self.database.query("DELETE FROM payment")
            self.database.query("BEGIN")
            self.database.pay_invoice(self.name, self.token)
            self.player.tell("fenced", "a", "")
            wait_for(lambda: self.database.query("SELECT 1 FROM information_schema.processlist "
                                                 "WHERE info LIKE 'INSERT INTO fencelock_fence%%'"), "the claim")
            self.database.query("COMMIT")
            self.assertEqual(self.player.hear(), "working")
            self.expect("1", "read", "SELECT count(*) FROM payment")
            self.expect("ok", "return")

    def test_a_call_during_a_load_of_the_kit_leaves_no_transaction_open(self):
        with self.database.connection.cursor() as cursor:
            cursor.execute("SHOW CREATE PROCEDURE fencelock_take_rows")
            _, sql_mode, definition, *_ = cursor.fetchone()
            cursor.execute("DROP PROCEDURE fencelock_take_rows")
            try:
                self.expect("fence NO_KIT", "fenced", "a", "")
            finally:
                cursor.execute("SET sql_mode = %s", [sql_mode])  # A procedure keeps the mode of its creation.
                cursor.execute(definition)
                cursor.execute("SET sql_mode = DEFAULT")
        self.database.claim(self.name, self.token)

    def test_a_write_after_the_end_of_the_transaction_is_not_committed(self):
        self.enter()
        self.expect("ok", "sql", "ROLLBACK")  # as after a deadlock
        self.database.claim(self.name, self.token + 1)
        self.insert(1)
        self.expect(ENDED, "return")
        self.assert_payments()

    def test_an_implicit_commit_is_reported(self):
        self.enter()
        self.expect("ok", "sql", "DROP TABLE IF EXISTS scratch")
        self.expect(ENDED, "return")


class SqliteCases:
    def test_a_reader_sees_a_claim_that_was_bound_as_bytes(self):
        token = self.lock("reader", "shared", self.name + "/new")
        self.database.claim(f"{self.name}/new".encode(), token + 1)
        self.expect("lost", "fenced", "reader", "")

    def test_a_caught_error_that_rolled_back_is_reported(self):
        self.enter()
        self.insert(1)
        self.expect(REFUSED, "sql", "INSERT OR ROLLBACK INTO invoice VALUES ('INV-55102', true)")
        self.expect(ENDED, "return")
        self.assert_payments()
