"""The access document while nodes and gateways start, fail, and are restored."""
import unittest

from cluster.teams.team_bed import Secured, hash_of
from rig import TOOL, Bed, Daemon, environment, free_address, run, wait_for
from rig.calls import error_of

UNKNOWN = "CREDENTIAL_UNKNOWN"


class Outages(Secured):
    def setUp(self):
        self.start("--gateway-name=gateway")
        self.add("payments")

    def test_a_gateway_without_files_never_calls_a_valid_secret_unknown(self):
        cert, key = self.certs.make("gateway", ["127.0.0.1", "gateway"])
        for node in self.bed.nodes:
            self.bed.stop(node)
        gateway = self.enterContext(self.bed.gateway(
            *self.certs.node_options(1, self.bed.nodes), "--tls-cert", cert, "--tls-key", key, "--rules=cluster"))
        stub = self.stub("payments", address=gateway.grpc)
        self.assertEqual(error_of(lambda: stub.Describe(name="payments/1"))[1], "NODE_STARTING")
        for node in self.bed.nodes:
            self.bed.cont(node)

        def works():
            code = error_of(lambda: stub.Describe(name="payments/1"))[0].name
            self.assertIn(code, ("OK", "UNAVAILABLE"))
            return code == "OK"
        wait_for(works, "the document")
        self.tool("team", "remove", "payments")
        wait_for(lambda: error_of(lambda: stub.Describe(name="payments/1"))[1] == UNKNOWN, "the removal")

    def test_without_a_leader_a_secret_opens_only_the_status(self):
        stub = self.stub("payments")
        wait_for(lambda: error_of(lambda: stub.Describe(name="payments/1", stale_ok=True))[0].name == "OK",
                 "node 1 to apply the document, which its gateway may get from the leader first")
        self.bed.kill(2, 3)
        wait_for(lambda: error_of(lambda: stub.Describe(name="payments/1", stale_ok=True))[1] == "NO_LEADER", "the end")
        self.assertEqual(self.stub("ops").Status().nodes[0].node_id, 1)
        self.secrets["newer"] = "fencelock_2"
        self.assertEqual(self.reason("newer"), "NO_LEADER")  # it may have been added meanwhile
        self.assertEqual(self.http(1, "/metrics").status, 200)

    def test_a_node_that_has_missed_a_removal_grants_nothing_for_that_secret(self):
        away = next(node for node in self.bed.nodes if node != self.bed.leader())
        stub = self.stub("payments", away)
        session = stub.create_session()
        self.bed.stop(away)
        others = [node for node in self.bed.nodes if node != away]
        self.tool("team", "remove", "payments", "--secret", hash_of(self.secrets["payments"])[:8], nodes=others)
        self.bed.cont(away)
        wait_for(lambda: self.reason("payments", away) == UNKNOWN, "the removal")
        self.assertEqual(error_of(lambda: stub.Acquire(session_id=session, name="payments/1"))[1], UNKNOWN)

    def test_a_lone_restarted_node_shows_its_status(self):
        wait_for(lambda: "took a snapshot" in self.bed.log(1), "the snapshot of the first document")
        self.bed.kill(1, 2, 3)
        self.bed.start(1)
        stub = self.stub("ops")
        wait_for(lambda: error_of(stub.Status)[0].name == "OK", "the status")
        self.bed.start(2)
        self.await_everywhere("payments")


class Import(Secured):
    def test_an_open_cluster_stays_open_and_the_import_warns(self):
        bed = self.enterContext(Bed(nodes=1))
        self.assertIn("every client full access", bed.tool("access", "import").stderr)
        self.assertEqual(bed.tool("access", "show").stdout, "serial 1\n* all *\nanonymous all *\n")
        self.assertIn("any admitted client has full access", bed.tool("status").stdout)
        bed.tool("run", "job", "--", "true")
        with_stray_secret = bed.environment() | {"FENCELOCK_CREDENTIAL": "fencelock_1"}
        bed.tool("run", "job", "--", "true", env=with_stray_secret)
        bed.tool("team", "add", "first")
        bed.tool("run", "job", "--", "true", env=with_stray_secret, code=77)


class Restore(Secured):
    nodes = 1

    def restore(self, backup, *more, code=0):
        """Returns the error, or the identities whose secrets the restored cluster accepts."""
        peer, directory = free_address(), self.dir / f"restored-{len(list(self.dir.iterdir()))}"
        node = ["--cluster=copy", "--node-id=1", "--dir", directory, f"--peer=1={peer}", "--disk-reserve=4M"]
        done = run(TOOL, "restore", backup, *node, *more, cwd=self.dir, env=environment(), code=code)
        if code != 0:
            self.assertFalse(directory.exists())
            return done.stderr
        with Daemon(*node, "--peer-listen", peer, "--listen=127.0.0.1:0", "--rules=cluster").await_ready() as daemon:
            self.restored = run(TOOL, "access", "show", "--cluster=copy", f"--peer=1={peer}", env=environment()).stdout
            return {who for who, secret in self.secrets.items() if 0 == run(
                TOOL, "describe", f"{who}/1", env=environment(ENDPOINTS=daemon.grpc, CREDENTIAL=secret),
                code=None).returncode}

    def test_a_removed_secret_returns_only_on_request(self):
        self.start()
        self.add("leaked", "holds=5")
        self.tool("backup", "saved")
        self.tool("team", "remove", "leaked")
        self.add("later")
        (self.dir / "today").write_text(self.document())
        self.assertIn("--access FILE", self.restore("saved", code=1))
        self.assertIn("no-secrets", self.restore("saved", "--access=nosecrets", code=1))
        self.assertEqual(self.restore("saved", "--access=today"), {"ops", "later"})
        self.assertEqual(self.restored, self.document())
        self.assertEqual(self.restore("saved", "--access=no-secrets"), set())
        self.assertIn("leaked limit holds=5\n", self.restored)
        self.assertEqual(self.restore("saved", "--access=backup"), {"ops", "leaked"})

    def test_the_administrator_gets_a_secret_before_the_other_nodes_are_added(self):
        self.start()
        self.tool("backup", "saved")
        peer, settings = free_address(), self.dir / "copy.conf"
        settings.write_text(f"cluster = copy\nnode_id = 1\ndir = {self.dir / 'copy'}\ndisk_reserve = 4M\n"
                            f"listen = 127.0.0.1:0\npeer_listen = {peer}\nrules = cluster\n"
                            f"peer = 1={peer}\npeer = 2={free_address()}\npeer = 3={free_address()}\n")
        run(TOOL, "restore", "saved", "--config", settings, "--access=no-secrets", cwd=self.dir, env=environment())
        with Daemon("--config", settings).await_ready() as daemon:
            rotate = TOOL, "team", "rotate", "ops", "--config", settings
            refusal = run(*rotate, "--timeout=1s", env=environment(), code=69).stderr
            self.assertRegex(refusal, "After a restore.*--peer ID=HOST:PORT")
            secret = run(*rotate, f"--peer=1={peer}", env=environment()).stdout.strip()
            run(TOOL, "team", "ls", env=environment(ENDPOINTS=daemon.grpc, CREDENTIAL=secret))

    def test_a_backup_from_before_the_import_takes_a_document(self):
        self.prepare()
        self.secrets["ops"] = "ops"
        with Bed(nodes=1) as old:
            old.tool("backup", self.dir / "saved")
        (self.dir / "today").write_text(f"serial 5\nops all *\nops sha256:{hash_of('ops')}\n")
        self.assertIn("no access document", self.restore("saved", "--access=no-secrets", code=1))
        for choice in [], ["--access=backup"]:
            self.assertIn("would accept no secret", self.restore("saved", "--rules=cluster", *choice, code=1))
        self.assertEqual(self.restore("saved", "--rules=cluster", "--access=today"), {"ops"})
        self.assertEqual(self.restore("saved", "--access=today"), {"ops"})

    def test_a_document_without_secrets_needs_the_decision_too(self):
        self.prepare()
        with Bed(nodes=1) as old:
            old.tool("access", "import")
            old.tool("backup", self.dir / "saved")
        self.assertIn("--access FILE", self.restore("saved", code=1))


if __name__ == "__main__":
    unittest.main(verbosity=2)
