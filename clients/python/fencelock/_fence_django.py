"""Fenced transactions in Django."""
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import Any

from ._django_databases import watch_other_databases
from ._errors import FenceError
from ._fence import Fence, in_transaction, transaction_ended
from ._fence_stores import MYSQL, store_named


@contextmanager
def django_transaction(connection: Any, fence: Fence) -> Iterator[Any]:
    """Runs a fenced transaction on a Django connection.

    It can be nested in atomic(), as ATOMIC_REQUESTS and TestCase require. The fence row then stays locked until the
    outer transaction commits.
    """
    store = store_named(connection.vendor)
    if connection.in_atomic_block:
        fence.is_joined = True
        # PostgreSQL and SQLite refuse a claim from an outdated snapshot. MySQL would continue to read the snapshot.
        if store is MYSQL and connection.isolation_level != "read committed":
            raise in_transaction()
    elif not connection.get_autocommit():
        raise FenceError("Django's autocommit is off, so atomic() would not commit: call set_autocommit(True) first",
                         reason="IN_TRANSACTION")
    with import_module("django.db.transaction").atomic(using=connection.alias):
        connection.on_commit(fence.commit_listener())
        claimed = watch_other_databases(connection)
        with connection.cursor() as cursor, fence.around_work(store, cursor.execute):
            claimed.refuses_writes = True
            try:
                yield connection
            finally:
                claimed.refuses_writes = False
            if connection.needs_rollback:
                raise transaction_ended()
