"""Release 0.10.0 and today's programs read each other's files of lost locks, and each other's answers."""
import json
import pathlib
import unittest
from typing import Any

from releases import released
from rig import DAEMON, TOOL, Bed, output, wait_for

LIMIT = 2000  # of the lines for one session
WITHOUT_LIST = "7b8908a4"


class Mixed(unittest.TestCase):
    def setUp(self) -> None:
        built = released.build(released.LOSSES_SINCE)
        self.old_daemon, self.old_tool = f"{built}/bin/fencelockd", f"{built}/bin/fencelock"

    def start(self, *programs: str) -> Bed:
        bed = Bed(nodes=len(programs))
        bed.programs = dict(enumerate(programs, 1))
        return self.enterContext(bed)

    def stop(self, bed: Bed) -> None:
        self.assertEqual(bed.terminate(1), 0)
        if stub := bed.stubs.pop(1, None):  # its connection has ended
            stub.close()

    def restart(self, bed: Bed, program: str) -> None:
        self.stop(bed)
        bed.programs[1] = program
        bed.start(1)

    def lose(self, bed: Bed, prefix: str, n: int) -> None:
        stub = bed.lock(1)
        session = stub.create_session(ttl_ms=600000)
        for at in range(0, n, 50):
            stub.Acquire(session_id=session, locks=[{"name": f"{prefix}/{i}"} for i in range(at, min(n, at + 50))])
        stub.EndSession(session_id=session, reason="drained")
        wait_for(lambda: not any(status["holds"] for status in bed.statuses(1).values()), "the end of all holds")

    def listed(self, bed: Bed, tool: str, gateway: int = 1) -> dict[str, Any]:
        def look() -> dict[str, Any] | None:
            listed = json.loads(output(tool, "history", "--lost", "--max", "9999", "--json", "--timeout", "1m",
                                       env=bed.environment([gateway])))
            return listed if listed["complete_since"] else None
        return wait_for(look, "a list that reaches the present")

    def check_gap(self, bed: Bed, gateway: int, total: int) -> None:
        """Both tools list the same losses, and the gateway claims nothing about the time of the last one."""
        old, new = self.listed(bed, self.old_tool, gateway), self.listed(bed, TOOL, gateway)
        self.assertEqual((old["total"], old["losses"]), (total, new["losses"]))
        self.assertTrue(new["at_least"])
        self.assertGreater(bed.lock(gateway).ListLosses().complete_since_unix_ms, new["losses"][0]["at_unix_ms"])

    def test_the_files_outlast_an_upgrade_and_a_rollback(self) -> None:
        bed = self.start(self.old_daemon)
        self.lose(bed, "old", 3)
        before = self.listed(bed, self.old_tool)
        self.restart(bed, DAEMON)
        after = self.listed(bed, TOOL)
        self.assertEqual({key: after[key] for key in before if key != "since"} | {"since": before["since"]}, before)
        self.lose(bed, "new", LIMIT + 700)
        self.check_gap(bed, 1, 3 + LIMIT)
        self.restart(bed, self.old_daemon)
        self.check_gap(bed, 1, 3 + LIMIT)
        self.restart(bed, DAEMON)
        self.assertIsNotNone(self.listed(bed, TOOL)["omitted"])

    def test_an_old_node_fills_the_gap_of_an_omission_until_it_loses_its_files(self) -> None:
        bed = self.start(self.old_daemon, DAEMON, DAEMON)
        self.lose(bed, "a", LIMIT + 700)
        for gateway in 1, 2:
            listed = self.listed(bed, TOOL, gateway)
            self.assertEqual((listed["total"], listed["omitted"]), (LIMIT + 700, None))
        self.assertFalse(listed["at_least"])
        self.stop(bed)
        for path in pathlib.Path(bed.nodes[1].dir, "data").glob("lost-locks*"):
            path.unlink()
        bed.start(1)
        wait_for(lambda: len(bed.statuses(1)) == len(bed.statuses(2)) == 3, "the node's links")
        for gateway in 1, 2:
            self.check_gap(bed, gateway, LIMIT)

    def test_an_old_gateway_leads_to_all_clusters_and_an_older_cluster_is_missing(self) -> None:
        beds = {"a": self.start(self.old_daemon), "b": self.start(DAEMON),
                "c": self.start(f"{released.build(WITHOUT_LIST)}/bin/fencelockd")}
        self.lose(beds["b"], "moved", 1)
        table = "".join(f"cluster {name} {bed.endpoints()}\n" for name, bed in beds.items())
        beds["a"].tool("placement", "apply", "-", input=f"version 0\ncoordinator b\n{table}prefix * b\nprefix x/ a\n")
        listed = beds["a"].json("history", "--lost", "moved/")
        self.assertEqual([loss["cluster"] for loss in listed["losses"]], ["b"])
        self.assertEqual((listed["complete_since"], listed["other_homes"]), (None, ["c"]))
        self.assertIn("0.10.0 or later", listed["clusters"][-1]["error"])


if __name__ == "__main__":
    unittest.main()
