"""Who may what, on real nodes: an intruder with another's session, a forbidden prefix, an unknown
credential; and the right people, whose locks survive all changes."""
import os
import subprocess
import tempfile
import time
import unittest

import grpc

from rig import TOOL, Bed, Process, ask_http, replace_file, tool, wait_for
from rig.access import secret_line
from rig.calls import Stub, error_of

Code = grpc.StatusCode
DENIED = (Code.PERMISSION_DENIED, "PERMISSION_DENIED")
MISSING = (Code.UNAUTHENTICATED, "CREDENTIAL_MISSING")
UNKNOWN = (Code.UNAUTHENTICATED, "CREDENTIAL_UNKNOWN")
EXPIRED = (Code.UNAUTHENTICATED, "CREDENTIAL_EXPIRED")

RULES = """payments acquire,read,watch pay/
billing  acquire,read,watch bill/
ops      all *
"""


def refusal(call):
    return error_of(call)[:2]


class Rights(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.credentials = {who: secret_line(who) for who in ("payments", "billing", "ops")}

    def path(self, name):
        return os.path.join(self.dir, name)

    def write(self, name, *lines):
        replace_file(self.path(name), *lines)

    def bed(self):
        bed = Bed(nodes=3, access=[RULES, *self.credentials.values()], http=True)
        bed.credential = "ops"
        for i in bed.nodes:
            bed.own_options[i] = ["--audit-log", self.path(f"audit{i}")]
        return bed

    def stub(self, bed, i, who):
        stub = Stub(f"127.0.0.1:{bed.grpc_ports[i]}", who)
        self.addCleanup(stub.close)
        return stub

    def secured(self, bed):
        """Once the newest rules are in force: a stub for each identity, at each node."""
        stubs = {who: {i: self.stub(bed, i, who) for i in bed.nodes} for who in ("payments", "billing", "ops", None)}
        wait_for(lambda: refusal(lambda: stubs["billing"][1].Describe(name="pay/1")) == DENIED, "the rules")
        return stubs

    def gateway(self, bed):
        """A gateway alone, without `rules`; its address."""
        return self.enterContext(bed.gateway()).grpc

    def assert_intruder_gets_nowhere(self, stubs, session):
        """`stubs` of billing, at any door; the session is that of payments, and holds pay/held."""
        for stub in stubs:
            own = stub.create_session(client="intruder")
            for call in (
                    lambda: stub.Acquire(session_id=own, name="pay/new"),
                    lambda: stub.Acquire(session_id=own, name="pay/held"),
                    lambda: stub.Acquire(session_id=session, name="bill/1"),
                    lambda: stub.KeepAlive(session_id=session),
                    lambda: stub.Release(session_id=session, name="pay/held", token=1),
                    lambda: stub.CloseSession(session_id=session),
                    lambda: stub.Describe(name="pay/held"),
                    lambda: stub.List(prefix="pay/"),
                    lambda: stub.ForceRelease(name="pay/held", token=1, reason="mine"),
                    lambda: stub.EndSession(session_id=session, reason="mine"),
                    lambda: stub.TransferLeader(),
                    lambda: stub.RemoveNode(node_id=1),
                    lambda: stub.BeginBackup()):
                self.assertEqual(refusal(call), DENIED)
            self.assertEqual([item.name for item in stub.List(prefix="").items], [])
            self.assertEqual({(s.session_id, s.identity) for s in stub.ListSessions().sessions}, {(own, "billing")})
            self.assertTrue(stub.Acquire(session_id=own, name="bill/own").granted)
            stub.CloseSession(session_id=own)

    def test_an_intruder_gets_in_nowhere(self):
        with self.bed() as bed:
            stubs = self.secured(bed)
            payments = stubs["payments"][1]
            session = payments.create_session(ttl_ms=60000)
            held = payments.Acquire(session_id=session, name="pay/held").token
            gateway = Stub(self.gateway(bed), "billing")
            self.addCleanup(gateway.close)
            wait_for(lambda: refusal(lambda: gateway.Describe(name="bill/1"))[0] == Code.OK, "the gateway to serve")
            self.assert_intruder_gets_nowhere([*stubs["billing"].values(), gateway], session)

            stranger, nobody = self.stub(bed, 1, "made-up"), stubs[None][1]
            for call in ("Status", "CreateSession", "ListSessions"):
                self.assertEqual(refusal(getattr(stranger, call)), UNKNOWN)
            for call in ("Status", "CreateSession", "GetFastTier"):
                self.assertEqual(refusal(getattr(nobody, call)), MISSING)
            self.assertEqual(refusal(lambda: nobody.KeepAlive(session_id=session)), MISSING)

            # Another node leads, and all of them come back from their disks.
            if bed.leader() != 3:
                bed.lock(bed.leader()).TransferLeader(node_id=3)
            wait_for(lambda: bed.leader() == 3, "node 3 to lead")
            self.assert_intruder_gets_nowhere(stubs["billing"].values(), session)
            bed.kill(*bed.nodes)
            for i in bed.nodes:
                bed.start(i)
            bed.leader()
            self.assert_intruder_gets_nowhere(stubs["billing"].values(), session)
            self.assertEqual(payments.Describe(name="pay/held").holders[0].token, held)
            payments.Release(session_id=session, name="pay/held", token=held)
            with open(self.path("audit1")) as audit:
                lines = audit.read()
            self.assertIn('what=Acquire who="billing" from="127.0.0.1:', lines)
            self.assertNotIn("made-up", lines)

    def test_a_new_document_counts_at_once(self):
        with self.bed() as bed:
            stubs = self.secured(bed)
            payments, billing = stubs["payments"][2], stubs["billing"][1]
            session = payments.create_session(ttl_ms=60000)
            held = payments.Acquire(session_id=session, name="pay/held").token

            rules = "billing acquire pay/\nops all *"
            bed.apply(rules, *self.credentials.values())
            wait_for(lambda: refusal(lambda: payments.Acquire(session_id=session, name="pay/new")) == DENIED, "new rules")
            # What was held stays, and can be given back.
            payments.KeepAlive(session_id=session)
            other = billing.create_session()
            miss = billing.Acquire(session_id=other, name="pay/held")
            self.assertEqual((miss.granted, miss.holder.client), (False, ""))  # who may not read is not told who
            payments.Release(session_id=session, name="pay/held", token=held)
            self.assertTrue(billing.Acquire(session_id=other, name="pay/held").granted)

            # An end that has come, then a line that is gone.
            bed.apply(rules, secret_line("payments", "payments", -60), self.credentials["ops"])
            wait_for(lambda: refusal(payments.CreateSession) == EXPIRED, "the credential's end")
            payments.KeepAlive(session_id=session)
            wait_for(lambda: refusal(billing.CreateSession) == UNKNOWN, "the other to be taken back")
            bed.apply(rules, self.credentials["ops"])
            wait_for(lambda: refusal(lambda: payments.KeepAlive(session_id=session)) == UNKNOWN, "the line to be gone")
            bed.apply(rules, secret_line("payments", "renewed"), self.credentials["ops"])
            renewed = self.stub(bed, 2, "renewed")
            wait_for(lambda: refusal(lambda: renewed.KeepAlive(session_id=session))[0] == Code.OK, "the new one")

    def test_the_tool_says_credential_and_not_lost(self):
        with self.bed() as bed:
            self.secured(bed)
            secret = self.path("payments.secret")
            env = dict(os.environ, FENCELOCK_ENDPOINTS=bed.endpoints(), FENCELOCK_CREDENTIAL_FILE=secret)

            self.write("payments.secret", "payments")
            tool("run", "pay/1", "--", "true", env=env)
            refused = tool("run", "bill/1", "--", "true", env=env, code=77)
            self.assertIn('add a rule like: payments acquire bill/', refused.stderr)
            self.write("payments.secret", "made-up")
            refused = tool("run", "pay/1", "--", "true", env=env, code=77)
            self.assertIn("credential", refused.stderr)
            self.assertNotIn("lost", refused.stderr)

            # A command goes on under its lock while the credential is renewed.
            self.write("payments.secret", "payments")
            command = self.enterContext(Process(TOOL, "run", "pay/long", "--ttl", "3s", "--", "sleep", "60", env=env,
                                                stderr=subprocess.PIPE))
            ops = self.stub(bed, 1, "ops")
            wait_for(lambda: ops.Describe(name="pay/long").holders, "the command to have its lock")
            bed.apply(RULES, self.credentials["payments"], secret_line("payments", "renewed"), self.credentials["ops"])
            renewed = self.stub(bed, 1, "renewed")
            wait_for(lambda: refusal(renewed.Status)[0] == Code.OK, "the new credential to count")
            self.write("payments.secret", "renewed")
            bed.apply(RULES, secret_line("payments", "renewed"), self.credentials["ops"])
            old = [self.stub(bed, i, "payments") for i in bed.nodes]
            wait_for(lambda: all(refusal(stub.Status) == UNKNOWN for stub in old), "the old one to be gone")
            token = ops.Describe(name="pay/long").holders[0].token
            time.sleep(3.5)  # longer than its TTL: it needs heartbeats
            self.assertEqual([h.token for h in ops.Describe(name="pay/long").holders], [token])
            # And without any it is told why its lease ends.
            bed.apply(RULES, self.credentials["ops"])
            _, said = command.communicate(timeout=60)
            self.assertEqual(command.returncode, 76, said)
            self.assertIn("unknown credential", said)

    def test_a_new_credential_is_its_owners_alone(self):
        with open(self.path("credentials"), "w") as file:
            file.write(RULES + "# a line without its end")
        with open(self.path("new.secret"), "w") as file:
            os.chmod(file.name, 0o644)
            subprocess.run([TOOL, "credential", "new", "--add", self.path("credentials")], stdout=file, check=True, timeout=60)
        self.assertEqual(os.stat(self.path("new.secret")).st_mode & 0o777, 0o600)
        with open(self.path("new.secret")) as secret, open(self.path("credentials")) as credentials:
            self.assertEqual(credentials.read().splitlines()[-1], secret_line("new", secret.read().strip()))

    def test_the_http_port_obeys_the_same_rules(self):
        with self.bed() as bed:
            stubs = self.secured(bed)
            session = stubs["payments"][1].create_session(client="payout", ttl_ms=60000)
            token = stubs["payments"][1].Acquire(session_id=session, name="pay/held").token

            def ask(method, path, who=None, body=None):
                return ask_http(bed.http[1], path, body, method, {"Authorization": f"Bearer {who}"} if who else {})

            force = {"name": "pay/held", "token": token, "reason": "stuck"}
            for path in ("/metrics", "/v1/Monitor", "/v1/AdminService/Status", "/v1/LockService/List?prefix="):
                self.assertEqual(ask("GET", path)[0], 401, path)
                self.assertEqual(ask("GET", path, "made-up")[0], 401, path)
                self.assertEqual(ask("GET", path, "ops")[0], 200, path)
            self.assertEqual(ask("GET", "/healthz")[0], 200)
            self.assertEqual(ask("GET", "/")[0], 200)  # the dashboard's page, which asks for a credential
            self.assertEqual(ask("GET", "/v1/LockService/Describe?name=pay/held", "billing")[0], 403)
            self.assertEqual(ask("POST", "/v1/AdminService/ForceRelease", "billing", force)[0], 403)
            self.assertEqual(ask("POST", "/v1/AdminService/EndSession", "payments", {"session_id": session})[0], 403)
            self.assertEqual(ask("GET", "/v1/Monitor", "ops").body["identity"], "ops")
            # The busiest names are for those who may read all.
            for _ in range(60):
                stubs["payments"][1].Acquire(session_id=session, name="pay/busy")
            wait_for(lambda: any('name="pay/busy"' in self.metrics(bed, i, "ops") for i in bed.nodes), "the busiest names")
            self.assertFalse(any("pay/busy" in self.metrics(bed, i, "billing") for i in bed.nodes))
            self.assertIn("fencelock_rules_serial 1\n", self.metrics(bed, 1, "billing"))
            self.assertIn("fencelock_gateway_unknown_credentials_total 4\n", self.metrics(bed, 1, "billing"))
            self.assertEqual(ask("POST", "/v1/AdminService/ForceRelease", "ops", force)[0], 200)

    @staticmethod
    def metrics(bed, i, who):
        return ask_http(bed.http[i], "/metrics", headers={"Authorization": f"Bearer {who}"}).body


if __name__ == "__main__":
    unittest.main(verbosity=2)
