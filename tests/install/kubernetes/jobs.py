"""The commands of the chart's Jobs, with real nodes and a stand-in for the API. procedures.py has the real API."""
import os
import pathlib
import re
import sys
import tempfile
import unittest
import uuid

from fake_api import NAMESPACE, TOKEN, FakeApi
from rig import DAEMON, PATIENCE, TOOL, Certs, Daemon, Server, ask_http, environment, run, tool

ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
SET, RECORD, CLAIMS = "statefulsets/fl", "configmaps/fl-cluster", "persistentvolumeclaims"
SLICES = "endpointslices?labelSelector=kubernetes.io/service-name%3Dfl-nodes"
SCOUT = "statefulsets/fl-scout/scale"
FAILED = 70


def ip_of(node):
    return f"127.0.1.{node}"


def size(storage):
    return {"resources": {"requests": {"storage": storage}}}


def conditions(**values):
    return [{"type": name, "status": str(value)} for name, value in values.items()]


def setUpModule():
    ACCOUNT.mkdir(parents=True)
    (ACCOUNT / "namespace").write_text(NAMESPACE)
    (ACCOUNT / "token").write_text(TOKEN + "\n")
    Certs(str(ACCOUNT)).make("api", ["127.0.0.1"])
    hosts = ACCOUNT / "hosts"
    hosts.write_text("127.0.0.1 localhost\n" + "".join(f"{ip_of(i)} fl-{i}.fl-nodes\n" for i in range(1, 6)))
    run("mount", "--bind", hosts, "/etc/hosts")


class Release(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.api = self.enterContext(FakeApi(ACCOUNT / "api.crt", ACCOUNT / "api.key"))
        self.env = environment(DIR=self.dir / "job") | {
            "KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(self.api.server_port),
            "POD_IP": "127.0.0.1"}
        self.nodes, self.revision = 3, "a"
        self.apply_manifests()

    def node_options(self):
        return ["--disk-reserve=4M", *(f"--peer={i}=fl-{i}.fl-nodes:3363" for i in range(1, self.nodes + 1))]

    def apply_manifests(self):
        self.hash = f"{self.revision}{self.nodes}"
        self.template = {"metadata": {"annotations": {"fencelock/revision": self.revision}},
                         "spec": {"containers": [{"name": "mesh"}, {"name": "fencelock", "args": self.node_options()}]}}
        self.api.patch(f"controllerrevisions/{self.hash}", {"data": {"spec": {"template": self.template}}})
        self.api.patch(SET, {
            "metadata": {"generation": 1}, "status": {"observedGeneration": 1, "updateRevision": self.hash},
            "spec": {"replicas": self.nodes, "template": self.template,
                     "volumeClaimTemplates": [{"spec": size("1Gi")}]}})

    def create_pod(self, node):
        self.api.objects[f"pods/fl-{node}"] = self.template
        self.api.patch(f"pods/fl-{node}", {
            "metadata": {"name": f"fl-{node}", "uid": uuid.uuid4().hex, "resourceVersion": uuid.uuid4().hex,
                         "labels": {"controller-revision-hash": self.hash}},
            "spec": {"nodeName": f"machine-{node}"}, "status": {"podIP": ip_of(node)}})

    def command(self, verb, *options):
        self.api.changes.clear()
        return (TOOL, "kubernetes", verb, "--release=fl", f"--revision={self.revision}", f"--nodes={self.nodes}",
                "--volume-size=1Gi", f"--wait={PATIENCE}s", *options, "--", *self.node_options())

    def job(self, *arguments, code=0):
        done = run(*self.command(*arguments), env=self.env, code=code, timeout=4 * PATIENCE)
        return done.stdout + done.stderr

    def obstacle(self, *arguments):
        """What a Job prints that gives up as soon as it would have to wait."""
        return self.job(*arguments, "--wait=0", code=FAILED)

    def changes(self):
        return [request for request, _ in self.api.changes]

    def record(self):
        return self.api.objects.get(RECORD, {}).get("data", {})


class WithoutNodes(Release):
    @classmethod
    def setUpClass(cls):
        run("mount", "--bind", "/bin/true", DAEMON)  # each real probe would wait for seconds, and find nothing
        cls.addClassCleanup(run, "umount", DAEMON)

    def test_a_failed_read_does_not_count_as_a_missing_object(self):
        self.create_pod(1)
        self.revision = "b"
        self.apply_manifests()
        self.api.patch(SLICES, {})
        for path in (RECORD, SET, "pods/fl-1", "pods/fl-5", "controllerrevisions/a3",
                     "controllerrevisions/b3", SLICES, "pods/fl-scout-0", f"{CLAIMS}/data-fl-3"):
            self.api.failures = {f"GET {path}": 500}
            self.assertIn(f"answers 500 for {path}: out of order", self.obstacle("check", "--check-zones"))
            self.assertEqual(self.changes(), [])

    def test_the_ca_is_created_once_and_only_for_a_new_release(self):
        def check(**more):
            command = self.command("check", f"--own-ca={tempfile.mkdtemp(dir=self.dir)}")
            return run(*command, "--tls-cert=/etc/fencelock-missing/tls.crt", env=self.env, **more).stderr
        self.api.objects["secrets/fl-tls"] = {}  # of a parent chart's Ingress
        self.api.failures = {"POST secrets": 500}
        self.assertIn("cannot create the Secret fl-node-ca", check(code=FAILED))
        check()
        secret = self.api.objects["secrets/fl-node-ca"]
        self.assertEqual((secret["metadata"], set(secret["stringData"])),
                         ({"name": "fl-node-ca"}, {"ca.crt", "ca.key", "tls.crt", "tls.key"}))
        names = run("openssl", "x509", "-noout", "-ext", "subjectAltName", "-checkend", 3649 * 86400,
                    input=secret["stringData"]["tls.crt"]).stdout
        self.assertEqual(re.findall(r"(?:DNS|IP Address):([\w.]+)", names),
                         ["fl", "fl.locks", "fl.locks.svc", "fl.locks.svc.cluster.local", "localhost", "127.0.0.1"])
        self.assertIn("the Secret fl-node-ca exists, but this Job did not find ca.crt", check(code=FAILED))
        self.assertEqual(self.changes(), [])
        del self.api.objects["secrets/fl-node-ca"]
        self.api.patch(RECORD, {"data": {"cluster": "0123456789abcdef"}})
        self.assertIn("would not trust a new CA", check(code=FAILED))
        self.assertEqual(self.changes(), [])

    def test_an_issuer_cannot_replace_the_ca_that_the_nodes_mount(self):
        certificate = "--tls-cert=/etc/fencelock-missing/tls.crt"
        self.template["spec"]["containers"][1]["args"].append(certificate)
        self.create_pod(1)
        for secret, code in ("mine", 0), ("fl-node-ca", FAILED):
            self.api.patch("pods/fl-1", {"status": {"conditions": conditions(Ready=True)}, "spec": {
                "volumes": [{"name": "config", "projected": {"sources": [{"secret": {"name": secret}}]}}]}})
            for node in 2, 3:
                self.api.objects[f"pods/fl-{node}"] = self.api.objects["pods/fl-1"]
            done = run(*self.command("check", "--cert-manager"), certificate, env=self.env, code=code)
            self.assertEqual(self.changes(), [])
        self.assertIn("tls.issuer has not issued it yet", done.stderr)

    def test_brief_errors_and_denials_are_outlasted(self):
        self.api.failures = {f"GET {RECORD}": 401, f"GET {SET}": 403, "GET pods/fl-1": 503}
        self.job("check")
        self.assertEqual(self.api.failures, {})

    def test_volumes_grow_only_if_all_can(self):
        for node, phase in enumerate(["Bound", "Pending", "Bound"], 1):
            self.api.patch(f"{CLAIMS}/data-fl-{node}", {"spec": size("1Gi"), "status": {"phase": phase}})
        self.api.failures = {f"PATCH {CLAIMS}/data-fl-3?dryRun=All": 422}
        for option, refusal in (("--volume-size=2Gi", "cannot enlarge"), ("--volume-size=1073M", "cannot shrink"),
                                ("--volume-size=1G", "cannot shrink"), ("--volume-size=2GB", "give a size"),
                                ("--storage-class=fast", "cannot change their class")):
            self.assertIn(refusal, self.obstacle("check", option))
            self.assertEqual(self.changes(), [])
        self.job("check", "--volume-size=1024Mi")
        self.assertEqual(self.changes(), [])
        self.job("check", "--volume-size=1074M")
        self.assertEqual(self.api.changes, [*((f"PATCH {CLAIMS}/data-fl-{i}", {"spec": size("1074M")}) for i in (1, 3)),
                                            (f"DELETE {SET}", {"propagationPolicy": "Orphan"})])

    def test_a_size_that_kubernetes_stores_in_another_unit_is_unchanged(self):
        for given, stored in ("2.8Gi", "3006477107200m"), ("1.23456Gi", "1325598706238m"), ("4.1G", "4100M"):
            self.api.objects[SET]["spec"]["volumeClaimTemplates"][0]["spec"].update(size(stored))
            self.job("check", f"--volume-size={given}")
            self.assertEqual(self.changes(), [])

    def test_the_volume_for_backups_is_created_once_and_enlarged(self):
        claim = f"{CLAIMS}/fl-backups"
        for wanted, changes in ("2Gi", [f"POST {CLAIMS}"]), ("2Gi", []), ("3Gi", [f"PATCH {claim}"]):
            self.assertIn("its pod does not exist",
                          self.obstacle("apply", f"--backup-size={wanted}", "--storage-class=fast"))
            self.assertEqual(self.changes(), changes)
            self.assertEqual(self.api.objects[claim]["spec"],
                             size(wanted) | {"accessModes": ["ReadWriteOnce"], "storageClassName": "fast"})
            self.api.patch(claim, {"status": {"phase": "Bound"}})

    def test_nothing_happens_before_the_controller_has_the_new_settings(self):
        for patch in ({"metadata": {"generation": 2}}, {"spec": {"replicas": 5}},
                      {"metadata": {"deletionTimestamp": "now"}},
                      {"spec": {"template": {"metadata": {"annotations": {"fencelock/revision": "old"}}}}}):
            del self.api.objects[SET]
            self.apply_manifests()
            self.api.patch(SET, patch)
            self.assertIn("does not have the new settings", self.obstacle("apply"))

    def test_the_reason_why_a_pod_is_not_ready_is_named(self):
        def container(**status):
            return {"status": {"containerStatuses": [{"name": "mesh"}, {"name": "fencelock", **status}]}}
        for reason, patch in {
            "its pod is terminating": {"metadata": {"deletionTimestamp": "now"}},
            "machine-3 does not answer": {"status": {"conditions": conditions(Ready=False, ContainersReady=True)}},
            "no room": {"status": {"conditions": [{"type": "PodScheduled", "message": "no room"}]}},
            "it crashes": container(restartCount=1),
            "ErrImagePull": container(state={"waiting": {"reason": "ErrImagePull"}}),
        }.items():
            self.create_pod(3)
            self.api.patch("pods/fl-3", patch)
            self.assertIn(reason, self.obstacle("apply"))

    def test_an_outdated_pod_is_deleted_at_once_only_if_it_cannot_vote(self):
        self.api.patch(RECORD, {"data": {"cluster": "0123456789abcdef"}})
        for node, status in enumerate([{"restartCount": 1}, {"restartCount": 1, "state": {"running": {}}}], 1):
            self.create_pod(node)
            self.api.patch(f"pods/fl-{node}", {"status": {"containerStatuses": [{"name": "fencelock", **status}]}})
        examined = self.api.objects["pods/fl-1"]["metadata"]["resourceVersion"]
        self.revision = "b"
        self.apply_manifests()
        self.obstacle("apply")
        self.assertEqual(self.api.changes, [("DELETE pods/fl-1", {"preconditions": {"resourceVersion": examined}})])

    def test_an_object_that_another_chart_has_replaced_is_named(self):
        self.api.patch(SET, {"metadata": {"annotations": {
            "fencelock/objects": "v1:services/a apps/v1:statefulsets/b v1:services/c"}}})
        for path, chart in (SET, "fencelock"), ("services/a", "fencelock"), ("statefulsets/b", "other"):
            self.api.patch(path, {"metadata": {"labels": {"app.kubernetes.io/name": chart}}})
        printed = self.obstacle("apply")
        self.assertEqual(re.findall(r"replaced Fencelock's (\S+)", printed), ["statefulsets/b"])
        self.assertNotIn("without progress", printed)

    def test_the_orders_of_an_interrupted_job_are_withdrawn(self):
        self.api.patch(RECORD, {"data": {"cluster": "0123456789abcdef", "SET_ASIDE_1": "old", "SET_ASIDE_5": "old"}})
        self.obstacle("apply")
        self.assertEqual(self.record(), {"cluster": "0123456789abcdef"})


class WithNodes(Release):
    """The test does the work of the StatefulSet's controller and of the kubelet."""

    def setUp(self):
        super().setUp()
        self.daemons = {}
        self.api.before_read, self.api.after_deletion = self.probe, lambda path: self.start_pod(int(path[-1]))
        for node in 1, 2, 3:
            self.start_pod(node)

    def start_pod(self, node):
        if node in self.daemons:
            self.daemons[node].terminate()
            self.daemons[node].wait(PATIENCE)
        volume, ip = self.dir / str(node), ip_of(node)
        volume.mkdir(exist_ok=True)
        env = environment(DIR=volume, NODE_ID=node, LISTEN=f"{ip}:3362", PEER_LISTEN=f"{ip}:3363",
                          HTTP_LISTEN=f"{ip}:3364")
        tool("kubernetes", "prepare", env=env | self.record())
        self.daemons[node] = self.enterContext(Daemon(*self.node_options(), env=env))
        self.create_pod(node)

    def probe(self, path):
        if not re.fullmatch(r"pods/fl-\d", path):
            return
        try:
            is_ready = ask_http(f"{ip_of(path[-1])}:3364", "/readyz").status == 200
        except OSError:
            is_ready = False
        self.api.patch(path, {"status": {"conditions": conditions(Ready=is_ready, ContainersReady=is_ready),
                                         "containerStatuses": [{"name": "fencelock", "state": {"running": {}}}]}})

    def tool(self, *arguments):
        return tool(*arguments, env=environment(ENDPOINTS=f"{ip_of(1)}:3362")).stdout

    def token(self):
        return int(self.tool("run", "L", "--wait=1m", "--", "printenv", "FENCELOCK_TOKEN"))

    def assert_applied(self, *options):
        printed = self.job("apply", *options)
        self.assertIn(f"cluster {self.record()['cluster']} runs on {self.nodes} nodes", printed)
        self.assertLessEqual(set(self.record()), {"cluster", "replaced"})
        return printed

    def test_a_cluster_is_formed_upgraded_enlarged_and_reduced(self):
        self.assert_applied()
        record, token = self.record(), self.token()

        self.revision = "b"
        self.apply_manifests()
        uids = {i: self.api.objects[f"pods/fl-{i}"]["metadata"]["uid"] for i in (1, 2, 3)}
        self.api.failures = {"POST pods/fl-2/eviction": 429}
        self.assertIn("budget does not let node 2 restart", self.assert_applied())
        self.assertCountEqual(self.api.changes, [(f"POST pods/fl-{i}/eviction", {"preconditions": {"uid": uid}})
                                                 for i, uid in uids.items()])

        self.nodes = 5
        self.apply_manifests()
        for node in 4, 5:
            self.start_pod(node)
        self.assert_applied()
        self.assertEqual(self.changes(), [f"PATCH pods/fl-{i}" for i in (1, 2, 3)])

        self.nodes = 3
        self.assertEqual(set(re.findall(r"remov\w+ node (\d)", self.job("check"))), {"4", "5"})
        self.assertEqual(self.record(), record)
        self.assertGreater(self.token(), token)

    def test_a_restore_replaces_only_the_named_cluster_and_only_once(self):
        # On a machine without a disk, the Job's emptyDir is in memory.
        self.env["FENCELOCK_DIR"] = self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm"))
        self.assert_applied()
        old, backups = self.record()["cluster"], self.dir / "backups"
        backups.mkdir()
        self.tool("backup", backups, "--keep=1")
        restore = f"--restore-cluster={old}", f"--restore-from={backups}"
        for mistake, refusal in (("--restore-cluster=0123456789abcdef", f"this release has cluster {old}"),
                                 ("--restore-option=--old-ttl=soon", "no node was stopped")):
            self.assertIn(refusal, self.job("apply", *restore, mistake, code=FAILED))
            self.assertEqual(self.changes(), [])
        survivor = self.dir / "1"  # a node's directory is not searched for backups
        self.assertIn(f"restoring {survivor}\n", self.job("apply", *restore, f"--restore-from={survivor}",
                                                          "--restore-option=--old-ttl=soon", code=FAILED))
        newest, = backups.glob("*.flb")
        older, of_successor = (backups / re.sub(r"\d{4}", year, newest.name, count=1) for year in ("2000", "2999"))
        older.write_bytes(newest.read_bytes())
        of_successor.write_bytes(newest.read_bytes().replace(int(old, 16).to_bytes(8, "little"), b"other ID"))
        self.assertIn(f"{of_successor.name} has another cluster ID", self.job("apply", *restore, code=FAILED))
        of_successor.unlink()

        self.assertRegex(self.job("apply", *restore, code=FAILED), "(?s)--leases-ended.*no node was stopped")
        self.assertEqual(self.changes(), [])

        restore += "--restore-option=--leases-ended", "--restore-option=--old-ttl=10s"
        (self.dir / "access").write_text("serial 1\nops all *\nanonymous acquire,read *\n")
        self.assertRegex(self.job("apply", *restore, f"--restore-option=--access={self.dir}/access", code=FAILED),
                         "would not let this Job add the nodes.*no node was stopped")
        self.assertEqual(self.changes(), [])

        printed = self.assert_applied(*restore)
        self.assertIn(f"restoring {newest}", printed)
        self.assertRegex(printed, "removing the temporary node|remove node 6")
        self.assertEqual(self.record()["replaced"], old)
        self.assertNotEqual(self.record()["cluster"], old)
        self.assertEqual(len(list(self.dir.glob("*/previous-*/identity"))), 3)
        self.assert_applied(*restore)
        self.assertEqual(self.changes(), [])

    def test_empty_volumes_do_not_become_a_second_cluster(self):
        self.api.patch(RECORD, {"data": {"cluster": "0123456789abcdef"}})
        self.assertIn("most volumes of cluster 0123456789abcdef are empty", self.job("apply", code=FAILED))
        self.assertEqual(self.changes(), [])

    def test_no_cluster_is_formed_while_a_zone_is_unused(self):
        endpoints = [{"targetRef": {"name": f"fl-{i}"}, "zone": zone} for i, zone in enumerate("aba", 1)]
        self.api.patch(SLICES, {"items": [{"endpoints": endpoints[:1]}, {"endpoints": endpoints[1:]}]})
        self.api.patch(SCOUT, {})
        job = self.enterContext(Server(*self.command("apply", "--check-zones"), env=self.env))
        job.wait_for(lambda: self.api.objects[SCOUT] == {"spec": {"replicas": 1}}, "the scout")
        self.api.patch("pods/fl-scout-0", {"status": {"conditions": [
            {"type": "PodScheduled", "message": "topology spread"}]}})
        self.assertEqual(job.wait(PATIENCE), FAILED)
        self.assertIn('zone "a" has 2 of the 3 nodes, and another zone has 0', job.log())
        self.assertEqual((self.api.objects[SCOUT], self.record()), ({"spec": {"replicas": 0}}, {}))


if __name__ == "__main__":
    if "HAS_OWN_NETWORK" not in os.environ:  # a Job uses fixed ports and paths
        isolated = ["unshare", "-rnm", "sh", "-ec", 'ip link set lo up; mount -t tmpfs none /var/run; exec "$@"', "sh"]
        if run(*isolated, "true", code=None).returncode != 0:
            print("skipped: this machine does not allow network and mount namespaces")
            sys.exit(77)
        os.execvpe("unshare", [*isolated, sys.executable, *sys.argv], os.environ | {"HAS_OWN_NETWORK": "1"})
    unittest.main()
