"""One install of the packages of `make dist` gives a new project its node. `scripts/release-check` runs this."""
import os
import shutil
import sys
import unittest

from machine import BUILD, TOP, Case, output, run
from rig import Dev

DIST = BUILD / "dist"
PYTHON = """
def test_lock(fencelock_node):
    with fencelock_node.client().lock("a") as lock:
        assert lock.token > 0
"""
NODE = """
require("fencelock/testing").TestNode.start().then(async (node) => {
  await node.hold("a");
  await node.close();
  console.log("passed");
});
"""


class NewProject(Case):
    def setUp(self):
        self.project = self.directory()
        variables = {name: value for name, value in os.environ.items() if not name.startswith(("FENCELOCK", "PYTHON"))}
        self.bare = {"cwd": self.project, "env": variables | {"PATH": str(self.programs_without("fencelock"))}}

    def check(self, test, tool, uninstall):
        self.assertIn("passed", output(*test, **self.bare))
        with Dev(1, program=tool) as dev:
            self.assertEqual(output(tool, "run", "a", "--", "printenv", "FENCELOCK_TOKEN", env=dev.env), "1")
        output(*uninstall, "fencelock-server", cwd=self.project)
        control = run(*test, code=1, **self.bare)
        self.assertRegex(control.stdout + control.stderr, "install the package fencelock-server.*compose.yaml")

    def test_pip(self):
        output(sys.executable, "-m", "venv", self.project / "venv")
        python = self.project / "venv/bin/python"
        output(python, "-m", "pip", "install", "--constraint", TOP / "tests/requirements.txt", "pytest")
        output(python, "-m", "pip", "install", "--no-index", "--find-links", DIST, "fencelock", "fencelock-server")
        (self.project / "test_lock.py").write_text(PYTHON)
        self.check([python, "-m", "pytest"], python.with_name("fencelock"), [python, "-m", "pip", "uninstall", "-y"])

    def test_npm(self):
        (self.project / "package.json").write_text("{}")
        npm = "npm", "--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts"
        output(*npm, "install", *DIST.glob("*.tgz"), cwd=self.project)
        self.check([shutil.which("node"), "-e", NODE], self.project / "node_modules/.bin/fencelock", [*npm, "remove"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
