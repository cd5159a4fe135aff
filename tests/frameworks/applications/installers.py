"""The package for Node.js with pnpm and in Next.js, as its page describes."""
import pathlib
import tempfile
import unittest

from fence.stores import texts
from frameworks.applications import modules
from frameworks.replicas import replaced
from rig import throw_away_node

SECTION, PAGE = "Install the package", "examples/node/nextjs.md"
TAKE_A_LOCK = """
import { Client } from "fencelock";
export const dynamic = "force-static"; // `next build` then runs the route
export async function GET() {
  const client = new Client({ timeout: 60000 });
  await client.withLock("a", { wait: 60000 }, (lock) => console.log("granted token", String(lock.token)));
  await client.close();
  return new Response();
}
"""


class Installers(unittest.TestCase):
    def setUp(self):
        self.endpoints = self.enterContext(throw_away_node())

    def new_project(self, inside=None):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=inside)))
        (self.directory / "package.json").write_text('{"type": "module"}')

    def execute(self, *command, code=0):
        return modules.with_current_node(self.directory, *command, code=code, FENCELOCK_ENDPOINTS=self.endpoints)

    def test_pnpm(self):
        pnpm = min(modules.project().glob("node_modules/@pnpm/*/pnpm"))  # the native program of this platform
        (command,) = texts.examples(SECTION, "sh", PAGE)
        command = replaced(command, {"pnpm ": f"{pnpm} ",
                                     "/path/to/fencelock/build/clients/node/package": str(modules.PACKAGE.parent)})
        self.new_project()
        self.execute("sh", "-ec", f"{command}rm -r node_modules; {pnpm} install --frozen-lockfile")
        self.assertRegex(self.execute("node", "--input-type=module", "-e", TAKE_A_LOCK + "await GET();"),
                         r"granted token \d")

    def test_next(self):
        self.new_project(inside=modules.project())
        (self.directory / "app").mkdir()
        (self.directory / "app/route.js").write_text(TAKE_A_LOCK)
        build = modules.project() / "node_modules/.bin/next", "build"
        self.assertRegex(self.execute(*build, code=1), "native library")
        (self.directory / "next.config.mjs").write_text(*texts.examples(SECTION, "js", PAGE))
        self.assertRegex(self.execute(*build), r"granted token \d")


unittest.main(verbosity=2)
