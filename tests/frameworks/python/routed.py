"""The worker of ../read_replica/cases.py: routed.py CLASS"""
import contextlib
import datetime
import os
import re
import sys

import fencelock
import shops
import sqlalchemy as sa
from django.db import models
from django.test import override_settings
from fence.stores import texts
from frameworks.read_replica import pages
from frameworks.read_replica.django_replica import ReplicaRouter, with_replica
from frameworks.replicas import example, recipe, replaced
from sqlalchemy import orm

DAY = datetime.date(2027, 1, 31)
WITHOUT_LOCK = {'client.lock(f"account/{account_id}", wait=30) as lock, ': ""}
client = fencelock.Client(timeout=60)


def defined(name, code, **names):
    exec(code, names := names | {"contextlib": contextlib, "fencelock": fencelock, "client": client,
                                 "date": datetime.date})
    return names[name]


def job_of(source, mode, without_fence):
    code = re.search(r"def nightly_report.*\n( .*\n)+", source)[0]
    return replaced(code, without_fence | {', client.lock("nightly-report") as lock': ""}) if mode == "plain" else code


class Django(shops.Django):
    options = {}
    row_locks = {"fencelock.claim(connection, lock)": "", ".select_related(": ".select_for_update().select_related("}

    def __init__(self):
        super().__init__()

        class Report(models.Model):
            day, body = models.DateField(primary_key=True), models.TextField()

            class Meta:
                app_label, db_table = "shop", "report"

        self.names["Report"] = Report
        self.router = defined("TransactionRouter", texts.examples("In your own transaction", "python", shops.PAGE)[2])

    def databases(self):
        return with_replica(super().databases()["default"])

    def routing(self, has_router):
        return override_settings(DATABASE_ROUTERS=[self.router()] * has_router + [ReplicaRouter()])

    def pay(self, key, mode):
        code = replaced(self.recipe, WITHOUT_LOCK | self.row_locks) if mode == "plain" else self.recipe
        with self.routing(has_router=mode == "page"), self.request(key) as names:
            defined("pay", code, **names)(key, names["account_id"])

    def report(self, _key, mode):
        count = pages.count_on_primary("Django") if mode == "page" else "Invoice.objects.count()"
        code = job_of(example("celery_task.py"), mode, {"fencelock.fenced(connection, lock)": "transaction.atomic()"})
        with self.routing(has_router=mode != "plain"):
            defined("nightly_report", code, build_report=lambda day: eval(count, dict(self.names)), **self.names)(DAY)


class Alchemy(shops.Alchemy):
    row_locks = {"fencelock.claim(session, lock)":
                 "session.refresh(account, with_for_update=True); session.refresh(loaded, ['paid'], True)"}

    class Report(orm.declarative_base()):
        __tablename__ = "report"
        day, body = sa.Column(sa.Date, primary_key=True), sa.Column(sa.Text)

    def __init__(self):
        super().__init__()
        primary = sa.create_engine("postgresql+psycopg://")
        replica = sa.create_engine(os.environ["REPLICA_URL"].replace("postgresql", "postgresql+psycopg"))

        class SelectsOnReplica(orm.Session):
            def get_bind(self, mapper=None, clause=None, **_):
                is_read = getattr(clause, "is_select", False) and getattr(clause, "_for_update_arg", None) is None
                return replica if is_read else primary

        class FlushesOnPrimary(orm.Session):
            def get_bind(self, mapper=None, clause=None, **_):
                return primary if self._flushing else replica

        routing = orm.sessionmaker(class_=SelectsOnReplica, expire_on_commit=False)
        self.sessions = {
            "page": eval(pages.setting("SQLAlchemy"), {"sessionmaker": orm.sessionmaker, "primary": primary}),
            "routed": routing, "plain": routing, "flushes": orm.sessionmaker(class_=FlushesOnPrimary)}

    def pay(self, key, mode):
        code = replaced(self.recipe, WITHOUT_LOCK | self.row_locks) if mode == "plain" else self.recipe
        self.make_session = self.sessions[mode]
        with self.request(key) as names:
            defined("pay", code, **names)(key, names["account_id"])

    def report(self, _key, mode):
        def build_report(_day):
            with self.sessions[mode]() as session:
                return str(eval(pages.count_on_primary("SQLAlchemy"), self.names | {"session": session}))

        code = job_of(recipe("A scheduled job", "python", page="examples/python/apscheduler.md"), mode,
                      {"fencelock.fenced(Session, lock)": "Session.begin()"})
        sessions = self.sessions["plain" if mode == "plain" else "page"]
        defined("nightly_report", code, build_report=build_report, Session=sessions, Report=self.Report)(DAY)


shop = globals()[sys.argv[1]]()
print("ready", flush=True)
for command, key, mode in map(str.split, sys.stdin):
    try:
        getattr(shop, command)(key, mode)
        print(key, "ok", flush=True)
    except Exception as error:
        print(key, "error", repr(f"{type(error).__name__}: {error}"), flush=True)
