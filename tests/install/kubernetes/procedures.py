"""The procedures of the Kubernetes page, with the real Helm and the real controllers of Kubernetes.

kubelet.py says what is not real. Needs root. Runs in namespaces of its own, so it reaches nothing else."""
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest

import yaml

import network
from argo_cd import Application
from control_plane import API_NAME, ControlPlane, from_conda, programs
from kubelet import MACHINE_GRACE_SECONDS, Kubelet
from releases import released
from rig import BIN, PATIENCE, ROOT, TOOL, Daemon, Process, at_once, environment, free_address, run, tool, wait_for

CHART = "packaging/kubernetes/fencelock"
TRUSTED = {"trusted_network": True}
CERTIFICATES = {"metadata": {"name": "certificates.cert-manager.io"}, "spec": {
    "group": "cert-manager.io", "scope": "Namespaced", "names": {"kind": "Certificate", "plural": "certificates"},
    "versions": [{"name": "v1", "served": True, "storage": True,
                  "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}


def from_page(page, pattern, folder="operations"):
    text = pathlib.Path(ROOT, f"docs/{folder}/{page}.md").read_text().replace("\\\n", "")
    [found] = set(re.findall(pattern, text))
    return found


def copy_programs(build, image):
    image.mkdir()
    for program in "fencelock", "fencelockd":
        shutil.copy(f"{build}/{program}", image)
    return image


def image_of(commit):
    if f"fencelock:{commit}" not in images:
        images[f"fencelock:{commit}"] = copy_programs(f"{released.build(commit)}/bin", plane.dir / commit)
    return f"fencelock:{commit}"


def last_release():
    """The arguments of Release.upgrade() for its chart and its image."""
    return {"chart": f"{released.source(released.last())}/{CHART}", "image": image_of(released.last())}


def setUpModule():
    global plane, images
    directory = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="fencelock-kubernetes-")))
    images = dict.fromkeys(("fencelock:new", "fencelock:newer"), copy_programs(BIN, directory / "new"))
    plane = unittest.enterModuleContext(ControlPlane(directory))
    for name, may_grow in ("elastic", True), ("rigid", False):
        plane.call("POST", "/apis/storage.k8s.io/v1/storageclasses",
                   {"metadata": {"name": name}, "provisioner": "test", "allowVolumeExpansion": may_grow})


class Release(unittest.TestCase):
    """Each test has a namespace of its own."""
    kubelet_class = Kubelet

    def setUp(self):
        namespace = self.id().partition(".test_")[2].replace("_", "-")
        self.kubelet = self.enterContext(self.kubelet_class(plane, namespace, images))
        self.dir, self.helm_program, self.holder = self.kubelet.dir, plane.bin / "helm", None
        self.values = {"image": "fencelock:new", "nodes": 3, "storage": {"class": "elastic"}, "nodeTimeout": "1m",
                       "config": TRUSTED}
        self.client = {"ENDPOINTS": f"{network.SERVICE_IP}:3362"}
        self.application = Application(self)
        self.addCleanup(lambda: self.assertEqual(self.kubelet.faults, []))

    def command(self, program, *arguments, code=0, **more):
        done = run(program, "--namespace", self.kubelet.namespace, *arguments, code=None, env=plane.environment,
                   timeout=6 * PATIENCE, **more)
        if code not in (None, done.returncode):
            self.fail(f"{self.kubelet.logs()}\n{done.args}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def kubectl(self, *arguments, **more):
        return self.command(plane.bin / "kubectl", *arguments, **more)

    def helm(self, *arguments, **more):
        return self.command(self.helm_program, *arguments, **more)

    def upgrade(self, *options, chart=f"{ROOT}/{CHART}", code=0, **changes):
        """The command of the page. Values that are refused do not stay."""
        values = self.values | changes
        self.values = values if code == 0 else self.values
        return self.helm("upgrade", "--install", "fencelock", chart, "-f", "-", "--wait", *options,
                         input=json.dumps(values), code=code)

    def in_pod(self, *arguments, **more):
        try:
            return self.kubelet.nodes()[1].execute("/usr/bin/fencelock", *arguments, stderr=subprocess.PIPE, **more)
        except subprocess.CalledProcessError as failure:
            self.fail(f"{arguments}: {failure.stdout}{failure.stderr}")

    def create_certificate(self):
        """As the page does, in the Secret "tls"."""
        tool(*from_page("kubernetes", r"\nfencelock (cert fencelock .*)").split(), cwd=self.dir)
        self.create_tls_secret("tls", "fencelock")

    def create_tls_secret(self, name, certificate):
        self.kubectl("create", "secret", "generic", name, "--from-file=certs/ca.crt",
                     *(f"--from-file=tls.{end}=certs/{certificate}.{end}" for end in ("crt", "key")), cwd=self.dir)

    def use_tls(self):
        self.client |= {"CA": self.dir / "certs/ca.crt", "SERVER_NAME": "fencelock.default.svc.cluster.local"}

    def install_secured(self, **changes):
        """With our own CA, and the teams "payments" and "ops". Our client is "payments"."""
        self.create_certificate()
        self.use_tls()
        self.upgrade(tls={"secret": "tls"}, config={}, **changes)
        (self.dir / "payments").write_text(self.in_pod("team", "add", "payments", "--prefix=*"))
        (self.dir / "ops").write_text(self.in_pod("team", "add", "ops", "--admin"))
        self.client["CREDENTIAL_FILE"] = self.dir / "payments"

    def tool(self, *arguments):
        return tool(*arguments, "--timeout", "30s", env=environment(**self.client)).stdout

    def hold(self):
        """Through the Service. Returns the token."""
        self.holder = self.enterContext(Process(
            TOOL, "run", "held", "--wait", "1m", "--timeout", "30s", "--",
            "sh", "-c", "echo $FENCELOCK_TOKEN; exec cat",
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment(**self.client)))
        self.addCleanup(self.holder.wait, PATIENCE)
        self.addCleanup(self.holder.stdin.close)
        self.token = int(self.holder.stdout.readline())
        return self.token

    def processes(self):
        return {node: pod.process.pid for node, pod in self.kubelet.nodes().items()}

    def change(self, action, *, nodes=3, restarts=(), fewest=None):
        """Afterwards so many voters run, the others were not restarted, and the client still has its lock."""
        before = self.processes()
        self.kubelet.fewest_nodes = len(before)
        result = action()
        wait_for(lambda: len(self.processes()) == nodes, f"{nodes} nodes")
        after = self.processes()
        self.assertEqual({node for node in before.keys() & after.keys() if before[node] != after[node]}, set(restarts))
        self.assertGreaterEqual(self.kubelet.fewest_nodes, fewest or min(nodes, len(before)) - bool(restarts))
        members = json.loads(self.tool("node", "ls", "--json"))["members"]
        self.assertEqual(sorted(one["node_id"] for one in members if one["role"] == "voter" and one["reachable"]),
                         sorted(after))
        self.assertEqual(len(members), len(after.keys() | self.kubelet.dead | self.kubelet.free_cpus.keys()))
        if self.holder.poll() is not None:
            self.fail(f"{self.kubelet.logs()}\nthe lock was lost")
        self.assertEqual([one["token"] for one in json.loads(self.tool("describe", "held", "--json"))["holders"]],
                         [self.token])
        return result

    def refuse(self, reason, *options, **changes):
        """Helm prints the reason, and the manifests stay as they are."""
        manifest = ("get", "statefulset", "fencelock", "-o", "jsonpath={.metadata.uid} {.spec}")
        before = self.kubectl(*manifest)
        said = self.change(lambda: self.upgrade(*options, code=1, **changes), nodes=len(self.processes()))
        self.assertRegex(said, reason)
        self.assertEqual(self.kubectl(*manifest), before)

    def delete_pods(self, *nodes):
        """Waits by UID. kubectl watches the name, and hangs if the pod is replaced just before the watch begins."""
        names = [f"fencelock-{node}" for node in nodes]

        def uids():
            pods = [pod["metadata"] for pod in self.kubelet.call("GET", "pods")["items"]]
            return {pod["uid"] for pod in pods if pod["name"] in names}
        old = uids()
        self.kubectl("delete", "pod", *names, "--wait=false")
        wait_for(lambda: not old & uids(), "the end of the deleted pods")

    def lose_volumes(self, *nodes):
        self.kubectl("delete", "pvc", *(f"data-fencelock-{node}" for node in nodes), "--wait=false")
        self.delete_pods(*nodes)

    def await_job(self, name):
        """Whether it has succeeded."""
        path = f"/apis/batch/v1/namespaces/{self.kubelet.namespace}/jobs/{name}"

        def outcome():
            self.kubelet.stopping.wait(0.5)
            conditions = plane.call("GET", path)["status"].get("conditions", [])
            return {one["type"] for one in conditions} & {"Complete", "Failed"}
        return wait_for(outcome, f"the end of {name}", patience=5 * PATIENCE) == {"Complete"}

    def back_up(self):
        self.kubectl("create", "job", "now", "--from=cronjob/fencelock-backup")
        self.assertTrue(self.await_job("now"), self.kubelet.logs())

    def sync(self, chart=f"{ROOT}/{CHART}", **changes):
        """As Argo CD. Returns the log of the Job that has failed."""
        self.values |= changes
        return self.application.sync(chart, self.values)

    def assert_no_cluster(self):
        wait_for(lambda: len(self.kubelet.nodes()) == self.values["nodes"], "the nodes")
        for pod in self.kubelet.nodes().values():
            wait_for(lambda: "is empty: waiting" in pod.log.read_text(), "an empty node")
            self.assertNotIn("belongs to cluster", pod.log.read_text())


class Changes(Release):
    def test_grow_shrink_and_grow_onto_the_old_volumes(self):
        self.install_secured()
        self.hold()
        self.change(lambda: self.upgrade(nodes=5), nodes=5)
        tool("transfer-leader", "--to", "5", env=environment(**self.client | {"CREDENTIAL_FILE": self.dir / "ops"}))
        self.change(lambda: self.upgrade(nodes=3))
        self.change(lambda: self.upgrade(nodes=5), nodes=5)
        self.assertEqual(len(list(self.kubelet.bind("data-fencelock-4").glob("previous-*/identity"))), 1)
        self.kubectl("wait", "statefulset/fencelock", "--for=jsonpath={.status.updatedReplicas}=5")
        self.change(lambda: self.kubectl("rollout", "restart", "statefulset/fencelock"), nodes=5)
        self.change(self.upgrade, nodes=5, restarts=range(1, 6))

    def test_members_that_were_added_by_other_addresses(self):
        self.upgrade(nodes=5)
        self.hold()
        for node in 2, 3:
            self.tool("node", "remove", str(node))
            self.lose_volumes(node)
            self.tool("node", "add", f"{node}={network.alias(node)}:3363")
        self.change(lambda: self.upgrade(image="fencelock:newer"), nodes=5, restarts=range(1, 6))
        self.assertIn(f"{network.alias(2)}:3363", self.tool("node", "ls"))
        self.assertEqual(list(self.kubelet.bind("data-fencelock-2").glob("previous*")), [])

    def test_a_change_that_skipped_the_jobs_shows_in_the_status(self):
        def status():
            return self.kubelet.nodes()[1].execute("/usr/bin/fencelock", "status")
        self.upgrade()
        self.hold()
        self.change(lambda: self.upgrade("--no-hooks", podLabels={"team": "locks"}))
        self.assertIn("this pod runs an old revision", status())
        self.change(self.upgrade, restarts=(1, 2, 3))
        self.assertNotIn("revision", status())

    def upgrade_parent(self, *objects, enabled=True, code=0):
        parent = self.dir / "parent"
        shutil.copytree(f"{ROOT}/{CHART}", parent / "charts/fencelock", dirs_exist_ok=True)
        (parent / "templates").mkdir(exist_ok=True)
        (parent / "templates/own.yaml").write_text(yaml.safe_dump_all(objects))
        (parent / "Chart.yaml").write_text(json.dumps({
            "apiVersion": "v2", "name": "shop", "version": "1.0.0",
            "dependencies": [{"name": "fencelock", "alias": "locks", "version": "*", "condition": "locks.enabled"}]}))
        values = {"locks": self.values | {"enabled": enabled}, "global": {"team": "shop"}}
        return self.helm("upgrade", "--install", "fencelock", parent, "-f", "-", input=json.dumps(values), code=code)

    def test_a_parent_that_replaces_objects_fails_until_it_renames_them(self):
        def objects(name):
            shop = {"matchLabels": {"app.kubernetes.io/name": "shop"}}
            return ({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": name},
                     "spec": {"maxUnavailable": 1, "selector": shop}},
                    {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name},
                     "spec": {"podSelector": shop}})
        self.upgrade_parent(*objects("fencelock"), enabled=False)
        said = self.upgrade_parent(*objects("fencelock"), code=1)
        for resource in "poddisruptionbudgets", "networkpolicies":
            self.assertIn(f"replaced Fencelock's {resource}/fencelock", said)
        self.assert_no_cluster()
        self.upgrade_parent(*objects("web"))
        self.kubectl("wait", "pdb/fencelock", "--for=jsonpath={.status.expectedPods}=3")
        self.hold()

    def test_a_dependency_behind_an_api_server_that_needs_its_name(self):
        self.kubelet.api_host = API_NAME
        self.upgrade_parent()
        self.hold()

    def test_the_cron_job_of_the_container_page(self):
        def printed_by(job):
            self.kubectl("create", "job", job, "--from=cronjob/report")
            self.assertTrue(self.await_job(job), self.kubelet.logs())
            return self.kubectl("logs", f"job/{job}")
        image = images["registry.example/report:1"] = copy_programs(BIN, self.dir / "report")
        shutil.copy("/usr/bin/printenv", image / "report")
        self.upgrade()
        self.kubectl("apply", "-f", "-", input=from_page("containers", r"(?s)```yaml\n(.*?)```"))
        self.assertIn("FENCELOCK_TOKEN=", printed_by("alone"))
        self.tool("acquire", "payout/report", "--lease", "1h", "--hold-session", self.dir / "lease")
        self.assertNotIn("FENCELOCK_TOKEN=", printed_by("overlapping"))

    def test_the_cron_job_that_moves_names(self):
        def has_stayed():
            return "\nname held first" in self.tool("placement", "show")
        self.install_secured()
        self.client["CREDENTIAL_FILE"] = self.dir / "ops"
        peer = free_address()
        options = (f"--peer=1={peer}", "--peer-name=1=fencelock", "--tls-ca=certs/ca.crt",
                   "--tls-cert=certs/fencelock.crt", "--tls-key=certs/fencelock.key")
        second = self.enterContext(Daemon("--node-id=1", "--dir=second", "--rules=cluster", *options,
                                          f"--listen={free_address()}", f"--peer-listen={peer}",
                                          cwd=self.dir)).await_ready()
        tool("init", "--admin=fencelock", "--no-secret", *options, cwd=self.dir)
        tool("access", "apply", "-", "--replaces=any", *options, input=self.in_pod("access", "show"), cwd=self.dir)
        self.hold()
        (self.dir / "table").write_text(f"version 0\ncoordinator first\ncluster first {self.client['ENDPOINTS']}\n"
                                        f"cluster second {second.grpc}\nprefix * second\n")
        self.tool("placement", "apply", self.dir / "table")
        self.holder.stdin.close()
        self.holder.wait(PATIENCE)
        self.assertTrue(has_stayed())
        cron_job = from_page("kubernetes", r"(?s)```yaml\n(apiVersion: batch/v1.*?)```")
        self.create_tls_secret("fencelock-tls", "fencelock")
        self.kubectl("apply", "-f", "-", input=re.sub("image: .*", "image: fencelock:new", cron_job))
        self.kubectl("create", "job", "now", "--from=cronjob/placement-sync")
        self.assertTrue(self.await_job("now"), self.kubelet.logs())
        self.assertFalse(has_stayed())

    def test_larger_volumes(self):
        self.upgrade()
        self.hold()
        self.change(lambda: self.upgrade(storage={"class": "elastic", "size": "5Gi"}))
        self.assertEqual(self.kubectl("get", "pvc", "-o", "jsonpath={..requests.storage}"), "5Gi 5Gi 5Gi")
        self.refuse("volumes cannot shrink from 5Gi to 3Gi", storage={"class": "elastic", "size": "3Gi"})
        self.change(lambda: self.helm("upgrade", "fencelock", f"{ROOT}/{CHART}", "--reuse-values", "--set", "nodes=5"),
                    nodes=5)
        self.assertEqual(self.kubectl("get", "pvc", "-o", "jsonpath={..requests.storage}"), "5Gi 5Gi 5Gi 5Gi 5Gi")

    def test_what_would_stop_locks_is_refused(self):
        self.install_secured(storage={"class": "rigid"})
        self.hold()
        self.refuse("turns off TLS", tls={}, config=TRUSTED)
        self.refuse("not the Secret with the chart's CA", tls={})
        self.refuse("turns off the nodes' access rules", config=TRUSTED)
        self.refuse("tls.secret needs the file .*ca.crt", tls={"secret": "mistyped"})
        self.refuse("adminKey needs the file .*mistyped", adminKey="mistyped")
        self.refuse("cannot change their class", storage={"class": "elastic"})
        self.refuse("unknown option.*--no-such", config={"no_such": 1})
        self.refuse("would find no leader", config={"cluster": "other"})
        self.refuse("cannot enlarge the volumes.*must support resize", storage={"class": "rigid", "size": "5Gi"})
        self.kubelet.cut_power(1)
        wait_for(lambda: len(self.kubelet.endpoints) == 2, "Kubernetes to notice", MACHINE_GRACE_SECONDS + PATIENCE)
        self.refuse("pre-upgrade hooks failed", "--timeout=10s", image="fencelock:mistyped")
        self.refuse("the machine of node 1 does not answer", image="fencelock:newer")
        self.change(lambda: self.upgrade(backup={"schedule": "@yearly"}), nodes=2)

    def test_beside_a_pod_without_a_machine(self):
        self.upgrade(nodes=5)
        self.hold()
        self.create_certificate()
        self.kubelet.free_cpus[2] = 0.05
        self.delete_pods(2)
        self.refuse("one more failure would cause an outage, because node 2 is down .Insufficient cpu", nodes=3)
        self.refuse("turning on TLS restarts all nodes at once, but node 2 has no machine", tls={"secret": "tls"})
        said = self.change(lambda: self.upgrade(image="fencelock:newer", nodeTimeout="10s", code=1), nodes=4)
        self.assertRegex(said, "without progress: node 2 is down .Insufficient cpu")
        self.change(lambda: self.upgrade(resources={"requests": {"cpu": "10m"}}), nodes=5, restarts=(1, 3, 4, 5),
                    fewest=4)

    def test_a_failed_upgrade_stops_at_one_node_and_is_repaired(self):
        self.upgrade("--timeout=5s", image="fencelock:mistyped", code=1)
        self.upgrade()
        self.hold()
        before = self.processes()
        said = self.upgrade(config=TRUSTED | {"cluster_id": "00000000000000aa"}, nodeTimeout="10s", code=1)
        [down] = map(int, set(re.findall(r"without progress: node (\d) is down \(it crashes", said)))
        self.assertEqual(self.processes() | {down: 0}, before | {down: 0})
        self.change(lambda: self.upgrade(image="fencelock:newer"), restarts=self.processes(), fewest=2)
        self.change(lambda: self.helm("rollback", "fencelock", "2"), restarts=(1, 2, 3))

    def test_a_rollback_is_refused_once_the_format_level_has_risen(self):
        images["fencelock:previous"] = copy_programs(BIN, plane.dir / "previous")
        shutil.copy(f"{BIN}/../tests/cluster/fencelockd-previous", images["fencelock:previous"] / "fencelockd")
        self.upgrade(image="fencelock:previous")
        self.hold()
        for image in "fencelock:new", "fencelock:previous", "fencelock:new":
            self.change(lambda image=image: self.upgrade(image=image), restarts=(1, 2, 3))
        wait_for(lambda: tool("access", "import", env=environment(**self.client), code=None).returncode == 0,
                 "the import")
        reason = r"uses format level \d+, which this image cannot read"
        self.refuse(reason, image="fencelock:previous")
        self.assertRegex(self.change(lambda: self.helm("rollback", "fencelock", "1", code=1)), reason)

    def test_tls_by_cert_manager_and_a_refused_rollback(self):
        def issue():
            path = f"/apis/cert-manager.io/v1/namespaces/{self.kubelet.namespace}/certificates/fencelock"
            certificate = wait_for(lambda: plane.call("GET", path), "the Certificate", patience=3 * PATIENCE)
            names = ",".join(certificate["spec"]["dnsNames"]).replace(self.kubelet.namespace, "default")
            tool("cert", "fencelock", "--host", names, cwd=self.dir)
            self.create_tls_secret(certificate["spec"]["secretName"], "fencelock")
        plane.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", CERTIFICATES)
        self.upgrade()
        at_once(lambda action: action(), [issue, lambda: self.upgrade(tls={"issuer": {"name": "ca"}})])
        self.use_tls()
        self.hold()
        said = self.change(lambda: self.helm("rollback", "fencelock", code=1))
        [command] = set(re.findall(r"(?s)turns off TLS.*?until you run: kubectl ([\w ,=-]+)", said))
        self.assertRegex(self.upgrade(code=1), "another operation .* is in progress")
        self.kubectl(*command.split())
        self.change(self.upgrade)


class TheLastChart(Release):
    def test_an_upgrade_with_helm_3(self):
        self.helm_program = from_conda("kubernetes-helm=3") / "helm"
        self.test_an_upgrade()

    def test_an_upgrade(self):
        del self.values["nodeTimeout"]
        self.install_secured(**last_release())
        self.hold()
        self.tool("acquire", "leased", "--lease", "1h", "--hold-session", self.dir / "lease")
        self.change(lambda: self.helm("upgrade", "fencelock", f"{ROOT}/{CHART}", "--reuse-values", "--wait",
                                      "--set", "image=fencelock:new,nodes=5"), nodes=5, restarts=(1, 2, 3))
        [lease] = json.loads(self.tool("describe", "leased", "--json"))["holders"]
        self.assertEqual(lease["token"], self.token + 1)
        self.tool("release", self.dir / "lease")

    def test_manifests_without_helm(self):
        def apply(chart, image):
            manifests = self.helm("template", "fencelock", chart, "--set", f"nodes=3,image={image}",
                                  *from_page("kubernetes-platforms", r"`(--set .*?)`").split())
            self.kubectl("delete", "job", "fencelock-check", "fencelock-apply", "--ignore-not-found")
            self.kubectl("apply", "-f", "-", input=manifests)

        def upgrade():
            apply(f"{ROOT}/{CHART}", "fencelock:new")
            return self.await_job("fencelock-check"), self.await_job("fencelock-apply")
        apply(**last_release())
        self.assertEqual((self.await_job("fencelock-check"), self.await_job("fencelock-apply")), (True, True))
        self.hold()
        self.assertEqual(self.change(upgrade, restarts=(1, 2, 3)), (True, True))
        self.lose_volumes(1, 2, 3)
        self.assertEqual(upgrade(), (True, False))
        self.assert_no_cluster()


class Disasters(Release):
    def test_restore_after_the_loss_of_all_volumes(self):
        self.install_secured(backup={"schedule": "* * * * *", "keep": 1})
        token = self.hold()
        backups = self.kubelet.bind("fencelock-backups")
        old = backups / "fencelock-20200101T000000Z.flb"
        old.write_text("")
        wait_for(lambda: not old.exists(), "a backup by the schedule", patience=3 * PATIENCE)
        self.lose_volumes(1, 2, 3)
        [option] = set(re.findall(r"add --set-string (restore.cluster=\w+)", self.upgrade(code=1)))
        self.assert_no_cluster()
        self.assertEqual(self.holder.wait(PATIENCE), 76)
        unconfirmed = "--set", "restore.options={--access=backup}"
        self.assertIn("--leases-ended", self.upgrade("--set-string", option, *unconfirmed, code=1))
        confirmed = "--set", "restore.options={--leases-ended,--old-ttl=10s,--access=backup}"
        self.upgrade("--set-string", option, *confirmed)
        self.assertGreater(self.hold(), token)
        self.change(lambda: self.upgrade("--set-string", option))
        self.back_up()  # of the new cluster, so the old one's is no longer the newest
        lost = option.partition("=")[2]  # as if the Job had ended just before it recorded the restore
        interrupted = {"data": {"cluster": lost, "replacing": lost, "replaced": None}}
        self.kubelet.call("PATCH", "configmaps/fencelock-cluster", interrupted)
        self.change(lambda: self.upgrade("--set-string", option))

        self.kubelet.call("PATCH", "configmaps/fencelock-cluster", interrupted)
        self.lose_volumes(1, 2)
        said = self.upgrade("--set-string", option, nodeTimeout="10s", code=1)
        [successor] = set(re.findall(r"no leader.* use --set-string (restore.cluster=\w+)", said))
        self.assertEqual(list(self.kubelet.bind("data-fencelock-3").glob("previous-*/identity")), [])
        self.assertEqual(self.holder.wait(PATIENCE), 76)
        token = self.token
        self.upgrade("--set-string", successor, *confirmed, restore={"file": max(backups.glob("*.flb")).name})
        self.assertGreater(self.hold(), token)

    def test_restore_over_a_cluster_that_has_data(self):
        self.upgrade(backup={"schedule": "@yearly"})
        token = self.hold()
        self.tool("acquire", "leased", "--lease", "1h", "--hold-session", self.dir / "lease")
        self.back_up()
        cluster = self.kubectl("get", "configmap", "fencelock-cluster", "-o", "jsonpath={.data.cluster}")
        foreign = self.kubelet.bind("fencelock-backups") / "fencelock-29990101T000000Z.flb"
        foreign.write_bytes(bytes(200))  # the newest file, but not of this cluster
        self.refuse(f"this release has cluster {cluster}", restore={"cluster": "00000000000000aa"})
        said = self.change(lambda: self.upgrade(restore={"cluster": cluster, "file": "typo.flb"}, code=1))
        self.assertRegex(said, "(?s)typo.flb.*No such file.*no node was stopped")
        for options, reason in ([], "--leases-ended"), (["--lease-ended"], "unknown option"):
            said = self.change(lambda: self.upgrade(restore={"cluster": cluster, "options": options}, code=1))
            self.assertRegex(said, f"(?s){reason}.*no node was stopped")
        options = from_page("kubernetes", r"--set-string restore.cluster=\w+(.*)")
        options = options.replace(",--access=no-secrets", "")  # as the page says for a cluster without a document
        self.upgrade("--set-string", f"restore.cluster={cluster}", *shlex.split(options))
        self.assertEqual(self.holder.wait(PATIENCE), 76)
        self.assertGreater(self.hold(), token)
        self.assertIn("leased", self.tool("ls"))
        [previous] = self.kubelet.bind("data-fencelock-1").glob("previous-*")
        self.assertIn("a data directory", run(f"{BIN}/fencelockd", "--check-backup", previous).stdout)

    def test_a_rollback_to_a_failed_restore_restores_nothing(self):
        self.upgrade(backup={"schedule": "@yearly"})
        self.hold()
        cluster = self.kubectl("get", "configmap", "fencelock-cluster", "-o", "jsonpath={.data.cluster}")
        restore = {"cluster": cluster, "options": ["--leases-ended", "--old-ttl=10s"]}
        self.assertIn("restore", self.change(lambda: self.upgrade(restore=restore, code=1)))  # there is no backup yet
        self.change(self.upgrade)
        self.back_up()
        self.change(lambda: self.helm("rollback", "fencelock", "2"))
        recorded = self.kubectl("get", "configmap", "fencelock-cluster", "-o", "jsonpath={.data.cluster}")
        self.assertEqual(recorded, cluster)

    def test_a_surviving_volume_and_then_a_forgotten_restore(self):
        self.upgrade(backup={"schedule": "@yearly"})
        token = self.hold()
        self.back_up()
        backups = self.kubelet.bind("fencelock-backups")
        self.tool("acquire", "later", "--lease", "1h", "--hold-session", self.dir / "lease")
        wait_for(lambda: b"later" in b"".join(map(pathlib.Path.read_bytes, self.files_of(3))), "node 3 to have it")
        self.lose_volumes(1, 2)
        wait_for(lambda: len(self.kubelet.nodes()) == 3 and not self.kubelet.ready_nodes(), "the empty nodes")
        [cluster] = set(re.findall(r"volume of node 3 has survived.*restore.cluster=(\w+)", self.upgrade(code=1)))
        run("cp", "-a", self.kubelet.bind("data-fencelock-3"), backups / "survivor")
        restore = {"cluster": cluster, "options": ["--leases-ended", "--old-ttl=10s"]}
        self.upgrade(restore=restore | {"file": "survivor"})
        self.assertEqual(self.holder.wait(PATIENCE), 76)
        self.assertIn("later", self.tool("ls"))
        self.assertGreater(self.hold(), token)

        self.kubectl("delete", "job", "now")
        self.back_up()
        self.lose_volumes(1, 2, 3)
        self.kubectl("delete", "configmap", "fencelock-cluster")
        self.assertIn("left over from an earlier restore", self.upgrade(restore=restore, code=1))
        self.assert_no_cluster()

    def files_of(self, node):
        return [file for file in self.kubelet.bind(f"data-fencelock-{node}").iterdir() if file.is_file()]

    def test_as_rendered_by_argo_cd(self):
        del self.values["nodeTimeout"]
        self.assertEqual(self.sync(**last_release()), "")
        token = self.hold()
        self.values["image"] = "fencelock:new"
        self.assertEqual(self.change(lambda: self.sync(nodes=5), nodes=5, restarts=(1, 2, 3)), "")
        self.assertEqual(self.change(lambda: self.sync(nodes=3, image="fencelock:newer"), restarts=(1, 2, 3)), "")
        self.assertEqual(self.change(lambda: self.sync(storage={"class": "elastic", "size": "5Gi"})), "")
        self.lose_volumes(1, 2, 3)
        self.assertIn("a new cluster would grant locks that are still held", self.sync())
        self.assert_no_cluster()
        self.assertEqual(self.holder.wait(PATIENCE), 76)
        self.kubectl("delete", "configmap", "fencelock-cluster")
        self.assertEqual(self.sync(), "")
        self.assertGreater(self.hold(), token)


def main():
    if os.geteuid() != 0 or run("unshare", "--net", "--mount", "true", code=None).returncode != 0:
        print("skipped: needs root, and network and mount namespaces")
        sys.exit(77)
    if os.getpid() != 1:  # downloads need the network; the end of process 1 ends all that it has started
        programs()
        from_conda("kubernetes-helm=3")
        os.execvp("unshare", ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, *sys.argv])
    network.create()
    os.umask(0o022)
    unittest.main(verbosity=2)


if __name__ == "__main__":
    main()
