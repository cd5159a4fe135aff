"""An application in each framework, around the recipe of its page. `request()` gives the names that the recipe uses.

`paying` is the recipe's text before its first write, and `controls` has the edits that remove a protection.
`claims` has the claim for each mode of ../transfers.py, and `unit()` the further names of those recipes."""
import contextlib
import os
import pathlib
import re
import types

import units
from fence.stores import texts
from frameworks.replicas import replaced
from rig import ROOT

PAGE = "clients/python/README.md"
POOL_SIZE = 5
CLAIMS_OF_A_UNIT = dict.fromkeys(("page", "cached"), "fencelock.claim(session.connection")


def reset_for(framework):
    return re.search(rf"(?m)^\| {framework} \| `(.+)` \|$", pathlib.Path(ROOT, PAGE).read_text())[1]


class Psycopg:
    reset = reset_for("psycopg's pool")
    recipe = texts.examples("Protect your writes", "python", PAGE)[0]
    paying = "if not is_paid(connection, invoice_id)"
    controls = {"unclaimed": {", fencelock.fenced(connection, lock)": ""},
                "cached": {"debit(connection, invoice_id)": "debit(connection, invoice_id, 0)"}}
    claims = CLAIMS_OF_A_UNIT

    def __init__(self):
        import psycopg_pool

        self.pool = psycopg_pool.ConnectionPool(min_size=POOL_SIZE, timeout=600, open=True)

    @contextlib.contextmanager
    def request(self, key):
        rows = []

        def is_paid(connection, invoice_id):
            rows.append(connection.execute("SELECT paid, account_id, balance, cents FROM invoice JOIN account "
                                           "ON account.id = account_id WHERE invoice.id = %s", [invoice_id]).fetchone())
            return rows[-1][0]

        def debit(connection, invoice_id, read=-1):
            _, account_id, balance, cents = rows[read]
            connection.execute("UPDATE account SET balance = %s WHERE id = %s", [balance - cents, account_id])
            connection.execute("UPDATE invoice SET paid = true WHERE id = %s", [invoice_id])
            connection.execute("INSERT INTO payment VALUES (DEFAULT, %s, %s, %s)", [invoice_id, account_id, cents])

        with self.pool.connection() as first:
            is_paid(first, key)
        yield {"pool": self.pool, "is_paid": is_paid, "debit": debit, "account_id": rows[0][1], "balance": rows[0][2]}

    def unit(self, names, is_cached):
        cached = is_cached and types.SimpleNamespace(id=names["account_id"], balance=names["balance"])
        return {"session": units.Psycopg(self.pool, cached), "Account": "account", "Invoice": "invoice"}


class Django:
    reset = reset_for("Django's pool")
    options = {"pool": {"max_size": 50, "timeout": 600}}  # a request keeps its connection while it waits
    recipe = texts.examples("In your own transaction", "python", PAGE)[1]
    paying = "if not invoice.paid"
    controls = {"unclaimed": {"fencelock.claim(connection, lock)": ""},
                "cached": {'Invoice.objects.select_related("account").get(id=invoice_id)': "loaded"}}
    claims = CLAIMS_OF_A_UNIT

    def __init__(self):
        import django.conf
        from django.db import connection, models, transaction

        django.conf.settings.configure(DATABASES=self.databases())
        django.setup()

        def model(name, **fields):
            meta = type("Meta", (), {"app_label": "shop", "db_table": name.lower()})
            return type(name, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})

        account = model("Account", balance=models.BigIntegerField())
        invoice = model("Invoice", id=models.TextField(primary_key=True), paid=models.BooleanField(),
                        account=models.ForeignKey(account, models.PROTECT), cents=models.BigIntegerField())
        payment = model("Payment", invoice=models.ForeignKey(invoice, models.PROTECT),
                        account=models.ForeignKey(account, models.PROTECT), cents=models.BigIntegerField())
        self.names = {"Invoice": invoice, "Payment": payment, "connection": connection, "transaction": transaction}

    def databases(self):
        return {"default": {
            "ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "OPTIONS": self.options}}

    @contextlib.contextmanager
    def request(self, key):
        with contextlib.closing(self.names["connection"]):
            loaded = self.names["Invoice"].objects.select_related("account").get(id=key)
            yield self.names | {"loaded": loaded, "account_id": loaded.account_id}

    def unit(self, names, is_cached):
        account = names["loaded"].account
        return {"session": units.Django(is_cached and account), "Account": type(account)}


class DjangoJob(Django):
    """Has no pool, and each attempt looks the account up before it takes the lock."""

    reset, options = reset_for("Django"), {}
    recipe = replaced(Django.recipe, {"{account_id}": "{Invoice.objects.get(id=invoice_id).account_id}"})


class Alchemy:
    """Its sessions keep their objects after a commit, so that only the claim can expire them."""

    reset = reset_for("SQLAlchemy")
    recipe = texts.examples("In your own transaction", "python", PAGE)[0]
    paying = "if not invoice.paid"
    controls = {"unclaimed": {"fencelock.claim(session, lock)": "session.expire_all()"},
                "cached": {"claim(session, lock)":
                           "claim(session.connection(), lock); session.refresh(loaded, ['paid'])"}}
    claims = {"page": "fencelock.claim(session", "cached": "fencelock.claim(session.connection()"}

    def __init__(self):
        from sqlalchemy import BigInteger, Boolean, Column, ForeignKey, Text, orm, select

        class Base(orm.DeclarativeBase):
            pass

        class Account(Base):
            __tablename__ = "account"
            id, balance = Column(BigInteger, primary_key=True), Column(BigInteger)

        class Invoice(Base):
            __tablename__ = "invoice"
            id, cents, paid = Column(Text, primary_key=True), Column(BigInteger), Column(Boolean)
            account_id, account = Column(ForeignKey(Account.id)), orm.relationship(Account)

        class Payment(Base):
            __tablename__ = "payment"
            id, cents = Column(BigInteger, primary_key=True), Column(BigInteger)
            invoice_id, account_id = Column(Text), Column(BigInteger)

        self.names = {"Invoice": Invoice, "Payment": Payment, "select": select, "joinedload": orm.joinedload}
        self.invoices = select(Invoice).options(orm.joinedload(Invoice.account))
        self.make_session = self.connect(pool_size=POOL_SIZE, pool_timeout=600)

    def connect(self, **options):
        from sqlalchemy import create_engine, orm

        return orm.sessionmaker(create_engine("postgresql+psycopg://", **options), expire_on_commit=False)

    def unit(self, names, _is_cached):
        return {"Account": type(names["account"])}

    def names_for(self, session, loaded):
        return self.names | {"session": session, "loaded": loaded, "account": loaded.account,
                             "account_id": loaded.account_id}

    @contextlib.contextmanager
    def request(self, key):
        with self.make_session() as session:
            yield self.names_for(session, session.scalar(self.invoices.filter_by(id=key)))


class AsyncAlchemy(Alchemy):
    recipe = texts.examples("Protect your writes", "python", "docs/reference/python.md")[0]
    controls = {
        "unclaimed": {"fencelock.fenced(session, lock):": "session.begin():\n        session.expire_all()",
                      "client.lock(": "client.lock_without_cancellation("},
        "cached": {"session.expire_all()": "pass", "fencelock.fenced(session, lock):":
                   "session.begin():\n        await fencelock.aio.claim(await session.connection(), lock)"}}
    claims = {"page": "await fencelock.aio.claim(session",
              "cached": "await fencelock.aio.claim(await session.connection()"}

    def connect(self, **options):
        from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

        return async_sessionmaker(create_async_engine("postgresql+asyncpg://", **options), expire_on_commit=False)

    @contextlib.asynccontextmanager
    async def request(self, key):
        async with self.make_session() as session:
            yield self.names_for(session, await session.scalar(self.invoices.filter_by(id=key)))
