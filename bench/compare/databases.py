"""The databases of the main job: their servers, the statements that all languages send, and the meters."""
# mypy: allow-untyped-calls
import itertools
import re
from contextlib import ExitStack
from pathlib import Path

from fence.mariadb import SERVER as MARIADBD, MariaDB as MariaDBServer
from fence.postgres import Postgres
from rig import ROOT
from rig.conditions import ZONES
from rig.proxy import Proxy
from scenarios.package_load import process_cpu_seconds

from . import servers, versions
from .main_job_tables import PREVIOUS_CALLER, SET_SIZES

TABLES = ("CREATE TABLE account (name varchar(64) PRIMARY KEY, balance integer NOT NULL DEFAULT 0);"
          "CREATE TABLE etcd_fence (name varchar(64) PRIMARY KEY, token bigint NOT NULL);"
          "INSERT INTO account (name) VALUES " + ", ".join(f"('{caller}/0')" for caller in range(PREVIOUS_CALLER + 1)))


class RoundTripCounter(Proxy):  # type: ignore[misc]
    """Counts the requests that follow an answer. Only one connection may be busy."""

    def __init__(self, port: int) -> None:
        self.round_trips, self.is_answered = 0, True
        super().__init__(f"127.0.0.1:{port}")
        self.port = int(self.listener.getsockname()[1])

    def hold_back(self, data: bytes, is_answer: bool) -> None:
        if data:
            self.round_trips += self.is_answered and not is_answer
            self.is_answered = is_answer


class Database:
    """Runs until the stack ends."""
    ADVISORY_LOCK: str  # of one name
    ON_CONFLICT: str  # of etcd's fence: a stale token becomes NULL, which the table refuses

    def __init__(self, stack: ExitStack, server: Postgres | MariaDBServer, kit: str) -> None:
        servers.STARTED.add(type(self))
        self.server = stack.enter_context(server)
        self.server.load(f"{ROOT}/fence/{kit}.sql")
        self.server.sql(TABLES)
        self.distant_port: int = ZONES.distant({0: server.port}, stack)[0]
        self.counter: RoundTripCounter = stack.enter_context(RoundTripCounter(self.distant_port))
        self.jobs = 0  # that the clients have reported
        self.new_names = 0  # that those jobs have written to etcd's fence

    def pids(self) -> list[int]:
        raise NotImplementedError

    def cpu_seconds_by_process(self) -> dict[int, float]:
        return {pid: used for pid in self.pids() if (used := process_cpu_seconds(pid)) is not None}

    def check_commits(self, client: str) -> None:
        commits = int(self.server.sql("SELECT sum(balance) FROM account").stdout)
        if commits != self.jobs:
            raise SystemExit(f"{client}: {self.jobs} jobs were reported, but {type(self).__name__} has {commits}")

    def check_new_names(self, client: str) -> None:
        rows = int(self.server.sql("SELECT count(*) FROM etcd_fence WHERE name LIKE '%/%/%'").stdout)
        if rows != self.new_names:
            raise SystemExit(f"{client}: {self.new_names} names should be new, but {type(self).__name__} has {rows}")


class PostgreSQL(Database):
    ADVISORY_LOCK = "pg_advisory_xact_lock(hashtext(?))"
    ON_CONFLICT = ("ON CONFLICT (name) DO UPDATE SET token = "
                   "CASE WHEN etcd_fence.token <= excluded.token THEN excluded.token END")
    version = staticmethod(servers.Postgres.version)

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack, Postgres(tcp=True), "postgresql")

    def pids(self) -> list[int]:
        return list(servers.with_children(int(Path(self.server.data, "postmaster.pid").read_text().split()[0])))


class MariaDB(Database):
    ADVISORY_LOCK = "GET_LOCK(?, 60)"
    ON_CONFLICT = "ON DUPLICATE KEY UPDATE token = IF(token <= VALUES(token), VALUES(token), NULL)"

    def __init__(self, stack: ExitStack) -> None:
        if not MARIADBD:
            raise SystemExit("mariadbd is missing: run `make compare`")
        super().__init__(stack, MariaDBServer(), "mysql")

    @staticmethod
    def version() -> str:
        return f"MariaDB {versions.printed_by(MARIADBD, '--version')}"

    def pids(self) -> list[int]:
        return [self.server.process.pid]


DATABASES: dict[str, type[PostgreSQL] | type[MariaDB]] = {"postgresql": PostgreSQL, "mariadb": MariaDB}


def with_placeholders(text: str, placeholder: str) -> str:
    numbers = itertools.count(1)
    return re.sub(r"\?", lambda _: placeholder.format(next(numbers)), text)


def statements(placeholders: dict[str, str]) -> dict[str, str]:
    """The clients' environment: `DATABASE_STATEMENT_NAMES`. `placeholders` has the form of a parameter, by database."""
    found = {}
    for (database, kind), names in itertools.product(DATABASES.items(), SET_SIZES):
        texts = {"read": "SELECT balance FROM account WHERE name = ?",
                 "write": "UPDATE account SET balance = ? WHERE name = ?",
                 "advisory": f"SELECT {', '.join([kind.ADVISORY_LOCK] * names)}",
                 "fence": f"INSERT INTO etcd_fence VALUES {', '.join(['(?, ?)'] * names)} {kind.ON_CONFLICT}"}
        for purpose, text in texts.items():
            found[f"{database}_{purpose}_{names}"] = with_placeholders(text, placeholders[database])
    return found
