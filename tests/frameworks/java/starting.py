"""What @Locked accepts and refuses at startup, and what it leaves alone. Usage: starting.py BOOT"""
import contextlib
import os
import pathlib
import sqlite3
import subprocess
import sys
import tempfile

from frameworks.installing import installed
from frameworks.java import toolchain
from rig import ROOT, run, throw_away_node

TESTS = toolchain.test_classes("startup")
DATABASE_JARS = ("-tx-", "jdbc", "-orm-", "hibernate", "-data-", "jooq", "flyway", "mybatis", "aspect", "jpa",
                 "transaction", "persistence", "-sql-", "r2dbc")
KOTLIN = toolchain.HERE / "kotlin/Beans.kt"
HIDDEN = toolchain.HERE / "kotlin/Hidden.kt"


def kotlin_class_path(class_path):
    jars = toolchain.libraries("kotlin")

    def compile_kotlin(directory, *arguments):
        toolchain.build("java", *toolchain.FRUGAL, "-cp", jars, "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler",
                        "-no-stdlib", "-no-reflect", "-java-parameters", "-jvm-target", "25",
                        "-cp", f"{jars}:{class_path}", "-d", directory, *arguments)

    def install(directory):
        compile_kotlin(directory, KOTLIN, HIDDEN)
        (directory / HIDDEN.name).write_text(HIDDEN.read_text().replace("package startup", "package older"))
        compile_kotlin(directory, "-language-version", "2.2", directory / HIDDEN.name)

    classes = installed("java-kotlin-beans", [KOTLIN, HIDDEN, KOTLIN.parent / "pom.xml"], install)
    return ":".join([str(classes), *(jar for jar in jars.split(":") if "kotlin-stdlib" in jar)])


boot = sys.argv[1]
*java, class_path = toolchain.java(boot)
with throw_away_node() as endpoints, tempfile.TemporaryDirectory() as directory:
    with contextlib.closing(sqlite3.connect(f"{directory}/payouts")) as database:
        database.executescript(pathlib.Path(ROOT, "fence/sqlite.sql").read_text())
    subprocess.run([*java, f"{class_path}:{kotlin_class_path(class_path)}",
                    f"-Ddatabase=jdbc:sqlite:{directory}/payouts", *toolchain.junit(*TESTS)],
                   env=os.environ | {"FENCELOCK_ENDPOINTS": endpoints}, check=True)

bare = run(*toolchain.java(boot, without=DATABASE_JARS), "startup.WithoutDatabase", timeout=300)
assert (bare.stdout, bare.stderr) == ("started\nrefused\n", ""), bare
