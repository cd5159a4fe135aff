"""MySQL's kit loads over the kit of each release in a running service, and forgets no token and no permit."""
import concurrent.futures
import itertools
import threading
import unittest

import pymysql

from fence.stores import mysql_servers, texts
from fence.stores.store_mysql import KIT, MysqlSuite
from rig import wait_for

RELEASED = list(dict.fromkeys(texts.released_kits("mysql.sql")))
DEADLOCK = 1213


class EveryServer(MysqlSuite):
    passing_errors = {DEADLOCK}  # of a transaction that has read the table, and then queues after its ALTER TABLE

    def assert_is_stale(self, name: str, token: int) -> None:
        self.assertRaisesRegex(pymysql.Error, "32001", self.transact,
                               "CALL fencelock_claim_locks(%s, NULL, 'begun')", f"x {token} {name.encode().hex()},")

    def load_under_traffic(self, calls: list[str]) -> list[str]:
        """A worker repeats each call with new names and the token 5. Returns the names that they have committed."""
        has_ended, committed = threading.Event(), {call: [] for call in calls}

        def work(call: str, side: pymysql.Connection) -> None:
            for number in itertools.takewhile(lambda _: not has_ended.wait(0.005), itertools.count()):
                name = f"{calls.index(call)}/{number:06}"
                try:
                    self.transact("CALL " + call.format(name=name, hex=name.encode().hex()), on=side)
                    committed[call].append(name)
                except pymysql.Error as error:
                    if error.args[0] not in self.passing_errors:
                        raise

        def await_work() -> None:
            before = {call: len(names) for call, names in committed.items()}
            wait_for(lambda: any(each.done() for each in workers)
                     or all(len(committed[call]) > before[call] for call in calls), "the workers")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            workers = [pool.submit(work, call, self.connection()) for call in calls]
            try:
                await_work()
                self.load(KIT)
                await_work()
            finally:
                has_ended.set()
        for worker in workers:
            worker.result()
        return [name for names in committed.values() for name in names]

    def test_each_claim_and_permit_counts_after_a_load_under_traffic(self) -> None:
        calls = ["fencelock_claim('{name}', 5)", "fencelock_claim_slot('{name}', 0, 5)",
                 "fencelock_claim_all('x 5 {hex},x 5 {hex}21,', 9000, 'join')"]
        for earlier in *RELEASED, KIT:
            self.doCleanups()
            self.setUp(earlier)
            for name in self.load_under_traffic([call for call in calls if call.partition("(")[0] + "(" in earlier]):
                self.assert_is_stale(name, 4)

    def test_a_load_waits_for_the_open_permit_of_an_earlier_kit(self) -> None:
        waiting = "SELECT 1 FROM information_schema.processlist WHERE state REGEXP 'Waiting for .* metadata lock'"
        self.load(RELEASED[-1])  # The table keeps its new column, so no earlier statement of the load waits.
        self.sql("BEGIN", on=self.sides[0])
        self.sql("CALL fencelock_claim_slot('gpu', 0, 5)", on=self.sides[0])
        with concurrent.futures.ThreadPoolExecutor() as pool:
            load = pool.submit(self.load, KIT)
            try:
                wait_for(lambda: load.done() or self.sql(waiting), "the load to wait")
            finally:
                self.sql("COMMIT", on=self.sides[0])
            load.result()
        self.assert_is_stale("gpu", 4)

    def test_the_packages_procedure_ignores_no_permit_after_the_last_release_is_loaded_again(self) -> None:
        self.load(RELEASED[-1])
        self.transact("CALL fencelock_claim_slot('gpu', 0, 5)")
        self.assert_is_stale("gpu", 4)


class MariaDB(EveryServer, unittest.TestCase):
    def test_a_reload_waits_for_no_transaction(self) -> None:
        self.sql("BEGIN", on=self.sides[0])
        self.sql("CALL fencelock_claim_slot('gpu', 0, 5)", on=self.sides[0])
        self.load(f"SET lock_wait_timeout = 1;\n{KIT}")

    def test_a_load_gives_no_right_to_the_accounts_of_the_database_before(self) -> None:
        self.doCleanups()
        self.setUp(RELEASED[-1])
        self.load("CREATE USER tenant@localhost; GRANT EXECUTE ON PROCEDURE fencelock_claim_all TO tenant@localhost;\n"
                  f"{KIT}\nCREATE DATABASE other; USE other;\n{KIT}")
        databases = self.sql("SELECT DISTINCT Db FROM mysql.procs_priv WHERE User = 'tenant'")
        self.assertEqual(databases, ["payouts"])


class MySQL(EveryServer, unittest.TestCase):
    make_server = mysql_servers.MySQL
    passing_errors = {DEADLOCK, 1305, 32011}  # MySQL cannot replace a procedure without dropping it
