import os

from . import ALL, MY, PG

DRIVERS = [("sql", ALL, False, [])]
RETRYING = ["sql", "pgx-pool"]
PLAIN = [("sql-tx", ALL), ("sql", PG)]
CLAIMING = [("sql", ALL, [1]), ("prepared", PG + MY, []), ("sql-tx", ALL, [])]  # the first two use Claim, not ClaimIn

if os.environ.get("GO_FRAMEWORKS"):  # the player of tests/frameworks/go
    DRIVERS += [("pgx-pool", PG, False, []), ("pgx-conn", PG, True, []), ("pgx-stdlib", PG, False, [])]
    CLAIMING += [("pgx-pool", PG, []), ("pgx-simple", PG, []), ("sqlx", ALL, []), ("gorm", ALL, []),
                 ("gorm-prepared", PG + MY, [])]
VALIDITY_QUESTIONS = ["has_time"]
