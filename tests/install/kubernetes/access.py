"""The access document of a release, on the control plane of procedures.py."""
import shlex
import subprocess

import yaml

from procedures import Release, from_page, main, setUpModule  # noqa: F401
from rig import PATIENCE, environment, tool, wait_for

DENIED = 77


class Teams(Release):
    def in_pod(self, *arguments):
        return self.kubelet.nodes()[1].execute("/usr/bin/fencelock", *arguments, stderr=subprocess.DEVNULL)

    def of_page(self, start):
        """Runs the command of the page that begins so."""
        command = from_page("kubernetes", rf"kubectl exec fencelock-1 -- fencelock ({start}[^>|\n]*)")
        return self.in_pod(*shlex.split(command))

    def add_team(self):
        (self.dir / "payments").write_text(self.of_page("team add payments"))
        self.client["CREDENTIAL_FILE"] = self.dir / "payments"

    def exit_code(self, **changes):
        client = {key: value for key, value in (self.client | changes).items() if value is not None}
        return tool("run", "payments/1", "--wait=1m", "--timeout=30s", "--", "true", env=environment(**client),
                    code=None).returncode

    def record(self):
        return self.kubelet.call("GET", "configmaps/fencelock-cluster")["data"]

    def close(self):
        self.create_secrets()
        self.use_tls()
        self.values |= {"tls": {"secret": "tls"}, "access": "cluster"}


class Document(Teams):
    def test_a_new_cluster_admits_only_its_teams(self):
        self.close()
        self.upgrade()
        self.assertEqual(self.in_pod("access", "show").split(), "serial 1 fencelock all *".split())
        self.add_team()
        self.assertEqual((self.exit_code(), self.exit_code(CREDENTIAL_FILE=None)), (0, DENIED))
        scraper = self.of_page("team add prometheus").strip()
        address = f"{self.kubelet.nodes()[1].ip}:3364"
        self.assertIn("fencelock_ready 1", subprocess.run(
            ["curl", "--silent", "--insecure", "--oauth2-bearer", scraper, f"https://{address}/metrics"],
            capture_output=True, text=True).stdout)
        document = self.in_pod("access", "show")
        self.assertIn("removes accessSecret or", self.upgrade(access="", code=1))
        self.upgrade(nodes=5)
        self.assertEqual(self.in_pod("access", "show"), document)

    def test_an_interrupted_init_is_repeated(self):
        self.close()
        tool("cert", "locks.example", "--host", "fencelock,localhost,fencelock.default.svc.cluster.local", cwd=self.dir)
        self.create_tls_secret("renamed", "locks.example")  # its identity is not the release's name
        self.upgrade("--no-hooks", tls={"secret": "renamed"})
        wait_for(lambda: len(self.kubelet.nodes()) == 3, "the nodes")
        self.kubectl("create", "configmap", "fencelock-cluster", "--from-literal=document=pending")
        options = self.kubelet.nodes()[1].spec["containers"][0]["args"]
        self.in_pod("init", *options)  # as far as the Job came
        self.upgrade()
        self.assertEqual(self.record()["document"], self.record()["cluster"])
        self.add_team()
        self.assertEqual(self.exit_code(), 0)

    def test_an_existing_cluster_needs_the_import_first(self):
        self.secure()
        self.upgrade()
        self.hold()
        self.refuse("would lock out the clients.*access import", access="cluster", accessSecret="")
        self.of_page("access import")
        self.change(lambda: self.upgrade(access="cluster", accessSecret=""), restarts=(1, 2, 3))
        self.assertNotIn("warning", self.in_pod("status", "--check").lower())

    def test_a_restore_needs_a_decision_on_the_secrets(self):
        self.close()
        self.upgrade(backup={"schedule": "@yearly"})
        self.add_team()
        self.back_up()
        self.in_pod("team", "remove", "payments")
        (self.dir / "later").write_text(self.in_pod("team", "add", "later", "--prefix=*"))
        (self.dir / "access").write_text(self.in_pod("access", "show"))
        self.client["CREDENTIAL_FILE"] = self.dir / "later"
        self.hold()
        restore = {"cluster": self.record()["cluster"], "options": ["--leases-ended", "--old-ttl=10s"]}
        said = self.change(lambda: self.upgrade(restore=restore, code=1))
        self.assertRegex(said, "(?s)Add --access FILE.*restore.options; no node was stopped")

        self.kubectl("create", "configmap", "restored-access", "--from-file=access", cwd=self.dir)
        values = yaml.safe_load(from_page("chart", r"(?s)```yaml\n(jobs:.*?)```", "reference").replace("=1m", "=10s"))
        self.upgrade(jobs=values["jobs"], restore=restore | values["restore"])
        self.assertEqual(self.holder.wait(PATIENCE), 76)
        self.assertEqual((self.exit_code(), self.exit_code(CREDENTIAL_FILE=self.dir / "payments")), (0, DENIED))
        self.assertEqual(self.record()["document"], self.record()["cluster"])


if __name__ == "__main__":
    main()
