"""Refuses the queries of a claimed Django transaction that go to another database.

A router can send a read to a replica, which may not have the last holder's commit yet, so the work would be repeated.
It can also send a write to a second database, which no claim protects. Neither shows in the application's code, so a
wrapper on the thread's other connections checks each statement before it runs.
"""
import contextvars
import re
import sys
from collections.abc import Callable
from importlib import import_module
from types import FrameType
from typing import Any

from ._errors import FenceError

_WRITE = re.compile(r"\s*(INSERT|UPDATE|DELETE|REPLACE|MERGE|TRUNCATE)\b", re.IGNORECASE)


class Claimed:
    """Marks a connection's transaction as claimed.

    It is registered with on_commit(), because Django forgets those functions exactly when the claim ends: at the
    commit, or when the transaction or the claim's savepoint is rolled back.
    """

    refuses_writes = False  # Whether a fenced() block is running.

    def __call__(self) -> None:
        """Nothing is left to do at the commit."""


def watch_other_databases(connection: Any) -> Claimed:
    """Checks the statements on all other connections, until the current transaction of `connection` ends."""
    claimed = Claimed()
    others = [each for each in import_module("django.db").connections.all() if each.alias != connection.alias]
    if others and connection.in_atomic_block:
        connection.on_commit(claimed)
        for other in others:
            if _check not in other.execute_wrappers:
                other.execute_wrappers.insert(0, _check)  # Django's execute_wrapper() removes the last item.
    return claimed


def _marks(connection: Any) -> list[Claimed]:
    return [entry[1] for entry in connection.run_on_commit if isinstance(entry[1], Claimed)]


def _check(execute: Callable[..., Any], sql: Any, parameters: Any, many: bool, context: Any) -> Any:
    connection = context["connection"]
    claims = {each.alias: marks for each in import_module("django.db").connections.all() if (marks := _marks(each))}
    if not claims:
        connection.execute_wrappers.remove(_check)
    elif connection.alias not in claims:
        if not _WRITE.match(str(sql)):
            _refuse_replica(connection.alias, list(claims))
        elif any(mark.refuses_writes for marks in claims.values() for mark in marks):
            raise FenceError(f"this write to the database {connection.alias!r} is outside the fenced transaction. If "
                             f"the lock protects it, add fenced(connections[{connection.alias!r}], lock). Otherwise "
                             "move it out of the block, for example with transaction.on_commit()",
                             reason="OTHER_DATABASE")
    return execute(sql, parameters, many, context)


def _refuse_replica(alias: str, claimed_aliases: list[str]) -> None:
    """Raises FenceError if a router has sent the running query to `alias`, although its model is written to a claimed
    database. A query that names its database with using() has chosen it on purpose.
    """
    router, query = import_module("django.db").router, _running_query()
    if query is None or query.model is None:
        return
    # Use a copy of the context, because a router may record there that later reads must go to the primary.
    context = contextvars.copy_context()

    def ask(question: str) -> str | None:
        return context.run(_choice, router.routers, query, question)

    # raw() always names its database, which it has taken from the routers.
    is_routed = query._db is None or hasattr(query, "raw_query") and ask("db_for_read") == alias
    if not is_routed:
        return
    primary = ask("db_for_write")
    # If the routers direct only reads, Django writes to "default". But the model may exist only in a read-only
    # database, so check that its table belongs in "default".
    if primary is None and query.model._meta.managed and router.allow_migrate_model("default", query.model):
        primary = "default" if ask("db_for_read") else None
    if primary in claimed_aliases:
        raise FenceError(f"the claim is in the database {primary!r}, but Django's routers read "
                         f"{query.model._meta.label} from {alias!r}, which may be outdated. List the TransactionRouter "
                         "from Fencelock's README for Python first in DATABASE_ROUTERS, or name this query's database "
                         "with using()", reason="OTHER_DATABASE")


def _choice(routers: list[Any], query: Any, question: str) -> str | None:
    """Returns the database that the first router names, or None. Returns "" if a router raises, as it may to forbid
    writes.
    """
    try:
        answers = (getattr(each, question)(query.model, **query._hints) for each in routers if hasattr(each, question))
        return next(filter(None, answers), None)
    except Exception:
        return ""


def _running_query() -> Any:
    """Returns the QuerySet that runs the current statement, or None. Django does not pass it to a wrapper."""
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        if frame.f_globals.get("__name__") == "django.db.models.query":
            owner = frame.f_locals.get("self")
            query = getattr(owner, "queryset", owner)
            if hasattr(query, "_hints"):
                return query
        frame = frame.f_back
    return None
