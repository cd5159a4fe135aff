import os

import page

from . import ALL, LITE, MY, PG

DRIVERS = [
    ("pg", PG, True, []), ("pg-pool", PG, False, []),
    ("mysql2", MY, True, []), ("mysql2-pool", MY, False, []), ("mysql2-callback-pool", MY, False, []),
    ("better-sqlite3", LITE, True, []),
]
EXAMPLES = [code for code in page.examples("node") if "account/7" in code]  # tests/frameworks/node runs all of them
PLAIN = [("pg/connection", PG), ("mysql2/connection", MY), ("mysql2/connection/function", MY)]
UNPREPARED = ["pg/connection", "pg-pool/connection"]
RETRYING = ["pg-pool", "mysql2-pool"]


def claiming(frameworks, form=""):
    """DRIVER/FRAMEWORK, where the driver makes the fenced calls between the claims."""
    drivers = {"postgresql": "pg", "mysql": "mysql2", "sqlite": "better-sqlite3"}
    return [(f"{drivers[store]}/{name}{form}", (store,), []) for name, stores in frameworks.items() for store in stores]


WITH_TRANSACTION = claiming({
    "connection": ALL, "drizzle": ALL, "drizzle-postgres4": PG, "knex": ALL, "kysely": ALL, "postgres4": PG,
    "prisma7": ALL, "prisma8": PG, "sequelize": PG + MY, "typeorm": ALL})
CLAIMING = WITH_TRANSACTION + claiming(
    {"connection": MY, "knex": ALL, "postgres4": PG, "prisma7": ALL, "sequelize": PG + MY}, "/function")
REFUSES_A_LOST_COMMIT = {f"mysql2/{name}": name != "kysely"
                         for name in ("drizzle", "knex", "kysely", "prisma7", "sequelize", "typeorm")}
ROUND_TRIPS = {
    ("pg/connection", "postgresql"): (0, 1), ("pg-pool/connection", "postgresql"): (0, 1),
    ("mysql2/connection", "mysql"): (3, 1), ("mysql2-pool/connection", "mysql"): (3, 1),
}
if os.environ.get("NODE_FRAMEWORKS"):  # under tests/frameworks/node/runtime.py
    ROUND_TRIPS = {(driver, store): (None, 2 if store == "postgresql" else 1)
                   for driver, (store,), _ in WITH_TRANSACTION if store != "sqlite" and "/connection" not in driver}
    del ROUND_TRIPS["mysql2/prisma7", "mysql"]  # its driver uses a pipeline, which the proxy cannot count reliably
    ROUND_TRIPS |= {("pg/knex/function", "postgresql"): (None, 3), ("mysql2/knex/function", "mysql"): (None, 3)}
