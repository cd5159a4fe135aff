"""Every thread of the daemon works while the others are busy (ARCHITECTURE.md, "Threads").

`make test-safety` runs this under the sanitizers, and fails on any report. ThreadSanitizer sees a race only if no
message passes between its two accesses, so the clients never pause for the operator's steps."""
import collections
import concurrent.futures
import contextlib
import pathlib
import signal
import ssl
import tempfile
import threading
import unittest

from rig import Bed, Certs, Redis, ask_http, replace_file, wait_for
from rig.access import secret_line
from rig.calls import error_of
from rig.sessions import contending_clients
from rig.streams import Stream

ENTRIES_KEPT = 4096  # behind a snapshot (raft/engine.c)
SNAPSHOT_EVERY = 256
COMMANDS = ["status", "ls", "sessions", "describe load/0", "history load/0", "history --lost", "node ls",
            "run --ttl 60s by-tool -- true"]
PATHS = ["/metrics", "/readyz", "/healthz", "/"]


class DaemonThreads(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.certs = Certs(str(self.dir))
        self.write_settings(1)
        redis = self.enterContext(Redis())
        options = ["--config", self.dir / "conf", "--snapshot-every", SNAPSHOT_EVERY,
                   "--election-timeout", "2s",
                   "--redis", f"localhost:{redis.port}"]  # a name, for the thread that resolves it
        bed = Bed(nodes=3, certs=self.certs, http=True, options=options, access=self.document(1))
        bed.own_options = {i: ["--audit-log", self.dir / f"audit-{i}"] for i in bed.nodes}
        self.bed = self.enterContext(bed)
        self.tls = ssl.create_default_context(cafile=self.certs.ca)
        self.tls.load_cert_chain(self.certs.path("tester", ".crt"), self.certs.path("tester", ".key"))
        self.answered = collections.Counter()

    def write_settings(self, serial):
        replace_file(self.dir / "conf", f"name_acquires = {serial}00000", f"name_waits = {serial}00000",
                     f"strict_prefix = strict-{serial}/", f"http_host = host-{serial}.example",
                     f"log_level = {'debug' if serial == 2 else 'info'}",
                     f"log_format = {'json' if serial == 2 else 'text'}")

    @staticmethod
    def document(serial):
        return ["tester all *", "reader read *", secret_line("reader", f"secret-{serial}"),
                f"* limit acquires={serial}00000 holds={serial}00000"]

    # --- The clients. A call may fail during a restart, but each kind must succeed at some time. ---

    def use_the_tool(self, node):
        for command in COMMANDS:
            self.answered[command] += self.bed.tool(*command.split(), ids=[node], check=False).returncode == 0

    def use_http(self, node):
        with contextlib.suppress(OSError):
            for path in PATHS:
                self.answered[path] += ask_http(self.bed.http[node], path, tls=self.tls).status == 200

    def use_grpc(self, node):
        stub = self.bed.lock(node)

        def watch():
            events = stub.watch(name="load/0")
            next(events), next(events)
            events.cancel()

        def take_a_fast_lock():
            session = stub.create_session()
            stub.Acquire(session_id=session, name=f"fast/{session}", tier="FAST", request_id=1)
            stub.KeepAlive(session_id=session)
            stub.CloseSession(session_id=session)

        def abandon_a_wait():
            session = stub.create_session()
            stub.Acquire(session_id=session, name="held")
            error_of(lambda: stub.Acquire(session_id=stub.create_session(), name="held", wait_ms=60000, timeout=0.1))
            stub.CloseSession(session_id=session)

        for use in watch, take_a_fast_lock, abandon_a_wait:
            self.answered[use.__name__] += error_of(use)[0].name == "OK"

    @contextlib.contextmanager
    def other_clients(self):
        stopping = threading.Event()

        def repeat(use):
            while not stopping.wait(0.05):
                for node in self.bed.nodes:
                    use(node)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            users = [pool.submit(repeat, use) for use in (self.use_the_tool, self.use_http, self.use_grpc)]
            try:
                yield
            finally:
                stopping.set()
        for user in users:
            user.result()
        self.assertEqual([kind for kind, count in self.answered.items() if count == 0], [])

    # --- The operator ---

    def await_log(self, nodes, words):
        wait_for(lambda: all(words in self.bed.log(i) for i in nodes), f'"{words}" in the log', 300)

    def reload_settings(self):
        for serial in 2, 3:
            self.write_settings(serial)
            self.bed.apply(*self.document(serial))
            for node in self.bed.nodes.values():
                node.process.send_signal(signal.SIGHUP)
            self.await_log(self.bed.nodes, f"to {serial}00000")

    def renew_certificates(self):
        for i in self.bed.nodes:
            self.certs.make(f"node-{i}", hosts=["127.0.0.1"], renew=True)
        self.await_log(self.bed.nodes, "loaded a new certificate")

    def lose_locks(self):
        for name, ttl_ms in ("lost/expired", 10000), ("lost/forced", 600000):
            stream = Stream(self.bed, 1, ttl_ms)
            stream.acquire(name, 1, tier="STRICT")
            token = stream.hear("acquired").response.token
            stream.leave()
        self.bed.tool("force-release", "lost/forced", "--token", token, "--reason", "stuck", "--timeout", "1m")
        wait_for(lambda: any("lost/forced" in path.read_text() for path in self.dir.glob("audit-*")), "the audit line")
        wait_for(lambda: len(self.bed.lock(1).ListLosses(prefix="lost/", timeout=60).losses) == 2, "both losses")

    def make_leader(self, node):
        wait_for(lambda: self.bed.tool("transfer-leader", "--to", node, check=False) and self.bed.leader() == node,
                 f"node {node} to lead")

    def restart_behind_a_snapshot(self):
        def applied():
            return self.bed.lock(1).Status(timeout=60).nodes[0].applied_index

        self.make_leader(3)
        self.assertEqual(self.bed.terminate(3), 0)
        goal = applied() + ENTRIES_KEPT + 4 * SNAPSHOT_EVERY
        wait_for(lambda: applied() > goal, "snapshots that replace the log", 600)
        self.bed.start(3)
        self.await_log([3], "installed the snapshot")

    def restart_after_a_crash(self):
        self.make_leader(3)
        self.bed.kill(3)
        self.bed.leader()
        self.bed.start(3)

    def test_the_operator_works_under_load(self):
        with contending_clients(self.bed), self.other_clients():
            self.reload_settings()
            self.renew_certificates()
            self.lose_locks()
            self.bed.tool("backup", self.dir / "backup.flb", "--timeout", "1m")
            self.restart_behind_a_snapshot()
            self.restart_after_a_crash()
        self.bed.converged()
        for i in self.bed.nodes:  # only a process that exits is checked for leaks
            self.assertEqual(self.bed.terminate(i), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
