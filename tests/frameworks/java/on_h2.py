"""Plays the cases that all stores share (tests/fence/transactions) on H2."""
import contextlib
import importlib
import json
import re
import subprocess
import sys
import unittest

from frameworks.java import recipes, toolchain
from rig import ROOT, Bed, Process, Redis, free_port, within

sys.path.append(f"{ROOT}/tests/fence/transactions")
play = importlib.import_module("play")
KIT = recipes.example("Load the kit in Spring Boot", "sql").strip()


class H2(play.databases.Database):
    def __init__(self, server):
        super().__init__("h2", int(server.stdout.readline()), server, "claim {1} {0}")
        self.query(KIT)

    def query(self, sql, *values):
        print(sql.format(*values), file=self.connection.stdin, flush=True)
        answer = within(self.connection.stdout.readline, "H2")
        if not answer.startswith("["):
            raise RuntimeError(answer)
        return json.loads(answer)


class Cases(play.cases.Cases):
    def test_a_reader_accepts_nothing_from_a_first_writer_that_overtakes_it(self):
        """Here even the first writer waits."""
        token = self.lock("reader", "shared", self.name + "/new")
        self.enter("reader")
        self.assertRaisesRegex(RuntimeError, "locked", self.database.claim, self.name + "/new", token + 1)
        self.expect("ok", "return")

    def test_a_writer_is_stale_after_a_later_holder_of_a_permit(self):
        token = self.lock("permit", "counted", self.name + "/gpu")
        self.assertEqual(self.pay("permit", 1), "ok")
        self.assert_highest(self.name + "/gpu", token)


class OpenTransaction:
    def test_a_transaction_that_has_written_is_refused_and_left_alone(self):
        self.insert(1)
        self.expect("fence IN_TRANSACTION", "fenced", "a", "")
        self.expect("ok", "commit")
        self.assert_payments(1)


class ClaimCases(play.claim_cases.ClaimCases):
    def test_a_missing_kit_is_named(self):
        with self.connected_to("bare"):
            self.transaction()
            self.expect("fence NO_KIT", "claim", "a", "")
            self.expect(f".*schema.sql.*: {re.escape(KIT)}", "last_refusal")
            self.expect("thrown", "throw")


def plan(language):
    yield "autocommit", "h2", [Cases], []
    yield "manual", "h2", [Cases, OpenTransaction], []
    yield "source", "h2", [Cases, play.Retry], []
    yield "connection", "h2", [ClaimCases], []
    yield "spring", "h2", [ClaimCases], []


java = toolchain.java()
with (Bed(nodes=1) as cluster, Redis() as redis,
      Process(*java, "h2.H2Server", free_port(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as h2):
    cluster.tool("run", "first", "--", "true")  # uses up token 1: assert_highest() needs a lower one
    environment = cluster.environment() | {"FENCELOCK_REDIS": redis.address}
    with contextlib.closing(play.Player([*java, "Player"], environment)) as player:
        suite = play.suite_of(plan, "java", {"h2": H2(h2)}, cluster=cluster, player=player)
        result = unittest.TextTestRunner().run(suite)
sys.exit(not (result.testsRun and result.wasSuccessful()))
