"""Zones, machines and drains, with the real kube-scheduler. procedures.py has the rest of the rig."""
import collections
import concurrent.futures

import procedures
from machines import STORAGE_CLASS, Machines
from procedures import last_release
from rig import PATIENCE, wait_for

DRAINS = 20


def setUpModule():
    procedures.setUpModule()
    procedures.plane.call("POST", "/apis/storage.k8s.io/v1/storageclasses", STORAGE_CLASS)
    procedures.plane.start("kube-scheduler", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")


class Scheduled(procedures.Release):
    kubelet_class = Machines

    def setUp(self):
        super().setUp()
        self.values |= {"storage": {"class": "zonal"}, "nodeSelector": {"pool": self.kubelet.namespace},
                        "tolerations": [{"key": "dedicated", "operator": "Exists"}]}
        del self.values["nodeTimeout"]  # the default outlasts a budget that stays closed for two minutes

    def add_machines(self, *names, **more):
        for name in names:
            self.kubelet.add(name, **more)

    def machines(self):
        """Of nodes 1, 2 and so on."""
        placement = self.kubelet.placement()
        return [placement[f"fencelock-{node}"] for node in range(1, self.values["nodes"] + 1)]

    def zones(self):
        return [machine[0] for machine in self.machines()]

    def restart(self, mark):
        return self.upgrade(podAnnotations={"restarted": str(mark)})


class Zones(Scheduled):
    def test_unequal_machines_get_one_node_each(self):
        self.add_machines("a1", "a2", "a3", "a4", "a5", cpus=64)
        self.add_machines("b1", "b2", "c1", cpus=0.25)
        self.upgrade(nodes=5)
        self.assertEqual(sorted(collections.Counter(self.zones()).values()), [1, 2, 2])
        self.assertEqual(len(set(self.machines())), 5)

    def test_a_full_zone_is_refused_until_it_has_room(self):
        self.add_machines("a1", "a2", "b1", "b2")
        self.add_machines("c1", cpus=0.05)
        self.assertRegex(self.upgrade(code=1), "has 2 of the 3 nodes, and another zone has 0")
        self.assert_no_cluster()
        self.kubectl("delete", "statefulset", "fencelock")
        self.kubectl("delete", "pvc", "-l", "app.kubernetes.io/name=fencelock,app.kubernetes.io/instance=fencelock")
        self.add_machines("c2")
        self.upgrade()
        self.assertEqual(sorted(self.zones()), ["a", "b", "c"])

    def test_one_node_per_machine_needs_no_spare_machine(self):
        ours = {"app.kubernetes.io/name": "fencelock", "app.kubernetes.io/instance": "fencelock"}
        apart = {"requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": ours}}]}
        self.add_machines("a1", "a2", "a3")  # in one zone, so that the scout runs too
        self.upgrade(affinity={"podAntiAffinity": apart}, backup={"schedule": "@yearly"})
        self.hold()
        self.change(lambda: self.restart(1), restarts=(1, 2, 3))
        self.assertEqual(len(set(self.machines())), 3)
        self.kubectl("create", "job", "now", "--from=cronjob/fencelock-backup")
        self.assertTrue(self.await_job("now"))

    def test_a_scout_without_room_quotes_the_scheduler(self):
        self.add_machines("a1", cpus=0.45)  # for three nodes and the Job
        self.assertRegex(self.upgrade(nodeTimeout="20s", code=1), "scout pod.*cannot be scheduled.*Insufficient cpu")

    def test_new_zones_strand_no_pod(self):
        self.add_machines("a1", "b1")
        self.upgrade()
        self.hold()
        before = self.machines()
        self.add_machines("c1", "d1")
        self.change(lambda: self.restart(1), restarts=(1, 2, 3))
        self.assertEqual(self.machines(), before)
        self.add_machines("a2", "b2")
        self.change(lambda: self.restart(2), restarts=(1, 2, 3))
        self.assertEqual(len(set(self.machines())), 3)

    def test_the_last_chart_keeps_its_volumes(self):
        self.add_machines("x1", "x2", "x3")
        for machine in "x1", "x2", "x3":  # without tolerations, the chart counts only machines without taints
            self.kubelet.change(f"{machine}.{self.kubelet.namespace}", taints=None)
        values, self.values = self.values, {key: self.values[key] for key in ("nodes", "storage", "config")}
        self.upgrade(**last_release())
        self.hold()
        volumes = ("get", "pvc", "-o", "jsonpath={..volumeName}")
        before = self.kubectl(*volumes)
        self.add_machines("y1")
        self.change(lambda: self.upgrade(**values), restarts=(1, 2, 3))
        self.assertEqual((self.kubectl(*volumes), self.zones()), (before, ["x"] * 3))


class Drains(Scheduled):
    def setUp(self):
        super().setUp()
        self.add_machines("a1", "a2", "b1", "b2", "c1", "c2")
        self.upgrade()
        self.hold()
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())

    def beside_a_restart(self, mark, action):
        """Calls it with the first node that the change has stopped."""
        upgrade = self.threads.submit(self.restart, mark)
        [down] = wait_for(lambda: {1, 2, 3} - self.kubelet.nodes().keys(), "a restart", patience=3 * PATIENCE)
        action(down)
        upgrade.result()
        wait_for(lambda: len(self.kubelet.ready_nodes()) == 3, "all nodes")

    def test_a_drain_beside_an_upgrade_keeps_the_majority(self):
        """The drain and the Job both wait until the restarted node is ready, and then each wants to stop another."""
        for run in range(DRAINS):
            def drain(down, run=run):
                other = sorted({1, 2, 3} - {down})[run % 2]
                self.kubelet.drain(self.kubelet.placement()[f"fencelock-{other}"])
            self.kubelet.fewest_ready = 3
            self.change(lambda run=run: self.beside_a_restart(run, drain), restarts=(1, 2, 3))
            self.assertEqual(self.kubelet.fewest_ready, 2, f"run {run}")
            print(f"drain {run + 1} of {DRAINS}: the majority and the lock were kept", flush=True)

    def test_an_evicted_job_continues(self):
        def evict(_):
            [job] = (pod for pod in self.kubelet.placement() if pod.startswith("fencelock-apply"))
            self.kubelet.evict(job)
        self.change(lambda: self.beside_a_restart(1, evict), restarts=(1, 2, 3))
        self.assertEqual(sum(pod.name.startswith("fencelock-apply") for pod in self.kubelet.pods.values()), 3)


if __name__ == "__main__":
    procedures.main()
