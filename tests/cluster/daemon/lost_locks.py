"""The list of lost locks: its command, its pages, its access rules and its files. loss_causes.py tests the causes."""
import os
import pathlib
import random
import time
import unittest
from unittest import mock

from rig import BUILD, Bed, ask_http, call_http, metrics, wait_for
from rig.access import secret_lines
from rig.calls import Stub, error_of
from rig.streams import Stream


class OneNode(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=1, http=True))
        self.file = pathlib.Path(self.bed.nodes[1].dir, "data", "record")

    def call(self, name, /, **fields):
        return call_http(self.bed.http[1], name, **fields)

    def hold(self, *names):
        session = self.call("LockService/OpenSession", ttl_ms=600000, client="worker")["session_id"]
        for at in range(0, len(names), 64):
            self.call("LockService/Acquire", session_id=session, locks=[{"name": name} for name in names[at:at + 64]])
        return session

    def lose(self, *names, reason="drained"):
        self.call("AdminService/EndSession", session_id=self.hold(*names), by="ann", reason=reason)

    def page(self, **fields):
        def look():
            page = self.call("AdminService/ListLosses", **fields)
            return page["complete_since_unix_ms"] and page
        return wait_for(look, "a list that reaches the present")

    def names(self):
        return [loss["name"] for loss in self.page()["losses"]]

    def await_saved(self, name):
        wait_for(lambda: self.file.exists() and name.encode() in self.file.read_bytes(), "the line in the file")

    def start(self, *options):
        self.bed.start(1, *options)
        wait_for(lambda: ask_http(self.bed.http[1], "/readyz").status == 200, "the node to be ready")

    def stop(self):
        self.assertEqual(self.bed.terminate(1), 0)


class Listing(OneNode):
    def test_a_mass_loss_begins_with_counts_over_all_pages(self):
        self.lose(*(f"a/{i}" for i in range(1100)))
        token = self.call("LockService/Acquire", session_id=self.hold(), name="b/1")["token"]
        self.bed.tool("force-release", "b/1", "--token", str(token), "--reason", "stuck", "--by", "bob")
        wait_for(lambda: metrics(self.bed.http[1])['fencelock_locks_lost_total{cause="session_end"}'] == 1100,
                 "the count")
        text = self.bed.tool("history", "--lost", "--since", "12h").stdout
        self.assertEqual(text.split()[:6], ["LOST", "CAUSE", "1100", "session_end", "1", "force_release"])
        self.assertIn("the newest 20 of 1101", text)
        self.assertRegex(self.bed.tool("history", "--lost", "b/").stdout,
                         rf"^TIME.*\n\S+Z +b/1 +lost: force_release +{token} +worker .*by bob: stuck\nThis list")
        self.assertRegex(text, r"\n\nLOST +HOLDER\n1101 +worker\n\n")
        listed = self.bed.json("history", "--lost", "a/*", "--max", "5000")["losses"]
        self.assertCountEqual([loss["name"] for loss in listed], [f"a/{i}" for i in range(1100)])
        self.assertEqual(self.page(prefix="a/", page_size=7)["counts"], [{"cause": "session_end", "count": 7}])
        later = self.page(since_unix_ms=self.page()["losses"][0]["at_unix_ms"] + 1)
        self.assertEqual((later["losses"], later["next_page_token"]), ([], ""))

    def test_the_history_of_a_name_explains_an_ended_session_and_a_give_up(self):
        self.lose("ended")
        hold, = self.bed.json("history", "ended")["holds"]
        self.assertEqual((hold["by"], hold["reason"]), ("ann", "drained"))
        holder, stranger = Stream(self.bed, 1), Stream(self.bed, 1)
        for number, (name, claimant) in enumerate([("finished", stranger), ("stuck", holder)], 1):
            holder.acquire(name, number, tier="STRICT")
            release = {"name": name, "token": holder.hear("acquired").response.token, "request_id": number}
            claimant.say(release=release, give_up="NO_PROGRESS")
            claimant.hear("released" if claimant is holder else "error")
            holder.say(release=release)
            holder.hear("released")
        self.assertEqual(self.names(), ["stuck", "ended"])
        hold, = self.bed.json("history", "stuck")["holds"]
        self.assertEqual(hold["cause"], "released")
        self.assertIn("no progress", hold["reason"])
        self.assertRegex(self.bed.log(1), r"lock stuck \(token \d+\) was lost after \d+ s: the client gave")

    def test_since_takes_a_local_time_and_the_times_of_the_list(self) -> None:
        self.lose("L")
        loss, = self.bed.json("history", "--lost", "--since", "-1h")["losses"]
        listed = self.bed.json("history", "--lost", "--since", loss["freed"])
        self.assertEqual((listed["since"], listed["losses"]), (loss["freed"], [loss]))
        in_india = self.bed.environment() | {"TZ": "IST-5:30"}
        listed = self.bed.json("history", "--lost", "--since", "2020-01-02 02:00", env=in_india)
        self.assertEqual(listed["since"], "2020-01-01T20:30:00Z")
        self.assertIn('write --since "2020-01-02 02:00"',
                      self.bed.tool("history", "--lost", "--since", "2020-01-02", "02:00").stderr)

    def test_wrong_arguments_are_named(self):
        for words, complaint in [("--team a --ago 1h", "use --since"), ("--lost --ago 1h", "use --since"),
                                 ("", "NAME"),
                                 ("--lost --since night", "--since: invalid"),
                                 ("--lost --since 2am", "such as 02:00"),
                                 ("--lost --since 2999-01-01", "in the future"),
                                 ("--lost a b", "unexpected"), ("--team=", "is empty")]:
            self.assertIn(complaint, self.bed.tool("history", *words.split(), code=64).stderr)
        for field, value in ("page_token", "7"), ("page_size", 1001), ("prefix", "a\n"):
            answer = ask_http(self.bed.http[1], "/v1/AdminService/ListLosses", {field: value})
            self.assertEqual(answer.status, 400)
            self.assertIn(field, str(answer.body))


class Files(OneNode):
    def test_a_stop_leaves_no_gap_but_a_crash_does(self):
        self.lose('größe/%s "\\t', reason="<b>\\n</b> ✓")
        before = self.page()
        self.stop()
        self.start()
        self.assertEqual(self.page(), before)
        self.lose("second")
        self.await_saved("second")
        self.bed.kill(1)
        self.start()
        after = self.page()
        self.assertEqual(after["losses"][1:], before["losses"])
        self.assertGreater(after["complete_since_unix_ms"], after["losses"][0]["at_unix_ms"])

    def test_a_session_with_very_many_locks_lists_all_and_erases_no_other_loss(self) -> None:
        self.lose("earlier")
        names = [f"mail/{i:04}" for i in range(3000)]
        self.lose(*names)
        wait_for(lambda: metrics(self.bed.http[1])['fencelock_locks_lost_total{cause="session_end"}'] == 3001,
                 "the count of all losses")
        for is_restarted in False, True:
            if is_restarted:
                self.stop()
                self.start()
            self.page()
            listed = self.bed.json("history", "--lost", "--max", "9999")
            self.assertEqual([loss["name"] for loss in reversed(listed["losses"])], ["earlier", *names])
            self.assertEqual((listed["at_least"], listed["omitted"]), (False, None))

    def test_after_an_outage_the_list_says_that_older_sessions_may_still_expire(self) -> None:
        older = self.hold("older")
        self.assertEqual(self.page()["may_expire_until_unix_ms"], 0)
        self.stop()
        started_ms = time.time() * 1000
        self.start()
        self.assertGreater(self.page()["may_expire_until_unix_ms"], started_ms + 600000)
        self.assertIn("more sessions may still expire until", self.bed.tool("history", "--lost").stdout)
        self.hold("newer")
        self.call("AdminService/EndSession", session_id=older, reason="drained")
        self.assertIsNone(self.bed.json("history", "--lost")["may_expire_until"])

    def test_a_new_cluster_starts_among_the_files_and_ignores_them(self):
        self.lose("old")
        self.await_saved("old")
        self.stop()
        for path in set(self.file.parent.iterdir()) - {self.file}:
            path.unlink()
        self.start("--bootstrap")
        self.assertEqual(self.names(), [])


class Damage(OneNode):
    def test_a_damaged_file_is_a_gap_and_takes_new_lines(self):
        for name, spoil in {"torn": lambda text: text[:text.index(b"first")],
                            "changed": lambda text: text.replace(b"first", b"First"),
                            "noise": lambda _: random.Random(1).randbytes(5 << 20)}.items():
            with self.subTest(name):
                self.lose("first")
                self.await_saved("first")
                lost_ms = self.page()["losses"][0]["at_unix_ms"]
                self.stop()
                self.file.write_bytes(spoil(self.file.read_bytes()))
                self.start()
                self.lose(name)
                self.await_saved(name)
                self.stop()
                self.start()
                self.assertEqual(self.names()[0], name)
                self.assertFalse({"first", "First"} & set(self.names()))
                self.assertGreater(self.page()["complete_since_unix_ms"], lost_ms)

    def test_a_node_works_without_a_writable_file(self):
        other = pathlib.Path(self.bed.dir, "other")
        other.touch()
        for n, make in enumerate([os.mkfifo, lambda path: path.symlink_to(other), os.mkdir], 1):
            self.stop()
            self.file.unlink(missing_ok=True)
            make(self.file)
            self.start()
            self.lose("L")
            self.assertEqual(self.names(), ["L"])
            wait_for(lambda n=n: self.bed.log(1).count(f"cannot write {self.file}") == n, "one warning")
        self.assertEqual(other.read_text(), "")

    def test_a_node_starts_grants_and_stops_while_its_files_hang(self):
        self.stop()
        with mock.patch.dict(os.environ, LD_PRELOAD="libhung_file.so", LD_LIBRARY_PATH=f"{BUILD}/tests/cluster",
                             HUNG_FILE="/record"):
            self.start()
        self.lose("L")
        self.bed.tool("run", "L", "--", "true")
        wait_for(lambda: "record in time" in self.bed.log(1), "the warning")
        self.assertEqual(self.names(), ["L"])
        self.stop()

    def test_a_read_error_at_one_start_destroys_nothing(self) -> None:
        self.lose("first")
        self.await_saved("first")
        self.stop()
        self.file.with_name("lost-locks").write_bytes(self.file.read_bytes())  # an import causes a rewrite
        with mock.patch.dict(os.environ, LD_PRELOAD="libhung_file.so", LD_LIBRARY_PATH=f"{BUILD}/tests/cluster",
                             UNREADABLE_FILE="/record"):
            self.start()
        self.lose("second")
        self.await_saved("second")
        self.stop()
        self.start()
        self.assertEqual(self.names(), ["second", "first"])
        self.assertIn(f"cannot read {self.file}: ", self.bed.log(1))

    def test_a_node_that_still_loads_its_file_is_not_called_unreachable(self) -> None:
        self.stop()
        with self.file.open("a") as file:
            file.truncate(200 << 20)  # 200 reads
        with mock.patch.dict(os.environ, LD_PRELOAD="libhung_file.so", LD_LIBRARY_PATH=f"{BUILD}/tests/cluster",
                             SLOW_FILE="/record"):
            self.start()
        answer = ask_http(self.bed.http[1], "/v1/AdminService/ListLosses", {})
        self.assertIn("must first load its record", str(answer.body))

    def test_a_file_that_has_grown_is_rewritten_without_losing_a_row(self):
        self.lose("first")
        self.await_saved("first")
        before = self.page()
        self.stop()
        with self.file.open("a") as file:
            file.write("no line of the record\n" * 500_000)
        self.start()
        wait_for(lambda: self.file.stat().st_size < 100_000, "the rewrite")
        self.lose("second")
        self.stop()
        self.start()
        self.assertEqual(self.names(), ["second", "first"])
        self.assertEqual(self.page()["complete_since_unix_ms"], before["complete_since_unix_ms"])


class Access(unittest.TestCase):
    def test_a_caller_sees_and_counts_only_what_it_may_read(self):
        people = "ops", "team", "writer"
        bed = Bed(nodes=1, access=["ops all *", "team read a/", "writer acquire a/", *secret_lines(*people)])
        bed.credential = "ops"
        self.enterContext(bed)
        ops, team, writer = (Stub(bed.endpoints(), who) for who in people)
        for stub in ops, team, writer:
            self.addCleanup(stub.close)
        wait_for(lambda: error_of(ops.ListLosses)[1] is None, "the rules")
        session = ops.create_session(ttl_ms=600000)
        ops.Acquire(session_id=session, locks=[{"name": "a/1"}, {"name": "b/1"}])
        ops.EndSession(session_id=session, reason="drained")
        self.assertEqual(len(ops.ListLosses().losses), 2)
        page = team.ListLosses(page_size=1)
        self.assertEqual(([loss.name for loss in page.losses], page.counts[0].count, page.next_page_token),
                         (["a/1"], 1, ""))
        self.assertEqual(error_of(lambda: team.ListLosses(prefix="b/"))[1], "PERMISSION_DENIED")
        self.assertEqual(error_of(writer.ListLosses)[1], "PERMISSION_DENIED")


if __name__ == "__main__":
    unittest.main()
