"""The C helpers fence_sqlite.h and fence_postgresql.h, with real databases. Usage: fence_helpers.py HELPERS"""
import os
import sys

from fence import postgres
from rig import ROOT, environment, run, throw_away_node

FENCES = os.path.join(ROOT, "fence")


def fails(*arguments):
    with throw_away_node() as endpoints:
        done = run(sys.argv[1], *arguments, env=environment(ENDPOINTS=endpoints), code=None)
    print(done.stdout + done.stderr)
    return done.returncode != 0


failed = fails("sqlite", os.path.join(FENCES, "sqlite.sql"))
with postgres.Postgres() as server:
    server.load(os.path.join(FENCES, "postgresql.sql"))
    failed |= fails("postgresql", f"host={server.dir} user=fencelock dbname=postgres")
sys.exit(failed)
