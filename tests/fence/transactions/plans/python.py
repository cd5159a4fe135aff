from fence.stores import texts

from . import ALL, LITE, MY, PG

PAY = """
from unittest.mock import Mock
reset = time = Mock()
invoice_id = account_id = None
def pay(*_):
    with client.lock("account/7", wait=30) as lock:
        prepare(lock)
        with fencelock.fenced(connection, lock):
            if not is_paid(connection):
                debit(connection)
        notify()
"""
# The page's retry loop. tests/frameworks plays the other recipes.
EXAMPLES = [PAY + texts.examples("Repeat after a pause", "python", "clients/python/README.md")[0]]

DRIVERS = [
    ("psycopg2", PG, True, []), ("psycopg2-autocommit", PG, True, []),
    ("psycopg", PG, True, []), ("psycopg-autocommit", PG, True, []), ("psycopg-async", PG, True, []),
    ("pymysql", MY, True, []), ("pymysql-autocommit", MY, True, []),
    ("sqlite3", LITE, True, []), ("sqlite3-autocommit", LITE, True, []),
    ("django", ALL, False, []),
    ("sqlalchemy-session", ALL, False, []), ("sqlalchemy-engine", ALL, False, []),
    ("sqlalchemy-async", PG, False, []),
    ("sqlite3-true", LITE, False, []), ("sqlite3-false", LITE, False, []),  # Connection.autocommit
]
RETRYING = ["psycopg2", "pymysql", "sqlite3"]
PLAIN = [("psycopg2-autocommit", PG), ("pymysql-autocommit", MY), ("sqlite3-autocommit", LITE)]
CLAIMING = [
    ("psycopg2-autocommit", PG, []), ("pymysql-autocommit", MY, []), ("sqlite3-autocommit", LITE, []),
    ("pymysql-prepared", MY, []), ("django", ALL, []), ("sqlalchemy-session", ALL, []),
    ("sqlalchemy-async", PG, []), ("psycopg-autocommit", PG, []),
]
UNPREPARED = ["psycopg-autocommit", "psycopg", "psycopg-async", "psycopg2", "django"]
ROUND_TRIPS = {
    ("psycopg-autocommit", "postgresql"): (0, 1), ("psycopg", "postgresql"): (1, 1),
    ("psycopg-async", "postgresql"): (2, 1),
    ("psycopg2-autocommit", "postgresql"): (2, 1), ("psycopg2", "postgresql"): (2, 1),
    ("pymysql-autocommit", "mysql"): (2, 1), ("pymysql", "mysql"): (2, 1),
    ("django", "postgresql"): (2, 1), ("django", "mysql"): (2, 1),
    ("sqlalchemy-session", "postgresql"): (2, 1), ("sqlalchemy-session", "mysql"): (2, 1),
    ("sqlalchemy-async", "postgresql"): (2, 1),
}
