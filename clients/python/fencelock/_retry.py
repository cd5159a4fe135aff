"""Decides after which errors fenced work can be retried. This module imports no database driver."""
import re
import traceback
from typing import Any

from ._errors import Error, FenceError, LockLost, errors_in, unwrapped
from ._fence_stores import MYSQL, POSTGRESQL
from ._fenced import kinds_of
from ._records import aws_code

# Prefixes of the SQLSTATEs of retryable errors.
_SQLSTATES = (
    "25006",  # the server is read-only, as a former primary is
    "25P03", "25P04",  # idle_in_transaction_session_timeout, transaction_timeout
    # the server has ended the session, or currently accepts no connections
    "57P01", "57P02", "57P03", "57P05", "53300",
    "08",  # the connection has failed; PgBouncer reports a database that is down with 08P01
    "40001", "40P01",  # serialization failure, deadlock
    "FL001",  # the fence has refused a stale token
)
_MYSQL_DRIVERS = {"pymysql.MySQLError", "MySQLdb.MySQLError", "mysql.Error"}
_MYSQL_NUMBERS = (
    1020, 1213,  # a row has changed since the snapshot, or a deadlock occurred
    1180, 3101,  # Galera or Group Replication has refused the commit
    32001, 32007,  # the fence has refused a stale token or an outdated snapshot
    1047, 1792, 1836,  # a Galera node is not ready, or the transaction or server is read-only
    1040, 1042, 1043, 1184, 1251,  # the server has refused a new connection
    1053, 1080, 1927, 4031,  # the connection was ended by a shutdown, KILL or wait_timeout
    1152, 1153, 1154, 1155, 1156, 1157, 1158, 1159, 1160, 1161,  # the server has aborted the connection
    2002, 2003, 2006, 2013, 2055,  # the driver or a proxy cannot reach the server
    0,  # PyMySQL: the connection was already closed
)
# For each of these codes, a pattern for the message which says that the server is not the primary. The codes alone
# have many other meanings.
_READ_ONLY_TEXTS: dict[object, str] = {
    1290: "read.only", "0A000": "read-write mode during recovery|serializable mode in a hot standby",
}
_CONNECTS_OF_ASYNCPG = {("asyncpg.connection", "connect"), ("asyncpg.pool", "_acquire")}
# The error classes which mean that the driver has no connection, provided that the error has no SQLSTATE.
_DISCONNECTED = {
    "psycopg.OperationalError", "psycopg2.OperationalError", "psycopg2.DatabaseError",
    "psycopg.ConnectionTimeout", "psycopg_pool.PoolTimeout", "sqlalchemy.TimeoutError",
    "asyncpg.TargetServerAttributeNotMatched",
}
# These error classes can also mean that the driver was misused. They are retryable only if their message contains the
# given text.
_INTERFACE_ERRORS = {
    # psycopg has received two errors: the server's last one, and then PgBouncer's.
    "psycopg.InternalError": "results from command",
    "psycopg2.InterfaceError": "already closed",
    "asyncpg.InterfaceError": "connection is closed",
    # asyncpg reports this just after it has read the server's last message.
    "asyncpg.InternalClientError": "another operation (2) is in progress",
}
_MONGODB_OUTAGES = {"pymongo.ConnectionFailure", "pymongo.WTimeoutError"}
# MongoDB's labels for an error that ends when an election or another transaction does.
_MONGODB_LABELS = "TransientTransactionError", "UnknownTransactionCommitResult", "RetryableWriteError"
_MONGODB_CODES = (
    6, 7, 89, 9001,  # a router cannot reach a server
    91, 11600,  # the server is shutting down
    133, 134, 189, 10107, 11602, 13435, 13436,  # the replica set has no primary, or is changing it
)
_AWS_OUTAGES = {"botocore.ConnectionError", "botocore.ConnectionClosedError", "botocore.ReadTimeoutError",
                "botocore.ResponseStreamingError", "botocore.IncompleteReadError"}
_AWS_STATUSES = 429, 500, 502, 503, 504
# The temporary errors of S3 and DynamoDB that have the status 400.
_AWS_CODES = ("RequestTimeout", "ThrottlingException", "ProvisionedThroughputExceededException", "RequestLimitExceeded",
              "TransactionConflictException")


def is_retryable(error: BaseException, *, after_commit: bool = False) -> bool:
    """Returns whether you can retry fenced work after this error, with a new lock and a new transaction. It is true
    if the lock was lost, the claim timed out, the database aborted the transaction or is read-only, a connection
    failed, or MongoDB, S3 or DynamoDB is unavailable.

    For a lost lock, it is false if a fence has committed or still may, or if the block ran to its end. Pass
    after_commit=True to retry such work too.

    A connection can also break just after a commit, so retry only work that checks whether it is already done. Limit
    the number of attempts, and wait between them."""
    return all(_is_transient(each, after_commit) for each in errors_in(error))


def _is_transient(error: BaseException, after_commit: bool) -> bool:
    chain = unwrapped(error)
    if isinstance(ours := next((each for each in chain if isinstance(each, Error)), None), LockLost):
        return ours._allowed_retry() in (("always", "after_commit") if after_commit else ("always",))
    for each in chain:
        if each is ours:
            return isinstance(each, FenceError) and each.reason in ("BLOCKED", "OUTDATED_READ")
        if _has_ended_transaction(each) or _is_failed_connect_of_asyncpg(each) or _is_outage_of_record_store(each):
            return True
    return False


def _is_outage_of_record_store(error: Any) -> bool:
    kinds = set(kinds_of(error))
    if "pymongo.PyMongoError" in kinds:
        return (bool(kinds & _MONGODB_OUTAGES) or getattr(error, "code", None) in _MONGODB_CODES
                or any(map(error.has_error_label, _MONGODB_LABELS)))
    if "botocore.ClientError" in kinds:
        status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode")
        return status in _AWS_STATUSES or aws_code(error) in _AWS_CODES
    return bool(kinds & _AWS_OUTAGES) and "botocore.SSLError" not in kinds


def _is_failed_connect_of_asyncpg(error: BaseException) -> bool:
    """Returns whether `error` comes from a failed attempt of asyncpg to connect.

    asyncpg passes on the socket's or asyncio's own error, so only the traceback distinguishes it from an error in the
    work.
    """
    frames = traceback.walk_tb(error.__traceback__)
    calls = ((frame.f_globals.get("__name__"), frame.f_code.co_name) for frame, _ in frames)
    return isinstance(error, OSError) and not _CONNECTS_OF_ASYNCPG.isdisjoint(calls)


def _is_read_only(code: object, error: BaseException) -> bool:
    return code in _READ_ONLY_TEXTS and re.search(_READ_ONLY_TEXTS[code], str(error)) is not None


def _has_ended_transaction(error: BaseException) -> bool:
    kinds = kinds_of(error)
    # SQLAlchemy sets this flag for a lost connection, with any of its drivers.
    if getattr(error, "connection_invalidated", False):
        return True
    if _MYSQL_DRIVERS.intersection(kinds):
        return MYSQL.code_of(error) in _MYSQL_NUMBERS or _is_read_only(MYSQL.code_of(error), error)
    if sqlstate := POSTGRESQL.code_of(error):
        return str(sqlstate).startswith(_SQLSTATES) or _is_read_only(sqlstate, error)
    return kinds[0] in _DISCONNECTED or kinds[0] in _INTERFACE_ERRORS and _INTERFACE_ERRORS[kinds[0]] in str(error)
