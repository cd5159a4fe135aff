"""packaging/monitoring: the alerts and the dashboard, on a real Prometheus that scrapes a real cluster."""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
import unittest.mock

from rig import ROOT, Dev, Prometheus, free_ports, wait_for

FILES = os.path.join(ROOT, "packaging", "monitoring")


def read(*path):
    with open(os.path.join(*path)) as file:
        return file.read()


def kinds_of_problems():
    kinds = re.findall(r'= *{\s*"([A-Z_]+)",', re.sub(r"=\s+", "= ", read(ROOT, "src", "gateway", "verdict.c")))
    return set(kinds) - {"NO_RULES"}  # only a notice


class NeedsAnOperator(unittest.TestCase):
    """The panel must not say "nothing" while `fencelock status --check` fails."""

    # The kinds of problems, the gauge that shows them, its value then, and the panel's text.
    PROBLEMS = [
        ("NO_LEADER NOT_FORMED", "gateway_has_leader", 0, "no leader"),
        ("NO_LEADER", 'gateway_has_leader instance="2"', 0, "a gateway has no leader"),
        ("NOT_PLACED UNCONFIRMED REPLACED STATES_DIFFER", "node_grants_locks", 0, "locks are refused"),
        ("NODE_DOWN NODE_CUT_OFF", "node_peer_reachable", 0, "a node is down"),
        ("NODE_CUT_OFF", "gateway_nodes_unreachable", 1, "a gateway cannot reach a node"),
        ("NODE_CUT_OFF", "ready", 0, "a node is not ready"),
        ("NODE_LAGS", "node_peer_lagging", 1, "a node lags"),
        ("TWO_CLUSTERS", "node_meets_other_cluster", 1, "two clusters have this name"),
        ("TWO_CLUSTERS", "node_meets_old_copy", 1, "a node runs from an old copy"),
        ("MIXED_VERSIONS", 'build_info version="next"', 1, "mixed versions"),
        ("DISK_FULL", "node_disk_full", 1, "a disk is full"),
        ("DISK_HANGS", "node_disk_hangs", 1, "a disk hangs"),
        ("SNAPSHOT_FAILS", "node_snapshot_fails", 1, "a snapshot fails"),
        ("MEMORY_FULL", "node_memory_full", 1, "memory is full"),
        ("TEAM_REFUSED", "team_shortage", 1, "a team is refused"),
        ("ZONES", "zone_warning", 1, "zones"),
        ("MOVE_OPEN", "placement_moving", 1, "a move between clusters is unfinished"),
        ("REDIS_DOWN", "fast_server_ready", 0, "Redis is down"),
        ("REDIS_DIFFERS", "gateways_with_other_redis", 1, "Redis settings differ"),
        ("REDIS_NOT_SHARED", "redis_not_shared", 1, "gateways do not share one Redis"),
        ("FILES_NOT_APPLIED", "files_not_applied", 1, "changed files are not applied"),
        ("SETTINGS_DIFFER", "settings_differing", 1, "settings differ"),
        ("CERTIFICATE_EXPIRES", "certificate_expires_soon", 1, "a certificate expires"),
        ("REVOCATION_LIST_EXPIRES", "revocation_list_expires_soon", 1, "a revocation list expires"),
    ]
    HEALTHY = {gauge: 1 - value for _, gauge, value, _ in PROBLEMS if " " not in gauge} | {"build_info": 1, "node_is_leader": 1}

    def case(self, changes, text):
        panel, = (one for one in json.loads(read(FILES, "dashboard.json"))["panels"] if one["title"] == "Needs an operator")
        query = panel["targets"][0]["expr"].replace("$job", "fencelock").replace("$namespace", ".*")
        series = []
        for gauge, value in (self.HEALTHY | changes).items():
            name, *labels = *gauge.split(), 'job="fencelock"'
            series.append({"series": f"fencelock_{name}{{{','.join(labels)}}}", "values": str(value)})
        shown = {"labels": f'{{problem="{text}"}}', "value": int(bool(changes))}
        return {"interval": "1m", "input_series": series, "promql_expr_test": [{"expr": query, "exp_samples": [shown]}]}

    def test_the_panel_shows_each_problem_of_the_verdict(self):
        self.assertEqual({kind for kinds, *_ in self.PROBLEMS for kind in kinds.split()}, kinds_of_problems())
        cases = [self.case({}, "nothing"), *(self.case({gauge: value}, text) for _, gauge, value, text in self.PROBLEMS)]
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"tests": cases}, file)
            file.flush()
            done = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class Files(unittest.TestCase):
    def test_each_alert_fires_in_its_failure_only(self):
        done = subprocess.run(["promtool", "test", "rules", "alerts_test.yaml"], cwd=FILES, capture_output=True, text=True)
        print(done.stdout, done.stderr, flush=True)
        self.assertEqual(done.returncode, 0)

    def test_each_alert_links_to_the_runbook(self):
        headings = re.findall(r"^## (.*)$", read(ROOT, "docs", "runbook.md"), re.MULTILINE)
        anchors = {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}
        alerts = read(FILES, "alerts.yaml")
        links = re.findall(r"runbook_url: file:///usr/share/doc/fencelockd/runbook.md#(\S+)$", alerts, re.MULTILINE)
        self.assertEqual(len(links), alerts.count("- alert:"))
        self.assertEqual(set(links) - anchors, set())

    def test_each_problem_of_the_verdict_has_an_alert(self):
        reported = " ".join(re.findall(r"^ +verdict: (.*)$", read(FILES, "alerts.yaml"), re.MULTILINE)).split()
        self.assertEqual(set(reported), kinds_of_problems())

    def test_the_panels_do_not_overlap(self):
        taken, ids = set(), set()
        for panel in json.loads(read(FILES, "dashboard.json"))["panels"]:
            place = panel["gridPos"]
            cells = {(x, y) for x in range(place["x"], place["x"] + place["w"])
                     for y in range(place["y"], place["y"] + place["h"])}
            self.assertLessEqual(place["x"] + place["w"], 24, panel["title"])
            self.assertFalse(cells & taken or panel["id"] in ids, panel["title"])
            taken |= cells
            ids.add(panel["id"])


class Live(unittest.TestCase):
    """Three nodes with TLS, a Redis server that does not answer, and all alerts without their `for`."""

    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory(prefix="fl-monitoring-"))
        with open(os.path.join(directory, "alerts.yaml"), "w") as file:
            file.write(re.sub(r"for: \w+", "for: 0s", read(FILES, "alerts.yaml")))
        redis, = free_ports(1)
        with unittest.mock.patch.dict(os.environ, FENCELOCK_REDIS=f"127.0.0.1:{redis}", FENCELOCK_METRICS_PREFIX="bench/"):
            self.cluster = self.enterContext(Dev(nodes=3, tls=True))
        self.prometheus = self.enterContext(Prometheus(
            directory, [node["http"] for node in self.cluster.nodes.values()], [file.name],
            scheme="https", tls_config={"ca_file": self.cluster.env["FENCELOCK_CA"]}))
        wait_for(lambda: self.prometheus.ask("sum(up)") == 3, "a first scrape of each node")

    def start(self, *command):
        self.enterContext(self.cluster.start(*command, stdout=subprocess.DEVNULL))

    def firing(self):
        """The name and the instance of each alert."""
        alerts = (self.prometheus.get("alerts") or {"alerts": []})["alerts"]
        return {(alert["labels"]["alertname"], alert["labels"].get("instance")) for alert in alerts if alert["state"] == "firing"}

    def check_names(self, expression):
        """A wrong name is no error in Prometheus: it has no data, and an alert never fires."""
        known = {"cluster", "namespace", *self.prometheus.get("labels")}  # the first two are for users' targets
        self.assertLessEqual({label for labels in re.findall(r"\bby \(([^)]*)\)", expression) for label in labels.split(", ")},
                             known, expression)
        for metric, matchers in re.findall(r"\b((?:fencelock|process)_\w+)(?:{([^}]*)})?", expression):
            if "revocation_list" in metric:  # tests/cluster/cli/oncall.py has such a list
                continue
            selector = metric + "{" + ",".join(f'{label}!=""' for label in re.findall(r"(\w+)[!=]", matchers) if label != "namespace") + "}"
            wait_for(lambda: self.prometheus.ask(f"count({selector})"), f"{selector}, for {expression}")

    def test_every_panel_has_data(self):
        self.cluster.tool("access", "import", check=True)
        self.cluster.tool("team", "add", "payments", check=True)  # for the series of teams
        self.start("bench", "--clients", "16", "--names", "2", "--seconds", "600")
        self.cluster.tool("transfer-leader", "--to", "9")  # an error, for its panel
        for panel in json.loads(read(FILES, "dashboard.json"))["panels"]:
            for target in panel.get("targets", ()):
                query = target["expr"].replace("$job", "fencelock").replace("$instance", ".+").replace("$namespace", ".*") \
                    .replace("$__rate_interval", "1m")
                self.check_names(query)
                found = wait_for(lambda: (self.prometheus.get("query", query=query) or {}).get("result"), f"data of {query}")
                labels = set().union(*(series["metric"] for series in found))
                self.assertLessEqual(set(re.findall(r"{{(\w+)}}", target["legendFormat"])), labels, panel["title"])

    def test_alerts_fire(self):
        self.cluster.tool("access", "import", check=True)
        self.cluster.tool("team", "add", "payments", "holds=5", "--days=1", check=True)
        wait_for(lambda: ("FencelockTeamSecretExpires", None) in self.firing(), "the alert for the team's secret")
        for rule in self.prometheus.get("rules")["groups"][0]["rules"]:
            self.check_names(rule["query"].replace('outcome="STATES_DIFFER"', ""))  # is there after its first time
        self.start("run", "L", "--", "sleep", "600")
        held = wait_for(lambda: self.cluster.json("describe", "L")["holders"], "the lock")
        self.cluster.tool("force-release", "L", "--token", str(held[0]["token"]), "--reason", "test", check=True)
        wait_for(lambda: {("FencelockForcedRelease", None), ("FencelockRedisDown", None)} <= self.firing(), "the alerts")

        for node in self.cluster.nodes:
            self.cluster.kill(node)
        down = {("FencelockNodeDown", node["http"]) for node in self.cluster.nodes.values()}
        wait_for(lambda: down | {("FencelockNoLeader", None)} <= self.firing(), "an alert for the cluster and for each node")


if __name__ == "__main__":
    if not shutil.which("promtool"):
        print("skipped: promtool is missing (Debian's package prometheus)")
        sys.exit(77)
    unittest.main(verbosity=2)
