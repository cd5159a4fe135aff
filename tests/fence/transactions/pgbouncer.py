"""PgBouncer in transaction mode, as another pooler for the fenced cases of behind_pgpool.py."""
import contextlib
import os
import pathlib
import shutil
import types

from behind_pgpool import OPEN_TRANSACTIONS
from fence import programs
from rig import free_port, wait_for

CONFIGURATION = """
[databases]
payouts = host=127.0.0.1 port={server} user=fencelock
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = any
ignore_startup_parameters = extra_float_digits
pool_mode = transaction
min_pool_size = 3
server_round_robin = 1
"""


@contextlib.contextmanager
def serving(database):
    def await_end_of_transactions():
        wait_for(lambda: database.query(OPEN_TRANSACTIONS) == [0], "the transactions to end")

    port, configuration = free_port(), pathlib.Path(database.server.dir, "pgbouncer.ini")
    configuration.write_text(CONFIGURATION.format(server=database.address, port=port))
    program = shutil.which("pgbouncer", path=os.environ["PATH"] + ":/usr/sbin") or "pgbouncer"
    with programs.serving([program, configuration], port, user=database.server.user):
        yield types.SimpleNamespace(port=port, await_end_of_transactions=await_end_of_transactions)
