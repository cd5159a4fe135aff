"""The real databases of these tests. Each server has `payouts` with the kit, and `bare` without."""
import contextlib
import os
import pathlib
import sqlite3
import tempfile

import psycopg2
import pymysql
from fence.mariadb import MariaDB
from fence.postgres import Postgres
from fence.stores.mysql_servers import CurrentMariaDB, MySQL
from releases import released

ROOT = pathlib.Path(__file__).resolve().parents[3]
OUTDATED_RELEASE = "81c6e1dd"  # the last release whose kits the packages refuse
KITS = pathlib.Path(released.source(OUTDATED_RELEASE) if os.environ.get("OUTDATED_KITS") else ROOT, "fence")
MYSQL_SERVERS = {"mariadb": MariaDB, "current_mariadb": CurrentMariaDB, "mysql": MySQL}


class Database:
    """`address` is a port, or the directory of SQLite's files."""

    def __init__(self, name, address, connection, claim_sql):
        self.name, self.address, self.connection, self.claim_sql = name, str(address), connection, claim_sql
        self.query("CREATE TABLE payment (amount INTEGER)")
        self.query("CREATE TABLE invoice (id VARCHAR(20) PRIMARY KEY, paid BOOLEAN)")

    def query(self, sql, *values):
        """The first column."""
        cursor = self.connection.cursor()
        cursor.execute(sql, values)
        return [row[0] for row in cursor.fetchall()] if cursor.description else []

    def claim(self, resource, token):
        """As another holder would, without a helper. Waits for no transaction."""
        if self.name != "mysql" or self.connection.server_status & 1:  # The bit says that a transaction is open.
            self.query(self.claim_sql, resource, token)
            return
        self.query("BEGIN")  # MySQL's kit refuses autocommit.
        try:
            self.query(self.claim_sql, resource, token)
        finally:
            self.query("COMMIT")

    def reset(self):
        self.query("DELETE FROM payment")
        self.query("DELETE FROM invoice")
        self.query("INSERT INTO invoice VALUES ('INV-55102', false)")
        self.query("DELETE FROM " + ("fencelock.fence" if self.name == "postgresql" else "fencelock_fence"))

    def payments(self):
        return self.query("SELECT amount FROM payment ORDER BY amount")

    def pay_invoice(self, resource, token):
        """As another holder would."""
        self.claim(resource, token)
        self.query("UPDATE invoice SET paid = true")
        self.query("INSERT INTO payment VALUES (1)")


def connect_to_postgresql(port, name="payouts"):
    connection = psycopg2.connect(host="127.0.0.1", port=port, user="fencelock", dbname=name)
    connection.autocommit = True
    return connection


@contextlib.contextmanager
def postgresql():
    with Postgres(tcp=True) as server:
        server.load(KITS / "postgresql.sql")
        server.sql("CREATE DATABASE bare")
        server.sql("CREATE DATABASE payouts TEMPLATE postgres")
        server.sql("CREATE DATABASE serial TEMPLATE postgres")
        server.sql("ALTER DATABASE serial SET default_transaction_isolation = serializable")
        database = Database("postgresql", server.port, connect_to_postgresql(server.port),
                            "SET LOCAL lock_timeout = 20; SELECT fencelock.claim(%s, %s)")
        database.server = server
        yield database


@contextlib.contextmanager
def mysql():
    with MYSQL_SERVERS[os.environ.get("MYSQL_SERVER", "mariadb")]() as server:
        server.load(KITS / "mysql.sql")
        server.sql("CREATE DATABASE bare")
        connection = pymysql.connect(unix_socket=server.socket, user="root", database="payouts", autocommit=True,
                                     init_command="SET innodb_lock_wait_timeout = 0")
        database = Database("mysql", server.port, connection, "CALL fencelock_claim(%s, %s)")
        database.is_mariadb = "MariaDB" in connection.get_server_info()
        yield database


@contextlib.contextmanager
def sqlite():
    with tempfile.TemporaryDirectory(prefix="fl-sqlite-") as directory:
        connection = sqlite3.connect(f"{directory}/payouts", isolation_level=None, timeout=0)
        connection.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;")
        connection.executescript((KITS / "sqlite.sql").read_text())
        yield Database("sqlite", directory, connection, "INSERT INTO fencelock_claim VALUES (?, ?)")
