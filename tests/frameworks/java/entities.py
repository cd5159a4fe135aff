"""Runs the programs of jpa/, which use entities across claims. Usage: entities.py BOOT [enhanced]"""
import subprocess
import sys
import tempfile

from fence.postgres import Postgres
from frameworks.java import toolchain
from rig import ROOT

TESTS = toolchain.test_classes("jpa")

java = toolchain.java(sys.argv[1])
with Postgres("-c fsync=off -c search_path=public", tcp=True) as server, tempfile.TemporaryDirectory() as enhanced:
    server.load(f"{ROOT}/fence/postgresql.sql")
    if "enhanced" in sys.argv[2:]:
        subprocess.run([*java, "jpa.Enhance", enhanced], check=True)
        *start, class_path = java
        java = [*start, f"{enhanced}:{class_path}", "-Denhanced=true"]
    subprocess.run([*java, f"-Ddatabase=jdbc:postgresql://127.0.0.1:{server.port}/postgres?user=fencelock",
                    *toolchain.junit(*TESTS)], check=True)
