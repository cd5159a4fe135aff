"""Fenced transactions behind Pgpool-II with its default routing, and a standby that never sees a payment.

Pgpool-II keeps a transaction's reads on the primary only if it has recognised the BEGIN, and the claim as a write.
"""
import contextlib
import copy
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import types

import psycopg2
from databases import connect_to_postgresql
from frameworks.read_replica.standby import Standby
from rig import free_port, wait_for

PAGE = pathlib.Path(__file__).parents[3] / "clients/transactions.md"
COUNT = "SELECT count(*) FROM payment"
OPEN_TRANSACTIONS = "SELECT count(*) FROM pg_stat_activity WHERE state ~ '^idle in transaction'"
# With these weights, each read that Pgpool-II may balance goes to the standby.
CONFIGURATION = """
backend_clustering_mode = 'streaming_replication'
listen_addresses = '127.0.0.1'
port = {port}
pcp_listen_addresses = ''
socket_dir = '{directory}'
pcp_socket_dir = '{directory}'
wd_ipc_socket_dir = '{directory}'
logdir = '{directory}'
pid_file_name = '{directory}/pid'
pool_passwd = ''
backend_hostname0 = '127.0.0.1'
backend_port0 = {primary}
backend_weight0 = 0
backend_hostname1 = '127.0.0.1'
backend_port1 = {standby}
backend_weight1 = 1
load_balance_mode = on
connection_cache = off
sr_check_user = 'fencelock'
sr_check_period = 0
health_check_period = 0
"""


class Pgpool(contextlib.ExitStack):
    def __init__(self, database):
        super().__init__()
        self.primary = database.address
        self.standby = Standby(types.SimpleNamespace(server=database.server, sql=lambda sql: [database.query(sql)]))

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.standby).catch_up_and_pause()
            self.port = stack.enter_context(self.serving())
            self.push(stack.pop_all())
        return self

    @contextlib.contextmanager
    def serving(self, setting=""):
        """Runs a Pgpool-II in front of the two servers, and yields its port."""
        port = free_port()
        with contextlib.ExitStack() as stack:
            directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="fl-pgpool-")))
            (directory / "pcp.conf").touch()
            (directory / "pgpool.conf").write_text(CONFIGURATION.format(
                port=port, directory=directory, primary=self.primary, standby=self.standby.port) + setting + "\n")
            program = shutil.which("pgpool", path=os.environ["PATH"] + ":/usr/sbin") or "pgpool"
            process = stack.enter_context(subprocess.Popen(
                [program, "-n", "-f", directory / "pgpool.conf", "-F", directory / "pcp.conf"]))
            stack.callback(process.send_signal, signal.SIGINT)  # This does not wait for the clients.
            wait_for(lambda: answers(port), "Pgpool-II")
            yield port

    def await_end_of_transactions(self):
        self.standby.wait_until(f"({OPEN_TRANSACTIONS}) = 0")


def answers(port):
    with contextlib.suppress(psycopg2.OperationalError):
        connect_to_postgresql(port).close()
        return True
    return False


class Steps:
    """play.py adds `pooler`."""

    def setUp(self):
        super().setUp()
        self.connect_to(self.pooler.port)

    def connect_to(self, port):
        pooled = copy.copy(self.database)
        pooled.address = str(port)
        self.player.open(self.driver, pooled)
        self.addCleanup(self.player.open, self.driver, self.database)

    def assert_reads_the_primary(self, commands_for):
        """Plays a transaction with one lock, with a shared lock and with several. Each must see all payments."""
        self.lock("shared", "shared", self.name + "/shared")
        self.lock("b", name=self.name + "/b")
        self.database.query("INSERT INTO payment VALUES (1)")
        for payments, keys in enumerate(["a", "shared", "a,b,shared"], start=1):
            for command in commands_for(keys):
                self.expect("ok|working", *command)
            self.expect(str(payments), "read", COUNT)
            self.insert(1)
            self.expect("ok", "return")
            self.pooler.await_end_of_transactions()
        self.assert_payments(1, 1, 1, 1)
        for run in range(6):  # some drivers prepare a statement on the server once they have sent it five times
            for command in commands_for("a"):
                self.expect("ok|working", *command)
            # Behind PgBouncer, only the fence's statements may repeat.
            self.expect("4", "read", COUNT if isinstance(self.pooler, Pgpool) else f"{COUNT} AS run{run}")
            self.expect("ok", "return")


class ClaimCases(Steps):
    def test_control_a_transaction_without_a_claim_reads_the_standby(self):
        self.database.query("INSERT INTO payment VALUES (1)")
        self.expect("working", "transaction")
        self.expect("0", "read", COUNT)
        self.expect("ok", "return")

    def test_a_transaction_reads_the_primary_after_its_claim(self):
        self.assert_reads_the_primary(lambda keys: [["transaction"], ["claim", keys, ""]])


class SavepointCases(Steps):
    def assert_count_after_a_savepoint(self, count):
        self.database.query("INSERT INTO payment VALUES (1)")
        self.expect("working", "transaction")
        self.expect("ok", "claim", "a", "")
        self.expect("ok", "sql", "SAVEPOINT nested")
        self.expect("ok", "sql", "ROLLBACK TO SAVEPOINT nested")
        self.expect(count, "read", COUNT)
        self.expect("ok", "return")

    def test_control_by_default_a_read_after_a_savepoint_goes_to_the_standby(self):
        self.assert_count_after_a_savepoint("0")

    def test_the_pages_setting_keeps_that_read_on_the_primary(self):
        setting, = re.findall(r"Set `(disable_load_balance_on_write = \w+)`", PAGE.read_text())
        self.connect_to(self.enterContext(self.pooler.serving(setting)))
        self.assert_count_after_a_savepoint("1")


class FencedCases(Steps):
    def test_fenced_work_reads_the_primary(self):
        self.assert_reads_the_primary(lambda keys: [["fenced", keys, ""]])

    def test_refusals_commit_nothing_and_leave_the_connection_usable(self):
        self.lock("b", name=self.name + "/b")
        self.database.claim(self.name, self.token + 1000)
        self.expect_loss("not_committed", "fenced", "a", "")
        self.enter("b")
        for statement in "ROLLBACK", *["BEGIN", "INSERT INTO payment VALUES (1)"] * self.notices_a_new_transaction():
            self.expect("ok|fence TRANSACTION_ENDED", "sql", statement)
        self.expect("fence TRANSACTION_ENDED", "return")
        self.enter("b")
        self.expect("error .*", "sql", "INSERT INTO payment VALUES (1 / 0)")
        self.expect("fence TRANSACTION_ENDED", "return")
        self.enter("b")
        self.insert(2)
        self.expect("ok", "return")
        self.pooler.await_end_of_transactions()
        self.assert_payments(2)
