"""Outages of a real cluster, as the tool, the dashboard in Chromium and Grafana's queries on a Prometheus show them.

Prints how long each took to say the right thing. Run it with tests/browser/run."""
import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import time
import unittest

from rig import (PATIENCE, ROOT, TOOL, Bed, DiskBed, Prometheus, Redis, can_have_disks, check_daemons, free_address,
                 run, wait_for)

with open(os.path.join(ROOT, "packaging", "monitoring", "dashboard.json")) as grafana:
    PANELS = {panel["title"]: panel for panel in json.load(grafana)["panels"]}
SURVIVES, LAST = "locks survive the next failure", "the next failure stops locks"
NO_LEADER = "no leader: no locks are granted"


def eventually(check):
    """Returns when the assertions of `check` hold."""
    end = time.monotonic() + PATIENCE
    while True:
        check_daemons()
        try:
            check()
            return time.monotonic()
        except AssertionError:
            if time.monotonic() > end:
                raise
        time.sleep(0.25)


class Rig(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.viewer = cls.enterClassContext(subprocess.Popen(
            ["node", os.environ["FENCELOCK_VIEWER"]], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def start(self, bed):
        self.http = bed.http = {i: free_address() for i in bed.nodes}
        bed.options += ["--disk-reserve", "16MiB"]
        self.bed = self.enterContext(bed)

    def browse(self, **command):
        print(json.dumps(command), file=self.viewer.stdin, flush=True)
        return json.loads(self.viewer.stdout.readline())

    def open(self, node, page="overview"):
        self.browse(open=f"http://{self.http[node]}/#{page}")

    def check_page(self, **patterns):
        for look in self.browse():
            self.assertEqual((look["errors"], look["fits"]), ([], True))
            for part, pattern in patterns.items():
                self.assertRegex(look[part], re.compile(pattern, re.IGNORECASE | re.DOTALL))

    def sees(self, name, **patterns):
        eventually(lambda: self.check_page(**patterns))
        self.browse(shoot=name)

    def hold(self, client, name, **more):
        stub = self.bed.lock(1)
        session = stub.create_session(600000, client)
        return session, stub.Acquire(session_id=session, name=name, **more)


class Outages(Rig):
    def start(self, bed):
        super().start(bed)
        self.prometheus = self.enterContext(Prometheus(bed.dir, list(self.http.values())))
        self.hold("settler", "invoice/1")
        self.open(1)
        self.expect_health()

    def panel(self, title):
        query = PANELS[title]["targets"][0]["expr"].replace("$job", "fencelock").replace("$namespace", ".*")
        return (self.prometheus.get("query", query=query) or {"result": []})["result"]

    def check_grafana(self, verdict, problem):
        texts = PANELS["Verdict"]["fieldConfig"]["defaults"]["mappings"][0]["options"]
        self.assertEqual([texts[series["value"][1]]["text"] for series in self.panel("Verdict")], [verdict])
        self.assertEqual([series["metric"]["problem"] for series in self.panel("Needs an operator")], [problem])
        self.assertEqual(self.panel("Locks, waiters and sessions") == [], verdict in (NO_LEADER, "no node answers"))

    def check_tool(self, code, summary, problem):
        done = self.bed.tool("status", "--check", check=False)
        self.assertIn(summary, done.stdout.partition("\n")[0])
        self.assertIn(problem, done.stdout)
        self.assertEqual(done.returncode, code, done.stdout)

    def expect(self, name, code, summary, problem, grafana, **page):
        page = {"color": ("good", "warn", "bad")[code], "head": summary, "notices": f".*{problem}", **page}
        checks = {"tool": lambda: self.check_tool(code, summary, problem), "dashboard": lambda: self.check_page(**page),
                  "Grafana": lambda: self.check_grafana(*grafana)}
        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(len(checks)) as pool:
            ends = zip(checks, pool.map(eventually, checks.values()))
            print(f"{name}:", ", ".join(f"{view} {end - began:.1f} s" for view, end in ends), flush=True)
        self.browse(shoot=name)

    def expect_health(self):
        self.expect("healthy", 0, "3 of 3 voters", "no access rules", (SURVIVES, "nothing"), age="^$")

    def test_nodes_die_one_after_the_other(self):
        self.start(Bed(3))
        leader = self.bed.leader()
        first, second = set(self.bed.nodes) - {leader}
        self.open(leader)
        self.sees("start", head=f"cluster bed, node {leader}")
        self.bed.kill(first)
        self.expect("follower-dead", 1, f"2 of 3 voters: {LAST}", f"node {first} ", (LAST, "a node is down"))
        self.open(leader, "names")
        self.sees("names", main="settler")
        self.bed.kill(second)
        self.expect("majority-dead", 2, "this endpoint cannot reach a leader", "sees 1 of 3 voters",
                    (NO_LEADER, "a node is down"), age="s old: .*leader")
        self.open(leader)
        self.sees("majority-dead-overview", main=r"Grants per second\s+unknown\s+Held\s+unknown")
        self.bed.kill(leader)
        self.expect("all-dead", 2, "no node answers", "", ("no node answers", "a node is down"),
                    head="no answer", age="s old")

    def test_the_leader_freezes(self):
        self.start(Bed(3))
        leader = self.bed.leader()
        self.open(leader, "names")
        self.sees("names", main="settler", color="good")
        self.bed.stop(leader)
        frozen = 1, f"2 of 3 voters: {LAST}", f"node {leader} ", (LAST, "a node is down")
        self.expect("leader-frozen", *frozen, color="bad", head="no answer", notices="another node", age="s old")
        self.bed.cont(leader)
        self.expect_health()

    def fill(self, node):
        """A node notices a full disk at its next write."""
        self.bed.fill(node)
        self.bed.tool("run", "write", "--", "true", check=False)

    def test_disks_fill(self):
        self.assertTrue(can_have_disks())
        self.start(DiskBed(3))
        self.fill(3)
        self.expect("disk-full", 1, f"2 of 3 voters: {LAST}", "the disk of node 3 is full", (LAST, "a disk is full"))
        self.fill(2)
        refusal = "no new locks are granted"
        self.expect("disks-full", 2, refusal, "the disk of node 2 is full", (refusal, "a disk is full"))
        self.bed.free(2)
        self.bed.free(3)
        self.expect_health()

    def test_a_disk_hangs(self):
        self.assertTrue(can_have_disks())
        self.start(DiskBed(3))
        self.bed.disks[3].ask("hang")
        try:
            self.bed.tool("run", "write", "--", "true", check=False)
            self.expect("disk-hangs", 1, f"2 of 3 voters: {LAST}", "the disk of node 3 hangs", (LAST, "a disk hangs"))
        finally:
            self.bed.disks[3].ask("go")
        self.expect_health()

    def test_redis_is_gone(self):
        redis = self.enterContext(Redis())
        self.start(Bed(3, options=["--redis", redis.address]))
        self.hold("warmer", "cache/1", tier="FAST", wait_ms=PATIENCE * 1000, timeout=PATIENCE)
        self.open(1, "names?tier=FAST")
        self.browse(click="cache/1")
        self.sees("fast", main="fast lock, without a history.*warmer")
        self.open(1, "names?name=cache/1")
        self.sees("other-tier", main="Not held.*The fast lock of this name is held")
        self.open(1)
        self.sees("redis", main=f"{redis.address}\\s.*ready.*do not count locks that clients take")
        self.open(1, "names?tier=FAST")
        self.sees("fast-names", main="cache/1")
        redis.kill()
        self.expect("redis-gone", 1, "3 of 3 voters", f"cannot reach Redis server {redis.address}",
                    (SURVIVES, "Redis is down"), age="s old")

    def next_table(self):
        table = self.bed.lock(1).GetPlacement().table
        return re.sub(r"(?m)^version (\d+)$", lambda line: f"version {int(line[1]) + 1}", table)

    def test_a_move_stays_open(self):
        self.start(Bed(3))
        other = self.enterContext(Bed(1))
        with open(os.path.join(other.dir, "table"), "w") as table:
            table.write(f"version 0\ncoordinator eu\ncluster eu {self.bed.endpoints()}\n"
                        f"cluster us {other.endpoints()}\nprefix * eu\nprefix us/ us\n")
        self.bed.tool("placement", "apply", table.name)
        moving = self.next_table() + "next prefix * eu\n"
        for bed in self.bed, other:
            bed.lock(1).SetPlacement(table=moving)
        self.open(1, "sessions")
        self.expect("move-open", 1, "3 of 3 voters", "fencelock placement sync",
                    (SURVIVES, "a move between clusters is unfinished"),
                    main="these other clusters: us")
        for command in "sessions", "waits", "holds":
            self.assertIn("does not include cluster us", self.bed.tool(command).stderr)
            self.assertEqual(json.loads(self.bed.tool(command, "--json").stdout)["other_homes"], ["us"])
        self.bed.tool("placement", "sync")
        self.bed.lock(1).SetPlacement(table=self.next_table() + "next prefix * us\n")
        self.open(1, "names")
        self.sees("names-moving", main="settler.*these other clusters: us")
        self.bed.tool("placement", "sync")
        self.expect_health()

    def test_the_table_drops_the_cluster(self):
        self.start(Bed(3))
        other = self.enterContext(Bed(1))
        for session in self.bed.lock(1).ListSessions().sessions:
            self.bed.tool("end-session", session.session_id, "--reason", "drill")
        table = pathlib.Path(other.dir, "table")
        table.write_text(f"version 0\ncoordinator us\ncluster eu {self.bed.endpoints()}\n"
                         f"cluster us {other.endpoints()}\nprefix * us\n")
        other.tool("placement", "apply", str(table))
        table.write_text(re.sub("(?m)^cluster +eu .*", "", other.tool("placement", "show").stdout))
        other.tool("placement", "apply", str(table))
        self.bed.tool("placement", "sync", check=False)
        refusal = "no new locks are granted"
        self.expect("not-placed", 2, refusal, "not in the placement table", (refusal, "locks are refused"))


class RecentPast(Rig):
    def node_row(self, node, role, uptime):
        label = r"(?:\s+[A-Z][a-z ]+)?\s+"  # on a phone, before each cell
        return label.join([f"{node}", role, re.escape(self.bed.peer(node)), f"<i>zone-{node}", uptime]) + r"\s"

    def test_the_overview_shows_a_crash_and_the_uptimes(self):
        bed = Bed(3)
        bed.own_options = {i: ["--zone", f"<i>zone-{i}"] for i in bed.nodes}
        self.start(bed)
        session, _ = self.hold("settler", "invoice/1")
        self.bed.lock(1).EndSession(session_id=session, by="ada", reason="drained")
        self.open(1)
        self.sees("recent-losses", main=r"Lost in 24 hours\s+(≥ )?1\s")
        up = r"(follower|leader)", r"[\d.]+ (m?s|min)"
        for node in bed.nodes:
            self.sees("nodes", main=self.node_row(node, *up))
        self.bed.kill(2)
        self.sees("node-down", main=self.node_row(2, "unreachable", "–"))
        self.bed.start(2)
        self.sees("node-back", main=self.node_row(2, *up), head="3 of 3 voters")
        uptimes = {node["node_id"]: node["uptime_ms"] for node in self.bed.json("status")["nodes"]}
        self.assertEqual(sorted(uptimes, key=uptimes.get), [2, 3, 1])


class Restarts(Rig):
    def restart(self, *nodes):
        for node in nodes:
            self.bed.kill(node)
        for node in nodes:
            self.bed.start(node)

    def test_a_replayed_log_is_not_shown_as_traffic(self):
        self.start(Bed(3))
        follower = min(set(self.bed.nodes) - {self.bed.leader()})
        self.open(follower)
        self.sees("quiet", main="No acquires in the last")
        for _ in range(20):
            self.hold("settler", "before/1")
        self.sees("busy", main="Busiest names.*before/1.*Most contended names.*before/1")
        self.restart(follower)
        self.sees("replayed", main=r"No acquires in the last \d+ s.*No contention in the last")
        self.hold("settler", "after/1")
        self.sees("busy-again", main="Busiest names.*after/1")
        self.check_page(main="^(?!.*before/1)")

    def test_durations_that_span_an_outage_say_at_least(self):
        self.start(Bed(1))
        self.hold("elder", "before/1")
        self.open(1, "names")
        self.sees("exact", main="^(?!.*at least).*before/1")
        self.restart(1)
        self.bed.leader()
        self.hold("newcomer", "after/1")
        self.open(1, "names?name=after/1")
        self.sees("new-hold", main="^after/1(?:(?!at least).)*before/1.*at least")
        for page, pattern in {"names?name=before/1": "^before/1.*at least.*History.*at least.*Names.*at least",
                              "oldest": "before/1.*at least.*after/1(?!.*at least)",
                              "sessions?search=elder": "elder.*at least.*Locks of this session.*at least",
                              "sessions?search=newcomer": "^(?!.*at least).*after/1"}.items():
            self.open(1, page)
            self.sees("at-least", main=pattern)

    def test_a_wait_that_spans_an_outage_says_at_least(self):
        self.start(Bed(1))
        self.hold("elder", "report")
        stub = self.bed.lock(1)
        session = stub.create_session(600000, "patient")
        wait = stub.future("Acquire", 600, session_id=session, name="report", request_id=1, wait_ms=500000)
        self.addCleanup(wait.cancel)
        self.open(1, "waits")
        self.sees("wait", main="^(?!.*at least).*patient")
        self.restart(1)
        for page, pattern in {"waits": "patient.*at least", "overview": "Names with waiters.*report.*at least.*Nodes",
                              "names?name=report": "patient.*at least.*History"}.items():
            self.open(1, page)
            self.sees(f"wait-{page[:5]}", main=pattern)

    def test_a_gateway_that_lacks_the_access_document_signs_nobody_out(self):
        self.start(Bed(3))
        self.bed.credential = run(TOOL, "init", "--admin", "ops", *self.bed.cluster_options()).stdout.strip()
        address = free_address()
        with self.bed.gateway("--http-listen", address, "--rules=cluster"):
            self.browse(open=f"http://{address}/#sessions", credential=self.bed.credential)
            self.sees("signed-in", head="ops.*Sign out", main="No open sessions")
            for node in self.bed.nodes:
                self.bed.kill(node)
        with self.bed.gateway("--http-listen", address, "--rules=cluster"):
            self.sees("no-document", head="no status.*Sign out",
                      notices="does not know the current access rules.*Start any nodes that are down")
            for node in self.bed.nodes:
                self.bed.start(node)
            self.sees("document-back", head="3 of 3 voters.*ops.*Sign out", age="^$")


class StuckJobs(Rig):
    def setUp(self):
        self.start(Bed(1))
        self.stub = self.bed.lock(1)

    def queue(self, client, **request):
        session = self.stub.create_session(600000, client)
        self.addCleanup(self.stub.future("Acquire", 600, session_id=session, wait_ms=500000, **request).cancel)
        wait_for(lambda: self.stub.ListWaits().names, "the wait")

    def test_two_clicks_lead_to_the_culprit(self):
        _, grant = self.hold("earlier", "backup/orders")
        self.stub.ForceRelease(name="backup/orders", token=grant.token, by="ops", reason="<b>host is gone</b>")
        session, _ = self.hold("culprit", "backup/orders")
        self.stub.Acquire(session_id=session, name="backup/users")
        self.queue("my-job", name="backup/orders")
        self.open(1)
        self.browse(click="Waits")
        self.browse(click="culprit")
        self.sees("session", main=f"{session}.*backup/orders.*backup/users")
        self.browse(click="backup/orders")
        self.sees("lock", main="culprit.*my-job.*History.*earlier.*force-released by ops: <b>host is gone</b>")
        self.browse(click="Oldest")
        self.sees("oldest", main="Oldest holds.*backup/orders.*backup/users")
        self.open(1, "sessions?search=my-")
        self.sees("search", main="^(?!.*culprit).*my-job.*backup/orders.*waits")

    def test_each_kind_of_lock_shows_its_owner(self):
        wait_for(lambda: "leases" in self.stub.GetFeatures().features, "the features")
        self.stub.Acquire(name="deploy", lease_ms=29 * 86400000, client="release", value="<i>freeze</i>")
        self.hold("trainer", "gpu", mode="COUNTED", limit=4)
        session, grant = self.hold("cron", "gpu", mode="COUNTED", limit=4, min_hold_ms=600000)
        self.stub.Release(session_id=session, name="gpu", token=grant.token)
        self.stub.Acquire(session_id=self.stub.create_session(5000, "crashed", lock_delay_ms=600000), name="printer")
        self.queue("transfer", locks=[{"name": "account"}, {"name": "deploy"}])
        self.open(1, "names?name=gpu")
        self.sees("slots", main=r"trainer\s+127\.0\.0\.1:\d+\s+0\s.*cron\s+minimum hold\s+1\s"
                                r".*transfer \(reserved.*crashed \(lock delay")
        self.browse(click="account")
        self.sees("reserved", main=r"transfer\s+reserved for a set\s+deploy")
        self.browse(click="deploy")
        self.sees("lease", main="<i>freeze</i>.*no heartbeats.*History.*<i>freeze</i>")
        self.browse(click="release")
        self.sees("lease-session", main="a lease, 28 d.*deploy")
        self.assertRegex(self.bed.tool("sessions").stdout, r"release +29 d .*\(lease, 28 d")

    def test_a_queue_without_a_holder_shows_what_it_waits_for(self):
        wait_for(lambda: "leases" in self.stub.GetFeatures().features, "the features")
        session, grant = self.hold("cron", "report", min_hold_ms=600000)
        self.stub.Release(session_id=session, name="report", token=grant.token)
        self.stub.Acquire(session_id=self.stub.create_session(5000, "crashed", lock_delay_ms=600000), name="printer")
        self.queue("next", name="report")
        self.queue("next", name="printer")
        for page in "overview", "waits":
            self.open(1, page)
            self.sees(f"minimum-hold-{page}", main=r"report\s+cron \(minimum hold\), [^\n]+ left")
            self.sees(f"lock-delay-{page}", main=r"printer\s+crashed \(lock delay\), [^\n]+ left")


if __name__ == "__main__":
    unittest.main(verbosity=2)
