from . import ALL, LITE, MY, PG

DRIVERS = [
    ("autocommit", PG + MY, True, []), ("autocommit", LITE, False, []),
    ("manual", PG + MY, True, []), ("manual", LITE, False, []), ("source", ALL, False, []),
]
RETRYING = ["source"]
PLAIN = [("connection", PG + MY), ("source", PG + MY)]
CLAIMING = [("spring", ALL, []), ("source", ALL, []), ("prepared", PG + MY, [])]
UNPREPARED = ["unprepared"]
REFUSES_A_LOST_COMMIT = {"spring": True}
ROUND_TRIPS = {
    ("autocommit", "postgresql"): (1, 1), ("manual", "postgresql"): (1, 1),
    ("autosave", "postgresql"): (3, 1),
    ("autocommit", "mysql"): (3, 1), ("manual", "mysql"): (2, 1),
}
