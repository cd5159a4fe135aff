"""Runs the tests of first/: a newcomer's application on H2, the kits in schema.sql, shards, and Reactor."""
import os
import pathlib
import re
import subprocess
import tempfile

from fence.postgres import Postgres
from fence.stores import texts
from frameworks.java import recipes, toolchain
from rig import BIN, tool

SECTION = "Load the kit in Spring Boot"
(FOR_A_FILE,) = re.findall("For H2 in a file, also set `(.+?)`", texts.section(SECTION, "clients/java/README.md"))

*java, class_path = toolchain.java(without=["jooq", "flyway"])
with tempfile.TemporaryDirectory() as resources, Postgres("-c fsync=off", tcp=True) as server:
    for name, text in {"schema.sql": recipes.example(SECTION, "sql"),
                       "postgresql.sql": "CREATE TABLE IF NOT EXISTS pet ();\n" + tool("fence", "postgresql").stdout,
                       "application-file.properties": FOR_A_FILE,
                       "application-page.properties": recipes.example(SECTION, "properties")}.items():
        pathlib.Path(resources, name).write_text(text)
    subprocess.run([*java, f"{resources}:{class_path}",
                    f"-Dpostgresql=jdbc:postgresql://127.0.0.1:{server.port}/postgres?user=fencelock",
                    *toolchain.junit(*toolchain.test_classes("first"))],
                   env=os.environ | {"PATH": f"{BIN}:{os.environ['PATH']}"}, check=True)
