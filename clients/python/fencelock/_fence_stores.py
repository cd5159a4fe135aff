"""The meaning of each SQL database's errors, and its kit. This module is independent of database drivers."""
import pkgutil
from collections.abc import Callable
from dataclasses import dataclass

from ._errors import InvalidArgument, InvalidType, unwrapped


@dataclass(frozen=True)
class Store:
    """Describes how to use the fence of one kind of database, as installed by its SQL kit in fence/.

    Each tuple lists prefixes of the code that `code_of` returns for a driver's error.
    """

    name: str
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


POSTGRESQL = Store(
    "postgresql",
    code_of=_sqlstate_of,
    stale=("FL001",), no_kit=("3F000", "42883"), ended=("25P01", "25P02", "3B001"), blocked=("55P03",),
    remedy="Run SELECT fencelock.set_idle_timeout('10s') once, so that PostgreSQL ends a paused transaction")
POSTGRESQL_NO_MARK = ("22P02", "42704")  # The setting that marks a fenced transaction is empty, or unknown.
MYSQL = Store(
    "mysql",
    code_of=lambda error: getattr(error, "errno", None) or error.args and error.args[0],
    stale=("32001",), ended=("1305",), blocked=("1205",),
    no_kit=("1305", "1370", "32011"),  # 1370 means that the user has no right to execute the procedure.
    remedy="Set idle_transaction_timeout (MySQL: wait_timeout) on the application's connections, "
           "so that the server ends a paused transaction")
MYSQL_OUTSIDE = ("32008",)  # The error that the kit raises outside a transaction.
MYSQL_ALREADY_OPEN = ("32009",)
MYSQL_ENDED = ("32010",)
SQLITE = Store(
    "sqlite",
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
