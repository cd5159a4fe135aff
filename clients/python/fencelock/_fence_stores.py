"""The statements that a fence sends to each SQL database, and the meaning of their errors. This module is independent
of database drivers.

So that every driver can run them, the statements have no parameters, contain no characters that drivers treat as
placeholders, and return no result that must be read.
"""
import pkgutil
from collections.abc import Callable
from dataclasses import dataclass

from ._errors import InvalidArgument, InvalidType, unwrapped

_SQLITE_ARGUMENTS_MAX = 100


@dataclass(frozen=True)
class Store:
    """Describes how to use the fence of one kind of database, as installed by its SQL kit in fence/.

    Each tuple lists prefixes of the code that `code_of` returns for a driver's error.
    """

    name: str
    literal: Callable[[str], str]
    claim: str
    check_shared: str
    # The statement that limits the wait for a row lock. If the application has set a shorter limit, that limit stays.
    set_limit: str
    restore_limit: str
    code_of: Callable[[BaseException], object]
    stale: tuple[str, ...]
    no_kit: tuple[str, ...]
    ended: tuple[str, ...]
    blocked: tuple[str, ...]
    remedy: str  # The advice in the message about a claim that waits for a paused holder.

    @property
    def table(self) -> str:
        return "fencelock.fence" if self is POSTGRESQL else "fencelock_fence"

    def reports(self, error: BaseException, codes: tuple[str, ...]) -> bool:
        return any(str(self.code_of(each)).startswith(codes) for each in unwrapped(error))


def _sqlstate_of(error: BaseException) -> object:
    # pg8000 passes the error's fields as a dictionary.
    fields = error.args[0] if error.args and isinstance(error.args[0], dict) else {}
    return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or fields.get("C")


def _sqlite_literal(text: str) -> str:
    """Returns an SQLite expression for `text`, built from code points. Casting a blob would depend on the database's
    encoding.
    """
    parts = (text[i:i + _SQLITE_ARGUMENTS_MAX] for i in range(0, len(text), _SQLITE_ARGUMENTS_MAX))
    return " || ".join(f"char({', '.join(str(ord(each)) for each in part)})" for part in parts)


# PostgreSQL's entries are expressions, which all go into one statement.
POSTGRESQL = Store(
    "postgresql", lambda text: f"convert_from(decode('{text.encode().hex()}', 'hex'), 'UTF8')",
    claim="fencelock.claim({resource}, {token})",
    check_shared="fencelock.check_shared({resource}, {token})",
    set_limit="CASE WHEN CAST(set_config('fencelock.lock_timeout', current_setting('lock_timeout'), true) "
              "AS interval) NOT BETWEEN '1ms' AND '{ms}ms' THEN set_config('lock_timeout', '{ms}', true) END",
    restore_limit="set_config('lock_timeout', current_setting('fencelock.lock_timeout'), true)",
    code_of=_sqlstate_of,
    stale=("FL001",), no_kit=("3F000", "42883"), ended=("25P01", "25P02", "3B001"), blocked=("55P03",),
    remedy="Run SELECT fencelock.set_idle_timeout('10s') once, so that PostgreSQL ends a paused transaction")
POSTGRESQL_NO_MARK = ("22P02", "42704")  # The setting that marks a fenced transaction is empty, or unknown.
MYSQL = Store(
    "mysql", lambda text: f"X'{text.encode().hex()}'",
    claim="CALL fencelock_claim({resource}, {token:d})",
    check_shared="CALL fencelock_check_shared({resource}, {token:d})",
    set_limit="SET @fencelock_wait = @@innodb_lock_wait_timeout, "
              "innodb_lock_wait_timeout = CAST(LEAST(@@innodb_lock_wait_timeout, CEILING({ms} / 1000)) AS UNSIGNED)",
    restore_limit="SET innodb_lock_wait_timeout = @fencelock_wait",
    code_of=lambda error: getattr(error, "errno", None) or error.args and error.args[0],
    stale=("32001",), no_kit=("1305", "32011"), ended=("1305",), blocked=("1205",),
    remedy="Set idle_transaction_timeout (MySQL: wait_timeout) on the application's connections, "
           "so that the server ends a paused transaction")
# A claim for a transaction that may already have read. It also refuses an outdated snapshot.
MYSQL_JOIN = "CALL fencelock_join({resource}, {token:d}, {is_shared})"
MYSQL_CANNOT_PREPARE = ("1295",)
MYSQL_OUTSIDE = ("32008",)  # The error that the kit raises outside a transaction.
MYSQL_ALREADY_OPEN = ("32009",)
MYSQL_ENDED = ("32010",)
SQLITE = Store(
    "sqlite", _sqlite_literal,
    claim="INSERT INTO fencelock_claim VALUES ({resource}, {token:d})",
    # This query fails with an integer overflow if a higher token is recorded. Otherwise the reader keeps this
    # snapshot, so it needs no write lock.
    check_shared="SELECT abs(-9223372036854775807 - (token > 0)) FROM fencelock_fence, (SELECT {resource} AS name) "
                 "WHERE resource IN (name, CAST(name AS BLOB)) AND token > {token:d}",
    set_limit="", restore_limit="",  # In SQLite, the connection's busy timeout limits the wait.
    code_of=str,
    stale=("fencelock: stale token", "integer overflow"), no_kit=("no such table",), ended=("no such savepoint",),
    blocked=("database is locked",),
    remedy="End the process that has the write lock: SQLite never ends a paused transaction")


def store_named(vendor: str | None, field: str = "database") -> Store:
    if vendor is None:
        raise InvalidType(f"{field} is missing: pass postgresql, mysql or sqlite", field=field)
    store = {"postgresql": POSTGRESQL, "mysql": MYSQL, "mariadb": MYSQL, "sqlite": SQLITE}.get(vendor)
    if store is None:
        raise InvalidArgument(f"there is no fence for {vendor}: use postgresql, mysql or sqlite", field=field)
    return store


def kit(store: str) -> str:
    """Returns the SQL that installs the fence in a database, for use in a migration. The text may contain several
    statements, and is the same as the output of `fencelock fence STORE --no-delimiter`."""
    text = (pkgutil.get_data("fencelock", store_named(store, "store").name + ".sql") or b"").decode()
    return text.replace("DELIMITER //\n", "").replace("DELIMITER ;\n", "").replace(" //\n", ";\n")
