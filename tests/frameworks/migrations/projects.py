"""A small project for each migration tool. add() writes the next migration, and `command` runs all new ones."""
import json
import pathlib
import re
import textwrap

from fence.stores import texts
from fence.stores.postgresql_shop import TABLES
from frameworks.go import building
from frameworks.installing import NEWEST, installed
from frameworks.java import toolchain
from frameworks.java.maven import FRUGAL, build
from frameworks.node import runtime
from frameworks.python.environment import LATEST, environment
from rig import run

GOOSE = "github.com/pressly/goose/v3/cmd/goose@v3.30.2"
UNUSED_DRIVERS = "no_azuresql no_clickhouse no_libsql no_mssql no_mysql no_sqlite3 no_vertica no_ydb"


class Project:
    joins_migrations = False  # all pending ones run in one transaction
    failure_code = 1

    def __init__(self, directory):
        self.directory, self.count = pathlib.Path(directory), 0

    def write(self, name, text):
        (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / name).write_text(text)

    def add_tables(self):
        self.add(self.sql(TABLES))


class Django(Project):
    def __init__(self, directory, release=LATEST, engine="postgresql"):
        super().__init__(directory)
        self.manage = environment(release) / "bin/python", "-m", "django"
        self.command = *self.manage, "migrate", "--settings=settings"
        self.write("settings.py", f"""INSTALLED_APPS = ["app"]
DATABASES = {{"default": {{"ENGINE": "django.db.backends.{engine}", "NAME": "shop"}}}}""")
        for module in "__init__", "models", "migrations/__init__":
            self.write(f"app/{module}.py", "")

    def sql(self, statements):
        return f"migrations.RunSQL({statements!r})"

    def add(self, *operations):
        self.add_file(f"operations = [{', '.join(operations)}]")

    def add_file(self, body):
        dependencies = [("app", f"m{self.count}")] if self.count else []
        self.count += 1
        self.write(f"app/migrations/m{self.count}.py", f"""import fencelock
from django.db import migrations, models
class Migration(migrations.Migration):
    dependencies = {dependencies}
{textwrap.indent(body, "    ")}""")

    def add_kit(self):
        self.add_file(*texts.examples("Django", "python", texts.MIGRATIONS))

    def add_tables(self):
        self.add("""migrations.CreateModel("Account", options={"db_table": "account"}, fields=[
                     ("id", models.AutoField(primary_key=True)), ("balance", models.IntegerField(null=True))])""",
                 """migrations.CreateModel("Payment", options={"db_table": "payment"}, fields=[
                     ("account", models.ForeignKey("Account", models.PROTECT)),
                     ("id", models.AutoField(primary_key=True))])""",
                 self.sql("INSERT INTO account VALUES (7, 0), (8, 0)"))


class Alembic(Project):
    def __init__(self, directory, url="postgresql+psycopg:///shop"):
        super().__init__(directory)
        self.alembic = environment(LATEST) / "bin/python", "-m", "alembic"
        self.command = *self.alembic, "upgrade", "head"
        run(*self.alembic, "init", "-t", "async" if "asyncpg" in url else "generic", "schema", cwd=directory)
        for name, old, new in (("alembic.ini", "driver://user:pass@localhost/dbname", url),
                               ("schema/env.py", "context.configure(",
                                "context.configure(transaction_per_migration=True,")):
            self.write(name, (self.directory / name).read_text().replace(old, new))

    def sql(self, statements):
        parts = [statements] if statements.startswith("DO ") else statements.split(";")
        return "\n".join(f"op.execute({each!r})" for each in parts if each.strip())

    def add(self, *operations):
        self.add_file("import fencelock, sqlalchemy as sa\nfrom alembic import op\ndef upgrade():\n"
                      + textwrap.indent("\n".join(operations), "    "))

    def add_file(self, text):
        earlier = f"m{self.count}" if self.count else None
        self.count += 1
        self.write(f"schema/versions/m{self.count}.py",
                   f"revision, down_revision = 'm{self.count}', {earlier!r}\n{text}")

    def add_kit(self):
        self.add_file(*texts.examples("Load the kit", "python", "examples/python/alembic.md"))


class SqlFiles(Project):
    """`kit_recipe` is a heading and its page, whose commands write one file."""

    kit_recipe, file_name = ("Flyway", texts.MIGRATIONS), "{}_step.sql"

    def sql(self, statements):
        return statements

    def next_file(self):
        self.count += 1
        return self.file_name.format(self.count)

    def add(self, *statements):
        self.write(self.next_file(), "\n".join(statements))

    def add_kit(self):
        heading, page = self.kit_recipe
        (commands,) = texts.examples(heading, "sh", page)
        texts.shell(re.sub(r"\w+\.sql", self.next_file(), commands), cwd=self.directory, check=True)


class Flyway(SqlFiles):
    file_name = "V{}__step.sql"

    def __init__(self, directory):
        super().__init__(directory)
        jars = toolchain.libraries("boot4")
        source = pathlib.Path(__file__).with_name("Migrate.java")
        classes = installed("flyway-classes", [source],
                            lambda target: build("javac", "-proc:none", "-cp", jars, "-d", target, source))
        self.command = "java", *FRUGAL, "-cp", f"{classes}:{toolchain.HERE}:{jars}", "Migrate"


class Psql(SqlFiles):
    command = "sh", "-ec", "for file in *.sql; do psql -Xq -v ON_ERROR_STOP=1 -f $file shop; rm $file; done"
    file_name, failure_code = "{:03}.sql", 3


class Goose(SqlFiles):
    kit_recipe = "Load the kit", "examples/go/goose.md"

    def __init__(self, directory):
        super().__init__(directory)
        programs = installed(GOOSE.rpartition("/")[2], [], self.install)
        self.command = programs / "goose", "postgres", "dbname=shop", "up"

    @staticmethod
    def install(directory):
        package = re.sub("@.*", "@latest", GOOSE) if NEWEST else GOOSE
        building.go(directory, "install", "-tags", UNUSED_DRIVERS, package, GOBIN=str(directory), CGO_ENABLED="0")

    def sql(self, statements):
        return re.sub(r"(?ms)^DO .*^END \$\$;", r"-- +goose StatementBegin\n\g<0>\n-- +goose StatementEnd", statements)

    def add(self, *statements):
        super().add("-- +goose Up", *statements)


def with_node(*command):
    return "env", *map("=".join, runtime.variables().items()), *command


class Drizzle(SqlFiles):
    joins_migrations = True

    def __init__(self, directory):
        super().__init__(directory)
        self.command = with_node("node", "-e", """
            const db = require("drizzle-orm/node-postgres").drizzle({ connection: { database: "shop" } });
            const { migrate } = require("drizzle-orm/node-postgres/migrator");
            migrate(db, { migrationsFolder: "." }).then(() => db.$client.end());""")

    def next_file(self):
        name = super().next_file()
        entries = [{"when": number, "tag": f"{number}_step"} for number in range(1, self.count + 1)]
        self.write("meta/_journal.json", json.dumps({"entries": entries}))
        return name


class Knex(SqlFiles):
    joins_migrations, file_name = True, "migrations/{:03}.js"

    def __init__(self, directory):
        super().__init__(directory)
        (self.directory / "node_modules").symlink_to(runtime.modules())
        self.command = with_node("node_modules/.bin/knex", "migrate:latest")
        self.write("knexfile.js", 'module.exports = { client: "pg", connection: { database: "shop" } };')

    def add(self, *statements):
        text = json.dumps("\n".join(statements))
        super().add(f"exports.up = (knex) => knex.raw({text});", "exports.down = async () => {};")

    def add_kit(self):
        super().add(*texts.examples("Load the kit", "js", "examples/node/knex.md"))
