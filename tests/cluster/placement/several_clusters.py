"""`fencelock placement` and the line of `fencelock status`, with several clusters of one node each."""
import json
import re
import subprocess
import unittest

from rig import PATIENCE, Bed, Dev, call_http, metrics, wait_for


def store(node, table):
    """Stores the table in this cluster only."""
    call_http(node["http"], "AdminService/SetPlacement", table=table)


def apply(cluster, table, *options):
    return cluster.tool("placement", "apply", "-", *options, input=table, check=False)


class PlacementTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Dev(nodes=1, clusters=3))
        self.table = self.show()

    def show(self):
        return self.cluster.tool("placement", "show", check=True).stdout

    def last_line_of_status(self):
        return self.cluster.tool("status", check=True).stdout.splitlines()[-1]

    def refuse(self, table, why):
        done = apply(self.cluster, table)
        self.assertEqual(done.returncode, 64, done.stdout)
        self.assertIn(why, done.stderr)

    def test_a_change_reaches_all_clusters(self):
        self.assertIn("version 1\n", self.table)
        self.assertIn("prefix * c1\nprefix c2/ c2\nprefix c3/ c3\n", self.table)
        done = apply(self.cluster, self.table + "prefix pay/ c1\n", "--json")
        self.assertEqual([(c["name"], c["version"]) for c in json.loads(done.stdout)["clusters"]],
                         [("c1", 2), ("c2", 2), ("c3", 2)])
        self.assertIn("prefix pay/ c1\n", self.show())
        self.assertEqual(self.last_line_of_status(), "Placement table version 2, clusters: c1, c2, c3")
        wait_for(lambda: metrics(self.cluster.nodes["c3", 1]["http"])["fencelock_placement_version"] == 2, "the metric")

    def test_an_interrupted_change_can_be_repeated(self):
        change = self.table + "prefix pay/ c1\n"
        store(self.cluster.nodes["c1", 1], change.replace("version 1\n", "version 2\n"))
        self.assertEqual(self.last_line_of_status(), "Placement table version 2, clusters: c1, "
                                                     "c2 (outdated: version 1), c3 (outdated: version 1)")
        self.assertEqual(apply(self.cluster, change).stdout, "Placement table version 2, clusters: c1, c2, c3\n")

    def test_status_names_a_cluster_that_waits_for_replace(self):
        table = re.sub("(cluster c3 .* id=).*", r"\g<1>00000000000000c3", self.table)
        for name in ("c1", "c3"):
            store(self.cluster.nodes[name, 1], table.replace("version 1\n", "version 2\n"))
        self.assertIn("run fencelock status", self.cluster.tool("run", "c3/x", "--", "true").stderr)
        self.assertRegex(self.last_line_of_status(),
                         r"c3 \(a different cluster now answers .*, run `fencelock placement replace`\)$")

    def test_a_wrong_table_is_refused(self):
        c1, c2 = self.cluster.clusters["c1"], self.cluster.clusters["c2"]
        self.refuse(self.table + "prefix pay/ c4\n", "names an unknown cluster")
        self.refuse(self.table.replace("prefix * c1\n", ""), "`prefix * CLUSTER`")
        apply(self.cluster, self.table + "prefix pay/ c1\n").check_returncode()
        self.refuse(self.table + "prefix x/ c1\n", "has version 2 now")
        self.refuse(self.show().replace(f" {c2} ", f" {c1} "), "is the cluster c1")
        self.refuse(self.show().replace("coordinator c1", "coordinator c2"), "the coordinator is c1")

    def test_all_clusters_must_answer(self):
        self.cluster.kill(("c3", 1))
        done = apply(self.cluster, self.table + "prefix pay/ c1\n", "--timeout", "5s")
        self.assertEqual(done.returncode, 69)
        self.assertRegex(done.stdout, r"^Placement table version 1, clusters: c1, c2, c3 \(no endpoint can be reached: ")
        self.assertEqual(self.show(), self.table)

    def test_a_failed_change_reports_the_stored_table(self):
        self.cluster.kill(("c3", 1))
        renamed = re.sub(r"\bc3\b", "c4", re.sub(r" id=\w+", "", self.table))
        done = apply(self.cluster, renamed, "--timeout", "2s")
        self.assertEqual(done.returncode, 69, done.stderr)
        self.assertRegex(done.stdout, r"^Placement table version 1, clusters: c1, c2, c3 ")


class MoveTest(unittest.TestCase):
    def test_a_lock_in_use_stays_until_it_is_released(self):
        with Bed(nodes=1) as a, Bed(nodes=1) as b:
            self.assertIn("no placement table", a.tool("placement", "show").stderr)
            self.assertIn("no placement table", a.tool("placement", "sync").stdout)
            holder = a.start_tool("run", "b/1", "--", "sh", "-c", "echo $FENCELOCK_TOKEN; read line", stdin=subprocess.PIPE,
                             stdout=subprocess.PIPE)
            token = int(holder.stdout.readline())
            done = apply(a, f"version 0\ncoordinator a\ncluster a {a.endpoints()}\ncluster b {b.endpoints()}\n"
                            "prefix * a\nprefix b/ b\n")
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertIn("name b/1 a\n", a.tool("placement", "show").stdout)
            holder.communicate("go\n", timeout=PATIENCE)
            a.tool("placement", "sync")
            done = b.tool("run", "b/1", "--", "sh", "-c", "echo $FENCELOCK_TOKEN")
            self.assertGreater(int(done.stdout), token)


if __name__ == "__main__":
    unittest.main()
