"""A cluster without an access document: how it waits for one, and how it gets it.
tests/releases has the clusters with stored rules."""
import queue
import signal
import unittest

import grpc

from cluster.teams.team_bed import Secured
from rig import PATIENCE, Bed, replace_file, wait_for
from rig.access import secret_line
from rig.calls import error_of, lock_pb2

CLOSED = "NODE_STARTING"
HEALTH, SERVING, NOT_SERVING = "/grpc.health.v1.Health", b"\x08\x01", b"\x08\x02"


class OpenCluster(Secured):
    """With TLS, and in use."""

    def setUp(self):
        self.prepare()
        self.bed.options += ["--config", self.dir / "conf"]
        replace_file(self.dir / "conf", "")
        self.secrets = {"ops": "ops", None: None}
        for node in self.bed.nodes:
            self.bed.start(node)
        self.through_peers("init")
        self.await_readiness(200)
        self.stranger = self.stub(None)
        self.session = self.stranger.create_session(ttl_ms=600000)
        self.hold = {"name": "job", "token": self.stranger.Acquire(session_id=self.session, name="job").token}

    def await_readiness(self, status, node=1):
        wait_for(lambda: self.http(node, "/readyz").status == status, f"/readyz to answer {status}")

    def reload(self, text):
        replace_file(self.dir / "conf", text)
        self.bed.nodes[1].process.send_signal(signal.SIGHUP)

    def test_a_node_that_waits_admits_nobody_until_a_reload_ends_the_wait(self):
        watch = self.stranger.watch(name="idle")
        next(watch)
        self.reload("rules = cluster")
        self.await_readiness(503)
        self.bed.nodes[1].process.await_log("remove that setting and reload")
        self.assertIn("remove that setting and reload", self.http(1, "/readyz").body)
        refusal = self.tool("ls", "--timeout=3s", nodes=[1], code=69).stderr
        self.assertIn("remove that setting and reload", refusal)
        self.assertNotIn("restore", refusal)
        for call in (self.stranger.Status, self.stranger.create_session, self.stranger.BeginBackup, lambda: next(watch),
                     lambda: self.stranger.Release(**self.hold),
                     lambda: self.stranger.Acquire(name="new", lease_ms=9000),
                     lambda: self.stranger.SetAccess(document="anonymous all *")):
            self.assertEqual(error_of(call)[1], CLOSED)
        self.assertIsNotNone(error_of(lambda: self.stranger.Release(session_id="s_" + "1" * 32, **self.hold))[1])
        self.stranger.KeepAlive(session_id=self.session)
        self.tool("run", "other", "--", "true")  # through another node
        self.reload("")
        self.await_readiness(200)
        self.assertEqual(self.stranger.Describe(name="job").holders[0].token, self.hold["token"])

    def test_status_reports_a_node_that_waits(self):
        self.reload("rules = cluster")
        wait_for(lambda: "node 1 admits no client" in self.tool("status", nodes=[2], code=None).stdout, "the problem")
        self.tool("status", "--check", nodes=[2], code=1)

    def test_a_channel_with_health_checks_can_send_heartbeats_to_a_node_that_waits(self):
        self.reload("rules = cluster")
        self.await_readiness(503)
        with grpc.secure_channel(self.bed.endpoints([1]), self.certs.credentials()) as channel:
            check = channel.unary_unary(f"{HEALTH}/Check")
            wait_for(lambda: check(b"", PATIENCE) == NOT_SERVING, "the gateway's next tick, which sets its health")
            self.assertEqual(next(channel.unary_stream(f"{HEALTH}/Watch")(b"", PATIENCE)), SERVING)

    def test_a_stream_is_sent_to_other_nodes_when_the_wait_begins(self):
        requests = queue.Queue()
        self.addCleanup(requests.put, None)
        requests.put(lock_pb2.OpenSessionRequest(open={"options": {"ttl_ms": 600000}}))
        answers = self.stranger.open_session(iter(requests.get, None), timeout=PATIENCE)
        next(answers)
        self.reload("rules = cluster")
        self.assertEqual(error_of(lambda: list(answers))[1], CLOSED)

    def test_a_rolling_restart_stops_at_a_node_that_waits(self):
        self.bed.terminate(1)
        self.bed.start(1, "--rules=cluster")
        wait_for(lambda: "no access document" in self.http(1, "/readyz").body, "the cause")
        self.assertEqual(self.http(1, "/readyz").status, 503)
        self.assertIn("has clients", self.through_peers("init", "--admin", "ops", code=64).stderr)
        self.through_peers("access", "import")
        self.await_readiness(200)

    def test_apply_creates_the_document_whatever_its_serial(self):
        text = f"serial 14\nops all *\n{secret_line('ops')}\n"
        self.assertIn("--config", self.apply(text, code=64).stderr)  # an anonymous author would lock itself out
        self.assertIn("nothing was changed", self.through_peers("access", "apply", "-", "--dry-run", input=text).stdout)
        self.assertEqual({node["format_level"] for node in self.json("status")["nodes"]}, {6})
        self.assertIn("serial 14 is in force", self.through_peers("access", "apply", "-", input=text).stdout)
        self.await_everywhere("ops")
        self.assertEqual(self.document(), text)
        self.assertEqual(self.json("describe", "job")["holders"][0]["token"], self.hold["token"])


class Limits(unittest.TestCase):
    def test_the_error_names_the_command_that_allows_a_limit(self):
        bed = self.enterContext(Bed(nodes=1))
        for command in "team limit * holds=1", "team ls", "access show":
            self.assertRegex(bed.tool(*command.split(), code=70).stderr,
                             "new cluster.*init --admin.*in use.*access import")
        bed.tool("access", "import")
        bed.tool("team", "limit", "*", "holds=1")
        bed.tool("run", "job", "--", "true")


if __name__ == "__main__":
    unittest.main(verbosity=2)
