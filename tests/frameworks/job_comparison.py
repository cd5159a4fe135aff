"""Measures the table of scheduled jobs in docs/reference/comparison.md. Each test prints and checks one column.

All columns have the guide's window and check. `make compare ARGS=--jobs` runs it.
"""
import contextlib
import json
import unittest

from fence.stores import texts
from frameworks import fates
from frameworks.java.scheduling import spring
from frameworks.python.scheduling import apscheduler, apscheduler_recipe
from frameworks.replicas import LIMIT_SECONDS, LOCK, Deployment, FencelockLocks, replaced
from rig import Redis, wait_for

OUR_LOCK = 'contextlib.suppress(fencelock.LockTimeout), client.lock("nightly-report")'
REDIS_LOCK = (f"contextlib.suppress(redis.exceptions.LockError), "
              f"store.lock('{LOCK}', timeout={LIMIT_SECONDS}, blocking=False)")


def the_winner_pauses_with_a_unique_key(job, *replicas):
    job.shop.sql("CREATE UNIQUE INDEX for_one_night ON report (day)")
    fates.the_winner_pauses(job, *replicas)
    job.shop.sql("DROP INDEX for_one_night")


ROWS = {
    "nothing fails": fates.nothing_fails,
    "a replica is late": fates.a_replica_is_late,
    "the winner throws": fates.the_winner_throws,
    "the winner pauses until its lock expires": fates.the_winner_pauses,
    "the same, with a unique key": the_winner_pauses_with_a_unique_key,
    "the lock service is down at the due time": fates.the_lock_service_is_down,
    "the lock service is down for 12 s of the work": fates.the_lock_service_fails_during_the_work,
    "the database is down at the due time": fates.the_database_is_down,
    "the winner is terminated": fates.the_winner_is_terminated,
}


def remove_guard(shop):
    shop.sql("ALTER TABLE report DISABLE TRIGGER USER")


class JdbcLocks:
    def __init__(self, shop):
        self.shop, self.outage = shop, shop.outage
        remove_guard(shop)
        shop.sql("""CREATE TABLE shedlock (
            name text PRIMARY KEY, lock_until timestamp, locked_at timestamp, locked_by text);
            GRANT ALL ON shedlock TO PUBLIC""")

    def await_free(self):
        held = "SELECT 1 FROM shedlock WHERE lock_until > timezone('utc', now())"
        wait_for(lambda: not self.shop.sql(held), "the expiry")


class RedisLocks:
    def __init__(self, shop, redis):
        self.redis = redis
        remove_guard(shop)

    @contextlib.contextmanager
    def outage(self):
        self.redis.kill()
        yield
        self.redis.start()

    def await_free(self):
        wait_for(lambda: not self.redis("EXISTS", LOCK), "the expiry")


class NoLocks:
    outage = contextlib.nullcontext

    def __init__(self, shop):
        remove_guard(shop)
        shop.sql("CREATE UNIQUE INDEX ON report (day)")

    def await_free(self):
        pass


def unfenced_recipe(lock):
    return replaced(apscheduler_recipe(), {OUR_LOCK: lock, "fencelock.fenced(Session, lock)": "Session.begin()"})


def published(column):
    lines = texts.section("Is the nightly report written once?", "docs/reference/comparison.md").splitlines()
    header, _, *rows = [[cell.strip().replace("*", "") for cell in line.split("|")[1:-1]]
                        for line in lines if line.startswith("|")]
    return {row[0]: row[header.index(column)] for row in rows}


class Comparison(unittest.TestCase):
    maxDiff = None

    def measure(self, column, command, locks):
        with Deployment() as job:
            job.start(command, {}, locks=locks)
            cells = {row: "{} ({})".format(*job.play(fate)) for row, fate in ROWS.items()}
        print(json.dumps([column, cells]), flush=True)
        self.assertEqual(cells, published(column))

    def test_fencelock(self):
        self.measure("Fencelock", apscheduler(apscheduler_recipe()), FencelockLocks)

    def test_shedlock(self):
        self.measure("ShedLock on JDBC", spring("UnfencedJob", "JdbcLocks"), JdbcLocks)

    def test_redis(self):
        redis = self.enterContext(Redis())
        job = f"import redis\nstore = redis.Redis.from_url('redis://{redis.address}')\n{unfenced_recipe(REDIS_LOCK)}"
        self.measure("redis-py's lock", apscheduler(job), lambda shop: RedisLocks(shop, redis))

    def test_unique_key(self):
        self.measure("a unique key, and no lock", apscheduler(unfenced_recipe("contextlib.nullcontext()")), NoLocks)


if __name__ == "__main__":
    unittest.main()
