"""What a claim in the application's transaction promises, and how long a claim waits (clients/transactions.md)."""
import contextlib
import time

from rig import wait_for

BLOCKED = "fence BLOCKED"
REMEDIES = {"postgresql": "set_idle_timeout", "mysql": "idle_transaction_timeout.*wait_timeout",
            "sqlite": "End the process", "h2": "LOCK_TIMEOUT"}


def no_kit(store: str) -> str:
    more = {"postgresql": r"\. Guards may be missing too: .*",
            "mysql": ", and grant .* EXECUTE on fencelock_claim_locks"}.get(store, "")
    return f".* is older than this package: .*`fencelock fence {store}`{more}"


class Blocking:
    @contextlib.contextmanager
    def paused_holder(self, name=None):
        self.database.query("BEGIN")
        self.database.claim(name or self.name, 1)
        try:
            yield
        finally:
            self.database.query("COMMIT")


class ClaimCases(Blocking):
    def transaction(self):
        self.expect("working", "transaction")

    def count(self):
        return self.player.ask("read", "SELECT count(*) FROM payment")

    def test_a_claim_after_a_read_fences_until_the_commit(self):
        self.transaction()
        self.assertEqual(self.count(), "0")
        for _ in range(2):
            self.expect("ok", "claim", "a", "")
        self.insert(1)
        self.lose()
        with self.assertRaisesRegex(Exception, "timeout|locked"):
            self.database.claim(self.name, self.token + 1)
        self.assert_payments()
        self.expect("ok", "return")
        self.assert_payments(1)
        self.assert_highest(self.name, self.token)
        if self.driver == "spring":  # which reports a missing transaction first
            self.transaction()
        self.expect_loss("committed" if self.driver == "spring" else "unknown", "claim", "a", "")

    def test_a_block_with_a_claim_is_not_done_because_another_transaction_has_committed(self):
        name = self.name + "/block"
        for kind in [], ["retried"]:
            self.database.reset()
            self.expect("working", "block", "held", name, *kind)
            self.assertEqual(self.pay("held", 1), "ok")
            self.transaction()
            self.expect("ok", "claim", "held", "")
            self.insert(10)
            self.expect("thrown", "throw")
            self.assertEqual(self.pay("held", 2), "ok")
            self.lose("held", name)
            self.expect_loss("committed", "return")
            self.assert_payments(1, 2)

    def test_a_refused_second_claim_can_be_repeated_only_if_the_rollback_is_seen(self):
        self.expect("working", "block", "held", self.name + "/block")
        self.database.claim(self.name, 2**62)
        self.transaction()
        self.expect("ok", "claim", "held", "")
        self.expect("lost", "claim", "a", "")
        for _ in "transaction", "block":
            self.expect("lost", "rethrow")
        self.expect("11" if self.driver == "spring" else "01", "last_retry")

    def test_a_stale_token_can_be_repeated(self):
        self.database.claim(self.name, self.token + 1)
        self.transaction()
        self.expect_loss("not_committed", "claim", "a", "")

    def test_a_refusal_has_both_tokens_and_suspects_another_cluster_only_after_a_large_gap(self):
        table = "fencelock[.]fence" if self.database.name == "postgresql" else "fencelock_fence"
        for seen, hint in (self.token + 1, "$"), (220_000_000_000_001, f". The token in {table} .*another cluster"):
            self.database.claim(self.name, seen)
            self.transaction()
            self.expect("lost", "claim", "a", "")
            self.assertRegex(self.player.ask("last_loss"), f"than {self.token}, namely {seen}{hint}")
            self.expect("thrown", "throw")

    def test_a_token_that_became_stale_after_the_first_read_is_lock_lost(self):
        self.transaction()
        self.assertEqual(self.count(), "0")
        self.database.claim(self.name, self.token + 1)
        self.expect("lost" + f"|{BLOCKED}" * (self.database.name == "sqlite"), "claim", "a", "")

    def test_a_missing_kit_is_named(self):
        with self.connected_to("bare"):
            self.transaction()
            self.expect("fence NO_KIT", "claim", "a", "")
            self.expect(no_kit(self.database.name), "last_refusal")
            self.expect("thrown", "throw")

    def test_each_kind_of_lock_is_claimed_by_its_mode(self):
        odd = "Größe/✓🔒 '\"\\ %s :name ? $1 {0}; --" + "x" * 200
        tokens = {mode: self.lock(mode, mode, f"{self.name}/{mode}") for mode in ("shared", "several", "set")}
        self.player.ask("grant", "odd", odd, 7)
        self.transaction()
        self.expect("ok", "claim", "shared,several,set,odd", "")
        self.expect("ok", "return")
        self.assert_highest(f"{self.name}/several\x1f1", tokens["several"])
        self.assert_highest(f"{self.name}/set/written", tokens["set"])
        self.assert_highest(odd, 7)
        self.database.claim(f"{self.name}/shared", tokens["shared"] - 1)
        self.database.claim(f"{self.name}/shared", tokens["shared"] + 1)
        self.transaction()
        self.expect("lost", "claim", "shared", "")

    def test_after_a_claim_that_passes_reads_are_current(self):
        self.lock("reader", "shared", self.name + "/read")
        writer, reader = ("a", self.name), ("reader", self.name + "/read")
        for key, name in [writer] * 2 + [reader] * 2 * (self.database.name != "sqlite"):  # without a row, and with one
            self.database.query("DELETE FROM payment")
            if self.driver.startswith("sqlalchemy"):  # the same session would claim before its read
                self.player.open(self.driver, self.database)
            self.transaction()
            self.assertEqual(self.count(), "0")
            with self.paused_holder(name):
                self.database.query("INSERT INTO payment VALUES (1)")
            answer = self.player.ask("claim", key, "")
            if answer == "ok":
                self.assertEqual(self.count(), "1")
            else:
                self.assertRegex(answer, BLOCKED if self.database.name == "sqlite" else "repeat the transaction")
            self.expect("thrown", "throw")

    def test_outside_a_transaction_a_claim_is_refused(self):
        if not self.driver.startswith("sqlalchemy"):  # which begins one
            self.expect("fence NO_TRANSACTION", "claim", "a", "")

    def test_the_error_of_several_claims_names_the_one_that_has_failed(self):
        for key in "xyz":
            self.player.ask("grant", key, f"{self.name}/{key}", 5)
        if self.database.name in ("postgresql", "mysql"):
            with self.paused_holder(f"{self.name}/y"):
                self.transaction()
                self.expect(BLOCKED, "claim", "x,y,z", 50)
                self.expect(f"{self.name}/y: the claim timed out.*", "last_refusal")
                self.expect("thrown", "throw")
        self.database.claim(f"{self.name}/y", 6)
        self.transaction()
        self.expect("lost", "claim", "x,y,z", "")
        self.expect(f"{self.name}/y: .*namely 6", "last_loss")

    def test_a_blocked_claim_fails_and_the_timeouts_stay(self):
        change, show = {
            "postgresql": ("SET LOCAL lock_timeout = 777000",
                           "SELECT setting FROM pg_settings WHERE name = 'lock_timeout'"),
            "mysql": ("SET innodb_lock_wait_timeout = 777", "SELECT @@innodb_lock_wait_timeout * 1000"),
            "h2": ("SET LOCK_TIMEOUT 50", None),
            "sqlite": ("PRAGMA busy_timeout = 50", None)}[self.database.name]
        self.lock("b", name=self.name + "/free")
        with self.paused_holder():
            self.transaction()
            self.player.ask("sql", change)
            if show:
                self.expect("ok", "claim", "b", 600_000)
                self.expect("777000", "read", show)
            self.expect(BLOCKED, "claim", "a", 50)
            self.expect(f".*{REMEDIES[self.database.name]}.*", "last_refusal")
            if self.database.name == "mysql":  # a session runs no statement without its claim
                self.expect(BLOCKED if self.driver.startswith("sqlalchemy") else "777000", "read", show)
            self.expect("thrown", "throw")


class SetCases:
    """For the databases whose kit takes a list."""

    def grant_names(self, count: int, token: int = 5) -> str:
        for number in range(count):
            self.player.ask("grant", f"name{number}", f"{self.name}/{number}", token)
        return ",".join(f"name{number}" for number in range(count))

    def statements_of_claim(self, keys: str) -> int:
        """Includes the statements inside the kit. PostgreSQL counts only those that write."""
        self.expect("working", "transaction")
        before = self.statements_in_mysql() if self.database.name == "mysql" else 0
        self.expect("ok", "claim", keys, "")
        if self.database.name == "mysql":
            count = self.statements_in_mysql() - before
        else:
            self.insert(1)
            count = int(self.player.ask("read", "SELECT CAST(CAST(cmin AS text) AS int) FROM payment"))
        self.expect("thrown", "throw")
        return count

    def statements_in_mysql(self) -> int:
        with self.database.connection.cursor() as cursor:
            cursor.execute("SHOW GLOBAL STATUS "
                           "WHERE variable_name IN ('Com_insert', 'Com_insert_select', 'Com_update')")
            return sum(int(value) for _, value in cursor.fetchall())

    def test_the_number_of_statements_does_not_depend_on_the_number_of_names(self) -> None:
        few, many = (self.statements_of_claim(self.grant_names(count)) for count in (2, 64))
        self.assertGreater(few, 0)
        self.assertEqual(many, few)

    def test_a_name_can_be_listed_twice(self) -> None:
        self.expect("working", "transaction")
        self.expect("ok", "claim", f"a,{self.grant_names(1)},a", "")
        self.expect("ok", "return")
        self.assert_highest(self.name, self.token)

    def test_names_that_look_like_parts_of_an_array_arrive_unchanged(self) -> None:
        names = ["NULL", " a ", "b,c", '"', "\\", '{"d","e"}', "ü\\\""]
        for number, name in enumerate(names):
            self.player.ask("grant", number, name, 7)
        self.expect("working", "transaction")
        self.expect("ok", "claim", ",".join(map(str, range(len(names)))), "")
        self.expect("ok", "return")
        for name in names:
            self.assert_highest(name, 7)


class SnapshotCases(SetCases, Blocking):
    """On MariaDB and MySQL, where a transaction's first plain read takes its snapshot."""

    def test_a_claim_takes_no_snapshot(self) -> None:
        both = self.grant_names(2)
        beginnings = [[("claim", both, "")]]
        if self.database.is_mariadb:
            beginnings += [[("claim", "name0", ""), ("claim", "name1", "")],
                           [("sql", "UPDATE invoice SET paid = true"), ("claim", "name0", "")]]
        for number in range(2):
            self.database.claim(f"{self.name}/{number}", 1)
        for payments, commands in enumerate(beginnings, start=1):
            self.expect("working", "transaction")
            for command in commands:
                self.expect("ok", *command)
            self.database.query("INSERT INTO payment VALUES (1)")
            self.assertEqual(self.player.ask("read", "SELECT count(*) FROM payment"), str(payments), commands)
            self.expect("thrown", "throw")

    def test_a_program_that_ignores_a_refusal_never_commits_only_its_later_writes(self) -> None:
        for other_token in 4, 6:  # The snapshot is outdated, and then the token is stale as well.
            self.player.open(self.driver, self.database)  # A session would repeat its earlier claim.
            self.database.reset()
            key = self.grant_names(1)
            self.expect("working", "transaction")
            self.insert(1)
            self.expect("1", "read", "SELECT count(*) FROM payment")
            self.expect("ok|error .*1295.*", "sql", "SAVEPOINT item")  # MySQL cannot prepare it for Prisma.
            self.database.claim(f"{self.name}/0", other_token)
            self.player.ask("claim", key, "")
            self.player.ask("sql", "ROLLBACK TO SAVEPOINT item")
            answers = self.player.ask("sql", "INSERT INTO payment VALUES (2)"), self.player.ask("return")
            if answers == ("ok", "ok"):
                self.assert_payments(1, 2)
            else:
                self.assertNotIn(2, self.database.payments(), answers)
            if self.driver == "spring" and answers[1] == "ok":
                self.assertIn(1, self.database.payments())


class RollbackCases:
    """MariaDB rolls back the whole transaction if it refuses a claim with an outdated snapshot. MySQL does not."""

    def refuse_after_a_write(self, other_token: int, command: str = "claim") -> str:
        """Our token is 5. Returns the outcome of the claim."""
        self.database.reset()
        self.player.ask("grant", "item", self.name, 5)
        self.expect("working", "transaction")
        self.insert(1)
        self.expect("1", "read", "SELECT count(*) FROM payment")
        self.database.claim(self.name, other_token)
        return self.player.ask(command, "item", "")

    def assert_later_transactions_commit(self) -> None:
        self.database.reset()
        for amount in 2, 3:
            self.expect("working", "transaction")
            self.insert(amount)
            self.expect("ok", "return")
        self.assert_payments(2, 3)

    def test_a_batch_that_skips_its_last_item_keeps_its_earlier_items_or_fails(self) -> None:
        for other_token in 4, 6:
            self.assertRegex(self.refuse_after_a_write(other_token), "^lost$|repeat the transaction")
            has_committed = self.player.ask("return") == "ok"
            self.assertEqual(self.database.payments(), [1] * has_committed)
            self.assertEqual(has_committed, not self.database.is_mariadb)
            self.assert_later_transactions_commit()

    def test_a_batch_that_skips_a_refusal_without_a_rollback_commits(self) -> None:
        self.database.claim(self.name, self.token + 1)
        self.expect("working", "transaction")
        self.insert(1)
        self.expect("lost", "claim", "a", "")
        self.expect("ok", "return")
        self.assert_payments(1)

    def test_a_batch_that_does_not_catch_a_refusal_ends_with_its_error(self) -> None:
        self.assertEqual(self.refuse_after_a_write(6), "lost")
        self.expect_loss("not_committed", "rethrow")
        self.expect("11", "last_retry")
        self.assert_payments()
        self.assert_later_transactions_commit()
        if self.language == "node":  # Only its player can throw any error again.
            self.refuse_after_a_write(4)
            self.expect("error .*repeat the transaction.*", "rethrow")
            self.expect("true", "is_retryable")


class NestedRollbackCases(RollbackCases):
    def test_a_batch_with_savepoints_ends_with_the_retryable_refusal(self) -> None:
        self.assertRegex(self.refuse_after_a_write(4, "claim_in_savepoint"), "repeat the transaction")
        self.expect("thrown", "throw")
        self.assertEqual(self.refuse_after_a_write(6, "claim_in_savepoint"), "lost")
        self.expect("lost", "rethrow")
        self.expect("11", "last_retry")
        self.assert_later_transactions_commit()

    def test_a_batch_with_savepoints_that_skips_its_last_item_keeps_its_earlier_items_or_fails(self) -> None:
        self.assertEqual(self.refuse_after_a_write(6, "claim_in_savepoint"), "lost")
        has_committed = self.player.ask("return") == "ok"
        self.assertEqual(self.database.payments(), [1] * has_committed)
        self.assert_later_transactions_commit()


class OutdatedKitCases:
    def tearDown(self) -> None:
        """No fence works with this kit."""

    def test_both_calls_say_that_the_kit_is_outdated(self) -> None:
        self.expect("fence NO_KIT", "fenced", "a", "")
        self.expect(no_kit(self.database.name), "last_refusal")
        self.expect("working", "transaction")
        self.expect("fence NO_KIT", "claim", "a", "")
        self.expect(no_kit(self.database.name), "last_refusal")
        self.expect("thrown", "throw")


class LimitCases(Blocking):
    """On PostgreSQL. The client of a lease has a TTL of a second."""

    def test_by_default_a_claim_fails_and_a_fenced_call_logs_and_waits(self):
        name = self.name + "/leased"
        self.lock("lease", "lease", name)
        with self.paused_holder(name):
            self.transaction()
            self.expect(BLOCKED, "claim", "lease", "")
            self.expect("thrown", "throw")
            self.expect(BLOCKED, "fenced", "lease", "", 50)
            self.player.tell("fenced", "lease", "")
            wait_for(lambda: f"the claim of {name} has waited for 2" in self.player.log(), "the cause in the log")
            self.assertRegex(self.player.log(), f"the claim of {name} has waited.*{REMEDIES['postgresql']}")
        self.assertEqual(self.player.hear(), "working")
        self.expect("ok", "return")

    def test_a_shorter_timeout_of_the_transaction_applies(self):
        with self.paused_holder():
            self.transaction()
            self.expect("ok", "sql", "SET LOCAL lock_timeout = 20")
            self.expect(BLOCKED, "claim", "a", "")
            self.expect("thrown", "throw")

    def test_without_a_limit_a_claim_logs_and_waits(self):
        name = self.name + "/leased"
        self.lock("lease", "lease", name)
        self.transaction()
        with self.paused_holder(name):
            self.player.tell("claim", "lease", "forever")
            wait_for(lambda: f"the claim of {name} has waited" in self.player.log(), "the cause in the log")
        self.assertEqual(self.player.hear(), "ok")


class DjangoCases(Blocking):
    def test_a_fenced_call_inside_atomic_has_the_limit_and_commits_with_it(self):
        name = self.name + "/leased"
        self.lock("lease", "lease", name)
        self.transaction()
        with self.paused_holder(name):
            self.expect(BLOCKED, "fenced", "lease", "")
        self.assertEqual(self.pay("a", 1), "ok")
        self.lose()
        self.expect_loss("unknown", "fenced", "a", "")
        self.expect("ok", "return")
        self.expect_loss("committed", "fenced", "a", "")

    def test_a_fenced_call_has_committed_only_if_the_atomic_around_it_has(self):
        name = self.name + "/block"
        for end, commit in ("return", "committed"), ("throw", "unknown"):
            self.expect("working", "block", "held", name)
            self.transaction()
            self.assertEqual(self.pay("held", 10), "ok")
            self.expect("ok|thrown", end)
            self.lose("held", name)
            self.expect_loss(commit, "return")
        self.assert_payments(10)


class WriteLockCases(Blocking):
    def test_a_counted_holder_waits_for_the_write_lock(self):
        self.lock("permit", "counted", self.name + "/gpu")
        with self.paused_holder():
            self.player.tell("fenced", "permit", "")
            time.sleep(0.2)  # SQLite does not show a waiter
        self.assertEqual(self.player.hear(), "working")
