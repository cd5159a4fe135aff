"""Which drivers play which cases. The module of each language has:

    DRIVERS     for fenced calls: the driver, its stores, whether it can tell of an open transaction, and its examples
    RETRYING    the drivers that play the page's retry loop
    CLAIMING    for claims: the driver, its stores, and the examples that it plays on PostgreSQL
    PLAIN       for the claims that `make test-extra` plays: the driver and its stores
    UNPREPARED  the drivers that play behind PgBouncer, which in Debian 12 supports no named prepared statements
    ROUND_TRIPS for each driver and store: the round trips that a fenced call and a claim add. None: no such call
    MISSES_A_NEW_TRANSACTION  optional: the stores in which a fenced call does not notice COMMIT and then BEGIN
    REFUSES_A_LOST_COMMIT     optional: the drivers whose commit fails after MariaDB has rolled back at a claim, and
                              whether each plays `claim_in_savepoint`
    EXAMPLES    optional: the code that those numbers refer to, in place of all examples of the page
"""
import importlib

import page

PG, MY, LITE = ("postgresql",), ("mysql",), ("sqlite",)
ALL = PG + MY + LITE


def of(language):
    return importlib.import_module(f"{__name__}.{language}")


def notices_a_new_transaction(language: str, store: str) -> bool:
    return store not in getattr(of(language), "MISSES_A_NEW_TRANSACTION", ())


def examples(language):
    return getattr(of(language), "EXAMPLES", None) or page.examples(language)
