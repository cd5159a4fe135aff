from . import ALL, LITE, MY, PG

DRIVERS = [
    ("autocommit", PG + MY, True, []), ("autocommit", LITE, False, []),
    ("manual", PG + MY, True, []), ("manual", LITE, False, []), ("source", ALL, False, []),
]
RETRYING = ["source"]
VALIDITY_QUESTIONS = ["is_valid", "has_time", "has_no_loss", "has_no_notice"]
PLAIN = [("connection", PG + MY), ("source", PG + MY)]
CLAIMING = [("spring", ALL, []), ("source", ALL, []), ("prepared", PG + MY, [])]
ROUND_TRIPS = {
    ("autocommit", "postgresql"): (1, 1), ("manual", "postgresql"): (1, 1),
    ("autocommit", "mysql"): (3, 1), ("manual", "mysql"): (2, 1),
    ("function", "postgresql"): (None, 3), ("function", "mysql"): (None, (5, 3)),
}
