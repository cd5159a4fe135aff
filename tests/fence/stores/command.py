"""`fencelock fence`. The tests of each store load its output."""
import unittest

from fence.stores import texts


class Command(unittest.TestCase):
    def test_it_prints_each_kit(self):
        for kit, stores in {"postgresql.sql": "postgresql postgres PostgreSQL", "mysql.sql": "mysql mariadb",
                            "sqlite.sql": "sqlite sqlite3", "redis.lua": "redis valkey"}.items():
            for store in stores.split():
                done = texts.shell(f"fencelock fence {store}", cwd="/")
                self.assertEqual((done.returncode, done.stdout, done.stderr), (0, texts.kit(kit), ""))

    def test_an_error_names_its_cause_and_prints_no_kit(self):
        for arguments, code, cause in (("", 64, "STORE"), ("oracle", 64, "use postgresql"), ("mysql x", 64, "argument"),
                                       ("s3", 64, "fencelock.s3"), ("redis --json", 64, "--json"),
                                       ("sqlite >/dev/full", 70, "No space"), ("mysql >/dev/full", 70, "No space")):
            done = texts.shell(f"fencelock fence {arguments}")
            self.assertEqual((done.returncode, done.stdout), (code, ""), arguments)
            self.assertIn(cause, done.stderr)
