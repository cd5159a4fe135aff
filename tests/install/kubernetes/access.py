"""The chart's CA and the access document, on the control plane of procedures.py."""
import hashlib
import os
import re
import shlex
import ssl

import yaml

import procedures
from control_plane import from_conda
from procedures import CERTIFICATES, CHART, TRUSTED, Release, from_page, last_release
from rig import BIN, DAEMON, PATIENCE, ROOT, Proxy, ask_http, environment, output, run, tool, wait_for

DENIED = 77
setUpModule = procedures.setUpModule


class Defaults(Release):
    """A release whose values say nothing about security."""

    def setUp(self):
        super().setUp()
        del self.values["config"]

    def of_page(self, start, page="kubernetes", folder="operations"):
        """Runs the command of the page that begins so."""
        command = from_page(page, rf"kubectl exec fencelock-1 -- fencelock ({start}[^>|`\n]*)", folder)
        return self.in_pod(*shlex.split(command))

    def shell(self, script):
        """With the test's namespace as the default."""
        kubectl = f'kubectl() {{ {procedures.plane.bin}/kubectl --namespace {self.kubelet.namespace} "$@"; }}'
        run("bash", "-euo", "pipefail", "-c", f"{kubectl}\n{script}", cwd=self.dir,
            env=procedures.plane.environment | {"PATH": f"{BIN}:{os.environ['PATH']}"})

    def add_team(self):
        (self.dir / "payments.secret").write_text(self.of_page("team add payments"))
        self.client["CREDENTIAL_FILE"] = self.dir / "payments.secret"

    def connect(self):
        """As the page does, except that the team may also hold the lock of these tests."""
        (self.dir / "payments.secret").write_text(self.in_pod("team", "add", "payments", "--prefix=*"))
        self.trust_ca()
        self.client["CREDENTIAL_FILE"] = self.dir / "payments.secret"

    def trust_ca(self):
        self.shell(from_page("kubernetes", r"(?s)```sh\n(kubectl get secret fencelock-node-ca .*?)```"))
        self.client |= {"CA": self.dir / "ca.crt", "SERVER_NAME": f"fencelock.{self.kubelet.namespace}"}

    def attempt(self, *arguments, **changes):
        client = {key: value for key, value in (self.client | changes).items() if value is not None}
        return tool(*arguments, env=environment(**client), cwd=self.dir, code=None).returncode

    def exit_code(self, **changes):
        return self.attempt("run", "payments/1", "--wait=1m", "--timeout=30s", "--", "true", **changes)

    def record(self):
        return self.kubelet.call("GET", "configmaps/fencelock-cluster")["data"]

    def secret(self):
        secret = self.kubelet.call("GET", "secrets/fencelock-node-ca")
        return secret and (secret["metadata"]["uid"], secret["data"])

    def uninstall(self):
        self.helm("uninstall", "fencelock")
        wait_for(lambda: not self.kubelet.nodes(), "the end of the nodes")


class NewRelease(Defaults):
    def test_a_stranger_is_refused_at_each_port(self):
        self.kubectl("create", "secret", "generic", "fencelock-tls")  # of a parent chart's Ingress
        notes = self.upgrade()
        self.assertEqual(self.in_pod("access", "show").split(), "serial 1 fencelock all *".split())
        self.shell(re.search(r"kubectl .* get secret .*", notes)[0].replace("> ca.crt", "> of-notes"))
        self.add_team()
        self.trust_ca()
        self.assertEqual((self.dir / "of-notes").read_text(), (self.dir / "ca.crt").read_text())
        self.assertEqual(self.exit_code(), 0)
        pod = self.kubelet.nodes()[1]
        self.assertCountEqual(os.listdir(pod.dir / "config"), ["ca.crt", "tls.crt", "tls.key"])

        self.assertEqual(self.exit_code(CREDENTIAL_FILE=None), DENIED)
        for command in ["sessions"], ["backup", "stolen"], ["team", "add", "stranger"]:
            self.assertEqual(self.attempt(*command, CREDENTIAL_FILE=None), DENIED, command)
        without_tls = dict.fromkeys(("CREDENTIAL_FILE", "CA", "SERVER_NAME"))
        self.assertNotEqual(self.attempt("sessions", "--timeout=2s", **without_tls), 0)

        tls = ssl.create_default_context(cafile=self.dir / "ca.crt")
        tls.check_hostname = False
        scraper = {"Authorization": f"Bearer {self.of_page('team add prometheus').strip()}"}
        self.assertEqual([ask_http(f"{pod.ip}:3364", "/metrics", tls=tls, headers=headers).status
                          for headers in (scraper, {})], [200, 401])
        self.assertEqual(ask_http(f"{pod.ip}:3364", "/v1/AdminService/ListSessions", {}, tls=tls).status, 401)

        def probe(*options):
            return output(DAEMON, "--probe", f"--peer=1={pod.ip}:3363", "--peer-name=1=fencelock", *options,
                          cwd=self.dir, env=environment()).split()[1]
        tool("cert", "fencelock", "--host", "fencelock", cwd=self.dir)  # the right name, from another CA
        of_node = f"--tls-cert={pod.dir}/config/tls.crt", f"--tls-key={pod.dir}/config/tls.key"
        of_stranger = "--tls-cert=certs/fencelock.crt", "--tls-key=certs/fencelock.key"
        self.assertEqual([probe("--tls-ca=ca.crt", *of_node), probe("--tls-ca=ca.crt", *of_stranger), probe()],
                         ["serving", "unknown", "unknown"])
        self.assertRegex(self.of_page("team add ops", "chart", "reference"), r"^\S+\n$")

    def test_the_certificate_fits_a_forwarded_port(self):
        self.upgrade()
        self.add_team()
        self.trust_ca()
        commands = from_page("kubernetes", r"(?s)```sh\nkubectl port-forward service/fencelock 3362 3364 &\n(.*?)```")
        with Proxy(f"{self.kubelet.nodes()[1].ip}:3362") as forwarder:  # kubectl would need a real kubelet
            self.shell(commands.replace("127.0.0.1:3362", forwarder.endpoint))

    def test_nothing_replaces_the_ca(self):
        self.upgrade()
        self.connect()
        secret, token = self.secret(), self.hold()
        self.change(self.upgrade)
        self.refuse("turns off TLS", config=TRUSTED)
        self.refuse("If the cluster has an access document", config={"tls_client_certs": "require"})
        self.holder.communicate()
        self.uninstall()
        self.upgrade()
        self.assertEqual(self.secret(), secret)
        self.assertGreater(self.hold(), token)
        self.kubectl("delete", "secret", "fencelock-node-ca")
        self.assertIn("not the Secret with the chart's CA", self.upgrade(code=1))
        self.assertIsNone(self.secret())

    def test_the_nodes_leave_the_ca_only_for_a_certificate_that_they_trust(self):
        procedures.plane.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", CERTIFICATES)
        self.upgrade()
        self.connect()
        self.hold()
        secret, issued = self.secret(), {"issuer": {"name": "fencelock-ca"}}
        self.refuse("not issued it yet.*Switch from the chart's CA", tls=issued)
        tool("cert", "fencelock", "--host", "fencelock", cwd=self.dir)
        self.create_tls_secret("untrusted", "fencelock")
        self.refuse("may not accept the new certificate.*Switch from the chart's CA", tls={"secret": "untrusted"})

        (self.dir / "certs").rename(self.dir / "untrusted")
        self.shell(from_page("kubernetes", r"(?s)```sh\n(mkdir -m 700 certs.*?)```"))
        self.shell(from_page("kubernetes", r"(?s)### Switch from the chart's CA.*?```sh\n(.*?)```"))
        self.shell(from_page("kubernetes", r"`(kubectl create secret tls .*?)`"))
        self.change(lambda: self.upgrade(tls=issued), restarts=(1, 2, 3))
        self.assertEqual(self.secret(), secret)
        self.kubectl("delete", "secret", "fencelock-node-ca")  # now as a release that began with cert-manager
        self.refuse("Did you forget to pass your Helm values", tls={})

    def test_helm_3_secures_it_too(self):
        self.helm_program = from_conda("kubernetes-helm=3") / "helm"
        self.upgrade()
        self.connect()
        self.assertEqual((self.exit_code(), self.exit_code(CREDENTIAL_FILE=None)), (0, DENIED))

    def test_argo_cd_keeps_the_ca(self):
        self.assertEqual(self.sync(), "")
        self.connect()
        secret = self.secret()
        self.hold()
        self.assertEqual(self.change(lambda: self.sync(nodes=5), nodes=5), "")
        self.assertEqual(self.secret(), secret)

    def test_manifests_secure_it_without_helm(self):
        manifests = self.helm("template", "fencelock", f"{ROOT}/{CHART}", "--set", "nodes=3,image=fencelock:new")
        self.kubectl("apply", "-f", "-", input=manifests)
        self.assertEqual((self.await_job("fencelock-check"), self.await_job("fencelock-apply")), (True, True))
        self.connect()
        self.assertEqual((self.exit_code(), self.exit_code(CREDENTIAL_FILE=None)), (0, DENIED))

    def test_a_renewal_costs_no_lock(self):
        def serves(certificate):
            return all(ssl.get_server_certificate((pod.ip, 3364)) == certificate
                       for pod in self.kubelet.nodes().values())

        def reloads():
            return [len(re.findall("loaded a new certificate|the CAs for .* changed", pod.log.read_text()))
                    for pod in self.kubelet.nodes().values()]
        self.upgrade()
        self.connect()
        self.hold()
        section = from_page("kubernetes", r"(?s)### Renew the chart's certificates(.*?)\n### ")
        download, upload = re.findall(r"(?s)```sh\n(.*?)```", section)
        old_ca = (self.dir / "ca.crt").read_text()
        self.shell(download)
        for step in re.findall(r"\d\. Run `(.*?)`", section):
            before = reloads()
            self.shell(f"{step}\n{upload}\ncp certs/ca.crt next; mv next ca.crt")
            for pod in self.kubelet.nodes().values():
                pod.update_volumes()
            wait_for(lambda: serves((self.dir / "certs/fencelock.crt").read_text())
                     and all(now > then for now, then in zip(reloads(), before)), "the nodes to load the files")
        self.assertNotIn(old_ca, (self.dir / "ca.crt").read_text())
        self.change(self.upgrade)
        self.assertEqual(self.exit_code(), 0)

    def test_an_interrupted_init_is_repeated(self):
        self.use_tls()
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

    def test_a_restore_needs_a_decision_on_the_secrets(self):
        self.upgrade(backup={"schedule": "@yearly"})
        self.connect()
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
        self.assertEqual((self.exit_code(), self.exit_code(CREDENTIAL_FILE=self.dir / "payments.secret")), (0, DENIED))
        self.assertEqual(self.record()["document"], self.record()["cluster"])

    def test_the_restore_of_the_page_keeps_the_teams_without_their_secrets(self):
        self.upgrade(backup={"schedule": "@yearly"})
        self.connect()
        self.back_up()
        cluster = self.record()["cluster"]
        self.lose_volumes(1, 2, 3)
        options = from_page("kubernetes", r"--set-string restore.cluster=\w+(.*)").replace("=1m", "=10s")
        self.upgrade("--set-string", f"restore.cluster={cluster}", *shlex.split(options))
        self.assertEqual(self.exit_code(), DENIED)
        (self.dir / "payments.secret").write_text(self.in_pod("team", "rotate", "payments"))
        self.assertEqual(self.exit_code(), 0)


class RestoredAccess(Defaults):
    """The Job needs the right "admin" in the restored cluster, and finds that out before it empties a node."""

    def setUp(self):
        super().setUp()
        self.upgrade(backup={"schedule": "@yearly"})
        self.connect()
        (self.dir / "ops").write_text(self.in_pod("team", "add", "ops", "--admin"))
        self.back_up()
        self.hold()

    def restore(self, document, code=0, **changes):
        options = ["--leases-ended", "--old-ttl=10s", f"--access={document}"]
        return self.upgrade(restore={"cluster": self.record()["cluster"], "options": options}, code=code, **changes)

    def test_no_secrets_is_refused_until_admin_key_is_removed(self):
        self.kubectl("create", "secret", "generic", "access", "--from-file=ops", cwd=self.dir)
        key = {"access": "cluster", "accessSecret": "access", "adminKey": "ops"}
        said = self.change(lambda: self.restore("no-secrets", code=1, **key))
        self.assertRegex(said, "unknown credential.*Remove adminKey.*no node was stopped")
        self.restore("no-secrets")
        self.assertEqual(self.holder.wait(PATIENCE), 76)
        self.assertIn("ops all *", " ".join(self.in_pod("access", "show").split()))

    def test_a_document_without_the_job_as_administrator_is_refused(self):
        documents = {"absent": "ops all *\n", "reader": "ops all *\nfencelock read *\n"}
        self.kubectl("create", "configmap", "restored-access", *(f"--from-literal={name}=serial 9\n{text}"
                                                                 for name, text in documents.items()))
        jobs = yaml.safe_load(from_page("chart", r"(?s)```yaml\n(jobs:.*?)```", "reference"))["jobs"]
        for name in documents:
            said = self.change(lambda name=name: self.restore(f"/restored/{name}", code=1, jobs=jobs))
            self.assertRegex(said, "would not let this Job add the nodes.*nodes' certificate.*no node was stopped")


class ExistingRelease(Defaults):
    def install_last(self, **values):
        self.upgrade(**last_release(), **values)
        self.hold()
        self.values["image"] = "fencelock:new"

    def create_files(self):
        """The Secret "access" of a release without a document."""
        for name in "payments", "ops":
            secret = f"the-secret-of-the-team-{name}"
            (self.dir / name).write_text(secret)
            with open(self.dir / "credentials", "a") as file:
                print(name, f"sha256:{hashlib.sha256(secret.encode()).hexdigest()}", file=file)
        (self.dir / "rules").write_text("serial 1\nfencelock all *\nops all *\npayments acquire,read *\n")
        self.kubectl("create", "secret", "generic", "access", "--from-file=rules,credentials,ops", cwd=self.dir)
        self.client["CREDENTIAL_FILE"] = self.dir / "payments"

    def test_an_open_release_upgrades_and_rolls_back(self):
        self.install_last(config=TRUSTED)
        self.refuse("turns on TLS by default.*set config.trusted_network", config={})
        self.assertIsNone(self.secret())
        self.change(self.upgrade, restarts=(1, 2, 3))
        self.change(lambda: self.upgrade(**last_release()), restarts=(1, 2, 3))
        self.holder.communicate()
        self.uninstall()
        self.assertIn("If the cluster ran without TLS", self.upgrade(image="fencelock:new", config={}, code=1))
        self.assertEqual((self.secret(), self.kubectl("get", "statefulset", "-o", "name")), (None, ""))

    def test_a_release_with_files_upgrades_only_after_the_import(self):
        self.create_files()
        self.create_certificate()
        self.use_tls()
        self.install_last(tls={"secret": "tls"}, accessSecret="access", config={"client_holds": 7})
        self.refuse("no longer read the rules and credentials in accessSecret, config.client_holds.*access import")
        for mistake in {"accessSecret": ""}, {"access": "cluster"}:
            self.refuse("would lock out the clients.*access import", config={}, **mistake)
        self.refuse("turns off the nodes' access rules.*access import", accessSecret="", config=TRUSTED)
        self.of_page("access import")
        self.refuse("FENCELOCK_CLIENT_HOLDS.*access import", access="cluster", config={},
                    extraEnv=[{"name": "FENCELOCK_CLIENT_HOLDS", "value": "7"}])
        self.change(lambda: self.upgrade(access="cluster", accessSecret="", config={}), restarts=(1, 2, 3))
        self.assertNotIn("warning", self.in_pod("status", "--check").lower())
        self.assertIn("holds=7", self.in_pod("access", "show"))
        self.assertEqual((self.exit_code(), self.exit_code(CREDENTIAL_FILE=None)), (0, DENIED))
        self.assertIsNone(self.secret())

    def test_a_release_with_files_but_without_tls_upgrades_and_then_gets_tls(self):
        self.create_files()
        self.install_last(accessSecret="access", nodes=5, config=TRUSTED)
        self.assertEqual(self.attempt("access", "import", CREDENTIAL_FILE=self.dir / "ops"), 0)
        self.refuse("cannot add or remove nodes: authentication required.*adminKey", access="cluster", nodes=3)
        self.change(lambda: self.upgrade(access="cluster", nodes=3, adminKey="ops"), restarts=(1, 2, 3), fewest=2)
        self.change(lambda: self.upgrade(image="fencelock:newer", adminKey=""), restarts=(1, 2, 3))
        self.create_certificate()
        tool("cert", "other", "--host", "other", cwd=self.dir)
        self.create_tls_secret("misnamed", "other")
        self.refuse("certificate lacks the name .*fencelock", tls={"secret": "misnamed"})
        self.holder.communicate()
        token = self.token
        self.upgrade(tls={"secret": "tls"})
        self.use_tls()
        self.assertGreater(self.hold(), token)


class WithoutDocument(Defaults):
    """An open release with TLS."""

    def setUp(self):
        super().setUp()
        self.create_certificate()
        self.use_tls()
        self.upgrade(tls={"secret": "tls"}, config=TRUSTED)

    def test_it_is_secured_by_the_page(self):
        self.hold()
        self.refuse("would lock out the clients.*config.trusted_network", config={})
        self.of_page("access import")
        self.of_page("team add fencelock")
        self.add_team()
        self.holder.communicate()
        document = re.sub(r"(?m)^(\*|anonymous) .*\n", "", self.in_pod("access", "show"))
        document = re.sub(r"(?<=serial )\d+", lambda serial: str(int(serial[0]) + 1), document)
        self.in_pod("access", "apply", "-", input=document)
        self.upgrade(access="cluster", config={})
        self.assertEqual((self.exit_code(), self.exit_code(CREDENTIAL_FILE=None)), (0, DENIED))

    def test_the_jobs_repair_pods_that_wait_for_a_document(self):
        """As after Kustomize has applied the default manifests, and Kubernetes has replaced all pods."""
        self.helm("upgrade", "fencelock", f"{ROOT}/{CHART}", "--reuse-values", "--no-hooks", "--set", "access=cluster")
        self.kubectl("wait", "statefulset/fencelock", "--for=jsonpath={.status.observedGeneration}=2")
        self.delete_pods(1, 2, 3)
        wait_for(lambda: len(self.kubelet.nodes()) == 3 and all(
            re.search("following leader|became leader", pod.log.read_text()) for pod in self.kubelet.nodes().values()),
            "a leader")
        self.assertIn("would lock out the clients", self.upgrade(access="cluster", code=1))
        self.assertFalse(self.kubelet.ready_nodes())
        self.kubelet.fewest_nodes = 3
        self.upgrade()
        self.assertEqual((self.kubelet.fewest_nodes, self.exit_code()), (2, 0))


if __name__ == "__main__":
    procedures.main()
