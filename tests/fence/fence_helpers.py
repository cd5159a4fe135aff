"""The C helpers fence_sqlite.h and fence_postgresql.h, with real databases. Usage: fence_helpers.py HELPERS"""
import os
import subprocess
import sys

from fence import postgres

FENCES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "fence")


def fails(*arguments):
    """Of the claims that pass, two are outside a transaction, and one is inside."""
    with subprocess.Popen([os.path.join(os.environ["FENCELOCK_BIN"], "fencelock"), "test-node"],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as node:
        env = dict(os.environ, FENCELOCK_ENDPOINTS=node.stdout.readline().strip())
        done = subprocess.run([sys.argv[1], *arguments], env=env, stderr=subprocess.PIPE, text=True)
    print(done.stderr)
    return done.returncode != 0 or done.stderr.count("warning: a claim outside a transaction") != 2


failed = fails("sqlite", os.path.join(FENCES, "sqlite.sql"))
with postgres.Postgres() as server:
    server.load(os.path.join(FENCES, "postgresql.sql"))
    failed |= fails("postgresql", f"host={server.dir} user=fencelock dbname=postgres")
sys.exit(failed)
