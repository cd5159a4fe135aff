"""Copies each application of examples/ out of the checkout, follows its README, and runs it."""
import contextlib
import http.client
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
import uuid

from fence.postgres import Postgres
from fence.provider_answers import DECLINED, PAID, UNCONFIRMED, answering
from fence.stores import texts
from frameworks.installing import CACHE, INSTALL_SECONDS
from frameworks.java import toolchain
from frameworks.java.maven import FRUGAL, MAVEN, build
from frameworks.python.environment import HERE as PYTHON_PINS
from frameworks.replicas import replaced
from rig import BIN, BUILD, PATIENCE, ROOT, free_port, run, throw_away_node, wait_for

UNCLAIMED = "without a token check"
STARTUP_SECONDS = 300
# Tests as a team adds them to the Django application.
HABITS = """
import fencelock, pytest
from django.db import DatabaseError, connection, transaction
from shop.locks import client
from shop.models import Payout
from shop.tests.base import NodeTestCase, unguarded

@pytest.mark.django_db
@pytest.mark.parametrize("savepoint", [True, False])
def test_forgotten_claim(fencelock_node, savepoint):
    payout = Payout.objects.create(account="7", cents=1)
    with fencelock_node.client().lock(f"payout/{payout.id}") as lock, transaction.atomic(savepoint=savepoint):
        fencelock.claim(connection, lock)
        Payout.objects.update(state="paid")
    with pytest.raises(DatabaseError, match="without a token check"):
        Payout.objects.update(state="open")

def test_forgotten_transaction(db, fencelock_node):
    with fencelock_node.client().lock("payout/1") as lock, pytest.raises(fencelock.FenceError, match="outside"):
        fencelock.claim(connection, lock)

def test_nested_factories(db):
    with unguarded():
        with unguarded():
            Payout.objects.create(account="7", cents=1)
        assert Payout.objects.update(state="paid") == 1

class OwnSetUp(NodeTestCase):
    def setUp(self):
        pass

    def test_first(self):
        with client.lock("mail", min_hold=300) as lock:
            assert lock.token

    test_second = test_first
"""


class Application:
    """A framework adds install(), run_jobs() and the attributes."""

    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "shop")
        shutil.copytree(f"{ROOT}/{cls.example}", cls.directory, ignore=shutil.ignore_patterns("target"))
        database = cls.enterClassContext(Postgres(tcp=True))
        cls.provider = cls.enterClassContext(answering(*UNCONFIRMED, DECLINED, PAID))
        cls.environment = dict(
            os.environ, PYTHONPATH="", FENCELOCK_BIN=BIN, FENCELOCK_ENDPOINTS=f"127.0.0.1:{free_port()}",
            PGHOST="127.0.0.1", PGPORT=str(database.port), PGUSER="payouts",
            no_proxy=f"127.0.0.1,{os.environ.get('no_proxy', '')}",
            PROVIDER_URL=cls.provider.url)
        cls.install()
        (commands,) = texts.examples("Install and test", "sh", f"{cls.example}/README.md")
        cls.first_run = cls.shell(commands.replace("mvn ", f"flock {MAVEN[1]} mvn -B "), PGUSER="fencelock")

    @classmethod
    def shell(cls, commands, code=0, **variables):
        done = run("sh", "-ec", commands, cwd=cls.directory, env=cls.environment | variables, code=code,
                   timeout=INSTALL_SECONDS)
        return done.stdout + done.stderr

    def sql(self, statement):
        return run("psql", "-XqAtc", statement, "shop", env=self.environment).stdout.strip()

    def status(self, path):
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        with contextlib.closing(connection), contextlib.suppress(ConnectionRefusedError):
            connection.request("GET", path)
            return connection.getresponse().status

    def edit(self, path, change):
        file = self.directory / path
        self.addCleanup(file.write_text, file.read_text())
        file.write_text(change(file.read_text()))

    def test_its_tests_pass_twice(self):
        self.assertRegex(self.first_run, self.passed)
        self.assertRegex(self.shell(self.own_tests), self.passed)

    def test_its_tests_fail_without_the_second_claim_of_a_payout_or_a_report(self):
        for path in self.claiming_files:
            self.edit(path, self.without_last_claim)
        failures = self.shell(self.own_tests, code=1)
        self.assertRegex(failures, rf'"payout/\d+" {UNCLAIMED}')
        self.assertIn(f'"nightly-report" {UNCLAIMED}', failures)

    def test_control_a_plain_test_that_rolls_back_hides_mistakes_and_limits_a_breakpoint(self):
        changes = self.plain_rollback | {"set_idle_timeout('0')": "set_idle_timeout('10s')"}
        self.edit(self.base_file, lambda code: replaced(code, changes))
        failures = self.shell(self.own_tests, code=1).lower().replace("_", "")
        for test in "a breakpoint", "a forgotten claim", "a claim without a transaction", *self.also_hidden:
            self.assertIn(test.replace(" ", ""), failures)

    def test_it_records_only_a_confirmed_payment_as_the_applications_role_and_reports_a_dead_cluster(self):
        self.port = free_port()
        with throw_away_node() as endpoints:
            server = self.enterContext(subprocess.Popen(
                ["sh", "-c", f"exec {self.serve}"], cwd=self.directory,
                env=self.environment | {"FENCELOCK_ENDPOINTS": endpoints, "SERVER_PORT": str(self.port)}))
            self.addCleanup(server.kill)
            wait_for(lambda: server.poll() is not None or self.status(self.health) == 200, "startup", STARTUP_SECONDS)
            self.assertIsNone(server.poll())
            self.sql("INSERT INTO payout (account, amount_cents) VALUES ('7', 500)")
            self.run_jobs(endpoints)
            wait_for(lambda: self.sql("SELECT DISTINCT state FROM payout, report") == "paid", "both jobs",
                     PATIENCE + len(UNCONFIRMED))  # Spring makes one attempt per second
        name = f"payout/{uuid.UUID(self.sql('SELECT reference FROM payout'))}"
        self.assertEqual(self.provider.keys, [f"{name}#attempt-1"] * (len(UNCONFIRMED) + 1) + [f"{name}#attempt-2"])
        self.assertEqual(self.status(self.health), 503)
        for probe in self.probes:
            self.assertEqual(self.status(probe), 200)


class Django(Application, unittest.TestCase):
    example = "examples/django"
    own_tests, passed = "PGUSER=migrations python manage.py test", r"Ran \d\d tests .*\s+OK\n"
    claiming_files = "shop/payouts.py", "shop/reports.py"
    base_file = "shop/tests/base.py"
    plain_rollback = {"connection.execute_wrapper(end_claims_at_top_level)": "contextlib.nullcontext()"}
    also_hidden = ()
    serve = "python manage.py runserver --noreload 127.0.0.1:$SERVER_PORT"
    health, probes = "/health/fencelock", ()

    @classmethod
    def install(cls):
        venv = cls.directory.parent / "venv"
        run(sys.executable, "-m", "venv", venv, timeout=INSTALL_SECONDS)
        cls.environment.update(PATH=f"{venv}/bin:{os.environ['PATH']}", PIP_COMPILE="0", PYTHONDONTWRITEBYTECODE="",
                               PIP_CONSTRAINT=str(PYTHON_PINS / "constraints.txt"))
        cls.shell('pip install "$BUILD"/clients/python/package/*.whl', BUILD=BUILD)

    def without_last_claim(self, code):
        unclaimed = "transaction.atomic()".join(code.rsplit("fencelock.fenced(connection, lock)", 1))
        return f"from django.db import transaction\n{unclaimed}"

    def run_jobs(self, endpoints):
        unconfirmed = [("pay_out", 1)] * len(UNCONFIRMED)
        for command, code in *unconfirmed, ("pay_out", 0), ("pay_out", 0), ("nightly_report", 0):
            self.shell(f"python manage.py {command}", code, FENCELOCK_ENDPOINTS=endpoints)

    def test_under_pytest_a_forgotten_claim_or_transaction_fails_only_with_the_conftest_of_the_page(self):
        pytest = "PGUSER=migrations pytest --ds=shop.settings habits.py"
        self.shell("pip install pytest==9.2.0 pytest-django==4.14.0")
        (self.directory / "habits.py").write_text(HABITS)
        self.assertIn("3 failed, 3 passed", self.shell(pytest, code=1))
        (conftest,) = texts.examples("pytest-django", "python", "examples/python/django.md")
        (self.directory / "conftest.py").write_text(conftest)
        self.assertIn("6 passed", self.shell(pytest))

    def test_the_migrations_match_the_models_and_can_be_reversed(self):
        self.shell("python manage.py makemigrations --check; python manage.py migrate shop 0002", PGUSER="migrations")
        self.addCleanup(self.shell, "python manage.py migrate", PGUSER="migrations")
        self.assertEqual(self.sql("SELECT count(*) FROM fencelock.guards()"), "0")


class Spring(Application, unittest.TestCase):
    example = "examples/spring"
    own_tests, passed = "mvn -B --offline test", r"Tests run: \d\d, Failures: 0, Errors: 0, Skipped: 0"
    claiming_files = "src/main/java/shop/PayoutService.java", "src/main/java/shop/ReportService.java"
    base_file = "src/test/java/shop/FencedTest.java"
    plain_rollback = {"abstract class": "@org.springframework.transaction.annotation.Transactional abstract class"}
    also_hidden = ("loaded before the claim",)
    serve = ("java -jar target/shop-1.jar --server.address=127.0.0.1"
             " --schedule.payouts='* * * * * *' --schedule.report='* * * * * *'")
    health, probes = "/actuator/health/fencelock", ("/actuator/health/liveness", "/actuator/health/readiness")

    @classmethod
    def install(cls):
        # Shares the downloads of the cache, but not our jars, which another checkout may replace there.
        (CACHE.parent / "maven/org").mkdir(parents=True, exist_ok=True)
        repository = cls.directory.parent / "repository"
        repository.mkdir()
        for group in (CACHE.parent / "maven").iterdir():
            if group.name != "dev":
                (repository / group.name).symlink_to(group)
        clone = cls.directory.parent / "clone"
        shutil.copytree(toolchain.PACKAGE, clone / "clients/java")
        shutil.copytree(toolchain.JAR.parent, clone / "build/clients/java/package")
        (commands,) = texts.examples("Maven and Gradle", "sh", "clients/java/README.md")
        build("flock", MAVEN[1], "sh", "-ec", commands, repository=repository, cwd=clone)
        for name, options in ("MAVEN_OPTS", [f"-Dmaven.repo.local={repository}"]), ("JAVA_TOOL_OPTIONS", FRUGAL):
            cls.environment[name] = " ".join([os.environ.get(name, ""), *options])

    def without_last_claim(self, code):
        return "// ".join(code.rsplit("SpringFence.fence", 1))

    def run_jobs(self, endpoints):
        """The application's scheduler runs them."""

    def test_its_tests_fail_without_the_annotation(self):
        self.edit("src/main/java/shop/CancellationService.java", lambda code: replaced(code, {"@Locked": "// "}))
        failures = self.shell(f"{self.own_tests} -Dtest=CancellationTest", code=1)
        self.assertRegex(failures, rf'"payout/\d+" {UNCLAIMED}')
        self.assertIn("Tests run: 4, Failures: 2, Errors: 1", failures)


unittest.main(verbosity=2)
