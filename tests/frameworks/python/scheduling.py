"""The recipes of docs/guide/scheduled-jobs.md on APScheduler and Celery."""
import os
import pathlib
import signal
import tempfile
import unittest

from frameworks import fates, replicas
from frameworks.replicas import control, example, recipe, replaced
from frameworks.shop import Shop
from rig import PATIENCE, Redis, Server, run

APPLICATION = """
import contextlib, functools, os, signal, urllib.request, fencelock, psycopg
from datetime import datetime
from zoneinfo import ZoneInfo
client, DATABASE_URL = fencelock.Client(), os.environ["DATABASE_URL"]

def ask(step):
    with urllib.request.urlopen(os.environ["DIRECTOR"] + step) as response:
        return response.read().decode()

def build_report(day=None):
    return ask("work")

def directed(job):
    @functools.wraps(job)
    def fire():
        try:
            ask("due")
        except urllib.error.HTTPError:
            return
        try:
            job()
        finally:
            ask("ended")
    return fire
"""
APSCHEDULER = """
import sqlalchemy as sa, sqlalchemy.orm
from apscheduler.schedulers.blocking import BlockingScheduler
scheduler = BlockingScheduler()
Session = sa.orm.sessionmaker(sa.create_engine("postgresql+psycopg://"))

class Report(sa.orm.declarative_base()):
    __tablename__ = "report"
    day, body = sa.Column(sa.Date, primary_key=True), sa.Column(sa.Text)
"""
DJANGO_SETTINGS = """
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "shop"}}
"""
DJANGO = """
import django
from django.db import connection, models
django.setup()
app.conf.timezone = "UTC"

class Report(models.Model):
    day, body = models.DateField(primary_key=True), models.TextField()
    class Meta:
        app_label, db_table = "shop", "report"
"""
CRONTAB_IN_SECONDS = """
def crontab(**fields):
    assert app.now().hour in celery.schedules.crontab(**fields).hour
    return 1
"""
DIRECTED = {"def nightly_report": "@directed\ndef nightly_report"}
WITH_WORK = {"as lock:": "as lock:\n        build_report()"}
CELERY = """
import celery.schedules
app = celery.Celery()
app.conf.task_default_queue = os.environ.get("REPLICA", "celery")  # so that each replica runs what it has fired
"""
PAYMENT = """
client = fencelock.Client(ttl=TTL, timeout=60)
def pay(invoice_id, account_id):
    with client.lock(f"account/{account_id}", wait=WAIT) as lock:
        with psycopg.connect(DATABASE_URL, autocommit=True) as connection:
            if connection.execute("INSERT INTO attempt VALUES (%s) RETURNING id", [os.getpid()]).fetchone() == (1,):
                signal.pause()
            with fencelock.fenced(connection, lock):
                connection.execute("INSERT INTO payment VALUES (%s)", [invoice_id])
"""


def celery_worker(test, code, broker):
    directory = test.enterContext(tempfile.TemporaryDirectory())
    pathlib.Path(directory, "jobs.py").write_text(APPLICATION + CELERY + code)
    pathlib.Path(directory, "settings.py").write_text(DJANGO_SETTINGS)
    return ["python", "-m", "celery", "--workdir", directory, "--broker", broker, "--app=jobs", "worker",
            "--concurrency=1", "--without-mingle", "--without-gossip", "--loglevel=info"]


def apscheduler(job):
    return ["python", "-c", f"{APPLICATION}{APSCHEDULER}{replaced(job, DIRECTED)}scheduler.start()"]


def apscheduler_recipe():
    return replaced(recipe("A scheduled job", "python", page="examples/python/apscheduler.md"),
                    {'minute="*/10"': 'second="*"'})


class APScheduler(replicas.Cases, unittest.TestCase):
    def command(self):
        return apscheduler(apscheduler_recipe())

    def control_command(self):
        return apscheduler(replaced(control("APScheduler", "python"), WITH_WORK | {"hour=3": 'second="*"'}))

    def test_control_a_check_without_the_fence_misses_a_slow_commit(self):
        unfenced = apscheduler_recipe().replace("fencelock.fenced(Session, lock)", "Session()", 1)
        with replicas.Deployment() as job:
            self.assertEqual(job.start(apscheduler(unfenced), {}).play(fates.a_commit_is_slow), (2, 1))

    def test_with_max_hold_another_replica_finishes_a_hung_job(self):
        def the_winner_hangs(job, a, b, c):
            job.let_win(a)
            job.run_rest_of_window(b, c)
            self.assertEqual(len(job.reports()), 1)
            a.finish()

        limited = replaced(apscheduler_recipe(), {'"nightly-report"': '"nightly-report", max_hold=10'})
        with replicas.Deployment() as job:
            self.assertEqual(job.start(apscheduler(limited), {}).play(the_winner_hangs), (1, 2))


class CeleryBeat(replicas.Cases, unittest.TestCase):
    variables = {"DJANGO_SETTINGS_MODULE": "settings"}

    def worker_with_beat(self, job):
        code = DJANGO + CRONTAB_IN_SECONDS + replaced(job, DIRECTED)
        return [*celery_worker(self, code, f"redis://{self.enterContext(Redis()).address}"),
                "--beat", "--scheduler=celery.beat.Scheduler", "--loglevel=warning"]

    def command(self):
        return self.worker_with_beat(replaced(example("celery_task.py"), {  # the test's program defines these names
            "from celery.schedules import crontab": "", "from your_project import": "#"}))

    def control_command(self):
        return self.worker_with_beat(replaced(control("Celery", "python"), WITH_WORK))


class KilledCeleryWorker(unittest.TestCase):
    def payments_after_a_kill(self, wait, retries, ttl=10):
        shop = self.enterContext(Shop("CREATE TABLE attempt (pid int, id serial); CREATE TABLE payment (invoice text)"))
        broker = f"redis://{self.enterContext(Redis()).address}"
        task = replaced(recipe("Tasks that must not be skipped", "python", page="examples/python/celery.md"),
                        {} if retries else {"autoretry_for=": "unused="})
        command = celery_worker(self, f"WAIT, TTL = {wait}, {ttl}" + PAYMENT + task, broker)
        worker = self.enterContext(Server(*command, env=shop.environment, process_group=0))
        self.addCleanup(replicas.kill_group, worker)
        run("python", "-m", "celery", "--broker", broker, "call", "jobs.pay_invoice", '--args=["INV-55102", 7]')
        worker.wait_for(lambda: shop.sql("TABLE attempt"), "the first attempt")
        os.kill(shop.sql("TABLE attempt")[0][0], signal.SIGKILL)
        worker.wait_for(lambda: "succeeded" in worker.log() or "unexpected: LockTimeout" in worker.log(), "the task")
        return len(shop.sql("TABLE payment"))

    def test_a_task_that_waits_longer_than_the_ttl_runs(self):
        self.assertEqual(self.payments_after_a_kill(wait=PATIENCE, retries=False), 1)

    def test_a_task_that_retries_runs(self):
        self.assertEqual(self.payments_after_a_kill(wait=0, retries=True), 1)

    def test_control_a_task_that_does_neither_is_dropped(self):
        self.assertEqual(self.payments_after_a_kill(wait=0, retries=False, ttl=600), 0)


if __name__ == "__main__":
    unittest.main()
