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


class LastRelease(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        commit = released.commits()[-1]
        cls.build = pathlib.Path(released.build(commit, "packages", PYTHON, NODE, f"{PLAYERS}/go-player")).resolve()
        cls.tree = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "tree")
        source = released.source(commit)
        shutil.copytree(source, cls.tree, ignore=lambda folder, _: ["build", "fence"] if folder == source else [])
        shutil.copytree(FENCES, cls.tree / "fence")
        # The tests of 0.13.0 play another holder with a claim in autocommit, which MySQL's kit now refuses.
        databases, claim = cls.tree / PLAYERS / "databases.py", "        self.query(self.claim_sql, resource, token)\n"
        databases.write_text(databases.read_text().replace(f'"""\n{claim}', f'''"""
        if self.name != "mysql" or self.connection.server_status & 1:
            return self.query(self.claim_sql, resource, token)
        self.query("BEGIN")
        try:
    {claim}        finally:
            self.query("COMMIT")
'''))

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
        self.play("tests/frameworks/java/transactions.py", "boot4", "claim")
