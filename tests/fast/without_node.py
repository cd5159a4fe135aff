"""Fast locks with only FENCELOCK_REDIS, as docs/operations/growing.md describes them."""
import os
import pathlib
import signal
import tempfile
import unittest

from fast.actor import NO_GATEWAY, Actor
from fence.stores import texts
from rig import Redis, tool

(RECIPE,) = texts.examples("Only Redis, and no node", "sh", "docs/operations/growing.md")
NAME = "thumbnail/17"


class WithoutNode(unittest.TestCase):
    def setUp(self):
        self.redis = self.enterContext(Redis())
        # Nothing listens here. A developer's own cluster could answer at the default endpoint.
        os.environ["FENCELOCK_ENDPOINTS"] = NO_GATEWAY

    def run_recipe(self, servers):
        job = """sh -c 'echo "${FENCELOCK_TOKEN-none} $FENCELOCK_FAST_TOKEN"'"""
        return texts.shell(RECIPE.replace("10.0.0.9:6379", servers).replace("./draw-thumbnail", job))

    def test_the_recipe_takes_a_lock_that_has_no_fencing_token(self):
        done = self.run_recipe(self.redis.address)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        self.assertRegex(done.stdout, r"^none [1-9]\d*\n$")

    def test_control_without_the_variable_the_recipe_needs_a_node(self):
        done = self.run_recipe("")
        self.assertEqual((done.returncode, done.stdout), (69, ""))

    def test_a_holder_excludes_the_recipe_until_redis_restarts(self):
        holder = self.enterContext(Actor(self.redis.address, ttl_ms=600000))
        holder.acquire(NAME)
        self.assertEqual(self.run_recipe(self.redis.address).returncode, 75)
        holder.process.send_signal(signal.SIGSTOP)  # so that it cannot learn of the loss first
        self.redis.kill()
        self.redis.start()
        self.assertEqual(self.run_recipe(self.redis.address).returncode, 0)
        holder.process.send_signal(signal.SIGCONT)
        holder.hear(NAME, "lost")

    def test_release_frees_the_lock_and_keeps_a_file_with_added_text(self):
        environment = os.environ | {"FENCELOCK_REDIS": self.redis.address}
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "ledger")
        tool("acquire", NAME, "--tier", "fast", "--ttl", "10m", "--hold-session", file, env=environment, code=0)
        file.write_text(file.read_text() + "1,pay,100\n")
        self.assertIn("is not deleted", tool("release", file, env=environment, code=0).stderr)
        self.assertIn("1,pay,100\n", file.read_text())
        self.assertEqual(self.run_recipe(self.redis.address).returncode, 0)

    def test_sets_leases_and_describe_need_a_node(self):
        environment = os.environ | {"FENCELOCK_REDIS": self.redis.address}
        file = f"{self.enterContext(tempfile.TemporaryDirectory())}/hold"
        for option in ("--also", "thumbnail/18"), ("--lease", "1m"):
            for tier, code in ("fast", 64), ("strict", 69):
                tool("acquire", NAME, *option, "--tier", tier, "--hold-session", file, "--timeout", "200ms",
                     env=environment, code=code)
        tool("describe", NAME, "--tier", "fast", "--timeout", "200ms", env=environment, code=69)


if __name__ == "__main__":
    unittest.main(verbosity=2)
