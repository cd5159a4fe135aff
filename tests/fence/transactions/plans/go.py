import os

from . import ALL, MY, PG

DRIVERS = [("sql", ALL, False, [])]
RETRYING = ["sql", "pgx-pool"]
PLAIN = [("sql-tx", ALL), ("sql", PG)]
CLAIMING = [("sql", ALL, [1]), ("prepared", PG + MY, []), ("sql-tx", ALL, [])]  # the first two use Claim, not ClaimIn
ROUND_TRIPS = {
    ("sql-tx", "postgresql"): (3, 2), ("sql-tx", "mysql"): (5, 1),
    ("sql", "postgresql"): (None, 3), ("sql", "mysql"): (None, 3),
}

if os.environ.get("GO_FRAMEWORKS"):  # the player of tests/frameworks/go
    DRIVERS += [("pgx-pool", PG, False, []), ("pgx-conn", PG, True, []), ("pgx-stdlib", PG, False, [])]
    CLAIMING += [("pgx-pool", PG, []), ("pgx-simple", PG, []), ("sqlx", ALL, []), ("gorm", ALL, []),
                 ("gorm-prepared", PG + MY, [])]
    ROUND_TRIPS |= {
        ("pgx-pool", "postgresql"): (2, 1), ("pgx-simple", "postgresql"): (2, 1), ("pgx-conn", "postgresql"): (2, 1),
        ("pgx-stdlib", "postgresql"): (3, 2), ("sqlx", "postgresql"): (None, 2), ("sqlx", "mysql"): (None, 1),
        ("gorm", "postgresql"): (None, 2), ("gorm", "mysql"): (None, 1), ("gorm-prepared", "postgresql"): (None, 2),
    }
