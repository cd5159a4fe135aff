"""Runs the examples of the package's page."""
import importlib.util
import inspect
import pathlib
import tempfile
import textwrap
import unittest

import fencelock
from case import Case
from clients.conformance import pages
from releases import released

HELPERS = """
import asyncio
async def settle(invoice, token):
    print("settled", token)
def schedule(token):
    print("scheduled", token)
    sys.exit()
"""
BILLING = """
import fencelock
client = fencelock.Client("127.0.0.1:1")
@client.locked("invoice/{number}")
def pay(number):
    assert fencelock.current_lock().token
"""


@unittest.skipUnless(importlib.util.find_spec("pytest"), "this Python has no pytest")
class Page(Case):
    def examples(self, of_last_release):
        found = pages.examples("python", "python", self.node.endpoints, of_last_release)
        self.assertGreater(len(found), 5)
        return found

    def test_each_example_runs(self):
        self.check_all(self.examples(of_last_release=False))

    def test_each_example_of_the_last_release_runs(self):
        released.need_history()
        todays = {example.code for example in self.examples(of_last_release=False)}
        self.check_all([example for example in self.examples(of_last_release=True) if example.code not in todays])

    def check_all(self, examples):
        for title, code in examples:
            if not title.startswith((*pages.NEED_A_DATABASE, "Repeat after a pause")):
                with self.subTest(title):
                    self.check(code)

    def options(self, section):
        names = {"fencelock": fencelock, "secret": "secret"}
        return [eval(f"dict({example})", names) for example in pages.option_examples("python", section)]

    def test_the_examples_of_options_are_accepted(self):
        for i, options in enumerate(self.options("Lock options")):
            self.client.lock(f"{self.name}/{i}", **options).acquire().release()
        for options in self.options("Leader election"):
            self.client.election(self.name, **options).close()
        for function, section in (fencelock.Client, "Client options"), (fencelock.claim, "Fence options"):
            for options in self.options(section):  # these calls would need files or a database
                inspect.signature(function).bind_partial(**options)

    def check(self, code):
        if code.startswith("def test_"):
            with tempfile.TemporaryDirectory() as directory:
                pathlib.Path(directory, "test_page.py").write_text("import billing, fencelock, pytest\n" + code)
                pathlib.Path(directory, "billing.py").write_text(BILLING)
                self.assertIn("1 passed", self.python("-m", "pytest", cwd=directory))
            return
        if code.startswith("async with"):
            code = f"async def main():\n{textwrap.indent(code, '    ')}\nasyncio.run(main())"
        self.assertTrue(self.output(HELPERS + code))
