"""What only the drivers of Node.js make of ended connections, pools and prepared statements.

    connections.py COMMAND...    starts the player; ONLY and MYSQL_SERVER are those of ../play.py
"""
import contextlib
import os
import sys
import unittest

import databases
import play
from plans import node
from rig import Bed, wait_for

OWN_ID = {"postgresql": "SELECT pg_backend_pid()", "mysql": "SELECT connection_id()"}
IDLE_TIMEOUT = {"postgresql": "SET idle_in_transaction_session_timeout = 1", "mysql": "SET wait_timeout = 1"}
CONNECTIONS = {"postgresql": "SELECT pid FROM pg_stat_activity",
               "mysql": "SELECT id FROM information_schema.processlist"}
KILL = {"postgresql": "SELECT pg_terminate_backend(%s)", "mysql": "KILL %s"}
CONFLICT = {"postgresql": "DO 'BEGIN RAISE serialization_failure; END'", "mysql": "CALL deadlock()"}


class Ended:
    """The tables have no guards, so a driver that reconnects would pay. A player that waits for a line is paused."""

    def begin(self):
        self.enter()

    @contextlib.contextmanager
    def ended_transaction(self, by_operator=False):
        with self.connected_to("payouts"):
            self.begin()
            connection = int(self.player.ask("read", OWN_ID[self.database.name]))
            if by_operator:
                self.database.query(KILL[self.database.name], connection)
            else:
                self.player.ask("sql", IDLE_TIMEOUT[self.database.name])
            wait_for(lambda: connection not in self.database.query(CONNECTIONS[self.database.name]), "its end")
            yield
            self.expect("ok", "busy")
        self.assert_payments()

    def assert_retryable(self, end, expected="true"):
        error = self.player.ask(end)
        self.assertRegex(error, "^error")
        self.assertEqual(self.player.ask("is_retryable"), expected, error)

    def test_a_write_after_a_pause_can_be_retried(self):
        with self.ended_transaction():
            self.insert(1, "error .*")
            self.assert_retryable("rethrow")

    def test_a_commit_after_a_pause_can_be_retried(self):
        with self.ended_transaction(by_operator=True):
            self.assert_retryable("return")

    def test_a_write_after_the_pool_has_noticed_the_end_can_be_retried(self):
        with self.ended_transaction(by_operator=True):
            self.expect("ok", "busy")
            self.insert(1, "error .*")
            self.assert_retryable("rethrow")

    def test_a_conflict_can_be_retried_and_a_wrong_statement_cannot(self):
        for statement, expected in (CONFLICT[self.database.name], "true"), ("DELETE FROM missing", "false"):
            self.begin()
            self.expect("error .*", "sql", statement)
            self.assert_retryable("rethrow", expected)


class Claiming:
    def begin(self):
        self.expect("working", "transaction")
        self.expect("ok", "claim", "a", "")

    def prepared_statements(self):
        if self.database.name == "postgresql":
            return int(self.player.ask("read", "SELECT count(*) FROM pg_prepared_statements"))
        with self.database.connection.cursor() as cursor:
            cursor.execute("SHOW GLOBAL STATUS LIKE 'Prepared_stmt_count'")
            return int(cursor.fetchone()[1])

    def claim_five_more(self):
        """Returns the number of prepared statements before them."""
        self.begin()
        before = self.prepared_statements()
        for token in range(1, 6):
            self.player.ask("grant", "next", f"{self.name}/{token}", token)
            self.expect("ok", "claim", "next", "")
        return before


class Claimed(Claiming, Ended):
    def test_further_claims_leave_no_prepared_statements(self):
        before = self.claim_five_more()
        wait_for(lambda: self.prepared_statements() <= before, "the statements to close")  # MySQL confirms no close


class Preparing(Claiming):
    def test_control_a_function_that_prepares_leaves_a_statement_for_each_claim(self):
        before = self.claim_five_more()
        self.assertGreaterEqual(self.prepared_statements(), before + 5)


class AnyFramework(Claiming):
    def test_only_a_claim_that_is_not_awaited_fails_with_its_block(self):
        for form in "", "/function":
            with self.connected_to("payouts"):
                self.player.open("pg/knex" + form, self.database)
                self.expect("working", "block", "held", self.name + "/block")
                self.expect("working", "transaction")
                self.expect("ok", "claim", "held", "")
                self.expect("fence NOT_CLAIMED", "claim_without_await", "held")
                self.expect("ok", "return")
                self.expect("fence NOT_CLAIMED", "return")
                self.expect(r".*write `await claim\(...\)`.*", "last_refusal")


class PrismaTimeout(Claimed):
    def test_a_transaction_that_prisma_has_ended_can_be_retried(self):
        self.expect("working", "transaction", 3000)
        wait_for(lambda: self.player.ask("read", "SELECT 1") != "1", "the timeout")
        self.assert_retryable("rethrow")


class Reconnecting:
    def test_a_claim_with_the_transaction_is_refused(self):
        self.expect("working", "transaction")
        self.expect("fence DRIVER_RECONNECTS", "claim", "a", "")
        self.expect("false", "is_retryable")

    def test_a_claim_with_a_function_is_refused(self):
        with self.connected_to("payouts"):
            self.player.open(self.driver + "/function", self.database)
            self.expect("working", "transaction")
            self.expect("fence DRIVER_RECONNECTS", "claim", "a", "")
            self.expect("thrown", "throw")


def plan():
    yield "mysql2/connection/function", "mysql", Preparing
    for driver, (store,), *_ in node.DRIVERS:
        yield driver, store, Ended
    for driver, (store,), _ in node.WITH_TRANSACTION:
        yield driver, store, PrismaTimeout if "prisma" in driver else Claimed
    for driver in "pg/drizzle-postgres3", "pg/postgres3":
        yield driver, "postgresql", Reconnecting
    yield "pg/drizzle", "postgresql", AnyFramework


def load_tests(loader, suite, _):
    cluster = unittest.enterModuleContext(Bed(nodes=1))
    stores = {name: unittest.enterModuleContext(getattr(databases, name)()) for name in OWN_ID}
    stores["mysql"].query("CREATE PROCEDURE deadlock() SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213")
    player = unittest.enterModuleContext(contextlib.closing(play.Player(sys.argv[1:], cluster.environment())))
    for driver, store, base in plan():
        if store in stores:
            members = dict(cluster=cluster, player=player, driver=driver, database=stores[store])
            suite.addTest(loader.loadTestsFromTestCase(type(f"{driver}_{store}", (base, play.Driver), members)))
    return suite


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], "-k", os.environ.get("ONLY", "")])
