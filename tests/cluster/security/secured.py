"""docs/operations/security.md makes a secured cluster of its own words: every command of "A secured cluster" runs here as it stands
there, on three nodes that have addresses of their own. Then somebody who should not be there tries all doors."""
import os
import random
import re
import shutil
import ssl
import tempfile
import textwrap
import unittest

from rig import BIN, ROOT, Daemon, ask_http, environment, output, tool, wait_for

NODES = (1, 2, 3)


def blocks():
    """[(language, text), ...] of the page's section."""
    with open(os.path.join(ROOT, "docs", "operations", "security.md")) as page:
        section = page.read().split("## A secured cluster\n")[1].split("\n## ")[0]
    return re.findall(r"^```(\w+)\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


class ThreeHosts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.net = f"127.{random.randint(2, 250)}.{random.randint(0, 250)}."
        cls.env = environment()
        cls.env["PATH"] = BIN + ":" + cls.env["PATH"]
        (_, make), (_, install), (_, options), (_, begin), (_, add_teams), (_, cls.use) = blocks()
        cls.run_page(make)
        with open(os.path.join(ROOT, "packaging", "fencelockd.conf")) as file:
            example = file.read()
        cls.daemons = {}
        for i in NODES:
            os.makedirs(os.path.join(cls.dir, f"host{i}", "etc"))
            os.makedirs(os.path.join(cls.dir, f"host{i}", "log"))
            cls.run_page(install, i)
            with open(os.path.join(cls.dir, f"host{i}", "etc", "fencelockd.conf"), "w") as file:
                file.write(cls.on_host(i, example + options))
            cls.start(i)
        cls.init_said = cls.run_page("exec 2>&1\n" + begin, 1)
        cls.run_page(add_teams)

    @classmethod
    def on_host(cls, i, text):
        """One machine stands for three, which have each its own files and its own address."""
        host = os.path.join(cls.dir, f"host{i}")
        for there, here in (("-g fencelock ", ""), ("/etc/fencelock", f"{host}/etc"), ("/var/log/fencelock", f"{host}/log"),
                            ("/var/lib/fencelock", f"{host}/data"), ("node-1", f"node-{i}"), ("node_id = 1", f"node_id = {i}"),
                            ("listen = 10.0.0.1:", f"listen = 10.0.0.{i}:"), ("127.0.0.1:3364", f"10.0.0.{i}:3364"),
                            ("10.0.0.", cls.net)):
            text = text.replace(there, here)
        return text

    @classmethod
    def run_page(cls, commands, i=None):
        text = cls.on_host(i, commands) if i else commands.replace("10.0.0.", cls.net)
        return output("bash", "-euc", text, cwd=cls.dir, env=cls.env)

    @classmethod
    def start(cls, i):
        host = os.path.join(cls.dir, f"host{i}")
        cls.daemons[i] = cls.enterClassContext(
            Daemon("--config", f"{host}/etc/fencelockd.conf", env=cls.env, log=f"{host}/stderr"))

    def tool(self, *args, who=None, ca="certs/ca.crt"):
        """Exit code and what is said."""
        env = dict(self.env, FENCELOCK_ENDPOINTS=f"{self.net}1:3362")
        env.update({"FENCELOCK_CA": ca} if ca else {}, **({"FENCELOCK_CREDENTIAL_FILE": f"{who}.secret"} if who else {}))
        done = tool(*args, cwd=self.dir, env=env, code=None)
        return done.returncode, done.stdout + done.stderr

    def get(self, path, who=None):
        headers = {}
        if who:
            with open(os.path.join(self.dir, f"{who}.secret")) as secret:
                headers["Authorization"] = f"Bearer {secret.read().strip()}"
        context = ssl.create_default_context(cafile=os.path.join(self.dir, "certs", "ca.crt"))
        return ask_http(f"{self.net}1:3364", path, headers=headers, tls=context).status


class Secured(ThreeHosts):
    def test_no_good_certificate_is_blamed(self):
        self.assertNotIn("certificate", self.init_said)
        for i in NODES:
            with open(os.path.join(self.dir, f"host{i}", "stderr")) as log:
                self.assertNotRegex(log.read(), "gateway: .*rejected our certificate|will refuse")

    def test_the_page_s_cluster_serves_its_teams_and_nobody_else(self):
        wait_for(lambda: self.tool("status", who="ops")[0] == 0, "the cluster")
        self.assertEqual(self.run_page(self.use), "mine\n")
        self.assertEqual(self.tool("run", "report/1", "--", "true", who="reports")[0], 0)
        for i in NODES:
            with open(os.path.join(self.dir, f"host{i}", "stderr")) as log:
                self.assertNotIn("everybody", log.read())  # what is open to all

        # Without TLS, to a stranger's CA, without a credential, with that of another team.
        self.assertIn("the server requires TLS", self.tool("status", ca=None)[1])
        self.tool("cert", "x", "--dir", "others")
        self.assertIn("signed by the untrusted CA", self.tool("status", ca="others/ca.crt", who="ops")[1])
        for command in (["status"], ["sessions"], ["ls"], ["node", "ls"], ["run", "payout/1", "--", "true"]):
            code, said = self.tool(*command)
            self.assertEqual(code, 77, command)
            self.assertIn("FENCELOCK_CREDENTIAL_FILE", said)
        for command in (["run", "payout/1", "--", "true"], ["describe", "payout/1"], ["transfer-leader"], ["node", "remove", "3"],
                        ["force-release", "payout/1", "--token", "1", "--reason", "mine"], ["backup", "stolen.flb"]):
            code, said = self.tool(*command, who="reports")
            self.assertEqual(code, 77, command)
            self.assertIn('no access rule gives "reports"', said)
        self.assertEqual([self.get(path) for path in ("/healthz", "/metrics", "/v1/Monitor")], [200, 401, 401])
        self.assertEqual(self.get("/metrics", "ops"), 200)
        with open(os.path.join(self.dir, "host1", "log", "audit.log")) as audit:
            self.assertIn('what=TransferLeader who="reports"', audit.read())


class WayBack(ThreeHosts):
    """The runbook's commands, with the test in the role of systemd."""

    def token(self):
        code, said = self.tool("run", "payout/1", "--wait", "1m", "--", "printenv", "FENCELOCK_TOKEN", who="payments")
        self.assertEqual(code, 0, said)
        return int(said.split()[0])

    def test_two_lost_disks_cost_no_rule_and_no_token(self):
        with open(os.path.join(ROOT, "docs", "runbook.md")) as page:
            section = page.read().split("## Restore a backup\n")[1]
        put_away, restore, add = map(textwrap.dedent, re.findall(r"```sh\n(.*?) *```", section, re.DOTALL))
        as_root = "systemctl() { :; }; chown() { :; }\n"
        wait_for(lambda: self.tool("status", who="ops")[0] == 0, "the cluster")
        before = self.token()
        for i in 2, 3:
            self.daemons[i].close()
            shutil.rmtree(os.path.join(self.dir, f"host{i}", "data"))
            self.start(i)
        wait_for(lambda: "the majority is lost" in self.tool("status", who="ops")[1], "the verdict")

        for i in NODES:
            self.daemons[i].close()
            self.run_page(as_root + put_away, i)
        self.run_page(as_root + restore.replace("fencelock.flb", "/var/lib/fencelock.lost --access backup"), 1)
        for i in NODES:
            self.start(i)
            self.daemons[i].await_ready()
        self.run_page("export FENCELOCK_CA=certs/ca.crt FENCELOCK_CREDENTIAL_FILE=ops.secret\n" + add)

        wait_for(lambda: "3 of 3 voters" in self.tool("status", who="ops")[1], "three voters")
        self.assertGreater(self.token(), before)
        self.assertEqual(self.tool("run", "payout/1", "--", "true", who="reports")[0], 77)


if __name__ == "__main__":
    unittest.main()
