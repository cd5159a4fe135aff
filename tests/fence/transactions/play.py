"""Plays cases.py and the page's examples through each driver of a language, with real databases and locks.

    play.py fenced|claim|plain|outdated|trips|pgpool|pgbouncer LANGUAGE COMMAND...

`claim` plays claim_cases.py instead, and `plain` its quick cases without a framework, and loss_cases.py. `trips` plays
round_trips.py, and `pgpool` plays behind_pgpool.py. `pgbouncer` plays its fenced cases behind PgBouncer.
The command starts the language's player; ONLY=TEXT selects tests by name.
MYSQL_SERVER chooses among those of databases.py. `outdated` needs OUTDATED_KITS=1, which loads the kits of 0.13.0.

A player reads lines of fields with tabs between them, and answers each with one line:

    open DRIVER STORE ADDRESS NAME    connects to a database
    lock KEY NAME MODE                acquires a lock: exclusive, shared, counted, several (permits), lease or fast.
                                      Answers its token.
                                      MODE set: NAME/written exclusive, and NAME/read shared
                                      MODE plain: exclusive, and in Java a FencedLock
    block KEY NAME [retried]          runs a work, as in `fenced`, in the language's usual block under a new lock, or
                                      in the block of its retry loop
    grant KEY NAME TOKEN              a token without a lock
    release KEY
    token KEY | check KEY [NEED]      NEED in milliseconds
    await_loss KEY                    polls the lock
    await_signal KEY                  waits for the language's signal or listener of a block's lock
    is_valid KEY                      answers 1 or 0
    log KEY                           reads everything that a log line or a health check could
    last_commit                       the field of the latest "lost"
    last_retry                        two digits: whether it is retryable by default, and after a commit
    last_loss                         its message
    last_refusal                      the message of the latest "fence"
    claim KEY,... WAIT                in milliseconds, "forever" or empty
    claim_in_savepoint KEY WAIT       only Node.js and Java: claims in a nested transaction of the framework
    transaction                       of the language's framework, with a work as in
    fenced KEY,... RESOURCE [WAIT]    answers "working" when the work starts. The work plays the next lines, until
    return | throw                    which answer the outcome of `fenced`
    rethrow [wrapped]                 ends the work with the error of the latest loss, or one that it has caused
    sql TEXT | read TEXT              `read` answers a number
    begin | commit                    in the driver's own way
    example NUMBER KEY JSON           runs that example of the page: compiled in, or from its text. In the retry
                                      loop, each function of the application is a work, and the lock's key is "held".
                                      In the others, `pay` marks the invoice, and inserts a payment of 1
    kit                               answers the SHA-256 of the package's kit for the store
    habits KEY                        runs the checks that only this language needs
    failed_rollback KEY               only mysql2: checks that a connection is closed after a failed rollback
    resetting_pool KEY                only mysql2: checks the idle timeout in a pool that resets its connections

An outcome is "ok", "thrown", "lost" (also for a wrapped LockLost), "invalid FIELD", "fence REASON", or "error TEXT".
"""
import contextlib
import hashlib
import json
import os
import subprocess
import sys
import tempfile
import unittest

import behind_pgpool
import cases
import claim_cases
import databases
import loss_cases
import pgbouncer
import plans
import round_trips
import session_cases
from rig import Bed, Redis, tool, wait_for, within

STORE_CASES = {"postgresql": cases.PostgresqlCases, "mysql": cases.MysqlCases, "sqlite": cases.SqliteCases}
CLAIM_CASES = {"postgresql": [claim_cases.SetCases], "mysql": [claim_cases.SnapshotCases]}


class Player:
    def __init__(self, command, environment):
        self.errors = tempfile.TemporaryFile("a+")
        self.process = subprocess.Popen(command, env=environment, encoding="utf-8", stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=self.errors)
        self.depth = 0  # of running work

    def tell(self, *fields):
        self.depth -= fields[0] in ("return", "throw", "rethrow")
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
        print(self.log(), file=sys.stderr)

    def log(self):
        self.errors.seek(0)
        return self.errors.read()


class Driver(cases.Steps, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.player.open(cls.driver, cls.database)


class Habits:
    def test_the_package_has_the_kit_of_the_tool(self):
        kit = tool("fence", self.database.name, "--no-delimiter").stdout
        self.expect(hashlib.sha256(kit.encode()).hexdigest(), "kit")

    def test_the_habits_of_the_language(self):
        self.expect("ok", "habits", "a")


class Mysql2:
    def test_a_connection_that_cannot_roll_back_is_closed(self):
        self.expect("ok", "failed_rollback", "a")

    def test_a_pool_that_resets_needs_the_idle_timeout_for_each_use(self):
        self.expect("ok", "resetting_pool", "a")


class Examples:
    invoice = "invoice/INV-55102"

    def each_example(self):
        for number in self.examples:
            self.database.reset()
            yield "example", number, "a", json.dumps(plans.examples(self.language)[number])

    def test_the_examples_of_the_page_pay_once(self):
        for example in self.each_example():
            for _ in range(2):
                self.expect("ok", *example)
                self.assert_payments(1)

    def test_the_examples_of_the_page_pay_nothing_with_a_stale_token(self):
        for example in self.each_example():
            self.database.claim(self.invoice, 2**62)
            self.expect("lost", *example)
            self.assert_payments()

    def test_the_examples_of_the_page_see_a_payment_that_was_made_while_they_waited(self):
        for example in self.each_example():
            token = self.lock("first", name=self.invoice)
            self.player.tell(*example)
            wait_for(lambda: self.cluster.json("describe", self.invoice).get("waiters"), "the example to wait")
            self.database.pay_invoice(self.invoice, token)
            self.take_away(self.invoice, token)
            self.assertEqual(self.player.hear(), "ok")
            self.assert_payments(1)


class Retry:
    def start_loop(self):
        number = retry_example(self.language)
        return self.player.ask("example", number, "a", json.dumps(plans.examples(self.language)[number]))

    def finish_loop(self, answer):
        self.assertEqual(answer, "working", "the loop does not repeat")
        while answer == "working":
            answer = self.player.ask("return")
        self.assertEqual(answer, "ok")

    def test_the_retry_loop_of_the_page_pays_once_whenever_the_lock_is_lost(self):
        for moment, outcome in enumerate(["ok", "lost", "lost"]):  # before, during and after the transaction
            self.database.reset()
            answer, steps = self.start_loop(), 0
            while answer == "working":
                if steps == moment:
                    self.lose("held", "account/7")
                answer, steps = self.player.ask("return"), steps + 1
            self.assertGreater(steps, moment)
            self.assertEqual((answer, self.database.payments()), (outcome, [10]), moment)

    def test_the_loop_of_the_page_repeats_a_failed_check_before_the_fence(self):
        self.assertEqual(self.start_loop(), "working")
        self.lose("held", "account/7")
        self.expect_loss("unknown", "check", "held")
        self.finish_loop(self.player.ask("rethrow"))
        self.assert_payments(10)

    def test_the_loop_of_the_page_raises_a_failed_check_after_the_commit(self):
        self.assertEqual([self.start_loop(), self.player.ask("return"), self.player.ask("return")], ["working"] * 3)
        self.lose("held", "account/7")
        self.expect_loss("committed", "check", "held")
        self.expect_loss("committed", "rethrow")
        self.assert_payments(10)

    def test_the_loop_of_the_page_gives_up_if_each_attempt_fails(self):
        self.lose()
        self.expect("lost", "check", "a")
        answers = [self.start_loop()]
        while answers[-1] == "working" and len(answers) < 10:
            answers.append(self.player.ask("rethrow"))
        self.assertEqual(answers, ["working"] * 5 + ["lost"])

    def test_a_loss_is_unknown_while_another_transaction_of_the_hold_is_open(self):
        self.enter()
        self.insert(10)
        self.lose()
        for command in ("claim", "a", ""), ("release", "a"):
            self.expect_loss("unknown", *command)
            self.expect(loss_cases.WITH_OPTION, "last_retry")
        self.expect("ok", "return")
        self.assert_payments(10)


def retry_example(language):
    return next(number for number, code in enumerate(plans.examples(language)) if "account/7" in code)


def fenced_plan(language):
    for driver, names, is_connection, examples in plans.of(language).DRIVERS:
        for name in names:
            bases = [cases.Cases, Habits, STORE_CASES[name]] + [cases.ConnectionCases] * is_connection
            bases += [session_cases.SessionCases] * (driver in ("sqlalchemy-session", "sqlalchemy-async"))
            if driver in plans.of(language).RETRYING:
                bases += [Retry]
            bases += [claim_cases.WriteLockCases] * (name == "sqlite")
            yield driver, name, bases, examples


def claim_cases_of(language: str, driver: str, store: str) -> list[type]:
    bases = [claim_cases.ClaimCases, *CLAIM_CASES.get(store, [])]
    if store == "mysql" and driver in (refusing := getattr(plans.of(language), "REFUSES_A_LOST_COMMIT", {})):
        bases += [claim_cases.NestedRollbackCases if refusing[driver] else claim_cases.RollbackCases]
    return bases


def claim_plan(language):
    for driver, names, examples in plans.of(language).CLAIMING:
        for name in names:
            bases = claim_cases_of(language, driver, name)
            if name == "postgresql":
                bases += [claim_cases.LimitCases] + [claim_cases.DjangoCases] * (driver == "django")
            yield driver, name, bases, examples * (name == "postgresql")


def plain_plan(language):
    for driver, names in plans.of(language).PLAIN:
        for name in names:
            bases = claim_cases_of(language, driver, name)
            yield driver, name, bases + [Mysql2] * (driver == "mysql2/connection"), []
    driver, (name, *_) = plans.of(language).PLAIN[0]
    yield driver, name, [loss_cases.LossCases], []


def outdated_plan(language):
    for driver, name in plans.of(language).ROUND_TRIPS:
        yield driver, name, [claim_cases.OutdatedKitCases], []


def trips_plan(language):
    for (driver, name), added in plans.of(language).ROUND_TRIPS.items():
        yield driver, name, [type("Pinned", (round_trips.RoundTrips,), {"added": added})], []


def pgpool_plan(language):
    for (driver, name), (added, _) in plans.of(language).ROUND_TRIPS.items():
        if name == "postgresql":
            cases = [behind_pgpool.ClaimCases] + [behind_pgpool.FencedCases] * (added is not None)
            yield driver, name, cases + [behind_pgpool.SavepointCases] * (language == "python"), []


def pgbouncer_plan(language):
    for driver in plans.of(language).UNPREPARED:
        yield driver, "postgresql", [behind_pgpool.FencedCases], []


def suite_of(plan, language, stores, **shared):
    drivers = plans.of(language).DRIVERS + plans.of(language).CLAIMING
    played = {number for *_, examples in drivers for number in examples}
    assert played | {retry_example(language)} == set(range(len(plans.examples(language)))), "an example has no driver"
    loader, suite = unittest.TestLoader(), unittest.TestSuite()
    loader.testNamePatterns = [f"*{os.environ.get('ONLY', '')}*"]
    for driver, name, bases, examples in plan(language):
        members = dict(shared, language=language, driver=driver, database=stores[name], examples=examples)
        case = type(f"{driver}_{name}", (*bases, *[Examples] * bool(examples), Driver), members)
        suite.addTest(loader.loadTestsFromTestCase(case))
    return suite


def main(part, language, *command):
    plan = {"fenced": fenced_plan, "claim": claim_plan, "plain": plain_plan, "outdated": outdated_plan,
            "trips": trips_plan, "pgpool": pgpool_plan, "pgbouncer": pgbouncer_plan}[part]
    with contextlib.ExitStack() as stack:
        cluster, redis = stack.enter_context(Bed(nodes=1)), stack.enter_context(Redis())
        cluster.tool("run", "first", "--", "true", check=True)  # uses up token 1: assert_highest() needs a lower one
        stores = {name: stack.enter_context(getattr(databases, name)()) for name in plans.ALL}
        if pooler := {"pgpool": behind_pgpool.Pgpool, "pgbouncer": pgbouncer.serving}.get(part):
            behind_pgpool.Steps.pooler = stack.enter_context(pooler(stores["postgresql"]))
        player = Player(command, dict(cluster.environment(), FENCELOCK_REDIS=redis.address))
        stack.callback(player.close)
        runner = unittest.TextTestRunner(failfast="FAIL_FAST" in os.environ)  # for seeded bugs
        result = runner.run(suite_of(plan, language, stores, cluster=cluster, player=player))
    return 0 if result.testsRun and result.wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
