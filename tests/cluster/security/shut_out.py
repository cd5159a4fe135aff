"""The two procedures of docs/operations/security.md that shut somebody out, who is connected all the while."""
import os
import re
import subprocess
import textwrap
import unittest
from pathlib import Path

from cluster.security.secured import NODES, ThreeHosts
from rig import PATIENCE, ROOT, TOOL, Daemon, Process, wait_for

PAGE = Path(ROOT, "docs/operations/security.md").read_text()
AS_OPS = "export FENCELOCK_ENDPOINTS=10.0.0.1:3362 FENCELOCK_CA=certs/ca.crt FENCELOCK_CREDENTIAL_FILE=ops.secret\n"


def commands(heading):
    section = re.split(r"\n#+ ", PAGE.split(f"# {heading}\n")[1])[0]
    return [textwrap.dedent(block) for block in re.findall(r"```sh\n(.*?) *```", section, re.DOTALL)]


(REVOKE,), (REMOVE_TEAM, INSTALL), (REMOVE,) = map(
    commands, ("Revoking", "Shut out a client", "Shut out a node or gateway"))


class Procedures(ThreeHosts):
    def setUp(self):
        wait_for(lambda: self.tool("status", who="ops")[0] == 0, "the cluster")

    def install_everywhere(self):
        for i in NODES:
            self.run_page(INSTALL, i)

    def settings(self, host=1, **more):
        return self.env | {"FENCELOCK_ENDPOINTS": f"{self.net}{host}:3362", "FENCELOCK_CA": "certs/ca.crt"} | {
            f"FENCELOCK_{name}": value for name, value in more.items()}

    def hold(self, name, env):
        """A job that runs until its input ends, or its lock is lost."""
        job = self.enterContext(Process(TOOL, "run", name, "--wait", "1m", "--", "sh", "-c", "echo; read line || true",
                                        env=env, cwd=self.dir, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.DEVNULL))
        self.assertTrue(job.stdout.readline())
        return job

    def assert_only_these_lose_their_locks(self, jobs, bystander):
        for job in jobs:
            self.assertNotEqual(job.wait(PATIENCE), 0)
        bystander.stdin.close()
        self.assertEqual(bystander.wait(PATIENCE), 0)
        wait_for(lambda: "payout/" not in self.tool("ls", who="ops")[1], "the end of the sessions")
        self.assertNotIn("not in force", self.tool("status", who="ops")[1])


class Client(Procedures):
    def test_a_client_loses_its_certificates_and_its_secret(self):
        with_certificate = self.settings(CERT="certs/payments.crt", KEY="certs/payments.key")
        self.run_page("fencelock cert payments")
        jobs = [self.hold("payout/first-version", with_certificate)]
        self.run_page("fencelock cert payments --renew")
        jobs += [self.hold("payout/renewed", with_certificate),
                 self.hold("payout/secret", self.settings(CREDENTIAL_FILE="payments.secret"))]
        bystander = self.hold("report/1", self.settings(CREDENTIAL_FILE="reports.secret"))
        self.run_page("cp -r certs stolen")
        self.run_page(AS_OPS + REVOKE + REMOVE_TEAM + "cp stolen/payments.* certs")
        self.install_everywhere()
        self.assert_only_these_lose_their_locks(jobs, bystander)


class ClientOfTheOldCa(Procedures):
    def test_a_client_is_shut_out_while_the_ca_is_being_replaced(self):
        with_certificate = self.settings(CERT="certs/payments.crt", KEY="certs/payments.key")
        self.run_page("fencelock cert payments; fencelock cert ca --renew")
        self.install_everywhere()
        job = self.hold("payout/old-ca", with_certificate)
        bystander = self.hold("report/1", self.settings(CREDENTIAL_FILE="reports.secret"))
        self.run_page("cp -r certs stolen")
        self.run_page(REVOKE + "cp stolen/payments.* certs")
        self.install_everywhere()
        self.assert_only_these_lose_their_locks([job], bystander)


class Servers(Procedures):
    def start_beside(self, host, *options):
        """With its own copy of the files, which it keeps."""
        self.run_page(f"fencelock cert node-{host} --host 10.0.0.{host}")
        self.run_page(f"mkdir host{host}; cp -r certs host{host}")
        files = Path(self.dir, f"host{host}")
        return self.enterContext(Daemon(
            *options, f"--listen={self.net}{host}:3362", *(f"--peer={i}={self.net}{i}:3363" for i in NODES),
            f"--tls-ca={files}/certs/ca.crt", f"--tls-cert={files}/certs/node-{host}.crt",
            f"--tls-key={files}/certs/node-{host}.key", "--rules=cluster",
            env=self.env)).await_ready()

    @classmethod
    def start(cls, i):
        with open(os.path.join(cls.dir, f"host{i}/etc/fencelockd.conf"), "a") as file:
            file.write(f"gateway_name = {cls.net}5\n")
        super().start(i)

    def test_a_node_and_a_gateway_get_nothing_more(self):
        address = f"{self.net}4:3363"
        self.start_beside(4, "--node-id=4", f"--dir={self.dir}/host4/data", f"--peer-listen={address}",
                          f"--peer=4={address}")
        self.start_beside(5, "--gateway")
        self.run_page(AS_OPS + "fencelock node add 4=10.0.0.4:3363")
        jobs = [self.hold(f"payout/{host}",
                          self.settings(host, CA="host4/certs/ca.crt", CREDENTIAL_FILE="payments.secret"))
                for host in (4, 5)]
        bystander = self.hold("report/1", self.settings(CREDENTIAL_FILE="reports.secret"))
        self.run_page(AS_OPS + REMOVE + REVOKE.replace("payments", "node-4") + REVOKE.replace("payments", "node-5"))
        self.install_everywhere()
        self.assert_only_these_lose_their_locks(jobs, bystander)


if __name__ == "__main__":
    unittest.main()
