"""An operator finds the client that floods the cluster, and slows only that client."""
import concurrent.futures
import itertools
import json
import pathlib
import re
import signal
import tempfile
import threading
import time
import unittest

from rig import DAEMON, ROOT, Bed, Redis, ask_http, replace_file, wait_for
from rig.access import OPEN, secret_lines
from rig.calls import Stub, error_of, lock_pb2
from rig.processes import run
from rig.streams import Stream
from rig.web import metrics

FLOODER = "reports"  # as in the runbook
TEAMS = [FLOODER, *(f"team-{i}" for i in range(149))]
SECURED = ["ops all *", "* acquire,read,watch *", *secret_lines(*TEAMS, "ops")]
NAMES = (f"lock/{i}" for i in itertools.count())


def lease(stub, name=None, **more):
    """The reason of the refusal, or None."""
    return error_of(lambda: stub.Acquire(name=name or next(NAMES), lease_ms=600000, **more))[1]


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.config = f"{self.dir}/config"

    def start(self, *settings, nodes=1, access=()):
        replace_file(self.config, *settings)
        self.bed = Bed(nodes=nodes, options=["--config", self.config], access=access, http=True)
        self.bed.credential = "ops"  # an open cluster ignores it
        self.enterContext(self.bed).leader()
        for i in self.bed.nodes:
            wait_for(lambda: error_of(self.bed.lock(i).ListBusyClients)[1] is None, "the rules")

    def reload(self, *settings):
        replace_file(self.config, *settings)
        for node in self.bed.nodes.values():
            node.process.send_signal(signal.SIGHUP)
        for node in self.bed.nodes.values():
            node.process.await_log("reloaded the settings")

    def stub(self, who, node=1):
        stub = Stub(self.bed.endpoints([node]), who)
        self.addCleanup(stub.close)
        return stub

    def top(self, *options, who="ops"):
        environment = self.bed.environment() | {"FENCELOCK_CREDENTIAL": who}
        return self.bed.tool("top", "--iterations=1", *options, env=environment).stdout

    def counts(self):
        return {row.client: (row.acquires, {one.limit: one.count for one in row.refused})
                for row in self.bed.lock(1).ListBusyClients().clients}

    def await_counts(self, client, acquires, **refused):
        wait_for(lambda: self.counts().get(client) == (acquires, refused), f"{client}: {acquires} acquires, {refused}")

    def assert_limited_to(self, rate, attempt):
        began = time.monotonic()
        passed = sum(attempt() is None for _ in range(100))
        self.assertLessEqual(passed, rate * (2 + time.monotonic() - began) + 1)


class Runbook(Case):
    def flood(self, node, stop):
        stub = self.stub(FLOODER, node)
        session = stub.create_session()
        for i in itertools.takewhile(lambda _: not stop.wait(0.002), itertools.count()):
            _, reason, _ = error_of(lambda: stub.Acquire(session_id=session, name=f"flood/{node}/{i}"))
            self.assertIn(reason, (None, "RATE_LIMITED"))

    def test_one_command_names_the_team_and_another_slows_it(self):
        runbook = pathlib.Path(ROOT, "docs", "runbook.md").read_text()
        (command, rate), = re.findall(rf"^ *fencelock (team limit {FLOODER} acquires=(\d+))$", runbook, re.MULTILINE)
        self.start(nodes=3, access=SECURED)
        as_ops = self.bed.environment() | {"FENCELOCK_CREDENTIAL": "ops"}
        leader = self.bed.leader()
        gateways = [i for i in self.bed.nodes if i != leader]
        holds = []
        for team, node in zip(TEAMS, itertools.cycle(gateways)):
            stub = self.stub(team, node)
            lock = {"session_id": stub.create_session(), "name": f"held/{team}"}
            holds.append((stub, lock, stub.Acquire(**lock).token))
        pool, stop = self.enterContext(concurrent.futures.ThreadPoolExecutor()), threading.Event()
        self.addCleanup(stop.set)
        floods = [pool.submit(self.flood, node, stop) for node in gateways]

        wait_for(lambda: self.counts().get(FLOODER, [0])[0] > 20, "the flood")
        self.assertRegex(self.top(), rf"BUSIEST CLIENTS.*\n{FLOODER} +identity +[\d.]+ +-\n")
        self.bed.tool(*command.split(), env=as_ops)
        for node in gateways:
            self.bed.nodes[node].process.await_log("RATE_LIMITED")
            self.assertRegex(self.bed.log(node), rf'\(client_acquires\) from 127\S+, identity "{FLOODER}"')
        wait_for(lambda: self.counts()[FLOODER][1], "the refusals")
        self.assertRegex(self.top(), rf"\n{FLOODER} +identity +[\d.]+ +[\d.]+ client_acquires\n")
        self.assert_limited_to(int(rate), lambda: lease(holds[0][0]))
        self.assertEqual({lease(holds[1][0]) for _ in range(100)}, {None})

        for stub, lock, token in holds:  # these calls fail for a lost lock, or if they are limited
            stub.KeepAlive(session_id=lock["session_id"])
            self.assertEqual(stub.Describe(name=lock["name"]).holders[0].token, token)
            stub.Release(**lock, token=token)
        stop.set()
        for flood in floods:
            flood.result()

    def refusals_beside_a_hot_lock(self):
        """Of one client's other locks, which it requests in between."""
        stub = self.stub(FLOODER)
        session = stub.create_session(600000)

        def burst():
            calls = [stub.future("Acquire", 60, session_id=session, name="hot" if i % 20 else next(NAMES))
                     for i in range(400)]
            reasons = [error_of(call.result)[1] for call in calls]
            return reasons.count("RATE_LIMITED") > len(reasons) / 3 and reasons[::20]
        return set(wait_for(burst, "the limit to slow the hot lock")) - {None}

    def test_the_remedy_for_a_hot_lock_spares_the_clients_other_locks(self):
        section = pathlib.Path(ROOT, "docs", "runbook.md").read_text().partition("## One lock is hot")[2]
        setting, rate = re.search(r"```ini\n *(\w+ = (\d+))\n", section).groups()
        self.start(setting, access=SECURED)
        self.assertEqual(self.refusals_beside_a_hot_lock(), set())
        wait_for(lambda: "name_acquires" in self.top(), "the refusals in `top`")
        self.reload()  # the control
        self.bed.apply(*SECURED, f"* limit acquires={rate}")
        wait_for(self.refusals_beside_a_hot_lock, "a refusal of another lock")


class Listing(Case):
    def test_the_list_needs_the_right_admin_on_every_route(self):
        self.start(access=SECURED)
        lease(self.stub("team-77"))
        self.await_counts("team-77", 1)
        self.assertEqual(error_of(self.stub("team-1").ListBusyClients)[1], "PERMISSION_DENIED")
        self.assertEqual(error_of(self.stub(None).ListBusyClients)[1], "CREDENTIAL_MISSING")
        for path, status in ("/v1/AdminService/ListBusyClients", 403), ("/v1/Monitor", 200), ("/metrics", 200):
            answer = ask_http(self.bed.http[1], path, headers={"Authorization": "Bearer team-1"})
            shown = re.sub(r"(?m)^fencelock_team_.*", "", str(answer.body))  # these are for those who may read all
            self.assertEqual((answer.status, "team-77" in shown), (status, False))
        denials = self.bed.log(1).count("what=ListBusyClients")
        look = json.loads(self.top("--json", "--iterations=3", "--interval=100ms", who="team-1").splitlines()[-1])
        self.assertEqual((look["clients"], look["clients_missing"]), ([], "this list needs the right admin"))
        self.assertEqual(self.bed.log(1).count("what=ListBusyClients"), denials + 1)

    def test_top_without_a_credential_asks_only_once(self):
        self.start(access=["ops all *", "anonymous read,watch *", *secret_lines("ops")])
        self.bed.credential = None
        denials = self.bed.log(1).count("what=ListBusyClients")
        shown = self.bed.tool("top", "--iterations=3", "--interval=100ms").stdout
        self.assertEqual(self.bed.log(1).count("what=ListBusyClients"), denials + 1)
        self.assertIn("this list needs the right admin", shown)

    def test_a_client_name_adds_up_over_gateways_and_kinds_of_calls(self):
        self.start(nodes=3, access=[*OPEN, "* limit holds=1"])
        stream = Stream(self.bed, 1)
        self.addCleanup(stream.leave)
        for request_id, answer in (1, "acquired"), (2, "error"):
            stream.acquire(next(NAMES), request_id, lock_pb2.STRICT)
            stream.hear(answer)
        error_of(lambda: self.bed.lock(2).Acquire(session_id=stream.id, name="unary"))
        lease(self.bed.lock(3), client="stream")
        self.await_counts("stream", 4, client_holds=3)
        self.assertNotIn(stream.id, self.bed.log(2))

    def test_each_refusal_names_its_limit(self):
        redis = self.enterContext(Redis())
        self.start("prefix_holds = few/=1", "name_acquires = 1", f"redis = {redis.client_address}",
                   access=[*OPEN, "* limit sessions=1"])
        self.bed.fast_tier(1)
        stub, odd = self.bed.lock(1), '<b>"%s%n\\'
        session = stub.create_session(client=odd)
        error_of(lambda: stub.create_session(client=odd))
        for i, tier in enumerate(2 * [lock_pb2.STRICT, lock_pb2.FAST]):
            error_of(lambda: stub.Acquire(session_id=session, name=f"few/{i}", tier=tier))
        began = time.monotonic()
        refused = sum(lease(stub, "hot", client="poller") is not None for _ in range(50))
        self.await_counts(odd, 4, client_sessions=1, prefix_holds=2)
        self.await_counts("poller", 50, name_acquires=refused)
        self.assertIn(odd, self.top())
        self.assertLessEqual(self.bed.log(1).count("(name_acquires)"), 2 + (time.monotonic() - began) / 10)

    def test_refused_streams_without_a_name_count_as_one_client(self):
        self.start(access=[*OPEN, "* limit queries=1"])
        for _ in range(30):
            error_of(lambda: list(self.bed.lock(1).open_session(iter([lock_pb2.OpenSessionRequest(open={})]))))
        self.bed.nodes[1].process.await_log("RATE_LIMITED")
        self.assertEqual(set(re.findall(r'\(client_queries\) from \S+ (\w+ ".*")', self.bed.log(1))), {'client ""'})

    def test_invented_names_hide_no_flood_and_add_no_series(self):
        self.start(access=[*OPEN, "* limit acquires=1"])
        stub, began = self.bed.lock(1), time.monotonic()
        for batch in range(30):
            clients = [*(f"invented-{batch}-{i}".ljust(128, "x") for i in range(90)), *10 * ["flood"]]
            for call in [stub.future("Acquire", name="L", lease_ms=1000, client=client) for client in clients]:
                call.exception()
        wait_for(lambda: list(self.counts())[:1] == ["flood"], "the flood")
        self.assertLessEqual(len(self.counts()), 20)
        self.assertNotIn("invented", str(metrics(self.bed.http[1])))
        self.assertLessEqual(self.bed.log(1).count("(client_acquires)"), 10 * (2 + time.monotonic() - began))


class Settings(Case):
    def warnings(self, *options, code=0):
        return run(DAEMON, "--check-config", "--node-id=1", "--peer=1=127.0.0.1:3363", "--dir=/proc/none",
                   *options, code=code).stderr

    def test_an_identity_can_have_a_higher_rate_or_none(self):
        self.start(access=[*SECURED, "* limit acquires=1", "team-2 limit acquires=1000", "team-1 limit acquires=0"])
        for team, reasons in ("team-1", {None}), ("team-2", {None}), ("team-10", {None, "RATE_LIMITED"}):
            stub = self.stub(team)
            self.assertEqual({lease(stub, client="team-1") for _ in range(30)}, reasons, team)

    def test_a_lowered_rate_of_a_name_applies_at_once(self):
        self.start("name_acquires = 5000")
        lease(self.bed.lock(1), "hot")
        self.reload("name_acquires = 1")
        self.top()  # the gateway's thread has taken the settings
        self.assert_limited_to(1, lambda: lease(self.bed.lock(1), "hot"))

    def test_a_lowered_rate_of_a_client_applies_at_once(self):
        for who in "*", "ops":
            with self.subTest(who):
                self.start(access=[*SECURED, f"{who} limit acquires=5000"])
                lease(self.bed.lock(1), "hot")
                self.bed.apply(*SECURED, f"{who} limit acquires=1")
                self.assert_limited_to(1, lambda: lease(self.bed.lock(1), "hot"))

    def test_check_config_warns_of_settings_for_tests(self):
        self.assertEqual(self.warnings(), "")
        self.assertIn("bootstrap is only for tests", self.warnings("--bootstrap"))
        if " /dev/shm tmpfs " not in pathlib.Path("/proc/mounts").read_text():
            self.skipTest("/dev/shm is not on tmpfs")
        for directory in "/dev/shm", "/dev/shm/not/created/yet/":
            self.assertIn("tmpfs", self.warnings(f"--dir={directory}"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
