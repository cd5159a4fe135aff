"""A driver that keeps the state of its transaction, on MariaDB: see jdbc/CachedState.java."""
import subprocess

from fence.transactions import databases
from frameworks.java import toolchain

java = toolchain.java()
with databases.mysql() as database:
    subprocess.run([*java, f"-Ddatabase=jdbc:mysql://127.0.0.1:{database.address}/payouts?user=root",
                    *toolchain.junit("jdbc.CachedState")], check=True)
