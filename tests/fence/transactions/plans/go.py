import os

from . import ALL, MY, PG

DRIVERS = [("sql", ALL, False, [])]
RETRYING = ["sql", "pgx-pool"]
PLAIN = [("sql-tx", ALL), ("sql", PG)]
CLAIMING = [("sql", ALL, [1]), ("prepared", PG + MY, []), ("sql-tx", ALL, [])]  # the first two use Claim, not ClaimIn
UNPREPARED = ["sql-tx"]
MISSES_A_NEW_TRANSACTION = PG
REFUSES_A_LOST_COMMIT = dict.fromkeys(["sql-tx", "sqlx", "gorm", "gorm-prepared"], False)
ROUND_TRIPS = {
    ("sql-tx", "postgresql"): (1, 1), ("sql-tx", "mysql"): (5, 1),
    ("sql", "postgresql"): (None, 3), ("sql", "mysql"): (None, 3),
}

if os.environ.get("GO_FRAMEWORKS"):  # the player of tests/frameworks/go
    DRIVERS += [("pgx-pool", PG, False, []), ("pgx-conn", PG, True, []), ("pgx-stdlib", PG, False, [])]
    CLAIMING += [("pgx-pool", PG, []), ("pgx-simple", PG, []), ("sqlx", ALL, []), ("gorm", ALL, []),
                 ("gorm-prepared", PG + MY, [])]
    UNPREPARED += ["pgx-simple"]
    ROUND_TRIPS |= {
        ("pgx-pool", "postgresql"): (1, 1), ("pgx-simple", "postgresql"): (1, 1), ("pgx-conn", "postgresql"): (1, 1),
        ("pgx-stdlib", "postgresql"): (1, 1), ("sqlx", "postgresql"): (None, 1), ("sqlx", "mysql"): (None, 1),
        ("gorm", "postgresql"): (None, 1), ("gorm", "mysql"): (None, 1), ("gorm-prepared", "postgresql"): (None, 1),
    }
