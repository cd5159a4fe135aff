"""What each driver does when the database ends its transaction, and which errors the retry loop repeats."""
import contextlib
import signal
import threading
import types
from unittest import mock

import django.db
import drivers
import psycopg
from drivers import finish
from habits import expect, habit, refused, stale_grant
from rig import wait_for

import fencelock
from fencelock import is_retryable

INSERT = "INSERT INTO payment VALUES (77)"
TRANSIENT = "40001", "40P01", "25P04", "08P01", "53300", "57P03"


@contextlib.contextmanager
def fenced(driver, lock):
    transaction = fencelock.fenced(driver.database, lock)
    if driver.name.endswith("async"):
        transaction = types.SimpleNamespace(__aenter__=transaction.__aenter__, __aexit__=transaction.__aexit__)
    with drivers.entered(transaction) as handle:
        yield handle


def number(driver, handle, sql):
    return finish(driver.execute(handle, sql).fetchall())[0][0]


def end_transaction(driver, handle):
    if driver.where[0] == "postgresql":
        other, process = "psycopg2-autocommit", number(driver, handle, "SELECT pg_backend_pid()")
        rows = f"pg_stat_activity WHERE pid = {process}"
        driver.execute(handle, "SET LOCAL idle_in_transaction_session_timeout = 1")
    else:
        other, process = "pymysql-autocommit", number(driver, handle, "SELECT connection_id()")
        rows = f"information_schema.processlist WHERE id = {process}"
    with contextlib.closing(drivers.connect(other, *driver.where)) as admin:
        if driver.where[0] == "mysql":
            admin.execute(admin.database, f"KILL {process}")
        wait_for(lambda: not number(admin, admin.database, f"SELECT count(*) FROM {rows}"), "the connection's end")


def expect_recovery_without_payment(driver, lock):
    """If asyncpg has read the server's last message but not the end of the stream, SQLAlchemy returns the connection to
    its pool. That costs the retry loop one more attempt."""
    def read():
        with fenced(driver, lock) as handle:
            expect.assertEqual(number(driver, handle, "SELECT count(*) FROM payment WHERE amount = 77"), 0)

    try:
        read()
    except Exception as error:
        if driver.name != "sqlalchemy-async" or not is_retryable(error):
            raise
        read()


@habit("(?!sqlite3).*")
def an_ended_transaction_is_retryable_and_no_driver_continues_it(driver, _, lock):
    if driver.where[0] == "sqlite":
        return
    for then in "commit", "write", "write twice":
        victim = drivers.connect(driver.name, *driver.where) if type(driver) is drivers.Plain else driver
        with expect.assertRaises(Exception) as caught, fenced(victim, lock) as handle:
            end_transaction(victim, handle)
            if then == "write twice":
                expect.assertRaises(Exception, victim.execute, handle, INSERT)
            if then != "commit":
                victim.execute(handle, INSERT)
        expect.assertNotIsInstance(caught.exception, AssertionError)
        expect.assertTrue(then == "write twice" or is_retryable(caught.exception), (then, caught.exception))
        expect_recovery_without_payment(driver, lock)


@habit("psycopg(-autocommit)?")
def a_session_that_ends_before_the_commit_keeps_the_error_of_the_server(driver, _, lock):
    victim = drivers.connect(driver.name, *driver.where)
    with contextlib.closing(drivers.connect("psycopg2-autocommit", *driver.where)) as admin:
        with expect.assertRaisesRegex(psycopg.Error, "administrator command"), fenced(victim, lock) as handle:
            process = number(victim, handle, "SELECT pg_backend_pid()")
            expect.assertTrue(number(admin, admin.database, f"SELECT pg_terminate_backend({process}, 60000)"))


@habit("psycopg-autocommit")
def a_signal_ends_a_blocked_claim_with_the_error_of_its_handler(driver, database, lock):
    def interrupt(process):
        wait_for(lambda: number(driver, database, f"SELECT cardinality(pg_blocking_pids({process}))"), "the claim")
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    for kind in KeyboardInterrupt, SystemExit, TimeoutError:
        usual = signal.signal(signal.SIGUSR1, mock.Mock(side_effect=kind))
        with contextlib.closing(drivers.connect(driver.name, *driver.where)) as victim, database.transaction():
            fencelock.claim(database, lock)
            threading.Thread(target=interrupt, args=[victim.database.info.backend_pid]).start()
            with expect.assertRaises(kind), fencelock.fenced(victim.database, lock, wait=30):
                expect.fail("the work ran")
            if kind is KeyboardInterrupt or not victim.database.closed:
                expect.assertEqual(victim.database.info.transaction_status, psycopg.pq.TransactionStatus.IDLE)
                expect.assertFalse(victim.database.pgconn.pipeline_status)
        signal.signal(signal.SIGUSR1, usual)


@habit("psycopg-autocommit")
def a_session_that_ends_before_the_claim_keeps_the_error_of_the_server(driver, database, lock):
    victim = drivers.connect(driver.name, *driver.where)
    database.execute("SELECT pg_terminate_backend(%s, 60000)", [victim.database.info.backend_pid])
    with expect.assertRaisesRegex(psycopg.Error, "administrator command"), fenced(victim, lock):
        expect.fail("the work ran")


@habit("psycopg-autocommit")
def a_psycopg_with_other_internals_keeps_every_refusal(driver, database, lock):
    with mock.patch.dict(vars(psycopg.generators)):
        del psycopg.generators.fetch_many
        stale = stale_grant(database)
        with expect.assertRaises(fencelock.LockLost), fenced(driver, stale):
            expect.fail("the work ran")
        with refused("TRANSACTION_ENDED", "ended early"), fenced(driver, lock):
            for statement in "ROLLBACK", "BEGIN", INSERT:
                database.execute(statement)
        expect_recovery_without_payment(driver, lock)


@habit("pymysql-autocommit")
def a_refusal_does_not_commit_what_a_failed_procedure_has_left(driver, database, lock):
    victim = drivers.connect(driver.name, *driver.where)
    driver.execute(database, f"CREATE PROCEDURE fail() BEGIN START TRANSACTION; {INSERT}; SIGNAL SQLSTATE '45000'; END")
    expect.assertRaisesRegex(Exception, "1644", victim.execute, victim.database, "CALL fail()")
    with refused("IN_TRANSACTION", "already open"), fenced(victim, lock):
        expect.fail("the work ran")
    driver.execute(database, "DROP PROCEDURE fail")
    expect_recovery_without_payment(driver, lock)
    expect.assertFalse(victim.database.open)


@habit("django|sqlalchemy-(session|async)")
def after_a_claim_the_framework_reconnects_only_for_the_next_attempt(driver, database, lock):
    def attempt(then):
        driver.claim(types.SimpleNamespace(name=lock.name, token=lock.token), None)
        end_transaction(driver, database)
        if then == "write twice":
            expect.assertRaises(Exception, driver.execute, database, INSERT)
        if then != "commit":
            driver.execute(database, INSERT)

    for then in ("commit", "write", "write twice") if driver.where[0] != "sqlite" else ():
        with expect.assertRaises(Exception) as caught:
            driver.transact(lambda: attempt(then))
        expect.assertTrue(then == "write twice" or is_retryable(caught.exception), (then, caught.exception))
        expect_recovery_without_payment(driver, lock)


@habit("django|sqlalchemy-(session|engine)")
def a_batch_that_skips_a_refused_item_keeps_its_earlier_items_or_fails(driver, database, _lock):
    def batch(handle, savepoint):
        with savepoint():
            driver.execute(handle, INSERT)
        number(driver, handle, "SELECT count(*) FROM payment")
        with fenced(other, types.SimpleNamespace(name="item", token=1)):
            pass
        with expect.assertRaises(Exception) as caught, savepoint():
            fencelock.claim(handle, types.SimpleNamespace(name="item", token=2))
        expect.assertTrue(is_retryable(caught.exception), caught.exception)

    if driver.where[0] != "mysql":
        return
    with contextlib.closing(drivers.connect("pymysql-autocommit", *driver.where)) as other:
        if driver.name == "django":
            database.close()
            database.settings_dict["OPTIONS"]["isolation_level"] = "repeatable read"
        refusal = "whole transaction" if "MariaDB" in other.database.get_server_info() else None
        if driver.name == "sqlalchemy-session":  # It claims again before its commit.
            refusal = "READ ONLY" if refusal else "repeat the transaction"
        with expect.assertRaisesRegex(Exception, refusal) if refusal else contextlib.nullcontext():
            if driver.name == "django":
                with django.db.transaction.atomic():
                    batch(database, django.db.transaction.atomic)
            else:
                with database.begin() as begun:
                    handle = begun if driver.name == "sqlalchemy-engine" else database
                    batch(handle, handle.begin_nested)
        expect.assertEqual(other.database.query("DELETE FROM payment WHERE amount = 77"), int(not refusal))
    if driver.name == "django":
        database.close()
        del database.settings_dict["OPTIONS"]["isolation_level"]


@habit("django|sqlalchemy-engine")
def the_commit_after_a_rollback_at_a_claim_fails_and_leaves_the_connection_writable(driver, database, _lock):
    def skip_refused_claim(handle, claiming):
        number(driver, handle, "SELECT count(*) FROM payment")
        with fenced(other, types.SimpleNamespace(name="last item", token=1)):
            pass
        with expect.assertRaisesRegex(Exception, "repeat the transaction"):
            fencelock.claim(claiming, types.SimpleNamespace(name="last item", token=2), "mysql")

    if driver.where[0] != "mysql":
        return
    with contextlib.closing(drivers.connect("pymysql-autocommit", *driver.where)) as other:
        if "MariaDB" not in other.database.get_server_info():
            return
        with expect.assertRaisesRegex(fencelock.FenceError, "whole transaction"):
            if driver.name == "django":
                driver.execute(database, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
                with django.db.transaction.atomic(), database.cursor() as cursor:
                    skip_refused_claim(database, cursor.execute)
            else:
                with database.connect() as connection:
                    skip_refused_claim(connection, connection)
                    connection.commit()
        with contextlib.nullcontext(database) if driver.name == "django" else database.begin() as handle:
            driver.execute(handle, INSERT)
        expect.assertEqual(other.database.query("DELETE FROM payment WHERE amount = 77"), 1)


@habit(".*")
def an_error_of_the_work_is_not_retryable(driver, _, lock):
    for sql in "SELECT nothing FROM payment", "INSERT INTO invoice VALUES ('INV-55102', true)":
        with expect.assertRaises(Exception) as caught, fenced(driver, lock) as handle:
            driver.execute(handle, sql)
        expect.assertFalse(is_retryable(caught.exception), caught.exception)


@habit("psycopg2?|django|sqlalchemy-.*")
def a_conflict_is_retryable_and_the_refusal_of_a_guard_is_not(driver, _, lock):
    for sqlstate in (*TRANSIENT, "FL003") if driver.where[0] == "postgresql" else ():
        with expect.assertRaises(Exception) as caught, fenced(driver, lock) as handle:
            driver.execute(handle, f"DO 'BEGIN RAISE SQLSTATE ''{sqlstate}''; END'")
        expect.assertEqual(is_retryable(caught.exception), sqlstate != "FL003", caught.exception)


@habit("psycopg")
def a_commit_that_both_the_server_and_pgbouncer_refuse_is_retryable(*_):
    expect.assertTrue(is_retryable(psycopg.InternalError("received 2 results from command 'COMMIT'")))
    expect.assertFalse(is_retryable(psycopg.InternalError("unexpected poll status")))


@habit("sqlite3")
def of_our_errors_only_a_loss_and_a_blocked_claim_are_retryable(*_):
    lost, finished = fencelock.LockLost(), fencelock.LockLost(commit="committed")
    finished.__cause__ = lost
    for error in lost, fencelock.FenceError(reason="BLOCKED"), ExceptionGroup("tasks", [lost]):
        expect.assertTrue(is_retryable(error), error)
    for error in (finished, fencelock.LockTimeout(), fencelock.FenceError(reason="TRANSACTION_ENDED"), KeyError(2013),
                  ConnectionRefusedError(), ExceptionGroup("tasks", [lost, KeyError()])):
        expect.assertFalse(is_retryable(error), error)
