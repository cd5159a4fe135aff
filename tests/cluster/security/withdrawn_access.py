"""Access that an operator withdraws in a file ends, despite a slip in another file or a forgotten serial."""
import hashlib
import pathlib
import signal
import tempfile
import unittest

from rig import Bed, Certs, replace_file, wait_for
from rig.calls import Stub, error_of

NAMES = "ops", "team", "former", "leaked"
RULES = ["ops all *", "team acquire,read,watch a/ b/", "former all *", "leaked read *"]
DENIED = "PERMISSION_DENIED"


def credentials(*names):
    return [f"{who} sha256:{hashlib.sha256(who.encode()).hexdigest()}" for who in names]


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.write("credentials", *credentials(*NAMES))
        self.write("rules", "serial 1", *RULES)
        self.conf = [f"credentials = {self.dir}/credentials", f"rules = {self.dir}/rules"]

    def write(self, name, *lines):
        replace_file(str(self.dir / name), *lines)

    def start(self, *conf, **more):
        self.write("conf", *conf)
        bed = Bed(nodes=1, options=["--config", str(self.dir / "conf")], **more)
        bed.credential = "ops" if conf else None
        self.bed = self.enterContext(bed)
        self.node = bed.nodes[1].process

    def stub(self, who):
        stub = Stub(self.bed.endpoints([1]), who)
        self.addCleanup(stub.close)
        return stub

    def tool(self, who, *args, code=None):
        return self.bed.tool(*args, env=self.bed.environment() | {"FENCELOCK_CREDENTIAL": who}, code=code)

    def may_read(self, who, name="a/1"):
        code = self.tool(who, "describe", name).returncode
        self.assertIn(code, (0, 77))
        return code == 0

    def is_applied(self):
        done = self.tool("ops", "status", "--check", "--json")
        has_problem = "FILES_NOT_APPLIED" in done.stdout
        self.assertEqual(done.returncode != 0, has_problem, done.stdout)
        return not has_problem


class SeparateFiles(Case):
    def test_a_slip_in_one_file_keeps_no_deleted_secret_valid(self):
        certs = Certs(str(self.dir))
        self.start(*self.conf, certs=certs)
        for name, path in ("rules", self.dir / "rules"), ("options", self.dir / "conf"), \
                          ("TLS files", pathlib.Path(certs.dir, "node-1.key")):
            with self.subTest(name):
                good = path.read_text()
                wait_for(lambda: self.may_read("leaked"), "the secret to work")
                path.write_text("mistake\n")
                self.write("credentials", *credentials("ops", "team"))
                self.node.await_log(f"keeping the old {name}")
                wait_for(lambda: not self.may_read("leaked") and not self.is_applied(), "the secret to be refused")
                self.write("credentials", *credentials("ops", "former"))  # the error lasts
                wait_for(lambda: not self.may_read("team") and self.may_read("former"), "a second edit to count")
                path.write_text(good)
                self.write("credentials", *credentials(*NAMES))
                wait_for(self.is_applied, "all files to be in force")
        self.assertEqual(self.bed.terminate(1), 0)

    def test_a_slip_in_the_credentials_keeps_no_deleted_rule_in_force(self):
        self.start(*self.conf)
        self.write("credentials", "mistake")
        self.write("rules", "serial 2", *RULES[:2])
        wait_for(lambda: not self.may_read("former"), "the rule to end")
        self.assertTrue(self.may_read("team"))
        self.assertFalse(self.is_applied())

    def test_the_first_rules_wait_for_the_first_credentials(self):
        self.start()
        self.write("credentials", "mistake")
        self.write("conf", *self.conf)
        self.node.send_signal(signal.SIGHUP)
        self.node.await_log("keeping the old credentials")
        self.assertIsNone(error_of(lambda: self.stub(None).Describe(name="a/1"))[1])
        self.assertNotIn("rules file", self.node.log())
        self.write("credentials", *credentials(*NAMES))
        self.node.await_log("using the access rules with serial 1")

    def test_a_new_identity_waits_for_the_first_rules(self):
        self.write("credentials", *credentials("ops", "former"))
        self.start(self.conf[0])
        self.write("rules", "serial 1", "ops all *", "team raed a/")
        self.write("more", *credentials("ops", "former", "team"))
        self.write("conf", f"credentials = {self.dir}/more", self.conf[1])
        self.node.send_signal(signal.SIGHUP)
        self.node.await_log("wait for the first rules")
        self.assertFalse(self.may_read("team", "other"))
        self.write("more", *credentials("ops"))
        wait_for(lambda: not self.may_read("former"), "a removal to count meanwhile")
        self.write("more", *credentials("ops", "team"))
        self.write("rules", "serial 1", "ops all *", "team read a/")
        self.node.await_log("using the access rules with serial 1")
        wait_for(lambda: self.may_read("team"), "the new identity to work")
        self.assertFalse(self.may_read("team", "other"))

    def test_a_retry_does_not_read_an_edited_configuration(self):
        self.start(*self.conf, "lease_max = 1h")
        self.write("rules", "mistake")
        self.node.await_log("keeping the old rules")
        self.write("conf", *self.conf, "lease_max = 3h")
        wait_for(lambda: self.node.log().count("keeping the old rules") > 1, "a retry after the edit")
        self.assertNotIn("lease-max changed", self.node.log())
        self.node.send_signal(signal.SIGHUP)
        self.node.await_log("lease-max changed")


class ForgottenSerial(Case):
    def test_a_deleted_rule_ends_and_the_check_fails_until_the_serial_is_raised(self):
        self.start(*self.conf)
        former = self.stub("former")
        session = former.create_session(ttl_ms=60000)
        token = former.Acquire(session_id=session, name="held").token
        lease = self.dir / "lease"
        self.tool("former", "acquire", "leased", "--lease=1m", "--hold-session", lease, code=0)
        watch = former.watch(name="a/1")
        next(watch)
        self.write("rules", "serial 1", *RULES[:2], RULES[3])
        self.node.await_log("still has serial 1")
        for call in (former.Status, former.ListSessions, former.List, former.BeginBackup, former.create_session,
                     lambda: former.Acquire(session_id=session, name="other")):
            self.assertEqual(error_of(call)[1], DENIED)
        self.tool("ops", "run", "a/1", "--", "true", code=0)
        self.assertEqual(error_of(lambda: next(watch))[1], DENIED)
        self.tool("former", "extend", lease, "--lease=1h", code=77)
        self.tool("former", "release", lease, code=0)
        former.Release(session_id=session, name="held", token=token)
        wait_for(lambda: not self.is_applied(), "the check to fail")

        self.write("rules", "serial 1", *RULES[:2])
        wait_for(lambda: not self.may_read("leaked"), "a second edit to count")
        self.assertFalse(self.may_read("former"))
        self.write("rules", "serial 1", *RULES[:3])
        wait_for(lambda: self.may_read("former"), "a restored rule to count")
        self.write("rules", "serial 2", *RULES[:2])
        wait_for(lambda: self.is_applied() and not self.may_read("former"), "the new serial")

    def test_a_narrowed_rule_keeps_its_rest_and_a_new_rule_gives_nothing(self):
        self.start(*self.conf)
        self.write("rules", "serial 1", "ops all *", "team acquire,read a/ c/", "form* read a/x/")
        self.node.await_log("still has serial 1")
        self.assertEqual([self.may_read("team", name) for name in ("a/1", "b/1", "c/1")], [True, False, False])
        self.assertEqual([self.may_read("former", name) for name in ("a/x/1", "a/1")], [True, False])
        team = self.stub("team")
        self.assertEqual([error_of(lambda: team.List(prefix=prefix))[1] for prefix in ("a/", "")], [None, DENIED])

    def test_a_file_that_lacks_rules_from_elsewhere_denies_nothing(self):
        self.start(*self.conf)
        self.bed.terminate(1)
        self.write("rules", "serial 1", *RULES[:3:2], "leaked read *")
        self.bed.start(1)
        self.bed.nodes[1].process.await_log("ignoring the rules file")
        self.assertTrue(self.may_read("team"))
        self.write("rules", "serial 1", *RULES[:3:2])
        wait_for(lambda: not self.may_read("leaked"), "the edit to count")
        self.assertTrue(self.may_read("team"))


if __name__ == "__main__":
    unittest.main()
