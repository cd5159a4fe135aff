"""`fencelock history --lost` with several clusters."""
import json
import signal
import unittest
from typing import Any

from placement_procedures import Operator
from rig import Dev, call_http, wait_for


def lose(node: dict[str, Any], name: str, client: str = "worker") -> None:
    session = call_http(node["http"], "LockService/OpenSession", ttl_ms=600000, client=client)["session_id"]
    call_http(node["http"], "LockService/Acquire", session_id=session, name=name)
    call_http(node["http"], "AdminService/EndSession", session_id=session, reason="drained")


def rows(listed: dict[str, Any]) -> list[tuple[str, str]]:
    return [(loss["cluster"], loss["name"]) for loss in listed["losses"]]


def text(dev: Dev, *words: str) -> str:
    return dev.tool("history", "--lost", *words, check=True).stdout


class ThreeClusters(unittest.TestCase):
    def setUp(self) -> None:
        self.dev = self.enterContext(Dev(nodes=1, clusters=3))

    def test_each_cluster_gives_the_list_of_all(self) -> None:
        losses = [("c2", "c2/a"), ("c1", "b"), ("c2", "c2/c"), ("c3", "c3/d")]
        for cluster, name in losses:
            lose(self.dev.nodes[cluster, 1], name, "cron" if name == "c2/a" else "worker")
        for endpoints in *self.dev.clusters.values(), ",".join(self.dev.clusters.values()):
            listed = self.dev.json("history", "--lost", "--max", "3", "--endpoints", endpoints)
            self.assertEqual(rows(listed), losses[:0:-1])
            self.assertEqual((listed["total"], listed["counts"], listed["more"], listed["at_least"]),
                             (4, {"session_end": 4}, True, False))
            self.assertEqual([(holder["client"], holder["count"]) for holder in listed["top_holders"]],
                             [("worker", 3), ("cron", 1)])
            self.assertEqual(listed["other_homes"], [])
        self.assertRegex(text(self.dev, "c3/"), r"^TIME +CLUSTER.*\n\S+Z +c3 +c3/d .*\nThis list is complete")

    def test_the_history_of_a_name_comes_from_its_home(self) -> None:
        lose(self.dev.nodes["c2", 1], "c2/job")
        told = self.dev.json("history", "c2/job", "--endpoints", self.dev.clusters["c1"])
        self.assertEqual([event["outcome"] for event in told["events"]], ["lost"])
        self.dev.tool("placement", "move", "c2/", "c1", check=True)
        moved = self.dev.json("history", "c2/job")
        self.assertEqual(moved["events"], [])
        self.assertGreater(moved["events_complete_since"], told["events"][0]["time"])

    def test_a_former_home_without_a_prefix_is_asked(self) -> None:
        lose(self.dev.nodes["c2", 1], "c2/job")
        self.dev.tool("placement", "move", "c2/", "c1", check=True)
        self.assertEqual(rows(self.dev.json("history", "--lost", "c2/")), [("c2", "c2/job")])
        page = call_http(self.dev.nodes["c1", 1]["http"], "AdminService/ListLosses", prefix="c2/")
        self.assertEqual(page["other_homes"], ["c2", "c3"])

    def test_a_cluster_that_is_down_makes_the_list_incomplete(self) -> None:
        lose(self.dev.nodes["c3", 1], "c3/job")
        self.assertTrue(self.dev.json("history", "--lost", "--since", "now")["complete"])
        self.dev.kill(("c2", 1))
        listed = self.dev.json("history", "--lost", "--since", "now", "--timeout", "2s")
        self.assertEqual((listed["complete"], listed["complete_since"], listed["at_least"], listed["other_homes"]),
                         (False, None, True, ["c2"]))
        self.assertRegex(text(self.dev, "--timeout", "2s"),
                         r"c3/job .*\nThis list may be incomplete, because cluster c2 did not send its losses: .+\n$")


class SickClusters(unittest.TestCase):
    def test_missing_nodes_and_leaders_name_their_cluster(self) -> None:
        dev = self.enterContext(Dev(nodes=3, clusters=2))
        dev.signal(("c2", 2), signal.SIGKILL)
        dev.signal(("c2", 3), signal.SIGKILL)
        wait_for(lambda: "cluster c2 has no working leader" in text(dev), "the last node to notice")
        self.assertIn("Node 3 of cluster c2 did not answer", text(dev))
        listed = dev.json("history", "--lost", "--since", "now")
        self.assertFalse(listed["complete"])
        self.assertEqual({(node["cluster"], node["node_id"]) for node in listed["missing_nodes"]},
                         {("c2", 2), ("c2", 3)})
        done = dev.tool("history", "--lost", "--endpoints", dev.clusters["c2"], "--timeout", "2s", check=True)
        self.assertIn("may be incomplete, because the placement table", done.stdout)
        self.assertIn("does not include cluster c1", done.stderr)


class Refusal(Operator):
    def test_a_cluster_that_refuses_makes_the_list_incomplete(self) -> None:
        self.start("eu")
        us = self.start("us")
        self.create()
        us.apply("anonymous acquire *")
        wait_for(lambda: us.tool("history", "--lost", check=False).returncode == 77, "the new rules")
        listed = json.loads(self.do("fencelock history --lost --since now --json"))
        self.assertEqual((listed["complete"], listed["other_homes"]), (False, ["us"]))
        self.assertEqual([(cluster["name"], "read" in cluster["error"]) for cluster in listed["clusters"]],
                         [("eu", False), ("us", True)])


if __name__ == "__main__":
    unittest.main()
