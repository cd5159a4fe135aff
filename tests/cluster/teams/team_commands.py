"""`fencelock team`, `access` and `init --admin` on a healthy cluster."""
import contextlib
import json
import pathlib
import re
import subprocess
import threading
import time
import unittest

from cluster.teams.team_bed import Secured, hash_of
from rig import PATIENCE, TOOL, Bed, Process, Proxy, at_once, environment, run, wait_for
from rig.access import secret_line
from rig.calls import error_of

UNKNOWN = "CREDENTIAL_UNKNOWN"


class FirstAdministrator(Secured):
    def test_nobody_is_admitted_before_the_document_and_init_makes_only_one(self):
        self.prepare("--rules=cluster")
        for node in self.bed.nodes:
            self.bed.start(node)
        self.through_peers("init")
        self.secrets["guess"] = "fencelock_1"
        wait_for(lambda: "--admin NAME" in self.tool("ls", "--timeout=1s", who="guess", code=69).stderr, "the cause")
        self.assertEqual(self.http(1, "/healthz", who="guess").status, 200)
        done = self.through_peers("init", "--admin", "ops")
        self.assertRegex(done.stdout, r"^fencelock_[0-9a-f]{64}\n$")
        self.secrets["ops"] = done.stdout.strip()
        self.await_everywhere("ops")
        before = self.document()
        self.assertEqual(before, f"serial 1\nops all *\nops sha256:{hash_of(self.secrets['ops'])}\n")
        again = self.through_peers("init", "--admin", "other", code=70)
        self.assertEqual(again.stdout, "")
        self.assertIn("team rotate", again.stderr)
        self.through_peers("init", "--admin", "other", "--no-secret")
        self.assertEqual(self.document(), before)
        self.await_problem(None)

    def test_only_a_node_certificate_is_the_way_back(self):
        self.start()
        lost = hash_of(self.secrets["ops"])[:8]
        client = [*self.bed.cluster_options(), "--tls-ca", self.certs.ca, "--timeout=2s",
                  "--tls-cert", self.certs.path("tester", ".crt"), "--tls-key", self.certs.path("tester", ".key"),
                  *(word for node in self.bed.nodes for word in ("--peer-name", f"{node}=node-{node}"))]
        self.assertEqual(run(TOOL, "team", "rotate", "ops", *client, env=environment(), code=69).stdout, "")
        self.secrets["lost"] = self.secrets["ops"]
        self.secrets["ops"] = self.through_peers("team", "rotate", "ops").stdout.strip()
        self.through_peers("team", "remove", "ops", "--secret", lost)
        self.await_everywhere("lost", UNKNOWN)
        self.await_everywhere("ops")
        self.assertIn("the peer port", self.bed.log(2))
        self.assertIn("ops", self.through_peers("team", "ls").stdout)


class Teams(Secured):
    def setUp(self):
        self.start()

    def test_one_command_adds_a_team_and_one_removes_it(self):
        self.add("payments", "holds=2", "--days", "90")
        self.tool("run", "payments/1", "--", "true", who="payments")
        self.tool("run", "other/1", "--", "true", who="payments", code=77)
        self.tool("acquire", "payments/2", "--lease=1h", "--hold-session=lease", who="payments")
        self.assertRegex(self.document(), r"payments acquire,read,watch payments/\npayments sha256:\w{64} expires=\S+\n"
                                          r"payments limit holds=2\n")
        for node in self.bed.nodes:
            self.assertRegex(self.bed.log(node), r"AccessChange.*ops.*payments limit holds=2")
            self.assertNotIn(hash_of(self.secrets["payments"]), self.bed.log(node))
        self.apply(self.next_document("pay* read *"))
        done = self.tool("team", "remove", "payments")
        self.assertIn("still has 1 lease.", done.stderr)
        self.assertIn("a pattern in the rules still matches", done.stderr)
        self.await_everywhere("payments", UNKNOWN)
        self.assertTrue(self.json("describe", "payments/2")["held"])
        self.assertNotIn("payments", self.document())

    def test_mistakes_change_nothing(self):
        self.add("payments")
        self.add("backups", "--rights=admin", "--prefix=*")
        self.add("nested", "--prefix=shop/cart/")
        before, own = self.document(), hash_of(self.secrets["ops"])[:8]
        for command, code, cause in (
                ("add payments", 70, "exists already"), ("add *", 64, "pattern"), ("add anonymous", 64, "pattern"),
                ("add shop", 70, "overlaps shop/cart/"), ("add payments/eu", 70, "overlaps payments/"),
                ("add holds=5", 64, "NAME"), ("add a hold=5", 64, "unknown limit"), ("add a holds=5k", 64, "digits"),
                ("add a holds=1 holds=2", 64, "twice"), ("add a --rights=write", 64, "no right"),
                ("add a --rights=read,admin", 64, "prefix must be *"), ("add a --prefix=", 64, "empty"),
                (f"add {self.secrets['payments']}", 64, "not a secret"), ("limit payment holds=1", 70, "no team"),
                ("rotate payment", 70, "no team"), ("remove payment", 70, "no team"),
                ("remove payments --secret 00000000", 70, "no secret"), ("remove payments --secret=", 64, "ID"),
                ("remove ops", 64, "lock you out"), (f"remove ops --secret {own}", 64, "lock you out"),
                ("ls payment", 70, "no team")):
            with self.subTest(command):
                done = self.tool("team", *command.split(), code=code)
                self.assertEqual(done.stdout, "")
                self.assertIn(cause, done.stderr)
        for who in "payments", "backups":
            self.assertEqual(self.tool("team", "add", "mine", "--admin", who=who, code=77).stdout, "")
        self.tool("access", "show", who="payments", code=77)
        self.assertEqual(self.tool("access", "show", who="backups").stdout, before)
        self.add("shop", "--prefix=shop/")  # the nearest correct command

    def test_a_rule_for_everybody_does_not_make_a_new_team_an_administrator_silently(self):
        def notices():
            return [problem["text"] for problem in self.json("status")["verdict"]["problems"]
                    if "* all *" in problem["text"]]
        self.assertEqual(notices(), [])
        self.apply(self.next_document("* all *", "anonymous all *"))
        self.assertIn("not yet in force", self.tool("team", "add", "early").stderr)
        self.assertEqual(len(notices()), 1)
        self.apply(self.next_document().replace("anonymous all *", ""))
        refused = self.tool("team", "add", "billing", code=70)
        self.assertEqual((refused.stdout, "* all *" in refused.stderr, len(notices())), ("", True, 1))
        self.assertNotIn("in force, because", self.tool("team", "add", "second", "--admin").stderr)
        self.apply(self.next_document().replace("\n* all *", "\n* read *"))
        self.assertNotIn("in force, because", self.tool("team", "add", "billing").stderr)
        self.assertEqual(notices(), [])

    def test_a_refusal_advises_no_more_than_the_team_needs(self):
        self.add("payments")
        self.add("writer", "--rights=acquire", "--prefix=writer/")
        session = self.stub("payments").create_session()
        for who, command, advice in (
                ("payments", f"end-session {session} --reason stuck", 'right "force" on their prefix'),
                ("payments", "team rotate payments", "ask one"),
                ("payments", "team limit payments holds=5", "ask one"),
                ("payments", "force-release payments/1 --token 1 --reason x", "payments force payments/"),
                ("writer", "ls", "writer read PREFIX/")):
            with self.subTest(command):
                said = self.tool(*command.split(), who=who, code=77).stderr
                self.assertIn(advice, said)
                self.assertNotRegex(said, r"(admin|all|read) \*")
        self.assertIn("payments admin *", self.tool("backup", "saved", who="payments", code=77).stderr)

    def test_writers_at_the_same_time_all_succeed(self):
        names = [f"team{i}" for i in range(8)]
        at_once(self.add, names)
        self.assertEqual(self.serial(), 1 + len(names))

    def test_a_rotation_costs_no_lock_and_shows_where_a_secret_was_used(self):
        self.add("payments")
        old, file = hash_of(self.secrets["payments"])[:8], self.dir / "secret"
        file.write_text(self.secrets["payments"])
        variables = self.variables() | {"FENCELOCK_CREDENTIAL_FILE": str(file)}
        del variables["FENCELOCK_CREDENTIAL"]
        job = self.enterContext(Process(TOOL, "run", "payments/1", "--ttl=4s", "--", "cat", env=variables,
                                        stdin=subprocess.PIPE))
        wait_for(lambda: self.json("describe", "payments/1")["held"], "the job")
        (holder,) = self.json("describe", "payments/1")["holders"]
        self.assertEqual(holder["identity"], "payments")
        self.assertRegex(holder["address"], "^127.0.0.1")
        self.assertEqual(self.json("describe", "payments/1", who="payments")["holders"][0]["address"],
                         holder["address"])
        self.assertEqual([row["address"] for row in self.json("sessions")["sessions"]], [holder["address"]])
        new = self.json("team", "rotate", "payments")

        def uses():
            (team,) = self.json("team", "ls", "payments")["teams"]
            return {secret["id"]: secret["address"][:9] for secret in team["secrets"] if secret["was_used"]}
        wait_for(lambda: uses() == {old: "127.0.0.1"}, "the use of the old secret")
        file.write_text(new["credential"])
        self.tool("team", "remove", "payments", "--secret", old)
        self.await_everywhere("payments", UNKNOWN)
        wait_for(lambda: uses() == {new["secret_id"]: "127.0.0.1"}, "the use of the new secret")
        job.stdin.close()
        self.assertEqual(job.wait(PATIENCE), 0)

    def test_a_lock_that_ends_with_its_secret_has_that_cause(self):
        causes = {"rotated": "credential", "removed": "credential", "crashed": "silent", "expired": "credential",
                  "in-grace": "silent"}
        for team in causes:
            self.add(team)
        self.tool("team", "rotate", "rotated")
        for team in causes:
            stub = self.stub(team)
            session = stub.create_session(ttl_ms=20000)
            stub.Acquire(session_id=session, name=f"{team}/1")
        self.tool("team", "remove", "rotated", "--secret", hash_of(self.secrets["rotated"])[:8])
        self.tool("team", "remove", "removed")
        document = self.next_document()
        for team, ago_s in ("expired", 3660), ("in-grace", 60):  # a secret keeps its sessions for one more hour
            expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - ago_s))
            document = re.sub(f"({hash_of(self.secrets[team])}).*", rf"\1 expires={expiry}", document)
        self.apply(document)
        wait_for(lambda: not any(self.json("describe", f"{team}/1")["held"] for team in causes), "the expiries")
        self.bed.converged()
        self.assertEqual({loss["identity"]: loss["cause"] for loss in self.json("history", "--lost")["losses"]}, causes)

    def test_a_waiter_whose_secret_was_removed_gets_no_lease(self):
        self.add("payments")
        stub, holder = self.stub("payments"), self.stub("ops")
        session = holder.create_session()
        token = holder.Acquire(session_id=session, name="payments/1").token
        waiter = stub.future("Acquire", PATIENCE, name="payments/1", lease_ms=3600000, wait_ms=600000)
        wait_for(lambda: holder.Describe(name="payments/1").waiter_count == 1, "the waiter")
        self.tool("team", "remove", "payments", "--secret", hash_of(self.secrets["payments"])[:8])
        self.await_everywhere("payments", UNKNOWN)
        holder.Release(session_id=session, name="payments/1", token=token)
        self.assertEqual(error_of(waiter.result)[1], UNKNOWN)
        wait_for(lambda: not holder.Describe(name="payments/1").held, "the end of the lease")

    def test_limits_refuse_only_what_is_new_and_are_visible(self):
        self.add("payments"), self.add("other")
        stub = self.stub("payments")
        session = stub.create_session()
        for i in range(3):
            stub.Acquire(session_id=session, name=f"payments/{i}")
        self.tool("team", "limit", "*", "holds=2", "sessions=1", "watches=1")
        self.tool("team", "limit", "other", "holds=0")
        watch = stub.watch(name="payments/1")
        next(watch)
        for limit, call in (("holds", lambda: stub.Acquire(session_id=session, name="payments/3")),
                            ("sessions", stub.create_session),
                            ("watches", lambda: next(stub.watch(name="payments/2")))):
            with self.assertRaisesRegex(Exception, f"RESOURCE_EXHAUSTED(?s:.*){limit}"):
                call()
        self.assertRegex(self.tool("team", "ls").stdout, r"\nother +0/1 +0 +0 +0/1 .*\npayments +1/1 +3/2 +0 +1/1 ")
        own = self.json("team", "ls", who="other")
        self.assertEqual(([team["identity"] for team in own["teams"]], own["only_own"]), (["other"], True))
        leader = self.bed.leader()
        wait_for(lambda: 'fencelock_team_used{identity="payments",limit="watches"} 1\n' in
                 self.http(leader, "/metrics").body, "the metrics")
        self.assertIn('fencelock_team_limit{identity="payments",limit="holds"} 2\n', self.http(leader, "/metrics").body)
        seen_by_other = self.http(leader, "/metrics", who="other").body
        self.assertEqual(set(re.findall(r'identity="(\w+)"', seen_by_other)), {"other"})
        self.tool("team", "limit", "*", "holds=default")
        stub.Acquire(session_id=session, name="payments/3")

    def test_a_rate_applies_to_one_team(self):
        self.add("other")
        self.add("payments", "acquires=1")
        reasons = {}
        for who in "payments", "other":
            stub = self.stub(who)
            session = stub.create_session()
            reasons[who] = {error_of(lambda: stub.Acquire(session_id=session, name=f"{who}/{i}"))[1] for i in range(40)}
        self.assertEqual(reasons, {"payments": {None, "RATE_LIMITED"}, "other": {None}})

    def test_the_rates_of_a_team_that_only_a_pattern_matches_are_measured(self):
        self.apply(self.next_document("test* acquire,read tests/"))
        self.tool("team", "limit", "*", "acquires=1000", "queries=1000")
        variables = environment(ENDPOINTS=self.bed.endpoints()) | self.certs.environment("tester")

        def rates():
            run(TOOL, "run", "tests/1", "--", "true", env=variables)
            (team,) = json.loads(run(TOOL, "team", "ls", "--json", env=variables).stdout)["teams"]
            return team["uses"]["acquires"]["used"], team["uses"]["queries"]["used"]
        wait_for(lambda: all(rates()), "both rates")

    def test_a_change_interrupts_only_the_watches_whose_rights_it_ends(self):
        self.add("quiet"), self.add("leaving"), self.add("busy")
        quiet, leaving = (self.stub(who).watch(name=f"{who}/1") for who in ("quiet", "leaving"))
        next(quiet), next(leaving)
        for _ in range(3):
            self.tool("run", "busy/1", "--", "true", who="busy")
        self.apply(self.next_document().replace("leaving acquire,read,watch", "leaving acquire"))
        self.assertEqual(error_of(lambda: next(leaving))[0].name, "PERMISSION_DENIED")
        self.tool("run", "quiet/1", "--", "true", who="quiet")
        self.assertIn("quiet/1", str(next(quiet)))


class LostAnswer(unittest.TestCase):
    """Without TLS, so that the proxy can see the change. It drops all answers from then on."""

    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=1))
        self.bed.apply("ops all *", secret_line("ops"))

    def team(self, *arguments, code=69):
        is_cut = threading.Event()

        def hold_back(data, is_answer):
            if not is_answer and b"billing acquire" in data:
                is_cut.set()
            elif is_cut.is_set():
                has_ended.wait()
        has_ended = threading.Event()
        with Proxy(self.bed.endpoints()) as proxy, contextlib.ExitStack() as stack:
            stack.callback(has_ended.set)
            proxy.hold_back = hold_back
            return run(TOOL, "team", *arguments, "--timeout=5s", code=code, cwd=self.bed.dir,
                       env=environment(ENDPOINTS=proxy.endpoint, CREDENTIAL="ops"))

    def assert_works(self, secret):
        self.bed.tool("run", "billing/1", "--", "true",
                      env=environment(ENDPOINTS=self.bed.endpoints(), CREDENTIAL=secret))

    def test_the_secret_is_printed(self):
        done = self.team("add", "billing")
        self.assertIn(f"shows the ID {hash_of(done.stdout.strip())[:8]}", done.stderr)
        self.assert_works(done.stdout.strip())
        result = json.loads(self.team("rotate", "billing", "--json").stdout)
        self.assertIn("error", result)
        self.assert_works(result["credential"])

    def test_the_folder_is_kept_unless_the_change_was_refused(self):
        self.assertIn("may have taken effect", self.team("add", "billing", "--folder=kept").stderr)
        self.assert_works(pathlib.Path(self.bed.dir, "kept/secret").read_text().strip())
        self.team("add", "billing", "--folder=refused", code=70)
        self.assertFalse(pathlib.Path(self.bed.dir, "refused").exists())


class Documents(Secured):
    def setUp(self):
        self.start()

    def test_bad_documents_are_refused_with_their_cause(self):
        before, own = self.document(), f"sha256:{hash_of(self.secrets['ops'])}"
        for text, code, cause in (
                (self.next_document("a limit hold=1"), 64, "line 4 has an unknown limit"),
                (self.next_document(f"b {own}"), 64, "same hash"),
                (self.next_document("a limit holds=1", "a limit waits=1 holds=2"), 64, "line 5 repeats a limit"),
                (self.next_document("billing read *", "biling limit holds=1"), 64, 'unknown team "biling"'),
                (self.next_document("* read *", "biling limit holds=1"), 64, 'unknown team "biling"'),
                (self.next_document("team-* limit holds=1"), 64, "pattern"),
                (self.next_document("#" * (4 << 20)), 64, "larger than"),
                ("serial 2\nops all *\n", 64, "the secret that you use"),
                (f"serial 2\nops admin *\nops {own}\n", 64, "all *"),
                (f"ops all *\nops {own}\n", 64, '"serial 2"'),
                (self.next_document("a read *").replace("serial 2", "serial 9"), 70, "The cluster has serial 1")):
            with self.subTest(cause):
                self.assertIn(cause, self.apply(text, code=code).stderr)
        self.assertIn("+ a read *\n", self.apply(self.next_document("a read *"), "--dry-run").stdout)
        self.assertEqual(self.document(), before)

    def test_a_limit_needs_a_rule_a_secret_or_an_earlier_mention_of_its_team(self):
        self.apply(self.next_document("a read a/", "b-* read b/", f"c sha256:{hash_of('c')}",
                                      *(f"{who} limit holds=1" for who in ("a", "b-1", "c"))))
        self.apply(self.next_document().replace("a read a/", ""))
        self.add("payments")
        self.assertIn("a limit holds=1\n", self.document())

    def test_a_file_that_has_missed_a_change_is_refused_with_the_difference(self):
        in_git = self.next_document("reports read *")
        self.add("payments")
        said = self.apply(in_git, code=70).stderr
        self.assertIn("- payments acquire,read,watch payments/\n", said)
        self.assertIn("Merge", said)
        self.await_everywhere("payments")
        self.apply(in_git, "--replaces", "1", code=70)
        self.apply(in_git, "--replaces", "2")
        self.await_everywhere("payments", UNKNOWN)

    def test_one_of_eight_writers_wins_and_a_repetition_logs_nothing(self):
        texts, stub = [self.next_document(f"team{i} read *") for i in range(8)], self.stub("ops")
        calls = [stub.future("SetAccess", document=text) for text in texts]
        reasons = [error_of(call.result)[1] for call in calls]
        self.assertEqual(sorted(reasons, key=str), [None] + ["OLD_ACCESS"] * 7)
        self.bed.converged()
        index = stub.Status().nodes[0].applied_index
        self.assertEqual(self.apply(texts[reasons.index(None)]).stdout, "serial 2 is in force\n")
        self.assertEqual(stub.Status().nodes[0].applied_index, index)

    def test_a_file_as_an_editor_saves_it_reads_like_a_clean_one(self):
        text = self.next_document('"café team" read "shared things/"', "a read a/",
                                  "a\tLIMIT\tholds = 5, waits=6  # why")
        self.apply(("\ufeff" + text.replace("\n", "\r\n")).encode())
        shown = self.document()
        self.assertIn("a limit holds=5 waits=6\n", shown)
        self.assertIn('"café team" read "shared things/"\n', shown)
        self.assertEqual(self.tool("access", "apply", "-", input=shown).stdout, "serial 2 is in force\n")

    def test_a_large_document_needs_grpc(self):
        text = self.next_document(*(line for i in range(1500) for line in (
            f"t{i} acquire,read,watch t{i}/", f"t{i} sha256:{hash_of(f'secret{i}')}", f"t{i} limit holds={i + 1}")))
        self.assertEqual(self.http(1, "/v1/AdminService/SetAccess", {"document": text}).status, 413)
        self.apply(text)
        self.secrets["t1499"] = "secret1499"
        self.await_everywhere("t1499")
        self.assertEqual(len(self.json("team", "ls")["teams"]), 1501)


if __name__ == "__main__":
    unittest.main(verbosity=2)
