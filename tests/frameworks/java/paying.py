"""The payments of the page, through each library."""
import unittest

from frameworks import payments
from frameworks.java import toolchain


class Library(payments.Cases):
    """A subclass has the name that shop/Payment.java knows. All share two workers, because each is slow to start."""

    pool_waits = True
    enterClassContext = staticmethod(unittest.enterModuleContext)

    @classmethod
    def setUpClass(cls):
        for worker in cls.alice, cls.bob:
            worker.tell("use", cls.__name__)


def setUpModule():
    Library.command = [*toolchain.java(), "shop.Worker"]
    super(Library, Library).setUpClass()


class SpringDataJpa(Library, unittest.TestCase):
    def test_a_restart_before_the_lock_pays_once(self):
        """With open-in-view, the request has already used a connection."""
        self.alice.pay_until("loaded", "page")
        with self.outage():
            pass
        self.assertEqual(self.alice.finish(), "ok")
        self.assertEqual(self.totals(), (1, 1))


class RetryTemplate(Library, unittest.TestCase):
    pass


class JdbcTemplate(Library, unittest.TestCase):
    pass


class JdbcClient(Library, unittest.TestCase):
    pass


class Jooq(Library, unittest.TestCase):
    pass


class Hibernate(Library, unittest.TestCase):
    pass


class PlainJdbc(Library, unittest.TestCase):
    pass


unittest.main(verbosity=2)
