"""Runs the tests of locked/: @Locked and nested claims, with JPA and MyBatis. Usage: locking.py STORE"""
import contextlib
import os
import shlex
import subprocess
import sys

from fence.mariadb import MariaDB
from fence.postgres import Postgres
from frameworks.java import toolchain
from rig import BIN, ROOT, Bed

TESTS = toolchain.test_classes("locked")
TABLES = """CREATE TABLE account (id bigint PRIMARY KEY, balance bigint);
    CREATE TABLE invoice (id varchar(20) PRIMARY KEY, paid boolean);"""
DEBIT = "UPDATE account SET balance = balance - 1 WHERE id = 7"


@contextlib.contextmanager
def postgresql():
    """Yields the URL of a database, the command that runs SQL in `payouts`, and the start of a claim."""
    with Postgres("-c fsync=off -c search_path=public", tcp=True) as server:
        server.load(f"{ROOT}/fence/postgresql.sql")
        server.sql(TABLES)
        for database in "payouts", "other":
            server.sql(f"CREATE DATABASE {database} TEMPLATE postgres")
        yield (f"jdbc:postgresql://127.0.0.1:{server.port}/%s?user=fencelock",
               [*server.psql_command(), "-d", "payouts"], "SELECT fencelock.claim")


@contextlib.contextmanager
def mariadb():
    with MariaDB() as server, open(f"{ROOT}/fence/mysql.sql") as file:
        kit = file.read()
        server.sql("CREATE DATABASE other")
        for database in "payouts", "other":
            server.sql(f"{kit}\n{TABLES}", database=database)
        yield f"jdbc:mariadb://127.0.0.1:{server.port}/%s?user=root", server.command(), "CALL fencelock_claim"


store = sys.argv[1]
java = toolchain.java(without=["jooq", "flyway"])
with Bed(nodes=1) as bed, {"postgresql": postgresql, "mariadb": mariadb}[store]() as (url, client, claim):
    rival = f"""echo "BEGIN; {claim}('account/7', $FENCELOCK_TOKEN); {DEBIT}; COMMIT;" | {shlex.join(client)}"""
    subprocess.run([*java, f"-Ddatabase={url}", f"-Drival={rival}", *toolchain.junit(*TESTS)],
                   env=bed.environment() | {"PATH": f"{BIN}:{os.environ['PATH']}"}, check=True)
