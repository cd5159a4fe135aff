"""docs/operations/security.md makes a secured cluster of its own words: every command of "A secured cluster" runs here as it stands
there, on three nodes that have addresses of their own. Then somebody who should not be there tries all doors."""
import json
import os
import pathlib
import random
import re
import shutil
import ssl
import tempfile
import textwrap
import unittest

from rig import BIN, ROOT, Daemon, ask_http, environment, output, tool, wait_for

NODES = (1, 2, 3)


# One machine stands for all hosts, each of which has a folder. The test starts the services itself.
REMOTE = r"""
scp() { to=${!#}; to=${to%:*}; mkdir -p host${to##*.}/etc; cp "${@:1:$#-1}" host${to##*.}/etc; }
ssh() {
    host=host${1##*.}; shift
    if [ "$1" = systemctl ]; then touch "$host/$4.enabled"; else "${@/\/etc\/fencelock/$host/etc}"; fi
}
"""


def blocks():
    """The commands of the page's section, by step."""
    with open(os.path.join(ROOT, "docs", "operations", "security.md")) as page:
        section = page.read().split("## A secured cluster\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


SET_UP, START, FORM, ADD_TEAM, USE, ADD_SERVICES = blocks()
AS_OPS = "export FENCELOCK_CLIENT_CONFIG=cluster/client.conf\n"


class ThreeHosts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.net = f"127.{random.randint(2, 250)}.{random.randint(0, 250)}."
        cls.env = environment()
        cls.env["PATH"] = BIN + ":" + cls.env["PATH"]
        cls.daemons = {}
        cls.setup_said = cls.run_page(SET_UP)
        cls.run_page(START)
        for i in NODES:
            cls.start(i)
        cls.init_said = cls.run_page("exec 2>&1\n" + FORM)
        cls.run_page(ADD_TEAM)
        cls.run_page(AS_OPS + "fencelock team add reports --prefix report/ > reports.secret\n"
                     "ln -s cluster/ops.secret; ln -s payments/secret payments.secret")

    @classmethod
    def on_host(cls, i, text):
        """Each host has its own files and its own address."""
        host = os.path.join(cls.dir, f"host{i}")
        for there, here in (("-g fencelock ", ""), ("/etc/fencelock", f"{host}/etc"), ("/var/lib/fencelock", f"{host}/data"),
                            ("listen = *:", f"listen = 10.0.0.{i}:"), ("10.0.0.", cls.net)):
            text = text.replace(there, here)
        return text

    @classmethod
    def run_page(cls, commands, i=None):
        text = cls.on_host(i, commands) if i else commands.replace("10.0.0.", cls.net)
        return output("bash", "-euc", REMOTE + text, cwd=cls.dir, env=cls.env)

    @classmethod
    def start(cls, i):
        host = pathlib.Path(cls.dir, f"host{i}")
        assert (host / "fencelockd.enabled").exists()
        config = host / "etc/fencelockd.conf"
        config.write_text(cls.on_host(i, config.read_text()))
        cls.daemons[i] = cls.enterClassContext(Daemon("--config", config, env=cls.env, log=host / "stderr"))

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
        self.assertEqual(self.run_page(USE), "mine\n")
        self.assertEqual(self.tool("run", "report/1", "--", "true", who="reports")[0], 0)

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
        self.daemons[1].await_log('what=TransferLeader who="reports"')

    def test_the_page_has_nine_commands_which_setup_prints(self):
        commands = (SET_UP + START + FORM + ADD_TEAM).replace("10.0.0.", self.net).splitlines()
        self.assertEqual(len(commands), 9)
        self.assertNotRegex("".join(commands), "[;&|]")
        self.assertEqual(re.findall(r"(?m)^  (\S.*)", self.setup_said),
                         [command.replace("--prefix payout/ ", "") for command in commands[1:]])

    def test_init_and_status_show_the_id_that_clients_can_pin(self):
        (cluster_id,) = re.findall(r"its ID is ([0-9a-f]{16})\n", self.init_said)
        status = json.loads(self.run_page(AS_OPS + f"FENCELOCK_CLUSTER_ID={cluster_id} fencelock status --json"))
        self.assertEqual(status["cluster_id"], cluster_id)
        self.assertRegex(pathlib.Path(self.dir, "cluster/ops.secret").read_text(), r"^fencelock_\w+\n$")
        again = self.run_page("fencelock init --config /etc/fencelock/fencelockd.conf", 2)
        self.assertIn(cluster_id, again)

    def test_the_cluster_is_healthy_in_its_zones(self):
        wait_for(lambda: self.tool("status", "--check", who="ops")[0] == 0, "a verdict without a warning")
        members = json.loads(self.run_page(AS_OPS + "fencelock node ls --json"))["members"]
        self.assertEqual([member["zone"] for member in members], ["eu-1a", "eu-1b", "eu-1c"])

    def test_prometheus_and_the_backups_can_do_their_jobs_and_take_no_lock(self):
        self.run_page(ADD_SERVICES)
        wait_for(lambda: self.get("/metrics", "prometheus") == 200, "the metrics")
        self.assertEqual(self.tool("backup", "stolen.flb", who="prometheus")[0], 77)
        host = pathlib.Path(self.dir, "host1")
        self.assertTrue((host / "fencelock-backup.timer.enabled").exists())
        (host / "etc/client.conf").write_text(self.on_host(1, (host / "etc/client.conf").read_text()))
        self.run_page("mkdir saved; FENCELOCK_CLIENT_CONFIG=/etc/fencelock/client.conf fencelock backup saved --keep 1", 1)
        self.assertEqual(len(os.listdir(f"{self.dir}/saved")), 1)
        self.run_page("ln -s backups/secret backups.secret")
        for who in "prometheus", "backups":
            self.assertEqual(self.tool("run", "payout/1", "--", "true", who=who)[0], 77)


class Growth(ThreeHosts):
    def test_a_node_joins_by_the_commands_that_setup_prints(self):
        section = pathlib.Path(ROOT, "docs/operations/cluster.md").read_text().partition("## Add a node\n")[2]
        write, add = re.findall(r"(?m)^ {7}(\S.*)", section.partition("\n## ")[0])
        copy, start, printed_add = re.findall(r"(?m)^  (\S.*)", self.run_page(write))
        self.assertTrue(printed_add.endswith(add.replace("10.0.0.", self.net)), printed_add)
        self.run_page(f"{copy}\n{start}")
        self.start(4)
        self.run_page(printed_add)
        wait_for(lambda: "4 of 4 voters" in self.tool("status", who="ops")[1], "four voters")
        self.assertEqual(self.tool("run", "payout/1", f"--endpoints={self.net}4", "--", "true", who="payments")[0], 0)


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
