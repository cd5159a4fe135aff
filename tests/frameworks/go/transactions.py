"""The cases of tests/fence/transactions on current drivers, and what only the adapters for Go need."""
import os
import pathlib
import sys
import unittest

import building
from fence.postgres import Postgres
from fence.stores import texts
from rig import ROOT, output, run

CASES = pathlib.Path(ROOT, "tests/fence/transactions")


class Transactions(unittest.TestCase):
    def test_the_common_cases(self):
        sources = {file.name: output(sys.executable, CASES / "page.py", "go", file) for file in CASES.glob("go/*.go")}
        # play.py sets FENCELOCK_REDIS for its fast lock, which only the native client accepts.
        player = self.enterContext(building.built("player", sources, client=building.NATIVE))
        for part in "fenced", "claim", "trips", "pgpool", "pgbouncer":
            with self.subTest(part):
                print(run(sys.executable, CASES / "play.py", part, "go", player, timeout=None,
                          env=dict(os.environ, GO_FRAMEWORKS="1")).stderr)

    def test_the_adapters(self):
        tests = self.enterContext(building.built("adapters", {}, ("test", "-c", "-vet=off")))
        with Postgres(tcp=True) as server:
            server.sql(texts.kit("postgresql.sql"))
            run(tests, env=dict(PGHOST="127.0.0.1", PGPORT=str(server.port), PGUSER="fencelock", PGDATABASE="postgres"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
