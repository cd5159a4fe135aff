"""A throw-away node for each class of tests, and programs that use it."""
import os
import sys
import textwrap
import unittest
from concurrent.futures import ThreadPoolExecutor

import fencelock

from rig import PATIENCE, output

HERE = os.path.dirname(os.path.abspath(__file__))

PREAMBLE = "import fencelock, os, signal, sys, threading, time\nclient = fencelock.Client(ttl=600, timeout=60)\n"


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = fencelock.testing.Node()
        cls.addClassCleanup(cls.node.close)
        cls.env = dict(os.environ, FENCELOCK_ENDPOINTS=cls.node.endpoints)

    def setUp(self):
        self.client, self.name = self.connect(), self.id()

    def connect(self, kind=fencelock.Client):
        client = kind(self.node.endpoints, ttl=600, timeout=PATIENCE)
        self.addCleanup(client.close)
        return client

    def thread(self):
        """Returns a function that starts calls on one other thread."""
        pool = ThreadPoolExecutor(1)
        self.addCleanup(pool.shutdown, wait=False)
        return pool.submit

    def tokens(self):
        return [holder.token for holder in self.client.describe(self.name).holders]

    def waiters(self):
        return self.client.describe(self.name).waiter_count

    def python(self, *arguments, **more):
        return output(sys.executable, *arguments, env=self.env, timeout=3 * PATIENCE, **more).strip()

    def output(self, program, first=""):
        """What a program prints that has `client` and `name`."""
        return self.python("-c", f"{first}\n{PREAMBLE}name = {self.name!r}\n{textwrap.dedent(program)}")
