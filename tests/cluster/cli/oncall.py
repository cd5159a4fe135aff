"""What the tool tells an engineer on call. tests/browser/drill.py has more outages."""
import json
import pathlib
import random
import re
import ssl
import subprocess
import tempfile
import time
import unittest

import grpc

from rig import (ROOT, TOOL, Bed, Certs, Daemon, Redis, ask_http, environment, free_address, metrics, output,
                 shown_on_terminal, tool, wait_for)
from rig.access import secret_lines
from rig.calls import Stub
from rig.redis_deployments import tls_options

DAY_S = 86400


class Case(unittest.TestCase):
    def start(self, nodes, *options, **more):
        self.bed = self.enterContext(Bed(nodes, options=["--disk-reserve", "4MiB", *options], **more))
        self.stub = self.bed.lock(1)

    def add_cluster(self):
        """It is the coordinator, and grants the names with us/."""
        other, table = self.enterContext(Bed(1, options=["--disk-reserve", "4MiB"])), self.directory() / "table"
        table.write_text(f"version 0\ncoordinator us\ncluster eu {self.bed.endpoints()}\n"
                         f"cluster us {other.endpoints()}\nprefix * eu\nprefix us/ us\n")
        other.tool("placement", "apply", str(table))
        return other

    def directory(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))


class Verdicts(Case):
    def expect(self, code, summary):
        def is_shown():
            done = self.bed.tool("status", "--check", ids=[1], check=False)
            return (done.returncode, done.stdout.partition("\n")[0]) == (code, f"Cluster bed: {summary}")
        wait_for(is_shown, summary)

    def test_the_verdict_follows_the_voters(self):
        self.start(3)
        self.expect(0, "3 of 3 voters")
        self.bed.stop(3)
        self.expect(1, "2 of 3 voters: the next failure stops locks")
        self.bed.kill(2, 3)
        self.expect(2, "this endpoint cannot reach a leader: other nodes may still grant locks")
        self.assertEqual(self.bed.json("status")["verdict"]["problems"][0]["kind"], "NO_LEADER")
        top = self.bed.json("top", "--iterations", "1")
        self.assertEqual((top["verdict"]["level"], top["incomplete"][0]["list"]), ("critical", "all"))
        self.assertEqual(top["clients_missing"], "there is no leader")
        queries = [self.bed.start_tool(*args, stderr=subprocess.PIPE)
                   for args in (["describe", "a"], ["history", "a"], ["ls"], ["sessions"], ["waits"], ["holds"])]
        for query in queries:
            error = query.communicate()[1]
            self.assertIn("leader", error, query.args)
            self.assertNotIn("request_id", error)
            self.assertEqual(query.returncode, 69)
        self.bed.kill(1)
        for flags, code in ([], 69), (["--check"], 2), (["--check", "--local"], 64):
            self.assertEqual(self.bed.tool("status", "--timeout", "200ms", *flags, check=False).returncode, code)
        for flags, code in ([], 69), (["--check"], 2):
            done = self.bed.tool("status", "--json", "--timeout", "200ms", *flags, check=False)
            told = json.loads(done.stdout)
            self.assertEqual((done.returncode, set(told)), (code, {"error", "verdict"}))
            self.assertEqual(told["verdict"], {"level": "critical", "summary": "no node answers", "problems": []})

    def test_a_replaced_cluster_says_that_it_grants_nothing(self):
        self.start(1, http=True)
        other, successor = self.add_cluster(), self.enterContext(Bed(1, options=["--disk-reserve", "4MiB"]))

        def expect(code, kind, grants):
            def is_shown():
                done = self.bed.tool("status", "--check", "--json", check=False)
                problems = json.loads(done.stdout)["verdict"]["problems"]
                return ((done.returncode, [p["kind"] for p in problems[:1]]) == (code, [kind])
                        and metrics(self.bed.http[1])["fencelock_node_grants_locks"] == grants)
            wait_for(is_shown, kind)
        expect(0, "NO_RULES", 1)
        self.bed.kill(1)
        other.tool("placement", "replace", "eu", successor.endpoints(), "--old-ttl", "0")
        self.bed.start(1)
        self.bed.leader()
        expect(2, "REPLACED", 0)
        self.assertIn("1 of 1 voters, but no new locks are granted", self.bed.tool("status").stdout)
        self.bed.tool("placement", "sync", check=False)
        self.bed.kill(1)
        self.bed.start(1)
        self.bed.leader()
        expect(2, "NOT_PLACED", 0)

    def test_a_revocation_list_is_announced_before_it_expires(self):
        directory = self.directory()
        certs = Certs(str(directory))
        certs.make("first")
        (directory / "index").touch()
        (directory / "conf").write_text("[ca]\ndefault_ca = own\n[own]\ndatabase = index\ndefault_md = sha256\n")
        until = int(time.time()) + 3600
        begin, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(at)) for at in (until - 7 * 86400, until))
        command = "openssl ca -config conf -gencrl -cert ca.crt -keyfile ca.key".split()
        certs.trust(certs.read("ca.crt"), subprocess.check_output(
            [*command, "-crl_lastupdate", begin, "-crl_nextupdate", end], cwd=directory, text=True))
        self.start(1, http=True, certs=certs)
        self.assertIn('Warning: the revocation list in "ca" of node 1 expires within', self.bed.tool("status").stdout)
        context = ssl.create_default_context(cafile=directory / "ca.crt")
        context.load_cert_chain(directory / "tester.crt", directory / "tester.key")
        samples = ask_http(self.bed.http[1], "/metrics", tls=context).body.splitlines()
        self.assertIn(f'fencelock_revocation_list_expiry_timestamp_seconds{{of="ca"}} {until}', samples)
        self.assertIn('fencelock_revocation_list_expires_soon{of="ca"} 1', samples)
        self.assertIn('fencelock_certificate_expires_soon{of="node"} 0', samples)

    def test_each_file_shows_the_first_of_its_expiries(self):
        """The first one to expire is in the middle of its file, and each file has other dates."""
        directory, now = self.directory(), int(time.time())
        certs = Certs(str(directory), valid="300d")
        certs.make("redis", hosts=["127.0.0.1"])
        certs.make("node-1", hosts=["127.0.0.1"])
        (directory / "index").touch()
        (directory / "conf").write_text("[ca]\ndefault_ca = own\n[own]\ndatabase = index\ndefault_md = default\n")

        def openssl(command):
            return output("openssl", *command.split(), cwd=directory)

        def certificate(name, days):
            openssl(f"req -x509 -newkey ed25519 -nodes -keyout {name}.key -out {name}.crt -subj /CN={name} "
                    f"-days {days}")
            return certs.read(f"{name}.crt")

        def listing(name, days):
            end = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(now + days * DAY_S))
            return openssl(f"ca -config conf -gencrl -cert {name}.crt -keyfile {name}.key -crl_nextupdate {end}")

        chains, lists = {"node": 3, "redis": 4}, {"ca": 5, "client_ca": 6, "redis_ca": 7}
        cas = {of: days + 3 for of, days in lists.items()}
        last = certificate("last", 400)
        for of, days in chains.items():
            own = certs.read("redis.crt" if of == "redis" else "node-1.crt")
            (directory / f"{of}.pem").write_text(own + certificate("first", days) + last)
        for of, days in cas.items():
            trusted = certs.read("ca.crt") + certificate("first", days) + last
            revoked = listing("ca", 300) + listing("first", lists[of]) + listing("last", 400)
            (directory / f"{of}.pem").write_text(trusted + revoked)
        redis, peer = self.enterContext(Redis(**tls_options(certs))), free_address()
        node = self.enterContext(Daemon(
            "--node-id=1", "--dir=data", "--disk-reserve=4M", "--bootstrap", "--bootstrap-wait=0", f"--peer=1={peer}",
            f"--peer-listen={peer}", "--listen=127.0.0.1:0", "--http-listen=127.0.0.1:0", "--tls-cert=node.pem",
            "--tls-key=node-1.key", "--tls-ca=ca.pem", "--tls-client-ca=client_ca.pem", "--redis-ca=redis_ca.pem",
            "--redis-cert=redis.pem", "--redis-key=redis.key", f"--redis={redis.client_address}",
            cwd=directory)).await_ready()

        context = ssl.create_default_context(cafile=certs.ca)
        samples = metrics(node.http, tls=context)
        for kind, expected in ("certificate", chains | cas), ("revocation_list", lists):
            shown = {of: samples[f'fencelock_{kind}_expiry_timestamp_seconds{{of="{of}"}}'] for of in expected}
            self.assertEqual({of: (until - now) // DAY_S for of, until in shown.items()}, expected, kind)

        def expiries_in_status():
            status = tool("status", env=environment(ENDPOINTS=node.grpc, CA=certs.ca), code=None).stdout
            return re.findall(r'the (certificate|revocation list in) "(\w+)" of node 1 expires in (\d+) days', status)
        told = {(kind, of): int(days) for kind, of, days in wait_for(expiries_in_status, "the status")}
        for kind, expected in ("certificate", chains | cas), ("revocation list in", lists):
            for of, days in expected.items():
                self.assertIn(told.get((kind, of)), (days - 1, days), (kind, of))

    def test_the_unit_hides_nothing_that_the_daemon_needs(self):
        unit = pathlib.Path(ROOT, "packaging/systemd/fencelockd.service.in").read_text()
        self.assertNotRegex(unit, "(?m)^ProcSubset=pid")
        self.assertEqual(re.findall("(?m)^SystemCallFilter=(.*)", unit)[-1], "setrlimit setpriority ioprio_set")


class StuckJobs(Case):
    def hold(self, client, *names):
        session = self.stub.create_session(600000, client)
        for name in names:
            self.stub.Acquire(session_id=session, name=name)
        return session

    def queue(self, session, name, **terms):
        call = self.stub.future("Acquire", 600, session_id=session, name=name, wait_ms=500000, **terms)
        self.addCleanup(call.cancel)
        return call

    def check_note_of_fast_locks(self, is_due, commands=(["ls"], ["waits"], ["holds"], ["sessions"])):
        for command in commands:
            done = self.bed.tool(*command)
            self.assertEqual("omits fast locks" in done.stderr, is_due, command)
            self.assertNotIn("omits", done.stdout)
            self.assertEqual(self.bed.json(*command).get("omits_fast_locks", False), is_due, command)

    def test_history_marks_a_hold_that_lasted_through_an_outage(self):
        self.start(1)
        self.hold("early", "a")
        self.assertNotIn("may have been granted earlier", self.bed.tool("history", "a").stdout)
        self.bed.kill(1)
        self.bed.start(1)
        self.bed.leader()
        hold, = self.bed.json("history", "a")["holds"]
        self.assertTrue(hold["may_be_longer"])
        self.assertIn(f"Token {hold['token']} may have been granted earlier", self.bed.tool("history", "a").stdout)
        self.bed.tool("run", "b", "--", "true")
        self.assertNotIn("may_be_longer", self.bed.json("history", "b")["holds"][0])

    def test_a_time_that_omits_an_outage_says_at_least(self):
        def rows(*command):
            return [line for line in self.bed.tool(*command).stdout.splitlines() if "at least" in line]
        self.start(1)
        self.hold("early", "a")
        self.queue(self.hold("waiter"), "a")
        wait_for(lambda: self.bed.json("describe", "a")["waiters"], "the wait")
        counts = {("describe", "a"): 2, ("ls",): 1, ("holds",): 1, ("waits",): 2, ("top", "--iterations=1"): 1}
        self.assertEqual([row for command in counts for row in rows(*command)], [])
        self.bed.kill(1)
        self.bed.start(1)
        self.bed.leader()
        self.stub = self.bed.lock(1)
        wait_for(lambda: self.bed.tool("run", "b", "--", "true", check=False).returncode == 0, "the restart")
        self.hold("late", "b")
        self.assertEqual({command: len(rows(*command)) for command in counts}, counts)
        self.assertTrue(self.bed.json("describe", "a")["holders"][0]["may_be_longer"])
        self.assertNotIn("may_be_longer", self.bed.json("describe", "b")["holders"][0])

    def test_a_session_that_waits_behind_its_own_hold_is_marked(self):
        def marks():
            return {r["client"]: r["waits_for_itself"] for r in self.bed.json("waits")["requests"]
                    if r["state"] == "waits"}

        self.start(1)
        self.queue(self.hold("one", "a"), "a", mode="SHARED", wait_for_self=True)
        self.queue(self.hold("two"), "a")
        wait_for(lambda: marks() == {"one": True, "two": False}, "the two waiters")
        self.assertRegex(self.bed.tool("waits").stdout, "one +waits for itself")

    def test_a_waiter_that_others_can_let_in_does_not_wait_for_itself(self):
        def waiters():
            return [(r["name"], r["waits_for_itself"]) for r in self.bed.json("waits")["requests"]
                    if r["state"] == "waits"]

        self.start(1)
        one, two = self.hold("one", "a"), self.hold("two", "b")
        for session in one, two:
            self.stub.Acquire(session_id=session, name="pool", mode="COUNTED", limit=2)
        self.stub.Acquire(name="leased", lease_ms=600000)
        self.queue(one, "pool", mode="COUNTED", limit=2)  # it has the other permit
        self.queue(self.hold("three"), "a")  # so that the hold of "a" is listed
        self.queue(one, "b")  # its hold has another name
        self.queue(one, "b")  # its earlier request is no hold
        self.queue("", "leased", lease_ms=600000)  # neither lease has a session
        wait_for(lambda: len(waiters()) == 5, "the five waiters")
        self.assertCountEqual(waiters(), [(name, False) for name in ("a", "b", "b", "leased", "pool")])
        self.assertNotIn("itself", self.bed.tool("waits").stdout)

    def test_a_deadlock_is_ended_with_an_id_from_a_narrow_terminal(self):
        self.start(1)
        one, two = self.hold("one", "a"), self.hold("two", "b")
        survivor = self.queue(one, "b")
        self.queue(two, "a")
        deadlock, = wait_for(lambda: self.bed.json("waits")["deadlocks"], "the deadlock")
        self.assertEqual({step["session_id"]: step["waits_for"] for step in deadlock}, {one: "b", two: "a"})
        self.assertTrue(self.bed.json("top", "--iterations", "1")["has_deadlock"])
        self.assertEqual([(r["state"], r["name"]) for r in self.bed.json("holds", two)["requests"]],
                         [("holds", "b"), ("waits", "a")])
        self.assertEqual([self.bed.json("waits", "--max", n)["more"] for n in "12"], [True, False])
        self.assertIn("deadlocks may be missing", self.bed.tool("waits", "--max", "1").stderr)
        screen = shown_on_terminal([TOOL, "waits"], self.bed.environment(), columns=40)
        shown = re.search(r"two +a +(\S+)", screen)[1]
        self.bed.tool("end-session", shown, "--reason", "deadlock")
        self.assertTrue(survivor.result().granted)
        for gone in two, "nonsense", "":
            self.assertIn("session", self.bed.tool("holds", gone, check=False).stderr)
        self.assertIn("no session with this ID", self.bed.tool("holds", two, check=False).stderr)

    def test_top_shows_the_queues_of_all_clusters_and_names_a_missing_one(self):
        self.start(1)
        other = self.add_cluster()
        for bed, name, waiters in (self.bed, "a", 1), (other, "us/b", 2):
            self.stub = bed.lock(1)
            self.hold("holder", name)
            for _ in range(waiters):
                self.queue(self.hold("waiter"), name)
            wait_for(lambda: self.stub.Describe(name=name).waiter_count == waiters, "the queue")

        def contended():
            top = self.bed.json("top", "--iterations", "1")
            return ([(row["name"], row["waiters"]) for row in top["contended"]],
                    [gap["why"].partition(":")[0] for gap in top["incomplete"] if gap["list"] == "contended"])
        self.assertEqual(contended(), ([("us/b", 2), ("a", 1)], []))
        other.kill(1)
        self.assertEqual(contended(), ([("a", 1)], ["cluster us"]))

    def test_top_shows_a_deadlock_in_any_cluster_and_who_holds_for_how_long(self):
        self.start(1)
        for bed, prefix in (self.bed, ""), (self.add_cluster(), "us/"):
            self.assertFalse(self.bed.json("top", "--iterations", "1")["has_deadlock"])
            self.stub = bed.lock(1)
            one, two = self.hold("one", prefix + "a"), self.hold("two", prefix + "b")
            time.sleep(0.1)  # the holds are older than the waits
            survivor = self.queue(one, prefix + "b")
            self.queue(two, prefix + "a")
            wait_for(lambda: bed.json("waits")["deadlocks"], "the deadlock")
            top = self.bed.json("top", "--iterations", "1")
            self.assertTrue(top["has_deadlock"])
            self.assertEqual(len(top["contended"]), 2)
            for row in top["contended"]:
                holder, = self.stub.Describe(name=row["name"]).holders
                self.assertEqual((row["client"], row["token"]), (holder.client, holder.token))
                self.assertTrue(row["longest_wait_ms"] < row["held_for_ms"] <= holder.held_for_ms, row)
            bed.tool("end-session", two, "--reason", "deadlock")
            self.assertTrue(survivor.result().granted)

    def test_a_free_name_points_to_its_fast_lock(self):
        redis = self.enterContext(Redis())
        self.start(1, "--redis", redis.address)
        self.bed.tool("run", "a", "--tier", "fast", "--wait", "1m", "--", "true")

        def note():
            done = self.bed.tool("describe", "a")
            self.assertEqual(done.stdout, "free\n")
            return done.stderr
        wait_for(lambda: note() == "", "an answer of both tiers")
        self.assertTrue(self.stub.Acquire(session_id=self.hold("warmer"), name="a", tier="FAST").granted)
        wait_for(lambda: "is held: see it with --tier fast" in note(), "the fast lock")
        self.check_note_of_fast_locks(True)
        self.check_note_of_fast_locks(False, [["ls", "--tier", "fast"]])
        redis.kill()
        wait_for(lambda: "may be held" in note(), "the loss of Redis")
        self.check_note_of_fast_locks(True)

    def test_the_oldest_holds_and_the_search_cover_all_sessions(self):
        self.start(1)
        sessions, chance = [self.hold(f"worker-{i}") for i in range(12)], random.Random(1)
        names = [f"n/{n}" for n in chance.sample(range(1000), 60)]
        for name in names:
            self.stub.Acquire(session_id=chance.choice(sessions), name=name)
        for n in 1, 7, 59, 60:
            oldest = self.bed.json("holds", "--max", str(n))
            self.assertEqual(([r["name"] for r in oldest["requests"]], oldest["more"]), (names[:n], n < 60))
        self.assertIn("only the oldest 20", self.bed.tool("holds").stderr)
        self.check_note_of_fast_locks(False)
        for search, found in ("ker-1", [1, 10, 11]), (sessions[5][:12], [5]), ("nobody", []):
            self.assertCountEqual([s["session_id"] for s in self.bed.json("sessions", "--search", search)["sessions"]],
                                  [sessions[i] for i in found])

    def test_lists_show_only_what_the_rules_allow(self):
        self.start(1)
        unowned = self.hold("early", "team/a", "other/b")
        stubs = {who: Stub(self.bed.endpoints(), who) for who in ("team", "reader")}
        for stub in stubs.values():
            self.addCleanup(stub.close)
        self.bed.apply("team read team/", "reader read *", *secret_lines(*stubs))

        def search():
            try:
                return stubs["reader"].ListSessions(search="s_")
            except grpc.RpcError:
                return None
        found = wait_for(search, "the rules")
        self.assertEqual((list(found.sessions), found.only_own), ([], True))
        self.assertEqual([item.session_id for item in stubs["reader"].ListHolds().items], ["", ""])
        self.assertEqual([item.name for item in stubs["team"].ListHolds(session_id=unowned).items], ["team/a"])
        self.assertEqual([item.name for item in stubs["team"].ListHolds().items], ["team/a"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
