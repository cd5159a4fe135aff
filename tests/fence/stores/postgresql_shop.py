"""The guide's database: `migrations` owns the tables and the kit, and the application is `payouts`."""
import concurrent.futures
import contextlib
import pathlib
import threading
import unittest

import psycopg2

from fence.postgres import Postgres
from fence.stores import texts
from releases import released
from rig import PATIENCE, wait_for

GUIDE = "docs/guide/fences.md"
KIT = texts.kit("postgresql.sql")
KIT_0_5 = pathlib.Path(released.source("ee478d10"), "fence/postgresql.sql").read_text()
ROLES, BACKUP_GRANTS = texts.examples("Load the fence", "sql", GUIDE)
ACCOUNT_GUARD, PAYMENT_GUARD, INVOICE_GUARD = texts.examples("Guard the writes", "sql", GUIDE)
GUARDS = [ACCOUNT_GUARD, PAYMENT_GUARD]  # for TABLES, which have no invoices
RETYPE, LIST = texts.examples("Change a guarded table", "sql", texts.MIGRATIONS)
LISTED = [tuple(None if cell == "NULL" else cell for cell in line.strip("| ").split(" | "))
          for line in texts.section("Change a guarded table", texts.MIGRATIONS).splitlines()
          if line.startswith(("| account |", "| payment |"))]
(USAGE,) = texts.examples("Load the kit", "sql", texts.POSTGRESQL)
TABLES = """CREATE TABLE account (id int PRIMARY KEY, balance int, note text); CREATE TABLE payment (account_id int);
    INSERT INTO account VALUES (7, 0), (8, 0);"""
PARTITIONS = """DROP TABLE account; CREATE TABLE account (id int, balance int) PARTITION BY LIST (id);
    CREATE TABLE part PARTITION OF account FOR VALUES IN (7); INSERT INTO account VALUES (7, 0);"""
CLAIM = "SELECT fencelock.claim('account/7', 5);"
DEBIT = "UPDATE account SET balance = balance - 1 WHERE id = 7;"
SWAP = """ALTER TABLE account ADD wide bigint; UPDATE account SET wide = balance;
    ALTER TABLE account RENAME balance TO narrow; ALTER TABLE account RENAME wide TO balance;"""


class Session:
    """A call runs its statements in one transaction, and returns the rows of the last one."""

    def __init__(self, server, user, database):
        self.connection = psycopg2.connect(host=server.dir, port=server.port, user=user, dbname=database,
                                           options=f"-c statement_timeout={PATIENCE}s -c search_path=public")
        self.connection.autocommit = True

    def __call__(self, statements, *values):
        self.connection.notices.clear()
        cursor = self.connection.cursor()
        cursor.execute(statements, values or None)
        return cursor.fetchall() if cursor.description else None

    @property
    def warnings(self):
        """Of the last call."""
        return "".join(notice for notice in self.connection.notices if notice.startswith("WARNING"))


def start(server=Postgres):
    """For setUpModule()."""
    Case.server = unittest.enterModuleContext(server("-c fsync=off -c autovacuum=off -c wal_level=logical", tcp=True))
    Case.server.sql("CREATE DATABASE shop")
    Case.server.sql("CREATE ROLE payouts LOGIN")


class Case(unittest.TestCase):
    schema = KIT + USAGE + TABLES + "".join(GUARDS)

    def setUp(self):
        self.admin = self.connect("fencelock")
        self.admin(ROLES)
        self.addCleanup(self.admin, """ROLLBACK; DROP SCHEMA IF EXISTS fencelock CASCADE;
            DROP OWNED BY migrations CASCADE; DROP ROLE migrations""")
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        self.migrate, self.app = self.connect("migrations"), self.connect("payouts")
        self.migrate(f"ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO payouts; {self.schema}")

    def begin_again(self):
        self.doCleanups()
        self.setUp()

    def connect(self, user, database="shop", server=None):
        session = Session(server or self.server, user, database)
        self.addCleanup(session.connection.close)
        return session

    def shell(self, script, user="migrations", **options):
        return texts.shell(f"export PGHOST=127.0.0.1 PGPORT={self.server.port} PGUSER={user} "
                           f"PATH={self.server.programs()}:$PATH\n{script}", **options)

    def blocked(self, session, statements):
        """Returns a future, once the statements wait for a lock."""
        pid = session.connection.get_backend_pid()
        future = self.pool.submit(session, statements)
        wait_for(lambda: future.done() or self.admin("SELECT 1 FROM pg_locks WHERE NOT granted AND pid = %s", pid),
                 "a waiter")
        self.assertFalse(future.done(), "the statements did not wait")
        return future

    def problems(self):
        return [row[0] for row in self.app("SELECT problem FROM fencelock.guards() WHERE problem IS NOT NULL")]

    def assert_fails(self, state, session, *arguments):
        with self.assertRaises(psycopg2.Error, msg=arguments[0][-200:]) as caught:
            session(*arguments)
        self.assertEqual(caught.exception.pgcode, state, caught.exception)
        return str(caught.exception)

    def assert_guarded(self, write=DEBIT, app=None):
        self.assertIn("without a token check", self.assert_fails("FL003", app or self.app, write))
        (app or self.app)(CLAIM + write)

    def assert_asks_for_repair(self, write=DEBIT):
        """Returns the call that the error advises."""
        said = self.assert_fails("FL003", self.app, write)
        self.assertIn("add_guard()", said)
        return "SELECT " + said.partition("call ")[2].partition(", and then")[0] + ";"

    @contextlib.contextmanager
    def payments(self):
        """Two workers pay during the block, and write the tables in opposite orders. No payment may fail."""
        has_ended, paid = threading.Event(), {7: 0, 8: 0}

        def pay(session, account, order):
            writes = [DEBIT, "INSERT INTO payment VALUES (7);"][::order]
            while not has_ended.is_set():
                session((CLAIM + "SELECT pg_sleep(0.03);".join(writes)).replace("7", str(account)))
                paid[account] += 1

        def await_payments():
            before = dict(paid)
            wait_for(lambda: any(each.done() for each in workers) or all(paid[n] > before[n] + 1 for n in paid),
                     "payments")

        workers = [self.pool.submit(pay, self.connect("payouts"), *each) for each in ((7, 1), (8, -1))]
        try:
            await_payments()
            yield
            await_payments()
        finally:
            has_ended.set()
        for worker in workers:
            worker.result()
        self.assertEqual(dict(self.app("SELECT id, -balance FROM account")), paid)
