"""Plays cases.py and the page's examples through each driver of a language, with real databases and locks.

    play.py LANGUAGE COMMAND...    the command starts the language's player; ONLY=TEXT selects tests by name

A player reads lines of fields with tabs between them, and answers each with one line:

    open DRIVER STORE ADDRESS NAME    connects to a database
    lock KEY NAME MODE                acquires a lock: exclusive, shared, counted, several (permits) or fast.
                                      Answers its token.
                                      MODE set: NAME/written exclusive, and NAME/read shared
    grant KEY NAME TOKEN              a token without a lock
    release KEY
    token KEY | await_loss KEY
    last_commit                       the field of the latest "lost"
    fenced KEY,... RESOURCE           answers "working" when the work starts. The work plays the next lines, until
    return | throw                    which answer the outcome of `fenced`
    sql TEXT | read TEXT              `read` answers a number
    begin | commit                    in the driver's own way
    example NUMBER KEY JSON           runs that example of the page: compiled in, or from its text. In the retry
                                      loop, each function of the application is a work, and the lock's key is "held"
    habits KEY                        runs the checks that only this language needs

An outcome is "ok", "thrown", "lost", "lost after commit", "invalid FIELD", "fence REASON", or "error TEXT".
"""
import contextlib
import json
import os
import subprocess
import sys
import unittest

import cases
import databases
import page
from rig import Bed, Redis, within

PG, MY, LITE = ("postgresql",), ("mysql",), ("sqlite",)
ALL = PG + MY + LITE
# The driver, its stores, whether it can tell of an open transaction, and its examples.
DRIVERS = {
    "python": [
        ("psycopg2", PG, True, [0]), ("psycopg2-autocommit", PG, True, [0]),
        ("psycopg", PG, True, [0]), ("psycopg-autocommit", PG, True, [0]), ("psycopg-async", PG, True, [3]),
        ("pymysql", MY, True, [0]), ("pymysql-autocommit", MY, True, [0]),
        ("sqlite3", LITE, True, [0]), ("sqlite3-autocommit", LITE, True, [0]),
        ("django", ALL, False, [1]),
        ("sqlalchemy-session", ALL, True, [2]), ("sqlalchemy-engine", ALL, False, []),
        ("sqlalchemy-async", PG, True, []),
    ],
    "node": [
        ("pg", PG, True, [0]), ("pg-pool", PG, False, [0]),
        ("mysql2", MY, True, [0]), ("mysql2-pool", MY, False, [0]), ("mysql2-callback-pool", MY, False, [0]),
        ("better-sqlite3", LITE, True, [1]),
    ],
    "go": [("sql", ALL, False, [0])],
    "java": [
        ("autocommit", PG + MY, True, []), ("autocommit", LITE, False, []),
        ("manual", PG + MY, True, []), ("manual", LITE, False, []), ("source", ALL, False, [0, 1]),
    ],
}
if sys.version_info >= (3, 12):  # the values of Connection.autocommit
    DRIVERS["python"] += [("sqlite3-true", LITE, False, [0]), ("sqlite3-false", LITE, False, [0])]
# The drivers that play the page's last example, the retry loop.
RETRYING = {"python": ("psycopg2", "pymysql", "sqlite3"), "node": ("pg-pool", "mysql2-pool"), "go": ("sql",),
            "java": ("source",)}
STORE_CASES = {"postgresql": cases.PostgresqlCases, "mysql": cases.MysqlCases, "sqlite": cases.SqliteCases}


class Player:
    def __init__(self, command, environment):
        self.process = subprocess.Popen(command, env=environment, encoding="utf-8", stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE)
        self.depth = 0  # of running work

    def tell(self, *fields):
        self.depth -= fields[0] in ("return", "throw")
        self.process.stdin.write("\t".join(map(str, fields)) + "\n")
        self.process.stdin.flush()

    def hear(self):
        answer = within(self.process.stdout.readline, "the player").strip()
        self.depth += answer == "working"
        return answer

    def ask(self, *fields):
        self.tell(*fields)
        return self.hear()

    def open(self, driver, database, name="payouts"):
        answer = self.ask("open", driver, database.name, database.address, name)
        assert answer == "ok", answer

    def close(self):
        self.process.kill()
        self.process.communicate()


class Driver(cases.Cases, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.player.open(cls.driver, cls.database)

    def test_the_habits_of_the_language(self):
        self.expect("ok", "habits", "a")


class Examples:
    def test_the_examples_of_the_page_pay_only_with_a_current_token(self):
        for number in self.examples:
            command = "example", number, "a", json.dumps(page.examples(self.language)[number])
            self.database.reset()
            self.expect("ok", *command)
            self.assertTrue(self.database.is_paid())
            self.database.reset()
            self.database.claim(self.name, self.token + 1)
            self.expect("lost", *command)
            self.assertFalse(self.database.is_paid())


class Retry:
    def test_the_retry_loop_of_the_page_pays_once_whenever_the_lock_is_lost(self):
        *others, loop = page.examples(self.language)
        for moment in range(3):  # before, during and after the transaction
            self.database.reset()
            answer, steps = self.player.ask("example", len(others), "a", json.dumps(loop)), 0
            while answer == "working":
                if steps == moment:
                    self.lose("held", "account/7")
                answer, steps = self.player.ask("return"), steps + 1
            self.assertGreater(steps, moment)
            self.assertEqual((answer, self.database.payments()), ("ok", [10]), moment)


def suite_of(language, stores, **shared):
    played = {number for *_, examples in DRIVERS[language] for number in examples}
    assert played == set(range(len(page.examples(language)) - 1)), "each example of the page needs a driver"
    loader, suite = unittest.TestLoader(), unittest.TestSuite()
    loader.testNamePatterns = [f"*{os.environ.get('ONLY', '')}*"]
    for driver, names, is_connection, examples in DRIVERS[language]:
        for name in names:
            bases = [STORE_CASES[name]] + [cases.ConnectionCases] * is_connection + [Examples] * bool(examples)
            bases += [Retry] * (driver in RETRYING[language])
            members = dict(shared, language=language, driver=driver, database=stores[name], examples=examples)
            suite.addTest(loader.loadTestsFromTestCase(type(f"{driver}_{name}", (*bases, Driver), members)))
    return suite


def main(language, *command):
    with contextlib.ExitStack() as stack:
        cluster, redis = stack.enter_context(Bed(nodes=1)), stack.enter_context(Redis())
        stores = {name: stack.enter_context(getattr(databases, name)()) for name in ALL}
        player = Player(command, dict(cluster.environment(), FENCELOCK_REDIS=redis.address))
        stack.callback(player.close)
        result = unittest.TextTestRunner().run(suite_of(language, stores, cluster=cluster, player=player))
    return 0 if result.testsRun and result.wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
