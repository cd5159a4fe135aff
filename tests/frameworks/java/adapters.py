"""Runs the JUnit tests of fencelock-spring, with a node and the guide's PostgreSQL."""
import subprocess

from frameworks import payments
from frameworks.java import toolchain
from frameworks.shop import Shop

TESTS = toolchain.test_classes("shop", "jobs")

java = toolchain.java()
with Shop(payments.TABLES + "CREATE TABLE booking (cents bigint); GRANT CREATE ON DATABASE shop TO payouts") as shop:
    subprocess.run([*java, *toolchain.junit(*TESTS)], env=shop.environment, check=True)
