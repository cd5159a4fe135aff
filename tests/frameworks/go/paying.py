"""The payment recipes of the pages for Go, each inside the page's retry loop."""
import functools
import re
import unittest

import building
from fence.stores import texts
from frameworks import payments, transfers
from frameworks.replicas import replaced

PAGE = "clients/go/README.md"
WITHOUT_CLAIM = {
    "fencelock.Fenced(ctx, db, lock, debit)": "unfenced(ctx, db, debit)",
    "fencelock.FencedPgx(ctx, pool, lock, debit)":
        "pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return debit(ctx, tx) })",
    "fencelock.ClaimIn(ctx, tx, lock)": "error(nil)",
}


def example(heading, page=PAGE):
    (code,) = texts.examples(heading, "go", page)
    return code


def debit_of(heading):
    return example(heading).split("pay := ")[0]


def recipes():
    return {
        "sql": "db := sqlxDB.DB\n" + example("database/sql"),
        "sqlx": "db := sqlxDB\n" + debit_of("database/sql") + example("Pay an invoice", "examples/go/sqlx.md"),
        "pgx": example("pgx and sqlc"),
        "pgx-claim": debit_of("pgx and sqlc") + example("In your own transaction"),
        "gorm": "db := gormDB\n" + example("GORM"),
    }


def changed_once(code, pattern, replacement):
    code, count = re.subn(pattern, replacement, code)
    assert count == 1, f"{pattern} occurs {count} times in:\n{code}"
    return code


def hook(name):
    return f"if err := work.{name}(ctx, tx); err != nil {{ return err }}\n"


def modes(code):
    code = changed_once(code, r"[pP]aid {\s+return err\s+}\n", r'\g<0>step(invoiceID, "read")\n' + hook("beforeWrite"))
    code = changed_once(code, r"var paid bool|queries := |var invoice Invoice", hook("beforeRead") + r"\g<0>")
    yield "page", code
    yield "unclaimed", changed_once(code, r"fencelock\.(Fenced|Claim).*?\)", lambda call: WITHOUT_CLAIM[call[0]])
    yield "cached", changed_once(code, r"[\w.]*[bB]alance ?-", "work.cachedBalance-")


@functools.cache
def worker():
    cases = "".join(f'case "{name} {mode}":\n{code}return pay(ctx, lock)\n'
                    for name, recipe in recipes().items() for mode, code in modes(recipe))
    source = replaced((building.HERE / "worker/worker.go").read_text(),
                      {"// RECIPES": cases, "// LOOP": example("Protect your writes"),
                       "// TRANSFER": transfers.transfer("go")})
    return unittest.enterModuleContext(building.built("worker", {"worker.go": source}))


class Recipe(payments.Cases):
    @classmethod
    def setUpClass(cls):
        cls.command = [worker(), cls.recipe]
        super().setUpClass()


class Sql(Recipe, unittest.TestCase):
    recipe = "sql"


class OwnTransaction(Recipe):
    def test_a_pause_inside_the_transaction_pays_once(self):
        """The package cannot see that this transaction has rolled back, so the page's loop returns the loss."""
        bobs_answer, alices_answer = self.pause_inside_the_transaction("page")
        self.assertRegex(alices_answer, '^error "account/7: the lease expired')
        self.assertEqual((bobs_answer, self.totals()), ("ok", (1, 1)))


class Sqlx(OwnTransaction, unittest.TestCase):
    recipe = "sqlx"


class Pgx(Recipe, unittest.TestCase):
    recipe = "pgx"


class PgxClaim(OwnTransaction, unittest.TestCase):
    recipe = "pgx-claim"


class Gorm(OwnTransaction, unittest.TestCase):
    recipe = "gorm"


if __name__ == "__main__":
    unittest.main(verbosity=2)
