"""The packages of the last release pass that release's own tests of a claim, with today's kits.

ONLY=TEXT selects among those tests by name.
"""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from releases import released
from rig import FENCES

PLAYERS = "tests/fence/transactions"
PLAY = f"{PLAYERS}/play.py", "claim"
PYTHON, NODE = "tests/clients/python-installed", "tests/clients/node/node-installed"
# For the tests of 0.13.0. They play another holder with a claim in autocommit, which MySQL's kit now refuses.
# Its upgrade step in CHANGELOG.md begins with "If you call `fencelock_claim`".
ADDITIONS = {"databases.py": """
class Database(Database):
    def claim(self, resource, token):
        if self.name != "mysql" or self.connection.server_status & 1:  # The bit says that a transaction is open.
            return super().claim(resource, token)
        self.query("BEGIN")
        try:
            super().claim(resource, token)
        finally:
            self.query("COMMIT")
""", "claim_cases.py": """
class ClaimCases(ClaimCases):
    def test_a_batch_that_skips_a_refused_item_loses_no_earlier_write(self):
        if self.database.name != "mysql":
            self.skipTest("only MariaDB can roll back a transaction at a claim")
        self.transaction()
        self.insert(1)
        self.count()
        self.expect("ok", "sql", "SAVEPOINT item")
        self.database.claim(self.name, self.token)
        self.player.ask("claim", "a", "")  # Refused, except at READ COMMITTED.
        self.player.ask("sql", "ROLLBACK TO SAVEPOINT item")
        answers = self.player.ask("sql", "INSERT INTO payment VALUES (2)"), self.player.ask("return")
        self.assertIn(self.database.payments(), [[1, 2]] if answers == ("ok", "ok") else [[], [1]])
"""}


class LastRelease(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        commit = released.commits()[-1]
        cls.build = pathlib.Path(released.build(commit, "packages", PYTHON, NODE, f"{PLAYERS}/go-player")).resolve()
        cls.tree = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "tree")
        source = released.source(commit)
        shutil.copytree(source, cls.tree, ignore=lambda folder, _: ["build", "fence"] if folder == source else [])
        shutil.copytree(FENCES, cls.tree / "fence")
        for name, addition in ADDITIONS.items():
            with open(cls.tree / PLAYERS / name, "a") as file:
                file.write(addition)

    def play(self, *arguments):
        subprocess.run(["tests/python", *arguments], cwd=self.tree, check=True, env=os.environ | {
            "FENCELOCK_BIN": self.build / "bin",
            "FENCELOCK_BUILD": self.build, "FENCELOCK_RELEASES": released.CACHE, "PYTHONPATH": self.build / PYTHON,
            "NODE_PATH": self.build / NODE / "node_modules"})

    def test_python(self):
        self.play(*PLAY, "python", "tests/python", f"{PLAYERS}/python/player.py")

    def test_go(self):
        self.play(*PLAY, "go", self.build / PLAYERS / "go-player")

    def test_node(self):
        self.play("tests/frameworks/node/runtime.py",
                  "tests/python", *PLAY, "node", "node", f"{PLAYERS}/node/player.js")

    def test_java(self):
        for commit in released.commits():  # Its recipes read earlier manuals, and the copy has no git history.
            released.source(commit)
        self.play("tests/frameworks/java/transactions.py", "boot4", "claim")
