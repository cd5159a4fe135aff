"""Which drivers play which cases. The module of each language has:

    DRIVERS     for fenced calls: the driver, its stores, whether it can tell of an open transaction, and its examples
    RETRYING    the drivers that play the page's retry loop
    CLAIMING    for claims: the driver, its stores, and the examples that it plays on PostgreSQL
    PLAIN       for the claims that `make test-extra` plays: the driver and its stores
    ROUND_TRIPS for each driver and store: the round trips that a fenced call and a claim add. None: no such call
    EXAMPLES    optional: the code that those numbers refer to, in place of all examples of the page
"""
import importlib

import page

PG, MY, LITE = ("postgresql",), ("mysql",), ("sqlite",)
ALL = PG + MY + LITE


def of(language):
    return importlib.import_module(f"{__name__}.{language}")


def examples(language):
    return getattr(of(language), "EXAMPLES", None) or page.examples(language)
