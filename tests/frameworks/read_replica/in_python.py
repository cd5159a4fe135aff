"""Django's routers and SQLAlchemy's get_bind(), and the example application for Django."""
import pathlib
import unittest

from frameworks.read_replica import cases
from frameworks.read_replica.standby import Standby
from frameworks.shop import Shop
from rig import ROOT, output, run

HERE = pathlib.Path(__file__).resolve().parent


class Python(cases.Cases):
    @classmethod
    def command(cls):
        return ["python", HERE.parent / "python/routed.py", cls.__name__]

    def test_control_a_read_from_the_replica_pays_twice_and_loses_a_debit(self):
        """Unlike the other frameworks, these two show the read to the package, which refuses it."""
        self.assertRegex(self.ask("pay", "INV-1", "routed"), f"FenceError: .*{self.remedy}")
        self.assertEqual(self.shop.sql("SELECT * FROM payment"), [])


class Django(Python, unittest.TestCase):
    remedy = "List the TransactionRouter"


class Alchemy(Python, unittest.TestCase):
    remedy = r"use Session\(primary\)"

    def test_a_session_that_sends_only_flushes_to_the_primary_fails_at_the_claim(self):
        self.assertRegex(self.ask("pay", "INV-1", "flushes"), "read-only transaction.*fencelock.claim")


class DjangoExample(unittest.TestCase):
    def play(self, mode):
        """Returns the number of transfers for one payout, and the report."""
        with Shop("") as shop, Standby(shop) as standby:
            example = f"{ROOT}/examples/django"
            environment = shop.environment | standby.environment | {"PYTHONDONTWRITEBYTECODE": "1"}
            run("python", f"{example}/manage.py", "migrate", env=environment | {"PGUSER": "migrations"})
            shop.sql("GRANT ALL ON payout, report TO payouts")
            shop.sql("INSERT INTO payout (account, amount_cents) VALUES ('7', 500)")
            standby.catch_up_and_pause()
            transfers = output("python", HERE / "django_example.py", example, mode, env=environment)
            return int(transfers), shop.sql("SELECT body FROM report")

    def test_it_sends_a_payout_once_and_reports_it(self):
        self.assertEqual(self.play("example"), (1, [("paid payouts: 1",)]))

    def test_control_without_its_router_it_fails(self):
        self.assertRaisesRegex(AssertionError, "FenceError: .*List the TransactionRouter", self.play, "routed")


if __name__ == "__main__":
    unittest.main(verbosity=2)
