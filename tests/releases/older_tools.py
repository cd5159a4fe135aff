"""The CLI and a node understand each other, or refuse, although one of them lacks several releases' features."""
import json
import subprocess
import unittest

import released
from rig import TOOL, Bed, Dev, Process, output, run, wait_for
from rig.sessions import Session

HOUR_MS = 3600000


def tool_of(commit):
    return f"{released.build(commit)}/bin/fencelock"


class OlderTools(unittest.TestCase):
    def setUp(self):
        self.bed = self.enterContext(Bed(nodes=1))

    def test_0_1_0_waits_its_turn_among_sets_and_leases(self):
        def start(*args):
            return self.enterContext(Process(tool, *args, "--timeout=60s", env=bed.environment(),
                                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT))

        def wait_for_waiters(n):
            wait_for(lambda: stub.Describe(name="z").waiter_count == n, f"{n} waiters")

        def queue(**fields):
            return stub.future("Acquire", 600, session_id=session.id, wait_ms=600000, **fields)

        bed, tool = self.bed, tool_of("4a3fb76")
        session = Session(bed, ttl_ms=600000)
        stub, file = bed.lock(bed.leader()), f"--hold-session={bed.dir}/old"
        stub.Acquire(name="z", lease_ms=HOUR_MS, value="freeze", client="freezer")
        session.release("blocked", session.acquire("blocked", min_hold_ms=HOUR_MS).token)
        waits = [queue(locks=[{"name": "reserved"}, {"name": "z"}]), queue(name="z", newest_only=True)]
        wait_for_waiters(2)
        for name in "z", "blocked", "reserved":
            self.assertEqual(start("acquire", name, file).wait(), 75, name)
        old_waiter = start("acquire", "z", "--wait=10m", file)
        wait_for_waiters(3)
        waits.append(queue(name="z", newest_only=True))
        self.assertFalse(waits[1].result().granted)
        wait_for_waiters(3)
        self.assertIsNone(old_waiter.poll())
        old_waiter.terminate()
        stub.Acquire(name="short", lease_ms=1000)
        wait_for(lambda: not stub.Describe(name="short").held, "the lease to run out")
        hold, = json.load(start("history", "short", "--json").stdout)["holds"]
        self.assertIn("expired", hold["cause"])

    def test_0_1_0_adds_both_tokens_and_gets_one(self):
        token = Session(self.bed, ttl_ms=600000).acquire("a").token
        described = output(tool_of("4a3fb76"), "describe", "a", "--tier", "fast", "--json", env=self.bed.environment())
        holder, = json.loads(described)["holders"]
        self.assertEqual(holder["token"] + holder["fast_token"], token)

    def test_0_3_0_uses_a_pool_of_mixed_limits(self):
        tool, env, session = tool_of("eb4e60ea"), self.bed.environment(), Session(self.bed, ttl_ms=600000)
        for limit in 3, 8:
            session.acquire("gpu", mode="COUNTED", limit=limit)
        self.assertEqual(output(tool, "run", "gpu", "--limit=5", "--", "printenv", "FENCELOCK_SLOT", env=env), "2\n")
        self.assertIn("2 of 3 permits taken", output(tool, "describe", "gpu", env=env))

    def test_a_node_of_0_1_0_grants_nothing_without_its_option(self):
        env = self.enterContext(Dev(1, program=tool_of("4a3fb76"))).env
        for option in "--also=b", "--value=v", "--newest-only", "--lease=1h", "--at-least=1h":
            done = run(TOOL, "acquire", "a", "--wait=1m", option, f"--hold-session={self.bed.dir}/a", env=env, code=70)
            self.assertIn("upgrade all nodes", done.stderr)
        self.assertEqual(json.loads(output(TOOL, "history", "a", "--json", env=env))["holds"], [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
