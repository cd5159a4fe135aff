"""The options for logs do what their help says, and no log contains a secret."""
import json
import pathlib
import signal
import tempfile
import unittest

from rig import DAEMON, Bed, replace_file, run, tool, wait_for
from rig.calls import error_of

LEVELS = ["debug", "info", "warn", "error", "none"]


class Logs(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def node(self, *options):
        return self.enterContext(Bed(1, options=["--disk-reserve=4MiB", "--bootstrap-wait=0", *options]))

    def test_each_level_adds_lines_to_the_next(self):
        for level in LEVELS:
            with self.subTest(level):
                audit = self.dir / level
                bed = self.node("--log-level", level, "--log-format=json", "--audit-log", audit, "--gateway-name=idle")
                audit.unlink()
                audit.mkdir()  # an error; the name without TLS gives a warning
                bed.lock(1).TransferLeader(node_id=1)
                bed.terminate(1)
                self.assertEqual({json.loads(line)["level"] for line in bed.log(1).splitlines()},
                                 set(LEVELS[LEVELS.index(level):-1]))

    def test_a_reload_turns_on_the_story_of_a_lock(self):
        config = str(self.dir / "conf")
        replace_file(config, "log_level = info")
        bed = self.node("--config", config)
        replace_file(config, "log_level = debug")
        bed.nodes[1].process.send_signal(signal.SIGHUP)
        wait_for(lambda: bed.tool("status") and "accepted a connection" in bed.log(1), "the reload")
        lock = bed.lock(1)
        holder, waiter = lock.create_session(600000, "ada"), lock.create_session(600000)
        token = lock.Acquire(session_id=holder, name="L").token
        lock.Acquire(session_id=waiter, name="L", wait_ms=50)
        self.assertEqual([s["client"] for s in bed.json("sessions", "--search", holder[:10])["sessions"]], ["ada"])
        lock.CloseSession(session_id=holder)
        error_of(lambda: lock.Acquire(session_id=holder, name="L"))
        for line in (rf"session {holder[:10]}... acquired lock L \(token {token}\)",
                     rf"session {waiter[:10]}... stopped waiting for lock L after \d+ ms: \w*TIMED_OUT",
                     rf"of client ada held lock L \(token {token}\) for \d+ ms: \w*CLOSED",
                     r"a request from 127.0.0.1:\d+ failed: .*session"):
            self.assertRegex(bed.log(1), line)

    def test_no_log_has_a_credential_or_a_whole_id(self):
        secret = tool("credential", "ops", "--add", self.dir / "credentials").stdout.strip()
        name, file = "users_" + "ab" * 16, self.dir / "audit"
        for audit in "log", "none", file:
            with self.subTest(audit):
                bed = self.node("--log-level=debug", "--audit-log", audit)
                lock = bed.lock(1)
                session = lock.create_session(600000, client=secret)
                token = lock.Acquire(session_id=session, name=name).token
                lease = lock.Acquire(name="leased", lease_ms=600000).lease_id
                lock.ForceRelease(name=name, token=token, by=secret, reason=f"{session} is stuck")
                for ended in lease[2:].upper(), lease, session:
                    error_of(lambda: lock.EndSession(session_id=ended, reason="test"))
                bed.terminate(1)
                self.assertEqual("what=" in bed.log(1), audit == "log")
                text = bed.log(1) + (file.read_text() if audit == file else "")
                self.assertEqual(f'name="{name}" token={token}' in text, audit != "none")
                self.assertIn(f"lease {lease[:10]}... acquired lock leased", text)
                for hidden in secret, session, lease:
                    self.assertNotIn(hidden[-20:], text.lower())

    def test_a_level_that_hides_the_audit_log_is_reported(self):
        for level, audit, warns in ("warn", "log", True), ("info", "log", False), ("warn", "none", False):
            done = run(DAEMON, "--check-config", "--gateway", "--peer=1=127.0.0.1:1", "--log-level", level,
                       "--audit-log", audit)
            self.assertEqual("hides the audit log" in done.stderr, warns, done.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
