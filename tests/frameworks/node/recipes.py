"""The payment recipes of the pages for Node.js. The name of each class is its application in shops.js."""
import os
import shutil
import unittest

from fence.postgres import Postgres
from fence.stores import texts
from frameworks import payments, transfers
from frameworks.node import runtime
from frameworks.replicas import replaced
from rig import ROOT, run

PAGE = "clients/node/README.md"
POOL, FENCED, LOOP = texts.examples("Protect your writes", "js", PAGE)
# The worker's first transaction only loads the account.
BREAK_SECOND_BEGIN = """let borrowed = 0;
    pool.on("acquire", ({ connection }) => { if (++borrowed === 2) connection.stream.destroy(); });"""


def recipe_for(heading, page=PAGE):
    return texts.examples(heading, "js", page)[0]


def recipe_in(name):
    return recipe_for("Pay an invoice", f"examples/node/{name}.md")


class Recipe(payments.Cases):
    @classmethod
    def setUpClass(cls):
        cls.variables = runtime.variables()
        cls.command = cls.command_with(POOL)
        super().setUpClass()

    @classmethod
    def command_with(cls, pool, recipe=None, loop=LOOP):
        return ["node", runtime.HERE / "worker.js", cls.__name__.lower(), pool, recipe or cls.recipe, loop,
                transfers.transfer("js")]


class Pg(Recipe, unittest.TestCase):
    recipe = FENCED


class Drizzle(Recipe, unittest.TestCase):
    recipe = recipe_for("In your own transaction")

    def pay_after_a_failed_begin(self, recipe):
        pool = replaced(POOL, {"Pool({": "Pool({ max: 1,"}) + BREAK_SECOND_BEGIN
        command = self.command_with(pool, recipe, replaced(LOOP, {"=== 5": "=== 2"}))
        with payments.Worker(command, self.shop.environment | self.variables) as worker:
            return worker.pay("page")

    def test_a_failed_begin_returns_its_connection(self):
        self.assertEqual(self.pay_after_a_failed_begin(self.recipe), "ok")
        self.assertEqual(self.totals(), (1, 1))

    def test_control_on_the_pool_a_failed_begin_keeps_its_connection(self):
        recipe = replaced(self.recipe, {"await pool.connect()": "pool", "connection.release()": "{}"})
        self.assertIn("timeout exceeded when trying to connect", self.pay_after_a_failed_begin(recipe))


class Kysely(Recipe, unittest.TestCase):
    recipe = recipe_in("kysely")

    def test_control_without_the_listener_of_the_page_the_process_ends(self):
        command = self.command_with(replaced(POOL, {'pool.on("connect"': "//"}))
        with payments.Worker(command, self.shop.environment | self.variables) as worker:
            worker.pay_until("read", "page")
            self.assertRaisesRegex(AssertionError, "Unhandled 'error' event", worker.answer)


class Prisma7(Recipe, unittest.TestCase):
    recipe = recipe_for("Prisma 7")


class Prisma8(Recipe, unittest.TestCase):
    recipe = recipe_for("Prisma 8")


class Typeorm(Recipe, unittest.TestCase):
    recipe = recipe_in("typeorm")


class Sequelize(Recipe, unittest.TestCase):
    recipe = recipe_in("sequelize")


class Knex(Recipe, unittest.TestCase):
    recipe = recipe_in("knex")


class MikroOrm(Recipe, unittest.TestCase):
    recipe = recipe_in("mikroorm")

    def worker_with(self, changes):
        command = self.command_with(POOL, replaced(self.recipe, changes))
        return self.enterContext(payments.Worker(command, self.shop.environment | self.variables))

    def pay_what_another_request_has_paid(self, worker):
        worker.pay_until("loaded", "page")
        self.assertEqual((self.bob.pay("page"), worker.finish()), ("ok", "ok"))
        return self.totals()[0]

    def test_an_invoice_that_was_loaded_before_the_lock_is_paid_once(self):
        self.assertEqual(self.pay_what_another_request_has_paid(self.alice), 1)

    def test_control_a_claim_on_the_drivers_transaction_leaves_the_identity_map_and_pays_twice(self):
        worker = self.worker_with({"claim(em, lock)": "claim(em.getTransactionContext(), lock)"})
        self.assertEqual(self.pay_what_another_request_has_paid(worker), 2)

    def test_the_global_entity_manager_claims_in_its_current_transaction(self):
        worker = self.worker_with({"claim(em, lock)": "claim(orm.em, lock)"})
        self.assertEqual(self.pay_what_another_request_has_paid(worker), 1)

    def test_a_claim_drops_no_unflushed_change(self):
        change = "if (lock) (await em.findOneOrFail(Invoice, id)).cents = 20;"  # the worker first loads without a lock
        answer = self.worker_with({"await claim(": f"{change} await claim("}).pay("page")
        self.assertRegex(answer, r"FenceError.*unflushed changes.*em.flush\(\)")
        self.assertEqual(self.totals(), (0, 0))
        flushed = self.worker_with({"await claim(": f"await claim(em, lock); {change} await em.flush(); await claim("})
        self.assertEqual((flushed.pay("page"), self.totals()), ("ok", (1, 2)))

    def test_fenced_and_a_claim_outside_the_transaction_are_refused_with_the_recipe(self):
        for call in "claim(orm.em.fork(), lock)", "lock && fenced(em, lock, () => {})":
            answer = self.worker_with({"claim(em, lock)": f"({call})"}).pay("page")
            self.assertRegex(answer, r"claim\(em, lock\).* inside em.transactional")
        self.assertEqual(self.totals(), (0, 0))


class MikroOrmEntities(unittest.TestCase):
    def test_programs_that_use_entities_across_a_claim(self):
        self.run_programs("mikroorm-entities.js")

    def test_random_programs_end_the_same_with_their_claims_or_fail(self):
        self.run_programs("mikroorm-random.js")

    def run_programs(self, script):
        server = self.enterContext(Postgres("-c fsync=off -c search_path=public", tcp=True))
        server.load(f"{ROOT}/fence/postgresql.sql")
        url = f"postgresql://fencelock@127.0.0.1:{server.port}/postgres"
        run("node", runtime.HERE / script, url, env=os.environ | runtime.variables(), timeout=300)


class Postgres4(Recipe, unittest.TestCase):
    recipe = recipe_in("postgres-js")


class Types(unittest.TestCase):
    def test_the_types_fit_the_frameworks(self):
        with runtime.application() as directory:
            shutil.copy(runtime.HERE / "types.mts", directory)
            runtime.compile_typescript(directory / "types.mts")


if __name__ == "__main__":
    unittest.main()
