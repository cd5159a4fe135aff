"""Workers transfer money under sets of locks, while leaders are killed and workers are paused."""
import collections
import contextlib
import os
import random
import signal
import subprocess
import sys
import time
import unittest

import psycopg2

from fence.postgres import Postgres
from rig import ROOT, Bed, Process

WORKER = os.path.join(os.path.dirname(__file__), "bank_worker.py")
WORKERS, ACCOUNTS, BALANCE, ROUNDS = 32, 10, 1000, 4
PATIENCE = 180  # seconds; a worker that waits longer is in a deadlock, or starves


class Bank(unittest.TestCase):
    def setUp(self):
        self.bed, server = self.enterContext(Bed(nodes=3)), self.enterContext(Postgres(tcp=True))
        server.load(f"{ROOT}/fence/postgresql.sql")
        server.sql(f"CREATE TABLE account AS SELECT generate_series(0, {ACCOUNTS - 1}) AS id, {BALANCE} AS balance;"
                   "CREATE TABLE transfer (worker int, source int, target int, amount int)")
        database = f"host=127.0.0.1 port={server.port} user=fencelock dbname=postgres"
        env = self.bed.environment()
        self.connection = self.enterContext(contextlib.closing(psycopg2.connect(database)))
        self.connection.set_session(isolation_level="REPEATABLE READ")
        self.workers = []
        for i in range(WORKERS):
            self.workers.append(self.enterContext(Process(
                sys.executable, WORKER, i, ACCOUNTS, database, env=env, stdout=subprocess.PIPE)))

    def audit(self):
        """The balances must follow from the transfers. Returns these."""
        with self.connection, self.connection.cursor() as cursor:
            cursor.execute("SELECT * FROM transfer")
            transfers = cursor.fetchall()
            cursor.execute("SELECT id, balance FROM account")
            balances = dict(cursor.fetchall())
        self.assertEqual(sum(balances.values()), ACCOUNTS * BALANCE)
        for _, source, target, amount in transfers:
            balances[source] += amount
            balances[target] -= amount
        self.assertEqual(set(balances.values()), {BALANCE})
        return collections.Counter(transfers)

    def wait_for_progress(self, paused=None):
        """Of each worker that runs, and twice on each account: the first may have begun earlier."""
        before, end = self.audit(), time.monotonic() + PATIENCE
        while True:
            time.sleep(0.3)
            self.assertEqual([worker.poll() for worker in self.workers], [None] * WORKERS)
            new = self.audit() - before
            starving = set(range(WORKERS)) - {paused} - {worker for worker, *_ in new}
            blocked = [i for i in range(ACCOUNTS) if sum(i in accounts for _, *accounts, _ in new) < 2]
            if not starving and not blocked:
                return
            self.assertLess(time.monotonic(), end, f"workers {starving} starve, accounts {blocked} are blocked")

    def test_the_sum_stays_and_all_get_their_turns(self):
        self.wait_for_progress()
        for _ in range(ROUNDS):
            holder, *others = random.sample(self.workers, 5)
            holder.send_signal(signal.SIGUSR1)
            os.waitid(os.P_PID, holder.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            for worker in others:  # anywhere: most wait, some with a reserved name
                worker.send_signal(signal.SIGSTOP)
            self.bed.kill(leader := self.bed.leader())
            for worker in others:
                time.sleep(random.uniform(1, 3))
                worker.send_signal(signal.SIGCONT)
            self.bed.start(leader)
            self.wait_for_progress(paused=self.workers.index(holder))
            holder.send_signal(signal.SIGCONT)
            self.assertEqual(holder.stdout.readline(), "refused\n")
            self.bed.kill(leader := self.bed.leader())  # this time, transfers are under way
            self.wait_for_progress()
            self.bed.start(leader)
        turns = collections.Counter(worker for worker, *_ in self.audit().elements())
        print(f"{turns.total()} transfers, {min(turns.values())} to {max(turns.values())} by each worker")


if __name__ == "__main__":
    unittest.main(verbosity=2)
