"""Node.js applications that are deployed with only the files that a tool has traced, and run without their project."""
import pathlib
import shutil
import tempfile
import unittest

from fence.stores import texts
from frameworks.applications import modules
from rig import free_port, throw_away_node

HANDLER = """
import { Client, kit } from "fencelock";
async function handle() {
  ["postgresql", "mysql", "sqlite"].forEach((store) => kit(store));
  const client = new Client({ timeout: 60000 });
  return new Response(await client.withLock("a", { wait: 60000 }, (lock) => `granted token ${lock.token}`));
}
"""
COPY_TRACED = """
require("@vercel/nft").nodeFileTrace(["main.mjs"]).then(({ fileList }) => {
  for (const file of fileList) fs.cpSync(file, path.join("traced", file), { recursive: true, verbatimSymlinks: true });
});
"""
SERVE_AND_ASK = """
await import(process.argv[1]);
let response;
for (let i = 0; i < 600 && !response; i++) {
  await new Promise((resolve) => setTimeout(resolve, 100));
  response = await fetch(`http://127.0.0.1:${process.env.PORT}/`).catch(() => null);
}
console.log(await response.text());
process.exit();
"""


class Deployments:
    """For each package manager, which has install()."""

    @classmethod
    def setUpClass(cls):
        cls.endpoints = cls.enterClassContext(throw_away_node())
        cls.project = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "project")
        cls.project.mkdir()
        cls.install()

    def build(self, files, *command):
        for name, text in files.items():
            (self.project / name).parent.mkdir(exist_ok=True)
            (self.project / name).write_text(text)
        modules.with_current_node(self.project, *command)

    def check(self, output, *arguments):
        deployed = shutil.move(self.project / output, self.enterContext(tempfile.TemporaryDirectory()))
        hidden = self.project.rename(self.project.with_name("hidden"))  # from absolute links and paths
        self.addCleanup(hidden.rename, self.project)

        def start():
            return modules.with_current_node(deployed, "node", *arguments, code=None, PORT=str(free_port()),
                                             HOST="127.0.0.1", HOSTNAME="127.0.0.1", FENCELOCK_ENDPOINTS=self.endpoints)

        self.assertRegex(start(), r"granted token \d")
        for library in list(pathlib.Path(deployed).rglob("fencelock.node")):  # the control: it finds no other copy
            library.unlink()
        self.assertIn("Error", start())

    def test_nft(self):
        self.build({"main.mjs": HANDLER + "console.log(await (await handle()).text());"}, "node", "-e", COPY_TRACED)
        self.check("traced", "main.mjs")

    def test_nitro(self):
        self.build({"routes/index.js": HANDLER + "export default defineEventHandler(handle);"},
                   "node_modules/.bin/nitro", "build")
        self.check(".output", "-e", SERVE_AND_ASK, "./server/index.mjs")

    def test_next_standalone_with_webpack(self):
        (config,) = texts.examples("Install the package", "js", "examples/node/nextjs.md")
        self.build({"app/route.js": HANDLER + "export const GET = handle;",
                    "next.config.mjs": config.replace("{", '{ output: "standalone",', 1)},
                   "node_modules/.bin/next", "build", "--webpack")
        self.check(".next/standalone", "-e", SERVE_AND_ASK, "./server.js")


class Npm(Deployments, unittest.TestCase):
    @classmethod
    def install(cls):
        shutil.copytree(modules.project(), cls.project, symlinks=True, dirs_exist_ok=True)


class Pnpm(Deployments, unittest.TestCase):
    @classmethod
    def install(cls):
        pnpm = min(modules.project().glob("node_modules/@pnpm/*/pnpm"))  # the native program of this platform
        for file in modules.PINS:
            shutil.copy(file, cls.project)
        modules.with_current_node(cls.project, pnpm, "import")
        modules.with_current_node(cls.project, pnpm, "add", "--ignore-scripts", "--prefer-offline", modules.PACKAGE)


unittest.main(verbosity=2)
