"""Claims through a function that uses JPA, on MariaDB: see jpa/OwnFunction.java."""
import subprocess

from fence.transactions import databases
from frameworks.java import toolchain

java = toolchain.java()
with databases.mysql() as database:
    subprocess.run([*java, f"-Ddatabase=jdbc:mariadb://127.0.0.1:{database.address}/payouts?user=root",
                    *toolchain.junit("jpa.OwnFunction")], check=True)
