"""Dead machines, stale DNS caches and overload, as the clients see them. procedures.py has the rest of the rig."""
import concurrent.futures
import json
import os
import signal
import subprocess
import time

import network
import procedures
from kubelet import MACHINE_GRACE_SECONDS
from rig import PATIENCE, TOOL, Process, environment, wait_for

HOLDERS = 100
setUpModule = procedures.setUpModule


class Failures(procedures.Release):
    def hold_many(self):
        """Each through its own connection to the Service, and with the default TTL."""
        self.holders = []
        for number in range(HOLDERS):
            self.holders.append(self.enterContext(Process(
                TOOL, "run", f"held/{number}", "--timeout", "30s", "--", "sh", "-c", "echo held; exec cat",
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment(**self.client))))
            self.addCleanup(self.holders[-1].communicate, timeout=PATIENCE)
            self.assertEqual(self.holders[-1].stdout.readline(), "held\n")

    def assert_all_hold(self):
        self.assertEqual(sum(holder.poll() is None for holder in self.holders), HOLDERS)

    def leader(self):
        [leader] = (one for one in json.loads(self.tool("status", "--json"))["nodes"] if one["role"] == "leader")
        return leader["node_id"]

    def test_a_dead_leader_that_stays_in_the_service(self):
        self.upgrade()
        self.hold_many()
        self.kubelet.cut_power(self.leader())
        wait_for(lambda: len(self.kubelet.endpoints) == 2, "Kubernetes to notice", MACHINE_GRACE_SECONDS + PATIENCE)
        self.assert_all_hold()

    def test_an_upgrade_with_stale_dns_caches(self):
        self.upgrade(nodeTimeout="4m")
        self.hold()
        self.hold_many()
        self.kubelet.dns_seconds = network.DNS_SECONDS
        self.change(lambda: self.upgrade(image="fencelock:newer"), restarts=(1, 2, 3))
        self.assert_all_hold()

    def test_voters_that_are_too_busy_to_answer_do_not_restart(self):
        self.upgrade()
        self.kubelet.nodes()[1].restarts = 1  # a crash long ago
        before = self.processes()
        for node in 1, 2:
            os.kill(before[node], signal.SIGSTOP)
        wait_for(lambda: not self.kubelet.endpoints, "the probes to fail")
        said = self.upgrade(image="fencelock:newer", nodeTimeout="10s", code=1)
        self.assertIn("may still vote", said)
        self.assertEqual([node for node, pod in self.kubelet.nodes().items() if pod.ending.is_set()], [])
        self.assertEqual(self.processes(), before)
        for node in 1, 2:
            os.kill(before[node], signal.SIGCONT)
        wait_for(lambda: len(self.kubelet.endpoints) == 3, "the nodes to recover")
        self.hold()
        self.change(lambda: self.upgrade(image="fencelock:newer"), restarts=(1, 2, 3))

    def test_a_change_repairs_nodes_that_all_crash(self):
        self.upgrade()
        self.upgrade("--no-hooks", config=procedures.TRUSTED | {"cluster_id": "00000000000000aa"})
        self.delete_pods(1, 2, 3)
        wait_for(lambda: sum(pod.restarts > 0 for pod in self.kubelet.pods.values()) == 3, "the crashes")
        self.upgrade(config=procedures.TRUSTED)
        self.hold()

    def test_a_cluster_that_is_still_forming_needs_no_restore(self):
        self.upgrade()
        self.assertEqual(list(self.kubelet.call("GET", "configmaps/fencelock-cluster")["data"]), ["cluster"])
        self.lose_volumes(1, 2)  # the Job now sees what it sees during a slow formation
        wait_for(lambda: not self.kubelet.endpoints, "the loss of the leader")
        self.kubelet.call("PATCH", "configmaps/fencelock-cluster", {"data": {"forming": "20260101T000000Z"}})
        said = self.upgrade(nodeTimeout="15s", code=1)
        self.assertIn("has not joined the new cluster", said)
        self.assertNotIn("restore.cluster", said)

    def test_a_job_that_is_frozen_for_moments_reaches_the_api(self):
        def jobs():
            return [pod for pod in self.kubelet.pods.values() if not pod.node and pod.process]
        install = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(self.upgrade)
        while not install.done():
            for number in signal.SIGSTOP, signal.SIGCONT:
                for pod in jobs():
                    pod.process.send_signal(number)
                time.sleep(0.005)
        install.result()
        logs = "".join(pod.log.read_text() for pod in jobs())
        self.assertIn("runs on 3 nodes", logs)
        self.assertNotIn("cannot reach the Kubernetes API", logs)


if __name__ == "__main__":
    procedures.main()
