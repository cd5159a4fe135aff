"""The record of holds explains two incidents on a secured cluster with teams, even after a flood and restarts."""
import http.client
import json
import ssl
import tempfile
import time
import unittest

from rig import Bed, wait_for
from rig.access import secret_line, secret_lines
from rig.calls import Stub, error_of
from rig.certs import Certs

RULES = ["ops all *", "pay acquire,read pay/", "shop acquire,read shop/", "auditor read *"]
PAY_SECRET_ID = secret_line("pay").split(":")[1][:8]
STRANGER = "127.0.0.9"
Json = dict[str, object]


class Incidents(unittest.TestCase):
    def setUp(self) -> None:
        self.certs = Certs(self.enterContext(tempfile.TemporaryDirectory()))
        self.bed = Bed(nodes=3, certs=self.certs, http=True,
                       access=[*RULES, *secret_lines("ops", "pay", "shop", "auditor")])
        self.bed.credential = "ops"
        self.enterContext(self.bed)

    def stub(self, who: str) -> Stub:
        stub = Stub(self.bed.endpoints([1]), who, self.certs.credentials("tester"), own_connection=True)
        self.addCleanup(stub.close)
        wait_for(lambda: error_of(stub.GetFeatures)[1] is None, "the rules")
        return stub

    def history(self, who: str, *words: str, code: int = 0) -> str:
        done = self.bed.tool("history", *words, env=self.bed.environment() | {"FENCELOCK_CREDENTIAL": who}, code=code)
        return done.stdout + (done.stderr if code else "")

    def settled(self, who: str, *words: str) -> Json:
        """The JSON document, once all nodes answer and one has a leader."""
        def look() -> Json | None:
            told = json.loads(self.history(who, *words, "--json"))
            return told if not told["missing_nodes"] and told.get("events_complete_since", True) else None
        return wait_for(look, "the record of all nodes")

    def flood(self, stub: Stub) -> None:
        session = stub.create_session(ttl_ms=600000, client="worker")
        for at in range(0, 1280, 64):
            stub.Acquire(session_id=session, locks=[{"name": f"pay/invoice/INV-{at + i}"} for i in range(64)])
        stub.CloseSession(session_id=session)

    def restart_in_turn(self) -> None:
        """One node is killed, so the others must fill its gap."""
        for i in self.bed.nodes:
            if i == 2:
                self.bed.kill(i)
            else:
                self.assertEqual(self.bed.terminate(i), 0)
            self.bed.start(i)
            self.bed.converged()
            self.settled("ops", "--prefix")

    def as_stranger(self, call: str, **fields: object) -> Json:
        host, port = self.bed.http[1].rsplit(":", 1)
        context = ssl.create_default_context(cafile=self.certs.ca)
        connection = http.client.HTTPSConnection(host, int(port), source_address=(STRANGER, 0), context=context)
        self.addCleanup(connection.close)
        connection.request("POST", f"/v1/LockService/{call}", json.dumps(fields),
                           {"Authorization": "Bearer pay", "Content-Type": "application/json"})
        response = connection.getresponse()
        body = response.read()
        self.assertEqual(response.status, 200, body)
        return json.loads(body)

    def test_a_refusal_shows_a_holder_that_has_no_name(self) -> None:
        pay = self.stub("pay")
        self.assertEqual([pay.Acquire(name="pay/nightly", lease_ms=600000).granted for _ in range(2)], [True, False])
        wait_for(lambda: "refused" in self.history("pay", "pay/nightly"), "the refusal")
        self.assertIn("refused: held by a client without a name", self.history("pay", "pay/nightly"))

    def test_a_job_that_did_not_run_shows_who_held_its_lock(self) -> None:
        pay = self.stub("pay")
        first, second = (pay.create_session(ttl_ms=600000, client=client) for client in ("host-a/7", "host-b/9"))
        token = pay.Acquire(session_id=first, name="pay/nightly").token
        self.assertFalse(pay.Acquire(session_id=second, name="pay/nightly").granted)
        self.assertFalse(pay.Acquire(session_id=second, name="pay/nightly", wait_ms=50).granted)
        self.assertRegex(self.history("pay", "pay/nightly"), r"^TIME .*\n\S+ +still held.* host-a/7 ")
        pay.Release(session_id=first, name="pay/nightly", token=token)
        self.flood(pay)
        before = self.settled("pay", "pay/nightly")
        self.restart_in_turn()

        told = self.settled("pay", "pay/nightly", "--since", "1h")
        self.assertEqual([(e["outcome"], e["cause"], e["client"], e["token"], e["holder"]) for e in told["events"]],
                         [("released", "released", "host-a/7", token, ""),
                          ("wait_failed", "timed out", "host-b/9", 0, ""),
                          ("refused", "", "host-b/9", token, "host-a/7")])
        self.assertEqual({(e["address"], e["secret_id"]) for e in told["events"]}, {("127.0.0.1", PAY_SECRET_ID)})
        self.assertEqual((told["events_complete_since"], told["busy_pattern"]), (before["events_complete_since"], ""))
        self.assertEqual([(hold["token"], hold["address"]) for hold in told["holds"]], [(token, "127.0.0.1")])
        self.assertRegex(self.history("pay", "pay/nightly"),
                         rf"refused: held by host-a/7 +{token} +host-b/9 +pay +127.0.0.1 +{PAY_SECRET_ID}\nComplete")
        self.assertIn("pay/invoice/INV-* were too busy", self.history("pay", "pay/invoice/INV-1270"))
        paged = self.settled("pay", "--prefix", "pay/", "--max", "5000")["events"]
        self.assertEqual(len({event["position"] for event in paged}), 1003)

    def test_a_stranger_with_our_secret_is_found_inside_a_flood(self) -> None:
        pay = self.stub("pay")
        self.flood(pay)
        self.assertEqual(len(self.settled("pay", "pay/invoice/INV-1270")["events"]), 1, "the flood's last minute")
        session = self.as_stranger("OpenSession", ttl_ms=600000, client="worker")["session_id"]
        self.as_stranger("Acquire", session_id=session, name="pay/invoice/INV-55102")
        self.as_stranger("CloseSession", session_id=session)
        self.as_stranger("Acquire", name="pay/ledger", lease_ms=600000, client="worker")
        lease, = (each for each in self.stub("ops").ListSessions().sessions if each.is_lease)
        self.assertRegex(lease.address, rf"^{STRANGER}:\d+$")
        self.restart_in_turn()

        for who in "pay", "ops":
            self.assertEqual([(s["address"], s["secret_id"], s["first_name"])
                              for s in self.settled(who, "--team", "pay")["sources"]],
                             [(STRANGER, PAY_SECRET_ID, "pay/invoice/INV-55102"),
                              ("127.0.0.1", PAY_SECRET_ID, "pay/invoice/INV-0")])
        self.assertEqual([hold["address"] for hold in self.settled("pay", "pay/ledger")["holds"]], [STRANGER])
        self.assertEqual([e["address"] for e in self.settled("pay", "pay/invoice/INV-55102")["events"]], [STRANGER])

    def test_a_restart_does_not_hide_a_source_that_was_seen_since(self) -> None:
        pay = self.stub("pay")
        for i in range(3):
            pay.Acquire(name=f"pay/{i}", lease_ms=600000, client="worker")
        self.bed.converged()
        since_ms = int(time.time() * 1000) + 1
        wait_for(lambda: time.time() * 1000 > since_ms, "the next millisecond")
        pay.Acquire(name="pay/only-counted", lease_ms=600000, client="worker")
        self.restart_in_turn()
        pay = self.stub("pay")
        self.assertEqual(len(pay.ListRecord(sources=True, since_unix_ms=since_ms).sources), 1)
        self.assertEqual(len(pay.ListRecord(sources=True, since_unix_ms=int(time.time() * 1000) + 1).sources), 0)

    def test_a_refused_request_does_not_change_the_origin_of_a_lease(self) -> None:
        lease_id = self.as_stranger("Acquire", name="pay/ledger", lease_ms=600000, client="worker")["lease_id"]
        self.bed.converged()
        shop = self.stub("shop")
        self.assertIsNotNone(error_of(lambda: shop.Acquire(name="shop/x", lease_ms=1000, lease_id=lease_id))[1])
        lease, = self.stub("ops").ListSessions().sessions
        self.assertRegex(lease.address, rf"^{STRANGER}:\d+$")

    def test_a_team_reads_only_its_own_names_and_sources(self) -> None:
        stubs = {who: self.stub(who) for who in ("pay", "shop", "auditor")}
        for who in "pay", "shop":
            token = stubs[who].Acquire(name=f"{who}/lease", lease_ms=600000, client=who).token
            self.stub("ops").ForceRelease(name=f"{who}/lease", token=token, reason="stuck")
        wait_for(lambda: len(stubs["auditor"].ListRecord(is_prefix=True).events) == 4, "all events")
        self.assertEqual({(e.name, e.address) for e in stubs["shop"].ListRecord(is_prefix=True).events},
                         {("shop/lease", "127.0.0.1")})
        self.assertEqual([source.identity for source in stubs["shop"].ListRecord(sources=True).sources], ["shop"])
        self.assertEqual({(e.address, e.secret_id) for e in stubs["auditor"].ListRecord(is_prefix=True).events},
                         {("", "")})
        self.assertEqual([loss.address for loss in stubs["auditor"].ListLosses().losses], ["", ""])
        self.assertEqual(list(stubs["auditor"].ListRecord(sources=True).sources), [])
        self.assertIn("admin", self.history("shop", "--team", "pay", code=77))
        self.history("shop", "--prefix", "pay/", code=77)
        self.assertEqual([e["name"] for e in self.settled("ops", "--prefix", "--team", "shop")["events"]],
                         ["shop/lease"] * 2)
        losses = self.settled("ops", "--lost", "--team", "pay")["losses"]
        self.assertEqual([(loss["name"], loss["address"]) for loss in losses], [("pay/lease", "127.0.0.1")])


if __name__ == "__main__":
    unittest.main()
