"""Runs the code of the guide's pages on testing and watching an application. tests/clients runs the helpers' examples.

Each language's control does not end the wait's span before the work.
"""
import os
import pathlib
import tempfile
import unittest

import psycopg2

from fence.postgres import Postgres
from fence.stores import texts
from frameworks.applications import modules
from frameworks.go import building
from frameworks.installing import INSTALL_SECONDS, installed
from frameworks.java import toolchain
from frameworks.python.environment import LATEST, environment, pins_in
from frameworks.replicas import replaced
from rig import BIN, ROOT, Bed, free_port, run, throw_away_node

HERE = pathlib.Path(__file__).resolve().parent
TESTING, WATCHING = "docs/guide/testing.md", "docs/guide/watching.md"
EXAMPLES = pathlib.Path(ROOT, "examples/watching")
HEALTH, SPANS, WITHOUT_NODE = "A health check", "The wait in a trace", "A job's logic without a node"
LOCKED = "A method with `@Locked`"
SECTIONS = {HEALTH: (HEALTH, WATCHING), SPANS: (SPANS, "examples/watching/opentelemetry.md"),
            "Django": ("Tests", "examples/python/django.md"), "Spring": ("Tests", "examples/java/spring.md"),
            LOCKED: (LOCKED, "examples/java/spring.md")}
CLAIM, WRITE = "SELECT fencelock.claim('nightly-report', 9);", "INSERT INTO report VALUES (now(), '');"


def recipe(name, language):
    heading, page = SECTIONS.get(name, (name, TESTING))
    (code,) = texts.examples(heading, language, page)
    return code


def filled(file, *recipes):
    return replaced(file.read_text(), {"// RECIPES": "\n".join(recipes)})


class WithDatabase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Postgres(tcp=True))
        cls.server.sql("CREATE ROLE migrations LOGIN")

    def setUp(self):
        self.use_database("test_shop")

    def use_database(self, name):
        self.server.sql(f"CREATE DATABASE {name} OWNER migrations")
        self.addCleanup(self.server.sql, f"DROP DATABASE {name} (FORCE)")
        os.environ["DATABASE_URL"] = f"postgresql://migrations@127.0.0.1:{self.server.port}/{name}"
        self.connection = psycopg2.connect(os.environ["DATABASE_URL"])
        self.connection.autocommit = True
        self.addCleanup(self.connection.close)
        self.sql(texts.kit("postgresql.sql"))
        self.sql("CREATE TABLE report (day date, body text); SELECT fencelock.set_idle_timeout('10s');"
                 "SELECT fencelock.add_guard('report', 'INSERT', 'nightly-report')")

    def sql(self, statements):
        with self.connection.cursor() as cursor:
            cursor.execute(statements)
            return cursor.description and cursor.fetchone()[0]


class Statements(WithDatabase):
    def assert_fails(self, message, statements):
        self.assertRaisesRegex(psycopg2.Error, message, self.sql, statements)

    def test_a_breakpoint_has_no_time_limit(self):
        limit = CLAIM + "SHOW idle_in_transaction_session_timeout"
        self.assertEqual(self.sql(limit), "10s")
        self.sql(recipe("The test database", "sql"))
        self.assertEqual(self.sql(limit), "0")

    def test_the_guards_apply_after_a_fixture(self):
        self.sql(recipe("Fixtures on guarded tables", "sql"))
        self.assert_fails("without a token check", WRITE)

    def test_a_bypass_a_claim_and_a_permit_end_inside_a_transaction(self):
        end = recipe("Tests that roll back", "sql")
        for level in "SERIALIZABLE", "READ COMMITTED":
            self.sql(f"SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL {level}")
            for right in ("SELECT fencelock.bypass_guards();", CLAIM,
                          "SELECT fencelock.claim_slot('nightly-report', 0, 9);"):
                self.assert_fails("without a token check", right + end + WRITE)
                self.sql(right + end + right + WRITE)

    def test_only_a_test_database_is_reset(self):
        reset, lower = recipe("Tests that commit", "sql"), CLAIM.replace("9", "1")
        self.assert_fails("stale", CLAIM + lower)
        self.sql(CLAIM + reset + lower)
        self.use_database("latest")
        self.assert_fails("not a test database", reset)


class Excerpts(unittest.TestCase):
    def test_the_pages_quote_the_applications(self):
        for framework, language, files, headings in (("Django", "python", "*.py", [HEALTH, WITHOUT_NODE]),
                                                     ("Spring", "java", "*.java", [WITHOUT_NODE])):
            example = pathlib.Path(ROOT, "examples", framework.lower())
            source = "".join(file.read_text() for file in example.rglob(files))
            for heading in framework, *headings:
                self.assertIn(" ".join(recipe(heading, language).split()), " ".join(source.split()))
        self.assertIn(" ".join(recipe(LOCKED, "java").split()), " ".join(source.split()))

    def test_the_applications_have_the_tested_versions(self):
        pinned = {(name.partition("[")[0], version) for file in HERE.parent.glob("python/requirements*.txt")
                  for name, version in pins_in(file)}
        for name, version in pins_in(pathlib.Path(ROOT, "examples/django/requirements.txt")):
            self.assertIn((name.partition("[")[0], version), pinned)
        parent = (toolchain.HERE / "boot4/pom.xml").read_text().split("<parent>")[1].split("</parent>")[0]
        self.assertIn(parent, pathlib.Path(ROOT, "examples/spring/pom.xml").read_text())


class Languages(WithDatabase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        bed = cls.enterClassContext(Bed(nodes=3))
        bed.kill(*set(bed.alive()) - {bed.leader()})
        os.environ.update(HEALTHY=cls.enterClassContext(throw_away_node()), ABSENT=f"127.0.0.1:{free_port()}",
                          NO_QUORUM=bed.endpoints(), FENCELOCK_BIN=BIN)

    def test_python(self):
        python, pins = environment(LATEST) / "bin/python", HERE / "python/requirements.txt"
        sdk = installed("python-tracing", [pins], lambda directory: run(
            python, "-Im", "pip", "install", "--target", directory, "-r", pins, timeout=INSTALL_SECONDS))
        spans = recipe(SPANS, "python")
        control = replaced(spans, {'with tracer.start_as_current_span("lock work"':
                                   '    with tracer.start_as_current_span("lock work"',
                                   "span.set": "    span.set", "yield": "    yield"})
        for code, text in (0, spans), (1, control):
            done = run(python, "-Werror", HERE / "python/traced.py", code=code,
                       env=os.environ | {"RECIPE": text, "PYTHONPATH": f"{sdk}:{os.environ['PYTHONPATH']}"})
        self.assertIn("FAIL: test_the_wait_ends_before_the_work", done.stderr)

    def test_node(self):
        program = filled(HERE / "node/watched.mjs", recipe(HEALTH, "js"), recipe(SPANS, "js"),
                         f"async function withoutNode(writeReport, day) {{ {recipe(WITHOUT_NODE, 'js')} }}")
        control = replaced(program, {"      span.end();": "", 'await client.describe("health")': "client.state"})
        for code, text in (0, program), (1, control):
            printed = modules.with_current_node(modules.project(), "node", "--test-reporter=tap",
                                                "--input-type=module", "-e", text, code=code)
        self.assertRegex(printed, r"(?s)not ok \d - health: ABSENT.*not ok \d - spans")

    def test_go(self):
        program = filled(building.HERE / "watched/watched_test.go", recipe(WITHOUT_NODE, "go"))
        example = replaced((EXAMPLES / "watching.go").read_text(), {"package watching": "package watched"})
        for code, text, tests in (0, example, "."), (1, replaced(example, {"\t\tspan.End()": ""}), "Spans"):
            sources = {"watched_test.go": program, "watching.go": text}
            with building.built("watched", sources, ("test", "-c", "-vet=off")) as built:
                done = run(built, "-test.run", tests, code=code)
        self.assertIn("want lock wait Unset", done.stdout)

    def test_java(self):
        source = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "TracedLocks.java")
        example = (EXAMPLES / source.name).read_text()
        classes = f"{toolchain.CORE}:{toolchain.libraries('tracing')}:{source.parent}"
        for code, text in (0, example), (1, example.replace("span.end();", "", 1)):
            source.write_text(text)
            run("javac", "-cp", classes, "-d", source.parent, source, HERE / "Traced.java")
            done = run("java", *toolchain.FRUGAL, "-cp", classes, "Traced", code=code)
        self.assertIn("expected: <[lock wait UNSET]>", done.stderr)


unittest.main(verbosity=2)
