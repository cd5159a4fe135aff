"""Spring's read-only transactions on a replica, with Spring Data JPA. Each class plays a usual routing."""
import unittest

from frameworks.java import toolchain
from frameworks.read_replica import cases


class Spring(cases.Cases):
    @classmethod
    def command(cls):
        return [*toolchain.java(), "shop.Routed", cls.routing]

    def test_with_open_in_view_the_claim_fails_on_the_replica(self):
        self.assertRegex(self.ask("view", "INV-1", "page"), "read-only transaction.*fencelock")

    def test_control_with_open_in_view_a_row_lock_fails_too(self):
        self.assertRegex(self.ask("view", "INV-1", "plain"), "FOR UPDATE in a read-only transaction")


class RoutingDataSource(Spring, unittest.TestCase):
    routing = "AbstractRoutingDataSource"


class ReadOnlyDataSource(Spring, unittest.TestCase):
    routing = "setReadOnlyDataSource"


if __name__ == "__main__":
    unittest.main(verbosity=2)
