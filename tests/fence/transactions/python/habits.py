"""What only Python's drivers and frameworks invite. Each habit names the drivers that it is checked with."""
import asyncio
import contextlib
import gc
import re
import types
import unittest
import warnings

import asyncpg
import django.db
import psycopg
import pymysql
import sqlalchemy.ext.asyncio
import sqlalchemy.orm
from drivers import finish

import fencelock
from fencelock import FenceError, FenceWarning, LockLost, fenced

HABITS = []
expect = unittest.TestCase()


def habit(drivers):
    return lambda function: HABITS.append((drivers, function))


def check(name, driver, lock):
    with warnings.catch_warnings():
        warnings.simplefilter("error", FenceWarning)
        for drivers, function in HABITS:
            if re.fullmatch(drivers, name):
                finish(function(driver, driver.database, lock))


@contextlib.contextmanager
def warns(text):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", FenceWarning)
        yield
    expect.assertRegex(str([warning.message for warning in caught if warning.category is FenceWarning]), text)


@contextlib.contextmanager
def refused(reason, text):
    with expect.assertRaisesRegex(FenceError, text) as caught:
        yield caught
    expect.assertEqual(caught.exception.reason, reason)


def stale_grant(database):
    with fenced(database, types.SimpleNamespace(name="old", token=2)):
        return types.SimpleNamespace(name="old", token=1)


@habit(".*")
def a_call_with_a_plain_token_and_without_with_warns(_, database, lock):
    with warns("without `with`"):
        fenced(database, types.SimpleNamespace(name=lock.name, token=lock.token))


@habit(".*async")
def an_async_object_needs_async_with(_, database, lock):
    with expect.assertRaisesRegex(TypeError, "async with"), fenced(database, lock):
        pass


@habit("sqlite3")
async def wrong_arguments_are_named(_, database, lock):
    for arguments, text in [((database.cursor(), lock), "sqlite3.Cursor"), ((database, lock.token), "lock must"),
                            ((database, []), "empty"), ((database, lock, ""), "resource")]:
        with expect.assertRaisesRegex((TypeError, ValueError), text), fenced(*arguments):
            pass
    with expect.assertRaisesRegex(TypeError, "needs `with"):
        async with fenced(database, lock):
            pass


@habit("sqlite3")
def a_loss_counts_the_commits_of_each_block_that_it_leaves(_, database, lock):
    stale = stale_grant(database)
    with fencelock.Client(ttl=600, timeout=60) as client:
        with expect.assertRaises(LockLost) as caught, client.lock(f"{lock.name}/outer") as outer:
            with fenced(database, outer):
                pass
            with fenced(database, stale):
                pass
    expect.assertEqual(caught.exception.commit, "committed")


@habit("psycopg(-autocommit)?")
def a_rollback_that_psycopg_swallows_is_no_commit(_, database, lock):
    stale = stale_grant(database)
    with fencelock.Client(ttl=600, timeout=60) as client:
        with expect.assertRaises(LockLost) as caught, client.lock(f"{lock.name}/undone") as held:
            with fenced(database, held):
                raise psycopg.Rollback
            with fenced(database, stale):
                pass
    expect.assertEqual(caught.exception.commit, "not_committed")


@habit("psycopg-async")
async def a_task_that_a_loss_cancels_learns_what_it_has_committed(_, database, lock):
    for commit in "not_committed", "committed":
        client = fencelock.aio.Client(ttl=600, timeout=60)
        with expect.assertRaises(LockLost) as caught:
            async with client.lock(f"{lock.name}/task", wait=60) as held:
                if commit == "committed":
                    async with fenced(database, held):
                        pass
                async with fenced(database, held):
                    closing = asyncio.create_task(client.aclose())
                    await asyncio.sleep(600)
        await closing
        expect.assertEqual(caught.exception.commit, commit)


@habit("psycopg-async")
async def a_cancel_during_a_statement_leaves_no_transaction_open(_, database, lock):
    other = await type(database).connect(database.info.dsn)
    with expect.assertRaises(asyncio.TimeoutError):
        await database.execute("SELECT pg_advisory_xact_lock(7)")
        async with fenced(other, lock):
            await asyncio.wait_for(other.execute("SELECT pg_advisory_xact_lock(7)"), 0.05)
    await database.rollback()
    async with fenced(database, lock, wait=10):
        pass
    await other.close()


@habit("psycopg-async")
async def a_cancel_at_the_start_leaves_no_pipeline_open(_, database, lock):
    other = await type(database).connect(database.info.dsn, autocommit=True)
    with expect.assertRaises(asyncio.TimeoutError):
        async with asyncio.timeout(0), fenced(other, lock):
            await other.execute("SELECT pg_sleep(1)")
    expect.assertTrue(other.closed or not other.pgconn.pipeline_status)
    await other.close()


@habit("psycopg-async")
async def a_timeout_interrupts_a_blocked_claim(_, database, lock):
    async def claim():
        async with timeout, fenced(other, types.SimpleNamespace(name=lock.name, token=lock.token)):
            expect.fail("the work ran")

    async def is_blocked():
        blockers = await database.execute("SELECT pg_blocking_pids(%s)", [other.info.backend_pid])
        return bool((await blockers.fetchone())[0])

    other, timeout = await type(database).connect(database.info.dsn, autocommit=True), asyncio.timeout(None)
    async with fenced(database, lock):
        claiming = asyncio.create_task(claim())
        while not claiming.done() and not await is_blocked():
            await asyncio.sleep(0.01)
        timeout.reschedule(0)
        await asyncio.wait([claiming], timeout=10)
        expect.assertTrue(claiming.done(), "the claim has ignored its timeout")
        expect.assertRaises(asyncio.TimeoutError, claiming.result)
    await other.close()


@habit("psycopg-async")
async def autocommit_commits_only_work_that_passes_both_checks(_, database, lock):
    async with await type(database).connect(database.info.dsn, autocommit=True) as other:
        notices = []
        other.add_notice_handler(notices.append)
        async with fenced(other, types.SimpleNamespace(name="pipelined", token=2)):
            await other.execute("INSERT INTO payment VALUES (78)")
        expect.assertEqual(notices, [])
        with expect.assertRaises(LockLost):
            async with fenced(other, types.SimpleNamespace(name="pipelined", token=1)):
                expect.fail("the work ran")
        with refused("TRANSACTION_ENDED", "ended early"):
            async with fenced(other, lock):
                for statement in "ROLLBACK", "BEGIN", "INSERT INTO payment VALUES (78)":
                    await other.execute(statement)
        expect.assertEqual((await other.execute("DELETE FROM payment WHERE amount = 78")).rowcount, 1)


@habit("(psycopg2|pymysql|sqlite3)-autocommit")
def writes_after_a_commit_are_undone_and_autocommit_returns(driver, database, lock):
    with expect.assertRaisesRegex(Exception, "commit"), fenced(database, lock):
        database.commit()
        driver.execute(database, "INSERT INTO payment VALUES (1)")
    with fenced(database, lock):
        pass
    driver.execute(database, "INSERT INTO payment VALUES (2)")
    database.rollback()
    expect.assertEqual(list(driver.execute(database, "SELECT amount FROM payment")), [(2,)])


@habit("psycopg2?-autocommit|django")
def a_claim_by_cursor_needs_a_transaction(driver, database, lock):
    if getattr(database, "vendor", "postgresql") != "postgresql":
        return
    with refused("NO_TRANSACTION", "outside a transaction"):
        fencelock.claim(database.cursor().execute, lock, "postgresql")
    driver.execute(database, "BEGIN")
    fencelock.claim(database.cursor().execute, lock, "postgresql")
    driver.execute(database, "COMMIT")


@habit("psycopg-async")
def a_blocking_claim_refuses_an_async_driver_and_an_unknown_store(_, database, lock):
    expect.assertRaisesRegex(TypeError, "aio.claim", fencelock.claim, database.execute, lock, "postgresql")
    expect.assertRaisesRegex(ValueError, "no fence for oracle", fencelock.claim, print, lock, "oracle")


@habit("psycopg-async")
async def a_claim_refuses_an_execute_that_awaits_nothing(_, database, lock):
    async def forgetting(sql):
        database.execute(sql).close()

    async def returning(sql):
        return database.execute(sql)

    for execute in forgetting, returning:
        with expect.assertRaisesRegex(TypeError, "return the driver's result"):
            await fencelock.aio.claim(execute, lock, "postgresql")


@habit("psycopg-autocommit")
def a_block_with_a_claim_by_cursor_is_not_done(_, database, lock):
    client = fencelock.Client(ttl=600, timeout=60)
    with expect.assertRaises(LockLost), client.lock(f"{lock.name}/cursor") as held:
        with fenced(database, held):
            pass
        with database.transaction(force_rollback=True):
            fencelock.claim(database.cursor().execute, held, "postgresql")
        client.force_release(held.name, held.token, "a test")


@habit("psycopg-async")
def claim_refuses_an_async_cursor(_, database, lock):
    with expect.assertRaisesRegex(TypeError, "aio.claim"):
        fencelock.claim(database.cursor().execute, lock, "postgresql")


@habit("(psycopg2?|pymysql)(-autocommit)?")
def the_work_cannot_commit_in_batches(_, database, lock):
    with fenced(database, lock):
        expect.assertRaisesRegex(Exception, "commit", database.commit)
    database.commit()


@habit("psycopg(-autocommit)?")
def the_transaction_has_the_modes_of_the_connection(_, database, lock):
    database.isolation_level, database.deferrable = psycopg.IsolationLevel.REPEATABLE_READ, True
    with fenced(database, lock):
        modes = [database.execute(f"SHOW transaction_{mode}").fetchone()[0] for mode in ("isolation", "deferrable")]
    expect.assertEqual(modes, ["repeatable read", "on"])
    database.read_only = True
    with expect.assertRaises(psycopg.errors.ReadOnlySqlTransaction), fenced(database, lock):
        pass
    database.isolation_level = database.deferrable = database.read_only = None


@habit("psycopg(-autocommit)?")
def a_tracing_cursor_sees_the_claim_and_the_last_check(_, database, lock):
    class Tracing(psycopg.Cursor):
        def execute(self, query, *arguments, **options):
            traced.append(query)
            return super().execute(query, *arguments, **options)

    traced, usual, database.cursor_factory = [], database.cursor_factory, Tracing
    with fenced(database, lock):
        expect.assertIn("fencelock.claim", traced.pop())
    database.cursor_factory = usual
    expect.assertIn("current_setting", traced.pop())


@habit("psycopg2?(-autocommit)?")
def the_error_after_reset_all_names_it(_, database, lock):
    with refused("TRANSACTION_ENDED", "RESET ALL"), fenced(database, lock):
        database.cursor().execute("RESET ALL")
    with fenced(database, lock):
        database.cursor().execute("RESET lock_timeout")


@habit("psycopg(-autocommit)?")
def a_pipeline_commits_fenced_work_and_reports_an_early_end(_, database, lock):
    with database.pipeline(), fenced(database, lock):
        database.execute("INSERT INTO payment VALUES (77)")
    with refused("TRANSACTION_ENDED", "ended early"), database.pipeline(), fenced(database, lock):
        database.execute("ROLLBACK")
    with fenced(database, lock):
        expect.assertEqual(database.execute("DELETE FROM payment WHERE amount = 77").rowcount, 1)


@habit("psycopg")
def a_function_that_commits_each_statement_is_refused(_, database, lock):
    def execute(sql):
        with database.transaction():
            database.execute(sql)

    with refused("NO_TRANSACTION", "outside a transaction"):
        fencelock.claim(execute, lock, "postgresql")


@habit("psycopg2")
def a_claim_notices_a_commit_that_psycopg2_has_missed(_, database, lock):
    database.cursor().execute("COMMIT")
    with refused("NO_TRANSACTION", "outside a transaction"):
        fencelock.claim(database, lock)
    database.rollback()


@habit("sqlalchemy-async")
async def a_claim_notices_a_commit_that_sqlalchemy_has_missed(driver, _, lock):
    async with driver.engine.connect() as connection:
        await connection.exec_driver_sql("COMMIT")
        with refused("NO_TRANSACTION", "outside a transaction"):
            await fencelock.aio.claim(connection, lock)


@habit("pymysql(-autocommit)?")
def a_user_needs_the_grant_of_only_one_procedure(_, database, lock):
    database.query("DROP USER IF EXISTS limited@localhost")
    database.query("CREATE USER limited@localhost")
    database.query("GRANT EXECUTE ON PROCEDURE fencelock_claim_all TO limited@localhost")
    stale = stale_grant(database)
    with pymysql.connect(host=database.host, port=database.port, user="limited", database="payouts",
                         autocommit=database.get_autocommit()) as limited:
        with refused("NO_KIT", "grant .* on fencelock_claim_locks"), fenced(limited, lock):
            expect.fail("the work runs")
        database.query("GRANT EXECUTE ON PROCEDURE fencelock_claim_locks TO limited@localhost")
        database.query("REVOKE EXECUTE ON PROCEDURE fencelock_claim_all FROM limited@localhost")
        with fenced(limited, lock):
            fencelock.claim(limited, lock)
        with expect.assertRaises(LockLost), fenced(limited, stale):
            pass


@habit("psycopg-autocommit")
def a_pipeline_does_not_delay_the_refusal(_, database, _lock):
    stale = stale_grant(database)
    with expect.assertRaises(LockLost), database.pipeline(), fenced(database, stale):
        expect.fail("the work runs")


@habit("psycopg-autocommit")
def a_claim_awaits_its_answer_in_a_pipeline(_, database, lock):
    stale = stale_grant(database)
    with database.pipeline():
        with database.transaction():
            fencelock.claim(database, lock)
        with expect.assertRaises(LockLost), database.transaction():
            fencelock.claim(database, stale)
            expect.fail("the work runs")


@habit("psycopg-autocommit")
def it_prepares_nothing_that_a_pooler_would_lose(_, database, lock):
    for _ in range(database.prepare_threshold + 2):
        with fenced(database, lock):
            prepared = database.execute("TABLE pg_prepared_statements", prepare=False).fetchall()
    expect.assertEqual(prepared, [])


@habit("psycopg-async")
async def a_task_prepares_nothing_that_a_pooler_would_lose(_, database, lock):
    for _ in range(database.prepare_threshold + 2):
        async with fenced(database, lock):
            prepared = await (await database.execute("TABLE pg_prepared_statements", prepare=False)).fetchall()
    expect.assertEqual(prepared, [])


@habit("psycopg-async")
async def tasks_cannot_share_a_transaction_and_a_cancel_rolls_back(_, database, lock):
    async def pay():
        async with fenced(database, lock):
            await database.execute("INSERT INTO payment VALUES (1)")
            asyncio.current_task().cancel()
            await asyncio.sleep(60)

    outcomes = await asyncio.gather(pay(), pay(), return_exceptions=True)
    expect.assertEqual([type(outcome) for outcome in outcomes], [asyncio.CancelledError, FenceError])
    async with fenced(database, lock):
        expect.assertEqual(await (await database.execute("SELECT * FROM payment")).fetchall(), [])


@habit("django")
def it_nests_in_atomic_unless_mysql_keeps_a_snapshot(driver, database, lock):
    stale, committed = stale_grant(database), []
    with django.db.transaction.atomic():
        with expect.assertRaises(LockLost), fenced(database, stale):
            pass
        with fenced(django.db.connections["default"], lock):
            django.db.transaction.on_commit(lambda: committed.append(True))
        expect.assertFalse(committed)
    expect.assertTrue(committed)
    if database.vendor == "mysql":
        database.close()
        database.settings_dict["OPTIONS"]["isolation_level"] = "repeatable read"
        with django.db.transaction.atomic(), expect.assertRaises(FenceError), fenced(database, lock):
            pass
        del database.settings_dict["OPTIONS"]["isolation_level"]
        database.close()


@habit("django")
def a_caught_error_of_a_model_is_reported(driver, database, lock):
    with expect.assertRaisesRegex(FenceError, "ended"), fenced(database, lock):
        with contextlib.suppress(django.db.IntegrityError):
            driver.Invoice.objects.create(id="INV-55102", paid=True)


@habit("django")
def a_write_to_another_database_is_refused_until_the_commit(driver, database, lock):
    driver.execute(django.db.connections["other"], "CREATE TABLE IF NOT EXISTS invoice (id, paid)")
    others = driver.Invoice.objects.using("other")
    with fenced(database, lock):
        others.count()
        driver.Invoice.objects.update(paid=True)
        with refused("OTHER_DATABASE", "'other'.*on_commit"):
            others.update(paid=True)
        django.db.transaction.on_commit(lambda: others.update(paid=True))
    others.update(paid=True)


@habit("sqlalchemy-session")
def objects_are_read_again_after_the_claim(driver, _, lock):
    make_session = sqlalchemy.orm.sessionmaker(driver.engine, expire_on_commit=False)
    session = sqlalchemy.orm.scoped_session(make_session)
    invoice = session.get(driver.Invoice, "INV-55102")
    session.commit()
    with fenced(make_session, lock) as other:
        other.get(driver.Invoice, "INV-55102").paid = True
    expect.assertFalse(invoice.paid)
    with fenced(session, lock):
        expect.assertTrue(invoice.paid)


@habit("sqlalchemy-session")
def a_claim_takes_a_scoped_session_and_names_wrong_arguments(driver, _, lock):
    session = sqlalchemy.orm.scoped_session(sqlalchemy.orm.sessionmaker(driver.engine))
    invoice = session.get(driver.Invoice, "INV-55102")
    fencelock.claim(session, lock, driver.engine.name)
    expect.assertTrue(sqlalchemy.inspect(invoice).expired)
    session.remove()
    expect.assertRaisesRegex(TypeError, "or a session", fencelock.claim, "default", lock)
    for pool in driver.engine, session.session_factory:
        expect.assertRaisesRegex(TypeError, "a different connection", fencelock.claim, pool, lock)
    expect.assertRaisesRegex(TypeError, "only builds", fencelock.claim, sqlalchemy.text, lock, driver.engine.name)
    expect.assertRaisesRegex(TypeError, "store is missing", fencelock.claim, print, lock)


@habit("sqlalchemy-session")
def a_dropped_session_returns_its_connection_at_the_first_collection(_driver, _database, lock):
    engine = sqlalchemy.create_engine("sqlite://", poolclass=sqlalchemy.pool.QueuePool)
    with contextlib.closing(engine.raw_connection()) as pooled:
        pooled.driver_connection.executescript(fencelock.kit("sqlite"))
    fencelock.claim(sqlalchemy.orm.Session(engine), lock)
    gc.collect()
    expect.assertEqual(engine.pool.checkedout(), 0)


@habit("sqlalchemy-session")
def an_attached_object_keeps_the_changes_of_related_ones(_driver, _, lock):
    class Note(sqlalchemy.orm.declarative_base()):
        __tablename__ = "note"
        id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
        text = sqlalchemy.Column(sqlalchemy.String(20))
        parent_id = sqlalchemy.Column(sqlalchemy.ForeignKey("note.id"))
        replies = sqlalchemy.orm.relationship("Note")

    engine = sqlalchemy.create_engine("sqlite://")
    Note.metadata.create_all(engine)
    engine.raw_connection().driver_connection.executescript(fencelock.kit("sqlite"))
    make_session = sqlalchemy.orm.sessionmaker(engine, expire_on_commit=False)
    note = Note(id=1, text="old", replies=[Note(id=2, text="old")])
    with make_session.begin() as session:
        session.add(note)
        session.flush()
        session.execute(sqlalchemy.text("UPDATE note SET text = 'current'"))
    note.replies[0].text = "changed"
    with fenced(make_session, lock) as session:
        session.add(note)
        expect.assertEqual((note.text, note.replies[0].text), ("current", "changed"))


@habit("sqlalchemy-session")
def a_write_fails_if_the_claim_has_replaced_an_outdated_version(_driver, _database, lock):
    class Bill(sqlalchemy.orm.declarative_base()):
        __tablename__ = "bill"
        id = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)
        paid, version = sqlalchemy.Column(sqlalchemy.Integer), sqlalchemy.Column(sqlalchemy.Integer)
        __mapper_args__ = {"version_id_col": version}

    engine = sqlalchemy.create_engine("sqlite://")
    Bill.metadata.create_all(engine)
    engine.raw_connection().driver_connection.executescript(fencelock.kit("sqlite"))

    @contextlib.contextmanager
    def claimed(session, lock):
        fencelock.claim(session, lock)
        yield
        session.commit()

    def pay(protected, rivals=1, expires=False, checks=False, swallows=(), retries=False):
        with sqlalchemy.orm.Session(engine, expire_on_commit=False) as session:
            session.add(bill := Bill(paid=0))
            session.commit()
            session.execute(sqlalchemy.text(f"UPDATE bill SET paid = {rivals}, version = version + {rivals}"))
            session.commit()
            if expires:
                session.expire_all()

            def attempt():
                with protected(session, lock):
                    if not (checks and bill.paid):
                        bill.paid = 1
                        with contextlib.suppress(*swallows):
                            session.flush()
                        bill.paid = 2

            if retries:
                expect.assertRaises(FenceError, attempt)
                session.rollback()
            attempt()

    expect.assertRaises(sqlalchemy.orm.exc.StaleDataError, pay, lambda session, _: session.begin())
    for protected in fenced, claimed:
        with refused("OUTDATED_READ", r"Bill .* version_id_col.*expire_all\(\)") as caught:
            pay(protected)
        expect.assertTrue(fencelock.is_retryable(caught.exception))
        with refused("OUTDATED_READ", "Bill"):
            pay(protected, swallows=[FenceError])
        pay(protected, retries=True)
        pay(protected, rivals=0)
        pay(protected, checks=True)
        pay(protected, expires=True)


@habit("sqlalchemy-async")
def an_async_sessionmaker_is_refused_with_advice(driver, _, lock):
    if maker := getattr(sqlalchemy.ext.asyncio, "async_sessionmaker", None):  # not in 1.4
        expect.assertRaisesRegex(TypeError, "as session", fenced, maker(driver.engine), lock)


@habit("sqlalchemy-async")
def a_blocking_claim_refuses_an_async_session(_, session, lock):
    expect.assertRaisesRegex(TypeError, "aio.claim", fencelock.claim, session, lock)


@habit("sqlalchemy-session")
def another_bind_is_refused(driver, _, lock):
    other = sqlalchemy.create_engine("sqlite://")
    driver.Invoice.metadata.create_all(other)
    session = sqlalchemy.orm.Session(driver.engine, binds={driver.Invoice: other})
    with refused("OTHER_DATABASE", "also uses"), fenced(session, lock):
        session.add(driver.Invoice(id="new"))
    session.get(driver.Invoice, "other")
    with expect.assertRaisesRegex(FenceError, "already open"), fenced(session, lock):
        pass
    session.close()


@habit("sqlalchemy-session")
def a_claim_refuses_another_bind_and_needs_a_default_one(driver, _, lock):
    other = sqlalchemy.create_engine("sqlite://")
    driver.Invoice.metadata.create_all(other)
    with sqlalchemy.orm.Session(driver.engine, binds={driver.Invoice: other}) as session:
        fencelock.claim(session, lock)
        for _ in range(2):  # the session keeps the other connection after the first refusal
            with refused("OTHER_DATABASE", "a separate session"):
                session.get(driver.Invoice, "after")
        with sqlalchemy.orm.Session(other) as separate:
            expect.assertIsNone(separate.get(driver.Invoice, "after"))
    with sqlalchemy.orm.Session(driver.engine, binds={driver.Invoice: other}) as session:
        session.get(driver.Invoice, "before")
        with refused("OTHER_DATABASE", "also uses"):
            fencelock.claim(session, lock)
    with sqlalchemy.orm.Session(binds={driver.Invoice: other}) as session:
        expect.assertRaisesRegex(sqlalchemy.exc.UnboundExecutionError, "bind=", fencelock.claim, session, lock)


@habit("sqlalchemy-session")
def a_session_that_cannot_commit_its_connection_says_so(driver, _, lock):
    with driver.engine.connect() as connection:
        with sqlalchemy.orm.Session(connection) as session, fenced(session, lock):
            pass
        connection.execute(sqlalchemy.insert(driver.Invoice).values(id="joined"))
        with sqlalchemy.orm.Session(connection) as session:
            for source in session, session, sqlalchemy.orm.sessionmaker(connection):
                with refused("IN_TRANSACTION", r"connection.commit\(\) first"), fenced(source, lock):
                    expect.fail("the work runs")
        connection.commit()  # The refusals have kept the row that is deleted here.
        with connection.begin(), sqlalchemy.orm.Session(connection) as session:
            session.delete(session.get(driver.Invoice, "joined"))
            session.commit()
        with connection.begin(), sqlalchemy.orm.Session(connection) as session:
            session.get(driver.Invoice, "INV-55102")
            with expect.assertRaisesRegex(FenceError, "does not commit"), fenced(session, lock):
                pass


@habit("sqlalchemy-session")
def a_test_that_rolls_back_can_ask_to_join_its_transaction(driver, _, lock):
    if sqlalchemy.__version__.startswith("1."):
        return
    for mode in "create_savepoint", "rollback_only":
        with driver.engine.connect() as connection:
            connection.exec_driver_sql("BEGIN" if connection.dialect.name == "sqlite" else "SELECT 1")
            with sqlalchemy.orm.Session(connection, join_transaction_mode=mode) as session:
                with fenced(session, lock):
                    session.add(driver.Invoice(id="undone"))
                expect.assertIsNotNone(session.get(driver.Invoice, "undone"))
            connection.rollback()
            expect.assertIsNone(connection.scalar(sqlalchemy.select(driver.Invoice.id).filter_by(id="undone")))


@habit("sqlalchemy-async")
async def an_async_session_that_cannot_commit_its_connection_is_refused(driver, _, lock):
    async with driver.engine.connect() as connection:
        await connection.exec_driver_sql("SET LOCAL lock_timeout = 0")
        async with sqlalchemy.ext.asyncio.AsyncSession(connection) as session:
            with refused("IN_TRANSACTION", "does not commit"):
                async with fenced(session, lock):
                    expect.fail("the work runs")


@habit("sqlalchemy-async")
async def an_async_scoped_session_is_fenced(_, session, lock):
    async with fenced(sqlalchemy.ext.asyncio.async_scoped_session(lambda: session, lambda: 0), lock) as given:
        expect.assertIs(given, session)


@habit("sqlalchemy-session")
def work_that_uses_the_pool_instead_of_its_connection_is_refused(driver, _, lock):
    def read_through_the_pool():
        with make_session() as other:
            other.execute(select)

    make_session, select = sqlalchemy.orm.sessionmaker(driver.engine), sqlalchemy.text("SELECT 1")
    for source in driver.engine, make_session:
        with refused("OTHER_CONNECTION", "did not use"), fenced(source, lock):
            read_through_the_pool()
        with expect.assertRaises(LockLost) as caught:
            lock.check(10 ** 6)
        expect.assertNotEqual(caught.exception.commit, "not_committed")
        with fenced(source, lock):
            pass  # an empty batch
        with fenced(source, lock) as given:
            read_through_the_pool()
            given.execute(select)
    with fenced(make_session, lock) as session:
        read_through_the_pool()
        session.add(driver.Invoice(id="new"))


@habit("sqlalchemy-session")
def the_first_fence_on_an_engine_disturbs_no_statement_in_a_listener(driver, _, lock):
    """The listener stands for another thread, which is in the listener of a tracer."""
    def fence_once(*_):
        if waiting:
            with fenced(engine, waiting.pop()) as connection:
                connection.exec_driver_sql("SELECT 1")

    engine, waiting = sqlalchemy.create_engine(driver.engine.url), []
    sqlalchemy.event.listen(engine, "before_cursor_execute", fence_once)
    with engine.connect() as other:
        waiting.append(lock)
        other.exec_driver_sql("SELECT 1")
    expect.assertEqual(waiting, [])
    engine.dispose()


@habit("sqlalchemy-async")
async def a_task_that_uses_the_pool_instead_of_its_connection_is_refused(driver, _, lock):
    with refused("OTHER_CONNECTION", "did not use"):
        async with fenced(driver.engine, lock), driver.engine.connect() as other:
            await other.exec_driver_sql("SELECT 1")


@habit("sqlalchemy-engine")
def autocommit_has_a_transaction_or_is_refused(_, engine, lock):
    with contextlib.nullcontext() if engine.name == "sqlite" else expect.assertRaisesRegex(FenceError, "AUTOCOMMIT"):
        with fenced(engine.execution_options(isolation_level="AUTOCOMMIT"), lock) as connection:
            connection.exec_driver_sql("SELECT 1")
            expect.assertTrue(connection.connection.driver_connection.in_transaction)


@habit("sqlalchemy-engine")
def a_snapshot_that_only_mysql_knows_is_refused(_, engine, lock):
    if engine.name == "mysql":
        with engine.connect() as connection:
            connection.connection.cursor().execute("SELECT * FROM invoice")
            with expect.assertRaisesRegex(FenceError, "already open"), fenced(connection, lock):
                pass


@habit("sqlalchemy-async")
async def an_async_engine_gives_a_connection(driver, _, lock):
    async with fenced(driver.engine, lock) as connection:
        tokens = await connection.exec_driver_sql("SELECT token FROM fencelock.fence")
        expect.assertEqual(tokens.scalar(), lock.token)


@habit("django")
def a_claim_refuses_a_raw_query_and_the_set_of_connections(driver, database, lock):
    with expect.assertRaisesRegex(TypeError, "only builds"):
        fencelock.claim(driver.Invoice.objects.raw, lock, database.vendor)
    expect.assertRaisesRegex(TypeError, "a different connection", fencelock.claim, django.db.connections, lock)


@habit("sqlalchemy-engine")
def a_claim_takes_a_connection(_, engine, _lock):
    with engine.begin() as connection:
        fencelock.claim(connection, types.SimpleNamespace(name="old", token=2))
    with expect.assertRaises(LockLost), engine.begin() as connection:
        fencelock.claim(connection, types.SimpleNamespace(name="old", token=1))


async def check_async_claims(connection, begin):
    async with begin():
        await fencelock.aio.claim(connection, types.SimpleNamespace(name="old", token=2))
    with expect.assertRaises(LockLost):
        async with begin():
            await fencelock.aio.claim(connection, types.SimpleNamespace(name="old", token=1))
    expect.assertRaisesRegex(TypeError, "aio.claim", fencelock.claim, connection, None)


@habit("psycopg-async")
async def a_claim_takes_an_async_connection(_, database, _lock):
    await check_async_claims(database, database.transaction)


@habit("sqlalchemy-async")
async def a_claim_takes_a_connection_of_asyncpg_and_not_its_pool(driver, _, lock):
    async with driver.engine.connect() as connection:
        await check_async_claims(connection, connection.begin)
    url = str(driver.engine.url).replace("+asyncpg", "")
    async with asyncpg.create_pool(url, min_size=1) as pool, pool.acquire() as connection:
        await check_async_claims(connection, connection.transaction)
        with expect.assertRaisesRegex(TypeError, "a different connection"):
            await fencelock.aio.claim(pool, lock)


@habit("sqlalchemy-async")
async def the_prepared_statements_of_claims_do_not_pile_up(driver, _, _lock):
    """SQLAlchemy prepares every statement for asyncpg, and keeps the latest hundred."""
    async with driver.engine.begin() as connection:
        for token in range(1, 200):
            await fencelock.aio.claim(connection, types.SimpleNamespace(name="often", token=token))
        prepared = await connection.exec_driver_sql("SELECT count(*) FROM pg_prepared_statements")
        expect.assertLess(prepared.scalar(), 150)


@habit("sqlalchemy-async")
async def a_claim_makes_asyncpg_look_up_no_type(driver, _, lock):
    """That query ignores the engine's names for prepared statements, and would collide behind PgBouncer."""
    engine = sqlalchemy.ext.asyncio.create_async_engine(driver.engine.url)
    look_ups = "SELECT count(*) FROM pg_prepared_statements WHERE statement ~ '^WITH RECURSIVE typeinfo'"
    async with fenced(engine, lock) as connection:
        await fencelock.aio.claim(connection, lock)
        expect.assertEqual((await connection.exec_driver_sql(look_ups)).scalar(), 0)
        await connection.exec_driver_sql("SELECT ARRAY[true]")  # the control
        expect.assertEqual((await connection.exec_driver_sql(look_ups)).scalar(), 1)
    await engine.dispose()
