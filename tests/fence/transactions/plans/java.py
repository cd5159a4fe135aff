from . import ALL, LITE, MY, PG

DRIVERS = [
    ("autocommit", PG + MY, True, []), ("autocommit", LITE, False, []),
    ("manual", PG + MY, True, []), ("manual", LITE, False, []), ("source", ALL, False, []),
]
RETRYING = ["source"]
HAS_IS_VALID = True
PLAIN = [("connection", PG + MY), ("source", PG)]
CLAIMING = [("spring", ALL, []), ("source", ALL, []), ("prepared", PG + MY, [])]
