"""Python's drivers and frameworks behind one interface. `database` is what fenced() gets, `handle` what it gives."""
import asyncio
import contextlib
import inspect
import sqlite3

import django
import django.conf
import django.core.handlers.base
import django.db.models
import psycopg
import psycopg2
import pymysql
import sqlalchemy
import sqlalchemy.ext.asyncio
import sqlalchemy.orm

import fencelock

pymysql.version_info = (2, 2, 1)  # of the mysqlclient that Django takes it for
pymysql.install_as_MySQLdb()
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"},
                                          "other": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
runner = asyncio.Runner()
USERS = {"postgresql": "fencelock", "mysql": "root", "sqlite": ""}


def finish(result):
    """Awaits the result, if it needs that."""
    async def wait():
        return await result

    return runner.run(wait()) if inspect.isawaitable(result) else result


@contextlib.contextmanager
def entered(manager):
    """`with` or `async with`."""
    with contextlib.ExitStack() as stack:
        if hasattr(manager, "__enter__"):
            yield stack.enter_context(manager)
        else:
            handle = finish(manager.__aenter__())
            stack.push(lambda *failure: finish(manager.__aexit__(*failure)))
            yield handle


class Plain:
    Invoice = pay = None

    def __init__(self, driver, variant, store, address, name):
        server = {"host": "127.0.0.1", "user": USERS[store]}
        is_autocommit = variant == "autocommit"
        if driver == "sqlite3":
            options = {"autocommit": variant == "true"} if variant in ("true", "false") else {}
            self.database = sqlite3.connect(f"{address}/{name}", isolation_level=None if is_autocommit else "",
                                            **options)
        elif driver == "pymysql":
            self.database = pymysql.connect(**server, port=int(address), database=name, autocommit=is_autocommit,
                                            charset="latin1" if is_autocommit else "utf8mb4")
        elif driver == "psycopg2":
            self.database = psycopg2.connect(**server, port=address, dbname=name)
            self.database.autocommit = is_autocommit
        else:
            kind = psycopg.AsyncConnection if variant == "async" else psycopg.Connection
            self.database = finish(kind.connect(**server, port=address, dbname=name, autocommit=is_autocommit))
        self.needs_begin = is_autocommit or driver == "sqlite3"

    def execute(self, handle, sql):
        cursor = handle.cursor()
        finish(cursor.execute(sql))
        return cursor

    def begin(self):
        if self.needs_begin:
            self.execute(self.database, "BEGIN")

    def transact(self, work):
        self.begin()
        try:
            work()
        except Exception:
            self.end("rollback")
            raise
        self.end("commit")

    def end(self, how):
        if self.needs_begin:
            self.execute(self.database, how.upper())
        else:
            finish(getattr(self.database, how)())

    def claim(self, lock, _store, **options):
        claim = fencelock.aio.claim if isinstance(self.database, psycopg.AsyncConnection) else fencelock.claim
        finish(claim(self.database, lock, **options))

    def commit(self, handle):
        if getattr(handle, "autocommit", None) is True and isinstance(handle, psycopg2.extensions.connection):
            self.execute(handle, "COMMIT")  # commit() would send nothing
        finish(handle.commit())

    def end_request(self):
        pass

    def close(self):
        finish(self.database.close())


class Django(Plain):
    class Invoice(django.db.models.Model):
        id = django.db.models.CharField(primary_key=True, max_length=20)
        paid = django.db.models.BooleanField()

        class Meta:
            app_label, db_table = "payouts", "invoice"

    def __init__(self, _driver, _variant, store, address, name):
        settings = {"ENGINE": f"django.db.backends.{store}", "NAME": name, "HOST": "127.0.0.1", "PORT": address,
                    "USER": USERS[store]}
        if store == "sqlite":
            settings = {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{address}/{name}"}
        django.db.connections["default"] = django.db.ConnectionHandler({"default": settings})["default"]
        self.database = django.db.connection

    def pay(self, invoice):
        invoice.paid = True
        invoice.save()
        self.execute(self.database, "INSERT INTO payment VALUES (1)")

    def transact(self, work):
        self.database.settings_dict["ATOMIC_REQUESTS"] = True
        django.db.connections.settings["default"]["ATOMIC_REQUESTS"] = True  # where current releases look
        django.core.handlers.base.BaseHandler().make_view_atomic(lambda _request: work())(None)


class Alchemy:
    class Invoice(sqlalchemy.orm.declarative_base()):
        __tablename__ = "invoice"
        id = sqlalchemy.Column(sqlalchemy.String, primary_key=True)
        paid = sqlalchemy.Column(sqlalchemy.Boolean)

    class Payment(sqlalchemy.orm.declarative_base()):
        __tablename__ = "payment"
        amount = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)

    def __init__(self, _driver, variant, store, address, name):
        location = f"/{address}/{name}" if store == "sqlite" else f"{USERS[store]}@127.0.0.1:{address}/{name}"
        if variant == "async":
            self.engine = sqlalchemy.ext.asyncio.create_async_engine(  # 1.4 ignores the database's default level
                f"postgresql+asyncpg://{location}",
                isolation_level="SERIALIZABLE" if name == "serial" else "READ COMMITTED")
            self.database = sqlalchemy.ext.asyncio.AsyncSession(self.engine)
        else:
            url = f"{'mysql+pymysql' if store == 'mysql' else store}://{location}"
            self.engine = sqlalchemy.create_engine(url, future=True)
            self.database = self.engine if variant == "engine" else sqlalchemy.orm.Session(self.engine)

    def execute(self, handle, sql):
        return finish(handle.execute(sqlalchemy.text(sql)))

    def begin(self):
        """The first statement does."""

    def pay(self, invoice):
        invoice.paid = True
        self.database.add(self.Payment(amount=1))

    def end_request(self):
        finish(self.database.close())

    def transact(self, work):
        finish(self.database.rollback())
        with entered(self.database.begin()):
            work()

    def claim(self, lock, _store, **options):
        claim = fencelock.aio.claim if hasattr(self.database, "sync_session") else fencelock.claim
        try:
            finish(claim(self.database, lock, **options))
        except fencelock.LockLost:
            finish(self.database.rollback())
            raise

    def commit(self, handle):
        finish(handle.commit())

    def close(self):
        finish(self.engine.dispose())


class Prepared(Plain):
    """The server prepares each statement of a claim, and its error is wrapped as peewee does it."""

    def __init__(self, driver, _variant, *where):
        super().__init__(driver, "autocommit", *where)

    def claim(self, *arguments, **options):
        def execute(sql):
            try:
                self.database.cursor().execute("PREPARE statement FROM %s", [sql])
                self.database.cursor().execute("EXECUTE statement")
            except pymysql.Error as error:
                raise RuntimeError(error) from None

        fencelock.claim(execute, *arguments, **options)


def connect(full_name, *where):
    driver, _, variant = full_name.partition("-")
    kind = Prepared if variant == "prepared" else {"django": Django, "sqlalchemy": Alchemy}.get(driver, Plain)
    connected = kind(driver, variant, *where)
    connected.name, connected.where = full_name, where
    return connected
