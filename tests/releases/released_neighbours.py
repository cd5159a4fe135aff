"""Clusters of different releases tell each other whether they were replaced, and names move between them."""
import os
import shlex
import unittest

from cluster.placement.placement_procedures import Operator, token
from releases import released
from rig import PATIENCE, TOOL, Bed, ask_http, wait_for

REPLACED = "was replaced or removed"


class Neighbours(Operator):
    def start_release(self, name: str, commit: str | None) -> Bed:
        bed = self.start(name)
        if commit is not None:
            bed.kill(1), bed.wipe(1)
            bed.programs[1] = os.path.join(released.build(commit), "bin/fencelockd")
            bed.start(1, "--bootstrap"), bed.leader()
        return bed

    def confirm_and_replace(self, asked: str | None, asking: str | None) -> None:
        self.start_release("eu", asked)
        us = self.start_release("us", asking)
        self.create()
        us.kill(1), us.start(1, "--confirm-placement"), us.leader()
        token(us, "us/job")
        self.start("us2"), us.kill(1)
        self.do("fencelock placement replace us us2-1:3362 --old-ttl 0")
        us.start(1)
        wait_for(lambda: REPLACED in us.log(1), "the answer of eu")

    def test_this_release_asks_the_last_one(self) -> None:
        self.confirm_and_replace(asked=released.last(), asking=None)

    def test_the_last_release_asks_this_one(self) -> None:
        self.confirm_and_replace(asked=None, asking=released.last())

    def test_an_upgrade_stops_at_the_first_node_that_cannot_be_confirmed(self) -> None:
        eu, us = self.start_release("eu", released.last()), Bed(nodes=3, http=True)
        us.programs = dict.fromkeys(us.nodes, eu.programs[1])
        self.beds["us"] = self.enterContext(us)
        self.create()
        holder = self.hold(us, "us/held")
        holder.stdout.readline()
        eu.kill(1)
        first, *others = sorted(us.nodes, key=lambda node: node == us.leader())
        us.programs.clear()
        us.terminate(first), us.start(first)
        wait_for(lambda: "granting nothing" in us.log(first), "the silence of eu")
        wait_for(lambda: "confirm_placement" in ask_http(us.http[first], "/readyz").body, "the cause")
        token(us, "us/job")
        for node in first, *others:
            us.terminate(node), us.start(node, "--confirm-placement=no")
            wait_for(lambda node=node: ask_http(us.http[node], "/readyz").status == 200, "the upgraded node")
            token(us, "us/job")
        holder.communicate("\n", timeout=PATIENCE)
        self.assertEqual(holder.returncode, 0)

    def move_there_and_back(self, eu: str | None, us: str | None) -> None:
        first, _ = self.start_release("eu", eu), self.start_release("us", us)
        self.create()
        tokens = []
        for tool in map(shlex.quote, (TOOL, os.path.join(released.build(released.last()), "bin/fencelock"))):
            for home in "us", "eu":
                holder = self.hold(first, "job/held")
                tokens.append(int(holder.stdout.readline()))
                self.do(f"{tool} placement move job/ {home}")
                self.assertIn("\nname job/held ", self.do(f"{tool} placement show"))
                tokens.append(token(first, "job/idle"))
                holder.communicate("\n", timeout=PATIENCE)
                self.do(f"{tool} placement sync --wait 0")
                self.assertFalse(self.beds[home].lock(1).Describe(name="job/held").held)  # or WRONG_HOME
                self.do(f"{tool} run job/held --also job/idle --wait 1m -- true")
        self.assertEqual(tokens, sorted(set(tokens)))

    def test_either_cli_moves_names_with_a_coordinator_of_the_last_release(self) -> None:
        self.move_there_and_back(eu=released.last(), us=None)

    def test_either_cli_moves_names_with_a_coordinator_of_this_release(self) -> None:
        self.move_there_and_back(eu=None, us=released.last())


if __name__ == "__main__":
    unittest.main()
