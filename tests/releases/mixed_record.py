"""The record of holds during an upgrade from 0.13.0, a roll-back, and the second upgrade."""
import json
import tempfile
import unittest

from releases import released, stored
from rig import DAEMON, Bed, wait_for
from rig.access import secret_lines
from rig.calls import Stub, error_of
from rig.certs import Certs


class MixedRecord(unittest.TestCase):
    def setUp(self) -> None:
        self.old = f"{released.build(released.last())}/bin/fencelockd"
        self.bed = Bed(nodes=3, certs=Certs(self.enterContext(tempfile.TemporaryDirectory())),
                       access=["ops all *", *secret_lines("ops")])
        self.bed.credential = "ops"
        self.bed.programs = dict.fromkeys(self.bed.nodes, self.old)
        self.enterContext(self.bed)

    def switch(self, program: str, *ids: int) -> None:
        for i in ids:
            self.assertEqual(self.bed.terminate(i), 0)
            self.bed.programs[i] = program
            self.bed.start(i)
            self.bed.converged()
            for gateway in self.bed.nodes:
                self.losses(gateway)

    def stub(self, gateway: int) -> Stub:
        stub = self.bed.lock(gateway)
        wait_for(lambda: error_of(stub.GetFeatures)[1] is None, "a leader")
        return stub

    def lose(self, gateway: int, name: str) -> None:
        stub = self.stub(gateway)
        token = stub.Acquire(name=name, lease_ms=600000, client="worker").token
        stub.ForceRelease(name=name, token=token, reason="stuck")
        stored.await_saved_loss(self.bed, name, [self.bed.leader()])  # a follower that has just started records later

    def losses(self, gateway: int) -> list[str]:
        def look() -> object:
            page = self.stub(gateway).ListLosses()
            return page.complete_since_unix_ms and not page.missing_nodes and page
        return [loss.name for loss in wait_for(look, "the losses of all nodes").losses]

    def history(self, gateway: int, *words: str) -> str:
        environment = self.bed.environment([gateway]) | {"FENCELOCK_CREDENTIAL": "ops"}
        return self.bed.tool("history", *words, env=environment).stdout

    def test_every_loss_and_origin_outlasts_an_upgrade_and_a_roll_back(self) -> None:
        self.lose(1, "before")
        self.switch(DAEMON, 3)
        self.lose(1, "old-gateway")
        self.lose(3, "new-gateway")
        for gateway in 1, 3:
            self.assertEqual(self.losses(gateway), ["new-gateway", "old-gateway", "before"])
        self.assertRegex(self.history(3, "old-gateway"), r"leased .* origin unknown")
        self.assertRegex(self.history(3, "new-gateway"), r"leased .* 127\.0\.0\.1")
        self.assertRegex(self.history(1, "new-gateway"), r"(?s)taken by an operator.*addresses are missing: .*\?\n")

        self.switch(DAEMON, 1, 2)
        self.lose(1, "upgraded")
        self.switch(self.old, 1, 2, 3)
        self.assertEqual(self.losses(1), ["new-gateway", "old-gateway", "before"])
        self.lose(1, "rolled-back")

        self.switch(DAEMON, 1, 2, 3)
        self.assertEqual(self.losses(1), ["rolled-back", "upgraded", "new-gateway", "old-gateway", "before"])
        self.assertTrue(self.stub(1).ListLosses().is_complete_from_start)
        self.assertRegex(self.history(1, "before"), r"lost: ")
        self.assertEqual(json.loads(self.history(1, "before", "--json"))["holds"][0]["mode"], "")
        record = self.stub(1).ListRecord(name="upgraded")
        self.assertEqual([(event.outcome, event.address) for event in record.events],
                         [("lost", "127.0.0.1"), ("leased", "127.0.0.1")])
        self.assertGreater(record.complete_since_unix_ms, record.events[0].at_unix_ms, "0.13.0 recorded no refusals")


if __name__ == "__main__":
    unittest.main()
