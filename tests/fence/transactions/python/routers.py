"""Django's database routers: the refusal of reads from a replica, and the router of the page and of the example.

tests/frameworks/read_replica plays the recipes with a real standby."""
import asyncio
import contextlib
import contextvars
import itertools
import pathlib
import tempfile
import unittest
from types import SimpleNamespace as Router

import django
import fencelock
from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection, connections, models, transaction
from django.test import override_settings
from fence.stores import texts
from rig import ROOT

DIRECTORY = tempfile.TemporaryDirectory()
settings.configure(DATABASES={alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{DIRECTORY.name}/{alias}"}
                              for alias in ("default", "replica", "other")})
django.setup()


class Grant:
    name, token = "account/7", 1


class Event(models.Model):
    class Meta:
        app_label, managed = "warehouse", False


class Account(models.Model):
    home = models.TextField()  # each database has its own alias here

    class Meta:
        app_label = "shop"


class Invoice(models.Model):
    account, home = models.ForeignKey(Account, models.PROTECT), models.TextField()

    class Meta:
        app_label = "shop"


def setUpModule():
    unittest.addModuleCleanup(DIRECTORY.cleanup)
    unittest.addModuleCleanup(connections.close_all)
    for each in connections.all():
        with each.schema_editor() as schema:
            schema.create_model(Account)
            schema.create_model(Invoice)
        each.connection.executescript(fencelock.kit("sqlite"))
        Account.objects.using(each.alias).create(home=each.alias).invoice_set.create(home=each.alias)


def routing(read, write="default", app=None):
    """`read` and `write` are aliases, or functions that return one."""
    def method(answer):
        def choose(model, **_hints):
            if app in (None, model._meta.app_label):
                return answer() if callable(answer) else answer
        return choose

    return Router(db_for_read=method(read), db_for_write=method(write), allow_relation=lambda *_: True)


def fail():
    raise KeyError("instance")


@contextlib.contextmanager
def claimed(alias="default"):
    with transaction.atomic(using=alias):
        fencelock.claim(connections[alias], Grant)
        yield


@contextlib.contextmanager
def claimed_by_cursor():
    with transaction.atomic(), connection.cursor() as cursor:
        fencelock.claim(cursor.execute, Grant, "sqlite")
        yield


def fenced(alias="default"):
    return fencelock.fenced(connections[alias], Grant)


def home():
    return Account.objects.get().home


class Case(unittest.TestCase):
    def use(self, *routers):
        self.enterContext(override_settings(DATABASE_ROUTERS=routers))

    def assert_refused(self, read=home, pattern="'default'.* from 'replica'.*TransactionRouter.*using"):
        with self.assertRaisesRegex(fencelock.FenceError, pattern) as caught:
            read()
        self.assertEqual((caught.exception.reason, fencelock.is_retryable(caught.exception)), ("OTHER_DATABASE", False))


class Reads(Case):
    def test_each_claim_refuses_the_replica_until_its_transaction_ends(self):
        self.use(routing("replica", app="shop"))
        for claim in [claimed, claimed_by_cursor, fenced] * 3:
            with claim():
                self.assert_refused(pattern="'default'.* shop.Account from 'replica'")
            self.assertEqual((home(), connections["replica"].execute_wrappers), ("replica", []))

    def test_each_kind_of_read_is_refused(self):
        invoice, accounts = Invoice.objects.get(), Account.objects
        self.use(routing("replica"))
        with claimed():
            for read in (accounts.count, accounts.exists, lambda: list(accounts.values_list("home")),
                         lambda: accounts.aggregate(models.Max("id")), lambda: next(accounts.iterator()),
                         lambda: list(accounts.raw("SELECT * FROM shop_account")), lambda: invoice.account,
                         invoice.refresh_from_db):
                self.assert_refused(read)

    def test_a_query_that_names_its_database_or_locks_its_rows_is_accepted(self):
        self.use(routing("replica"))
        with claimed():
            found = [Account.objects.using(alias).get().home for alias in connections]
            self.assertEqual(found + [Account.objects.select_for_update().get().home], [*connections, "default"])

    def test_a_claim_lasts_as_long_as_its_savepoint(self):
        self.use(routing("replica"))
        with transaction.atomic():
            with contextlib.suppress(KeyError), claimed():
                fail()
            self.assertEqual(home(), "replica")
            with fenced(), contextlib.suppress(KeyError), transaction.atomic():
                fail()
            self.assert_refused()

    def test_the_application_keeps_its_own_wrappers(self):
        self.use(routing("replica"))
        with transaction.atomic():
            with connections["replica"].execute_wrapper(lambda *_: self.fail("the wrapper was not removed")):
                fencelock.claim(connection, Grant)
            self.assertEqual(Account.objects.using("replica").get().home, "replica")
            self.assert_refused()

    def test_only_the_database_with_the_replica_refuses(self):
        self.use(routing("replica", "other", app="shop"))
        with claimed():
            self.assertEqual(home(), "replica")
        with claimed("other"):
            self.assert_refused(pattern="'other'.* from 'replica'")

    def test_a_router_without_db_for_write_is_refused(self):
        self.use(Router(db_for_read=lambda model: "replica"))
        with claimed():
            self.assert_refused()

    def test_a_router_that_seldom_chooses_the_replica_fails_exactly_that_read(self):
        self.use(routing(itertools.cycle(["default"] * 19 + ["replica"]).__next__))
        with claimed():
            self.assertEqual({home() for _ in range(19)}, {"default"})
            self.assert_refused()

    def test_an_unrelated_database_is_accepted(self):
        self.use(routing("other", "other", app="shop"))
        with claimed():
            self.assertEqual(home(), "other")

    def test_an_unrelated_database_that_is_only_read_is_accepted(self):
        no_table = Router(allow_migrate=lambda alias, app, **_: app != "shop")
        for routers in [routing("other", None), no_table], [routing("other", fail)]:
            self.use(*routers)
            with claimed():
                self.assertEqual(home(), "other")

    def test_a_router_that_pins_at_a_write_is_refused_until_it_has_pinned(self):
        source = contextvars.ContextVar("source", default="replica")
        self.use(routing(source.get, lambda: source.set("default") and "default"))
        with claimed():
            self.assert_refused()
            self.assertEqual(source.get(), "replica")
            Account.objects.update(home="default")
            self.assertEqual(home(), "default")

    def test_a_router_gets_the_hints_of_the_query(self):
        invoice = Invoice.objects.get()
        self.use(Router(db_for_read=lambda model, instance: "replica", db_for_write=lambda model, instance: "default"))
        with claimed():
            self.assert_refused(lambda: invoice.account)

    def test_a_claim_asks_no_router(self):
        self.use(routing(self.fail, self.fail))
        with claimed():
            self.assertEqual(Account.objects.using("default").get().home, "default")


class Writes(Case):
    def write(self):
        return Account.objects.update(home="other")

    def test_fenced_refuses_a_write_to_a_second_database_and_accepts_each_remedy(self):
        self.use(routing("other", "other"))
        written = []
        with transaction.atomic():  # as with ATOMIC_REQUESTS
            with fenced():
                self.assert_refused(self.write, r"fenced\(connections\['other'\], lock\).*on_commit")
                for claim in fenced, claimed:
                    with claim("other"):
                        written.append(self.write())
                transaction.on_commit(lambda: written.append(self.write()))
            written.append(self.write())
        self.assertEqual(written, [1] * 4)


class RouterOfThePage(Case):
    code = texts.examples("In your own transaction", "python", "clients/python/README.md")[2]

    def use(self, *routers):
        exec(self.code, names := {})
        super().use(names["TransactionRouter"](), *routers)

    def test_only_reads_inside_a_transaction_leave_the_replica(self):
        self.use(routing("replica"))
        with fencelock.fenced(connection, Grant):
            self.assertEqual(Invoice.objects.get().home, "default")
        self.assertEqual(Invoice.objects.get().home, "replica")

    def test_if_it_is_listed_last_the_read_is_refused(self):
        self.use(routing("replica"))
        Case.use(self, *reversed(settings.DATABASE_ROUTERS))
        with claimed():
            self.assert_refused()

    def test_an_object_from_the_replica_loads_its_relations_from_the_primary(self):
        self.use(routing("replica"))
        account, invoice = Account.objects.get(), Invoice.objects.get()
        with fencelock.fenced(connection, Grant):
            self.assertEqual((account.invoice_set.get().home, invoice.account.home), ("default", "default"))
            account.refresh_from_db()
            self.assertEqual(account.home, "default")

    def test_so_does_an_object_whose_writes_no_router_directs(self):
        for routers in [], [Router(db_for_read=lambda model, **_: "replica")]:
            self.use(*routers)
            account, invoice = (model.objects.using("replica").get() for model in (Account, Invoice))
            with fencelock.fenced(connection, Grant):
                self.assertEqual((account.invoice_set.get().home, invoice.account.home), ("default", "default"))
                account.refresh_from_db()
                self.assertEqual(account.home, "default")

    def test_an_object_from_an_unrelated_database_stays_there(self):
        self.use()
        invoice = Invoice.objects.using("other").get()
        with fencelock.fenced(connection, Grant):
            self.assertEqual(invoice.account.home, "other")
            with self.assertRaisesRegex(ValueError, "prevents this relation"):
                invoice.account = Account.objects.get()

    def test_it_follows_a_primary_that_is_not_the_default(self):
        self.use(routing("replica", "other"))
        with fencelock.fenced(connection, Grant):
            self.assertEqual(Invoice.objects.get().home, "replica")
            with fencelock.fenced(connections["other"], Grant):
                self.assertEqual(Invoice.objects.get().home, "other")

    def test_it_passes_the_hints_that_choose_a_shard(self):
        invoice = Invoice.objects.using("other").get()
        self.use(Router(db_for_write=lambda model, instance: instance.home), routing("replica"))
        with fencelock.fenced(connections["other"], Grant):
            self.assertEqual(invoice.account.home, "other")

    def test_a_test_mirror_has_its_own_transaction_and_gets_no_reads(self):
        self.use(routing("replica"))
        with transaction.atomic("replica"), transaction.atomic():  # as TestCase does for each of its databases
            fencelock.claim(connection, Grant)
            self.assertEqual(Invoice.objects.get().home, "default")

    def test_a_read_outside_a_transaction_pins_nothing(self):
        self.use(routing("replica", fail))
        self.assertEqual(Invoice.objects.get().home, "replica")

    def test_it_works_on_the_thread_of_an_asynchronous_view(self):
        def read():
            with fencelock.fenced(connection, Grant):
                home = Invoice.objects.get().home
            connection.close()
            return home

        self.use(routing("replica"))
        self.assertEqual(asyncio.run(sync_to_async(read)()), "default")


class RouterOfTheExample(RouterOfThePage):
    code = pathlib.Path(ROOT, "examples/django/shop/routers.py").read_text()


if __name__ == "__main__":
    unittest.main()
