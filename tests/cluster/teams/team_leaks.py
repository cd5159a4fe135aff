"""A team that leaks connections hurts only itself, and an administrator can end all that it has."""
import http.client
import json
import resource
import ssl
import unittest

from cluster.teams.leaking import HOUR_MS, Connection, Leaking
from rig import PATIENCE, wait_for
from rig.calls import error_of, lock_pb2

DESCRIPTORS = 256  # of which 64 are reserved


class Descriptors(Leaking):
    nodes = 1

    def setUp(self):
        self.start_teams()

    def test_idle_connections_are_closed_and_their_next_call_reconnects(self):
        self.limit(resource.RLIMIT_NOFILE, DESCRIPTORS)
        leaky = self.enterContext(self.new_stub("leaky"))
        session = leaky.create_session()
        token = leaky.Acquire(session_id=session, name="leaky/held").token
        watch = self.enterContext(self.new_stub("leaky")).watch(name="leaky/held")
        next(watch)
        idle = self.connect("small")
        self.assertTrue(idle.open_session())

        self.leak_idle(2 * DESCRIPTORS)
        self.take_small_locks()
        wait_for(lambda: self.team("leaky")["shortages"] == ["descriptors"], "the shortage in the list of teams")
        self.assertGreater(self.team("leaky")["connections"], DESCRIPTORS / 2)
        self.assertEqual(self.team("small")["shortages"], [])
        self.assertRegex(self.tool("team", "ls").stdout, r"CONNECTIONS +SHORT OF(.|\n)*leaky .* \d{3} +descriptors")
        [text] = self.refused_teams()
        self.assertRegex(text, r'team "leaky" .* file descriptors of node 1, with \d{3} connections')
        wait_for(lambda: 'fencelock_team_shortage{identity="leaky",resource="descriptors"} 1' in self.metrics(),
                 "the shortage in the metrics")
        self.assertRegex(self.metrics(), r'fencelock_team_connections{identity="leaky"} \d{3}\n')

        leaky.KeepAlive(session_id=session)
        leaky.Release(session_id=session, name="leaky/held", token=token)
        self.assertTrue(any(event.token == token for event in watch), "the watch has kept its connection")
        self.assertTrue(idle.open_session(), "the other team has kept its connection")

    def test_a_connection_is_not_idle_while_unary_calls_keep_a_session_over_it(self) -> None:
        self.limit(resource.RLIMIT_NOFILE, DESCRIPTORS)
        host, port = self.bed.nodes[1].process.http.split(":")
        https = http.client.HTTPSConnection(host, int(port), timeout=PATIENCE,
                                            context=ssl.create_default_context(cafile=self.certs.ca))
        self.addCleanup(https.close)

        def post(call: str, **body: object) -> dict:
            https.request("POST", f"/v1/LockService/{call}", json.dumps(body),
                          {"Authorization": f"Bearer {self.secrets['leaky']}", "Content-Type": "application/json"})
            return json.load(https.getresponse())

        def create(connection: Connection, ttl_ms: int = HOUR_MS) -> str:
            answer = connection.call("CreateSession", lock_pb2.CreateSessionRequest(options={"ttl_ms": ttl_ms}))
            return lock_pb2.CreateSessionResponse.FromString(answer).session_id

        opener, beater, closer, silent = (self.connect("leaky") for _ in range(4))
        session = post("CreateSession", options={"ttl_ms": HOUR_MS})["session_id"]
        beat = lock_pb2.KeepAliveRequest(session_id=create(opener))
        beater.call("KeepAlive", beat)
        for connection in opener, closer:
            connection.call("CloseSession", lock_pb2.CloseSessionRequest(session_id=create(connection)))
        create(silent, ttl_ms=2000)
        while self.connect("leaky").open_session():
            pass
        for _ in range(6):  # heartbeats are not refused, so the team stays above its share
            self.assertIsNotNone(self.connect("leaky").call("KeepAlive", beat))
        for connection in closer, silent:
            self.assertRaises(ConnectionResetError, connection.answer, 99)
        self.assertIn("ttl_ms", post("KeepAlive", session_id=session))
        for connection in opener, beater:
            self.assertIsNotNone(connection.call("KeepAlive", beat))

    def test_the_resume_of_a_waiting_lease_is_not_refused(self) -> None:
        self.limit(resource.RLIMIT_NOFILE, DESCRIPTORS)
        leaky = self.stub("leaky")
        watch = leaky.watch(name="leaky/held")  # keeps the connection open
        next(watch)
        request = dict(name="leaky/held", lease_ms=HOUR_MS, wait_ms=1000)
        grant = leaky.Acquire(**request)
        while self.connect("leaky").open_session():
            pass
        self.assertEqual(error_of(lambda: leaky.Acquire(**request))[1], "BUSY")
        self.assertEqual(leaky.Acquire(**request, lease_id=grant.lease_id, resume=True).token, grant.token)
        self.assertEqual(leaky.Acquire(**request | {"wait_ms": 0}, lease_id=grant.lease_id).token, grant.token)

    def metrics(self):
        return self.http(1, "/metrics").body

    def test_a_separate_gateway_refuses_the_team_and_the_status_names_both(self):
        gateway = self.enterContext(self.bed.gateway(*self.certs.node_options(1, self.bed.nodes), "--rules=cluster"))
        wait_for(lambda: self.connect("small", address=gateway.grpc).open_session(), "a session at the gateway")
        resource.prlimit(gateway.pid, resource.RLIMIT_NOFILE, (DESCRIPTORS, DESCRIPTORS))
        while self.connect("leaky", address=gateway.grpc).open_session():
            pass
        self.take_small_locks(address=gateway.grpc)
        [text] = wait_for(self.refused_teams, "the shortage in the status")
        self.assertIn('team "leaky" has used up its share of the file descriptors of the gateway on', text)
        self.assertTrue(self.connect("leaky").open_session(), "the node itself has room")


class LossOfANode(Leaking):
    def test_all_sessions_resume_although_the_leak_has_filled_the_other_nodes(self):
        self.start_teams()
        self.limit(resource.RLIMIT_NOFILE, DESCRIPTORS)
        lost = self.bed.leader()
        others = [node for node in self.bed.nodes if node != lost]
        small = [self.connect("small", lost).open_session().session_id for _ in range(10)]
        with self.new_stub("small", lost) as stub:
            for session in small:
                self.assertTrue(stub.Acquire(session_id=session, name=f"small/{session}").granted)
        leaked = {node: [] for node in self.bed.nodes}
        for node, sessions in leaked.items():
            while opened := self.connect("leaky", node).open_session():
                sessions.append(opened.session_id)
        with self.new_stub("leaky", others[0]) as stub:
            self.assertEqual(error_of(stub.create_session)[1], "BUSY")
            working = leaked[lost][::7]
            for session in working:
                self.assertTrue(stub.Acquire(session_id=session, name=f"leaky/{session}").granted)

        self.bed.kill(lost)
        self.bed.leader(among=others)
        self.await_everywhere("small")
        holders = []
        for i, session in enumerate(leaked[lost]):
            connection = self.connect("leaky", others[i % 2])
            if connection.open_session(resume=session).holds:
                holders.append((connection, session))
        self.assertEqual([session for _, session in holders], working)
        for connection, session in holders:  # the sessions without a lock have made room, and not these
            self.assertIsNotNone(connection.call("KeepAlive", lock_pb2.KeepAliveRequest(session_id=session)))
        for i, session in enumerate(small):
            opened = self.connect("small", others[i % 2]).open_session(resume=session)
            self.assertEqual([hold.name for hold in opened.holds], [f"small/{session}"])
        for node in others:
            self.take_small_locks(node=node)
        self.assertEqual(self.team("leaky", nodes=others)["uses"]["sessions"]["used"], sum(map(len, leaked.values())))


class Ending(Leaking):
    nodes = 1

    def test_it_counts_first_and_then_ends_only_what_the_team_has(self):
        self.start_teams()
        self.add("leaky-2")
        self.add("unused")
        leaky, session = self.stub("leaky"), self.stub("leaky").create_session()
        leaky.Acquire(session_id=session, name="leaky/held")
        for future in [leaky.future("Acquire", 60, name=f"leaky/{i}", lease_ms=HOUR_MS) for i in range(1100)]:
            future.result()
        self.stub("leaky-2").create_session()
        self.stub("small").create_session(client="leaky")

        self.assertRegex(self.tool("team", "ls").stdout, r"\nunused +0 +0 +0 +0 +- ", "0.13.0 also reports none")
        counted = self.tool("team", "end", "leaky", code=64)
        self.assertEqual(counted.stdout, '"leaky" has 1 session and 1100 leases, with 1101 held locks and 0 waits.\n')
        self.assertIn("add --yes", counted.stderr)
        self.assertIn("--reason", self.tool("team", "end", "leaky", "--yes", code=64).stderr)
        self.tool("team", "end", "leaky", "--yes", "--reason=mine", who="leaky", code=77)
        self.assertEqual(self.team("leaky")["uses"]["holds"]["used"], 1101)

        ended = self.tool("team", "end", "leaky", "--yes", "--reason=incident 7")
        self.assertTrue(ended.stdout.startswith(counted.stdout))
        self.assertIn("holders of leases are not told", ended.stderr)
        self.assertEqual(self.json("team", "end", "leaky"), dict(sessions=0, leases=0, holds=0, waits=0, ended=0))
        self.assertEqual(sorted(item.identity for item in self.stub("ops").ListSessions().sessions),
                         ["leaky-2", "small"])
        wait_for(lambda: any("what=EndSession" in line and 'reason="incident 7"' in line and 'who="ops"' in line
                             for line in self.bed.log(1).splitlines()), "the reason in the audit log")

    def test_it_refuses_a_caller_who_cannot_see_the_team_and_an_unknown_name(self) -> None:
        self.start_teams()
        self.stub("leaky").create_session()
        refused = self.tool("team", "end", "leaky", "--yes", "--reason=x", who="small", code=77)
        self.assertEqual(refused.stdout, "")
        self.assertIn('"admin"', refused.stderr)
        self.assertIn('no team "Leaky"', self.tool("team", "end", "Leaky", "--yes", "--reason=x", code=70).stderr)


if __name__ == "__main__":
    unittest.main()
