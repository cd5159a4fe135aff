"""The programs of docs/guide/other-languages.md inside a process that outlives them: PHP-FPM, a PHP job worker,
Sidekiq, and a Rust program that survives a panic."""
import contextlib
import glob
import json
import os
import pathlib
import re
import signal
import socket
import sqlite3
import struct
import subprocess
import tempfile
import unittest

from frameworks.replicas import replaced
from rig import BUILD, PATIENCE, ROOT, Bed, Redis, Server, free_address, run, wait_for

NAME = "payout/batch"
EXAMPLES = pathlib.Path(ROOT, "examples/languages")
LIBRARY = f"{BUILD}/src/client"


class Host(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bed = self.enterContext(Bed(nodes=1))
        self.env = self.bed.environment() | {"LD_LIBRARY_PATH": LIBRARY, "LIBRARY_PATH": LIBRARY}
        self.database = self.directory / "pay.db"
        self.db = self.enterContext(contextlib.closing(sqlite3.connect(self.database, timeout=PATIENCE)))
        self.db.executescript(self.bed.tool("fence", "sqlite").stdout)
        self.db.execute("CREATE TABLE paid (invoice INTEGER PRIMARY KEY)")

    def write(self, name, text):
        (self.directory / name).write_text(text)
        return self.directory / name

    def paid(self):
        return [invoice for invoice, in self.db.execute("SELECT invoice FROM paid ORDER BY 1")]

    def describe(self, name=NAME):
        return self.bed.lock(1).Describe(name=name)

    def await_release(self, name=NAME):
        """Its session would be renewed for as long as the host runs."""
        wait_for(lambda: self.bed.lock(1).History(name=name).holds and not self.describe(name).holders,
                 f"the release of {name}")
        self.assertIsNone(self.host.poll())


def fastcgi_request(script):
    def record(kind, content=b""):
        return struct.pack(">BBHHxx", 1, kind, 1, len(content)) + content

    begin, parameters, stdin, responder = 1, 4, 5, 1
    values = {"SCRIPT_FILENAME": str(script), "REQUEST_METHOD": "POST", "CONTENT_LENGTH": "1"}
    pairs = b"".join(struct.pack(">II", len(name) | 1 << 31, len(value) | 1 << 31) + (name + value).encode()
                     for name, value in values.items())
    return (record(begin, struct.pack(">H6x", responder)) + record(parameters, pairs) + record(parameters)
            + record(stdin, b"1") + record(stdin))


class PhpFpm(Host):
    """The pool has one worker, so a second request shows that the first has ended, and that its worker lives on."""

    EARLY_ENDS = {
        "exit": "exit;",
        "time-limit": "set_time_limit(1); while (true);",
        "memory-limit": "$rows = []; while (true) $rows[] = str_repeat('a', 1000);",
        "memory-limit-in-small-steps": "$rows = null; while (true) $rows = [$rows];",
        "recursion": "function deeper() { return deeper() + 1; } deeper();",
        "browser-leaves": "while (true) { echo str_repeat('a', 9000); flush(); }",
    }
    HANDLER_THAT_EXITS = {"const NAME": "register_shutdown_function(fn () => exit(1)); const NAME"}

    def setUp(self):
        super().setUp()
        address = free_address()
        self.port = int(address.rpartition(":")[2])
        pool = self.write("fpm.conf", f"[global]\nerror_log = {self.directory}/fpm.log\n[www]\nlisten = {address}\n"
                                      "pm = static\npm.max_children = 1\nclear_env = no\n")
        self.host = self.enterContext(Server(
            max(glob.glob("/usr/sbin/php-fpm*")), "--nodaemonize", "--allow-to-run-as-root", "--fpm-config", pool,
            "-d", "ffi.enable=true", "-d", "memory_limit=16M", env=self.env, start_new_session=True))
        self.addCleanup(os.killpg, self.host.pid, signal.SIGKILL)
        self.host.await_ports(self.port)
        self.worker = self.worker_id()

    def request(self, name, code, leaves=False):
        with socket.create_connection(("127.0.0.1", self.port), PATIENCE) as link, link.makefile("rb") as response:
            link.sendall(fastcgi_request(self.write(f"{name}.php", code)))
            return response.read(1) if leaves else response.read()

    def worker_id(self):
        return re.search(rb"worker (\d+)", self.request("worker", "<?php echo 'worker ', getmypid();"))[1]

    def pay(self, name, step, changes=None):
        """Takes the lock `name`, and runs `step` inside the transaction."""
        code = (EXAMPLES / "pay.php").read_text()
        self.request(name, leaves=name == "browser-leaves", code=replaced(code, {
            NAME: name, "$argv[1]": str(self.database), "STDERR": "fopen('php://output', 'w')", "STDIN": "$body",
            "try {": "$body = fopen('php://input', 'r'); try {",
            "$db->exec('COMMIT');": f"{step} $db->exec('COMMIT');"} | (changes or {})))
        self.assertEqual(self.worker_id(), self.worker)

    def test_a_request_pays_and_releases(self):
        self.pay("whole", "")
        self.await_release("whole")
        self.assertEqual(self.paid(), [1])

    def test_a_request_that_ends_early_frees_its_lock(self):
        for name, step in (self.EARLY_ENDS | {"exception": "throw new LogicException();"}).items():
            self.pay(name, step)
            self.await_release(name)
        self.assertEqual(self.paid(), [])

    def test_control_without_the_shutdown_function_the_worker_keeps_the_lock(self):
        for name, step in self.EARLY_ENDS.items():
            self.pay(name, step, {"register_shutdown_function(": "is_callable("})
            self.assertTrue(self.describe(name).holders, name)

    def test_max_hold_frees_the_lock_after_a_handler_that_exits(self):
        self.pay("limited", "exit;", self.HANDLER_THAT_EXITS | {"30000;": "30000; $options->max_hold_ms = 2000;"})
        self.await_release("limited")

    def test_control_without_max_hold_that_handler_leaves_the_lock(self):
        self.pay("unlimited", "exit;", self.HANDLER_THAT_EXITS)
        self.assertTrue(self.describe("unlimited").holders)


class PhpWorker(Host):
    """One process runs many jobs. Each is a new closure, whose body is the program."""

    JOBS = 50
    LOOP = f"""
for ($job = 0; $job <= {JOBS}; $job++) {{
    newJob()(fopen("data:,$job", 'r'), $argv);
    gc_collect_cycles();
    $afterFirstJob ??= memory_get_usage();
}}
echo 'growth ', memory_get_usage() - $afterFirstJob;
"""

    def bytes_kept_per_job(self, changes):
        code = replaced((EXAMPLES / "pay.php").read_text(), changes | {
            "$fl = ": "function newJob() { return function ($input, $argv) { $fl = ", "exit($status);": "}; }",
            "STDIN": "$input"})
        output = run("php", self.write("worker.php", code + self.LOOP), self.database, env=self.env).stdout
        self.assertEqual(self.paid(), list(range(self.JOBS + 1)))
        return int(re.search(r"growth (-?\d+)", output)[1]) / self.JOBS

    def test_its_memory_does_not_grow(self):
        self.assertLess(self.bytes_kept_per_job({}), 100)

    def test_control_with_a_shutdown_function_for_each_job_it_grows(self):
        self.assertGreater(self.bytes_kept_per_job({"global $": "static $"}), 100)

    def test_control_that_keeps_each_clean_up_grows(self):
        self.assertGreater(self.bytes_kept_per_job({"unset($unfreedLocks": "isset($unfreedLocks"}), 100)


class Sidekiq(Host):
    JOBS = """
require "timeout"
$stdout.sync = true
Sidekiq.configure_server { |config| config.on(:startup) { puts "ready" } }
class Pay
  include Sidekiq::Worker
  def perform(path, seconds)
    Timeout.timeout(seconds) { pay(path, ["1"]) }
  ensure
    puts "the payment has ended: #{$!.inspect}"
  end
end
class Bystander
  include Sidekiq::Worker
  def perform
    puts "the bystander works"
    sleep 0.05 until File.exist?("finish")
    puts "the bystander has finished"
  end
end
"""
    SHORT_WAIT, ENDLESS_WAIT = {"30_000": "200"}, {"30_000": "3_600_000"}
    DEFAULT_HANDLER = {"  check.call acquire(": '  trap("TERM", "SYSTEM_DEFAULT")\n  check.call acquire('}
    INTERRUPTED = {"db.commit": "raise Interrupt"}

    def start(self, changes, shutdown_seconds=600):
        methods, _ = (EXAMPLES / "pay.rb").read_text().split("\nbegin\n")
        self.redis = self.enterContext(Redis())
        self.host = self.enterContext(Server(
            "sidekiq", "--require", self.write("jobs.rb", replaced(methods, changes) + self.JOBS),
            "--timeout", shutdown_seconds, cwd=self.directory,
            env=self.env | {"REDIS_URL": f"redis://{self.redis.address}"})).await_log("ready")

    def enqueue(self, job, *arguments):
        self.redis("LPUSH", "queue:default", json.dumps(
            {"class": job, "args": arguments, "queue": "default", "jid": job, "retry": False}))

    def pay(self, seconds=None):
        self.enqueue("Pay", str(self.database), seconds)

    def take_lock(self):
        stub = self.bed.lock(1)
        self.assertTrue(stub.Acquire(session_id=stub.create_session(ttl_ms=600000), name=NAME).granted)

    def terminate_after_a_busy_lock(self, changes):
        self.take_lock()
        self.start(self.SHORT_WAIT | changes)
        self.enqueue("Bystander")
        self.pay()
        self.host.await_log("the bystander works").await_log("the payment has ended: #<RuntimeError").terminate()
        wait_for(lambda: "Shutting down" in self.host.log() or self.host.poll() is not None, "the shutdown")
        self.write("finish", "")
        return self.host.wait(PATIENCE), "the bystander has finished" in self.host.log()

    def terminate_during_the_wait(self, changes):
        """The exit code, and the number of jobs that Sidekiq has put back."""
        self.take_lock()
        self.start(self.ENDLESS_WAIT | changes, shutdown_seconds=3)
        self.pay()
        self.host.wait_for(lambda: self.describe().waiter_count, "the job to wait").terminate()
        return self.host.wait(PATIENCE), self.redis("LLEN", "queue:default")

    def test_a_job_pays_and_releases(self):
        self.start({})
        self.pay()
        self.await_release()
        self.assertEqual(self.paid(), [1])

    def test_sigterm_after_a_busy_lock_lets_other_jobs_finish(self):
        self.assertEqual(self.terminate_after_a_busy_lock({}), (0, True))

    def test_control_with_the_default_handler_it_kills_them(self):
        self.assertEqual(self.terminate_after_a_busy_lock(self.DEFAULT_HANDLER), (-signal.SIGTERM, False))

    def test_sigterm_during_the_wait_puts_the_job_back(self):
        self.assertEqual(self.terminate_during_the_wait({}), (0, 1))
        self.assertIn("the payment has ended: #<Sidekiq::Shutdown", self.host.log())
        self.assertEqual(self.describe().waiter_count, 0)

    def test_control_with_the_default_handler_it_loses_the_job(self):
        self.assertEqual(self.terminate_during_the_wait(self.DEFAULT_HANDLER), (-signal.SIGTERM, 0))

    def test_a_timeout_ends_the_wait(self):
        self.take_lock()
        self.start(self.ENDLESS_WAIT)
        self.pay(seconds=2)
        self.host.await_log("the payment has ended: #<Timeout::Error")
        self.assertEqual(self.describe().waiter_count, 0)

    def test_an_interrupted_job_commits_nothing_and_frees_its_lock(self):
        self.start(self.INTERRUPTED)
        self.pay()
        self.await_release()
        self.assertEqual(self.paid(), [])

    def test_control_without_its_clean_up_the_worker_keeps_the_lock(self):
        self.start(self.INTERRUPTED | {"FL.fl_lock_free": "#", "FL.fl_client_free": "#"})
        self.pay()
        self.host.await_log("the payment has ended")
        self.assertTrue(self.describe().holders)


class Rust(Host):
    SERVER = """
fn main() {
    println!("survived: {}", std::thread::spawn(|| request().is_ok()).join().is_err());
    loop { std::thread::park(); }
}"""

    def panic_in_a_request(self, changes):
        code = replaced((EXAMPLES / "pay.rs").read_text(), {"fn main": "fn request", "println!": "panic!"} | changes)
        run("/usr/bin/rustc", "--edition", "2021", self.write("server.rs", code + self.SERVER),
            cwd=self.directory, env=self.env, timeout=900)
        self.host = self.enterContext(
            Server(self.directory / "server", self.database, env=self.env, stdin=subprocess.PIPE))
        print(1, file=self.host.stdin, flush=True)
        self.host.await_log("survived: true")

    def test_a_panic_frees_the_lock(self):
        self.panic_in_a_request({})
        self.await_release()

    def test_control_without_drop_the_process_keeps_the_lock(self):
        self.panic_in_a_request({"impl Drop for Handles": "impl Handles"})
        self.assertTrue(self.describe().holders)


if __name__ == "__main__":
    unittest.main(verbosity=2)
