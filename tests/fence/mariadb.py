"""A MariaDB server for one test, in a temporary directory, with a Unix socket there and a port on loopback."""
import os
import shutil
import site
import subprocess
import tempfile

site.addsitedir(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))  # for programs that know only this folder

from fence import sql_fence  # noqa: E402
from rig import Server, free_port  # noqa: E402

SERVER = shutil.which("mariadbd", path=os.environ["PATH"] + ":/usr/sbin:/usr/libexec")


class MariaDB:
    """with MariaDB() as server: server.sql("SELECT 1")"""

    program, client, dumper = SERVER, "mariadb", "mariadb-dump"

    def __init__(self):
        self.port, self.process = free_port(), None
        self.dir = tempfile.mkdtemp(prefix="fl-my-")
        self.user = "nobody" if os.getuid() == 0 else None  # the server refuses to run as root
        if self.user:
            shutil.chown(self.dir, self.user)
        self.data = os.path.join(self.dir, "data")
        self.socket = os.path.join(self.dir, "socket")
        self.options = ["--no-defaults", f"--datadir={self.data}", *([f"--user={self.user}"] if self.user else []),
                        f"--tmpdir={self.dir}"]

    def __enter__(self):
        self.install()
        self.start()
        self.await_start()
        self.sql("CREATE DATABASE payouts", database="mysql")
        return self

    def install(self):
        subprocess.run(["mariadb-install-db", *self.options, "--auth-root-authentication-method=normal",
                        "--skip-test-db"], check=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def start(self, *options):
        self.process = Server(self.program, *self.options, f"--socket={self.socket}", "--bind-address=127.0.0.1",
                              f"--port={self.port}", "--innodb-flush-log-at-trx-commit=0",
                              "--innodb-buffer-pool-size=16M", f"--pid-file={self.dir}/pid", *options)

    def await_start(self):
        self.process.wait_for(lambda: self.sql("SELECT 1", check=False, database="mysql").returncode == 0, self.program)

    def __exit__(self, *_):
        if self.process:
            self.process.close()
        shutil.rmtree(self.dir)

    def command(self, user="root", database="payouts"):
        return [self.client, "--no-defaults", f"--socket={self.socket}", f"--user={user}", "--batch", "--skip-column-names",
                database]

    def sql(self, text, check=True, user="root", database="payouts"):
        """One connection; it stops at the first error, and its transaction is rolled back."""
        return subprocess.run(self.command(user, database), input=text, check=check, capture_output=True, text=True)

    def load(self, path):
        with open(path) as file:
            self.sql(file.read())

    def session(self):
        return sql_fence.Session([*self.command(), "--force", "--unbuffered"], "SELECT '{}';")
