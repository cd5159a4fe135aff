"""An old copy of the first node runs the last release, which does not know that it must stop."""
import unittest

import released
from cluster.raft import old_copies


class ReleasedCopy(old_copies.Story):
    def test_the_members_keep_their_locks_and_go_on(self):
        self.begin()
        self.take_image()
        self.grow_and_lose_node_1()
        self.programs[1] = f"{released.build(released.last())}/bin/fencelockd"
        self.outgrow()
        self.run_elsewhere()
        self.meet()
        self.work(2)
        self.start_copy()
        for node in 2, 3:
            self.nodes[node].await_log(old_copies.REPORTED)
        self.tool(2, "acquire", "held", "--lease=1h", "--hold-session", f"{self.dir}/held")
        self.tool(1, "run", "held", "--", "true")  # the control: the copy has its own history
        self.stop(1)
        self.assert_majority_works()
        for node in 2, 3:
            self.tool(node, "run", "held", "--", "true", code=75)


if __name__ == "__main__":
    unittest.main(verbosity=2)
