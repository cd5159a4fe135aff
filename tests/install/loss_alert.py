"""The runbook's alert for every lost lock, beside the shipped alerts, which miss some."""
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from rig import ROOT, TOOL, Bed, Prometheus, Proxy, Server, run, wait_for

ALERT = "FencelockLockLost"
SHIPPED = str(pathlib.Path(ROOT, "packaging", "monitoring", "alerts.yaml"))
SHIPPED_FOR_LOSSES = {"FencelockJobsStopped", "FencelockSessionsExpire"}


class LossAlert(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        section = pathlib.Path(ROOT, "docs", "runbook.md").read_text().partition("## Locks were lost")[2]
        self.rule = self.dir / "losses.yaml"
        self.rule.write_text(re.findall(r"```yaml\n(.*?)```", section, re.DOTALL)[0])

    def test_it_fires_for_ten_minutes_after_each_loss_and_only_then(self) -> None:
        # By minute: the node's count of losses, and its start time in seconds. "_" is a failed scrape.
        stories = {
            "first loss": ("0x29 1x20", "0x50"),
            "further loss": ("7x29 8x20", "0x50"),
            "after a long break": ("0x9 _x20 1x20", "0x9 _x20 0x20"),
            "restart, then the same count": ("1x28 _ 1x20", "0x28 _ 1750x20"),
            "long restart, then a lower count": ("5x9 _x20 1x20", "0x9 _x20 660x20"),
            "new node": ("_x30 1x20", "_x30 1750x20"),
            "control: no loss": ("0x50", "0x50"),
            "control: old losses": ("7x50", "0x50"),
            "control: a break without a loss": ("7x9 _x20 7x20", "0x9 _x20 0x20"),
            "control: a restart without a loss": ("7x28 _ 0x20", "0x28 _ 1750x20"),
        }
        series = [one for job, (lost, started) in stories.items() for one in (
            {"series": f'fencelock_locks_lost_total{{job="{job}", instance="1", cause="silent"}}', "values": lost},
            {"series": f'process_start_time_seconds{{job="{job}", instance="1"}}', "values": started})]
        firing = [{"labels": f'{{job="{job}"}}', "value": 1} for job in stories if not job.startswith("control")]
        checks = [{"expr": f'count by (job) (ALERTS{{alertname="{ALERT}", alertstate="firing"}})',
                   "eval_time": f"{minute}m", "exp_samples": expected}
                  for minute, expected in [(28, []), (30, firing), (38, firing), (41, [])]]
        cases = self.dir / "cases.json"
        cases.write_text(json.dumps({"rule_files": [str(self.rule)], "tests": [
            {"interval": "1m", "input_series": series, "promql_expr_test": checks}]}))
        run("promtool", "test", "rules", cases, code=0)

    def test_it_reports_a_job_that_a_long_break_has_stopped(self) -> None:
        bed = self.enterContext(Bed(nodes=1, http=True))
        prometheus = self.enterContext(Prometheus(str(self.dir), [bed.http[1]], [str(self.rule), SHIPPED]))

        def last_evaluations() -> set[str]:
            return {group["lastEvaluation"] for group in prometheus.get("rules")["groups"]}

        def firing_after(condition: str) -> set[str]:
            """The alerts, once the rules were evaluated on data for which the condition holds."""
            wait_for(lambda: prometheus.ask(condition) is not None, condition)
            for _ in range(2):  # the first evaluation may have begun earlier
                before = last_evaluations()
                wait_for(lambda: not before & last_evaluations(), "an evaluation")
            return {alert["labels"]["alertname"] for alert in prometheus.get("alerts")["alerts"]}

        bed.tool("run", "finished", "--", "true")
        self.assertNotIn(ALERT, firing_after("fencelock_grants_total == 1"))

        route = self.enterContext(Proxy(bed.endpoints()))
        command = TOOL, "run", "report", "--endpoints", route.endpoint, "--", "sh", "-c", "echo; exec cat"
        job = self.enterContext(Server(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        job.stdout.readline()
        route.is_cut = True
        self.assertEqual(job.wait(60), 76)
        self.assertIn("stopping the command", job.log())
        self.assertEqual(firing_after("sum(fencelock_locks_lost_total) == 1") & {ALERT, *SHIPPED_FOR_LOSSES}, {ALERT})


if __name__ == "__main__":
    if not shutil.which("promtool"):
        print("skipped: promtool is missing (Debian's package prometheus)")
        sys.exit(77)
    unittest.main(verbosity=2)
