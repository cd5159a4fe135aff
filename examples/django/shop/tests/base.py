"""Test support for an application with guarded tables. Copy this file, and import your own client."""
import contextlib
import re

from django.db import connection, transaction
from django.test import TestCase
from fencelock import FenceError
from fencelock.testing import Node

from shop.locks import client

END_BYPASS = "DELETE FROM fencelock.bypass WHERE bypassed_in = txid_current();"
END_CLAIMS = END_BYPASS + "UPDATE fencelock.fence SET checked_in = 0 WHERE checked_in = txid_current();"
CLAIM = re.compile(r"ARRAY\[.*fencelock\.(claim|check_shared)\(")  # in the statement that claim() sends


def execute_unlogged(sql):
    """Uses the driver directly, so that execute wrappers and assertNumQueries() do not see the statement."""
    with connection.connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchone()[0] if cursor.description else None


@contextlib.contextmanager
def unguarded():
    """For factories and loaddata. The guards apply again after the block."""
    with transaction.atomic():
        is_nested = execute_unlogged("SELECT fencelock.is_bypassed()")
        execute_unlogged("SELECT fencelock.bypass_guards()")
        yield
        if not is_nested:
            execute_unlogged(END_BYPASS)


def ending_claims(test_depth):
    """A test that rolls back never commits, so one claim would cover all later writes. This context manager ends the
    claims wherever production would commit: between the statements and atomic blocks at the test's top level. It also
    refuses a claim() there, which would have no transaction in production."""
    def end_claims_at_top_level(execute, sql, *arguments):
        if len(connection.savepoint_ids) == test_depth and CLAIM.search(str(sql)):
            raise FenceError("a claim outside atomic() protects nothing", reason="NO_TRANSACTION")
        if len(connection.savepoint_ids) == test_depth and not str(sql).startswith("ROLLBACK"):
            execute_unlogged(END_CLAIMS)
        result = execute(sql, *arguments)
        if len(connection.savepoint_ids) == test_depth:  # the next block may begin without a statement
            execute_unlogged(END_CLAIMS)
        return result

    execute_unlogged(END_CLAIMS)  # setUpTestData() may have claimed
    execute_unlogged("SELECT fencelock.set_idle_timeout('0')")  # for breakpoints
    execute_unlogged("SET LOCAL idle_in_transaction_session_timeout = 0")
    return connection.execute_wrapper(end_claims_at_top_level)


class FencedTestCase(TestCase):
    """A forgotten claim or atomic() fails, as it would in production."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.enterClassContext(ending_claims(len(connection.savepoint_ids) + 1))


class NodeTestCase(FencedTestCase):
    """Also redirects the application's client to `self.node`."""

    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node())
        cls.node.redirect(client)
        super().setUpClass()

    def run(self, result=None):
        self.addCleanup(self.node.reset)  # not in setUp(), which a test class may replace
        return super().run(result)
