"""Each of 2,000 teams has a prefix of the greatest length."""
import unittest

from cluster.daemon.typed_input import Programs
from rig import DAEMON, TOOL, Daemon, Redis, Server, free_address, metrics, wait_for

TEAMS = [f"{i}/".rjust(64, "t") for i in range(2000)]
FAST = ["--tier=fast", "--timeout=1m", "--", "printenv", "FENCELOCK_FAST_TOKEN"]


def table_of(first, second):
    head = f"version 0\ncoordinator a\ncluster a {first}\ncluster b {second}\nprefix * a\n"
    return head + "".join(f"prefix {team} {'b' if team == TEAMS[-1] else 'a'}\n" for team in TEAMS)


class Teams(Programs):
    gateway = DAEMON

    def test_metrics(self):
        http = free_address()
        prefixes = ",".join(TEAMS + TEAMS[:5])
        _, endpoint = self.start(f"dir = data\nhttp_listen = {http}\nmetrics_prefixes = {prefixes}\n")

        def samples(family):
            return [(name.split('"')[1], value) for name, value in metrics(http).items() if name.startswith(family)]

        self.enterContext(Server(TOOL, "run", TEAMS[9] + "a", "--endpoints", endpoint, "--timeout=1m", "--ttl=10m",
                                 "--", "sh", "-c", "echo holding; exec sleep 600", env=self.env)).await_log("holding")
        wait_for(lambda: dict(samples("fencelock_oldest_hold_seconds"))[TEAMS[9]] > 0, "the last prefix's turn")
        self.assertCountEqual(samples("fencelock_wait_seconds_count"),
                              [(team, team == TEAMS[9]) for team in TEAMS + [""]])

    def test_placement(self):
        peer = free_address()
        _, first = self.start("dir = a")
        _, second = self.start("dir = b", "--bootstrap", f"--peer=2={peer}", node=2, peer=peer)
        for node in 1, 2:
            self.await_log("became leader", node)
        self.call(TOOL, "placement", "apply", self.write("table", table_of(first, second)), "--timeout=1m",
                  ENDPOINTS=first)
        for name in TEAMS[0], TEAMS[-1]:
            self.call(TOOL, "run", name, "--timeout=1m", "--", "env", "-u", "FENCELOCK_TOKENS",
                      TOOL, "run", name, "--endpoints", second, "--wait=0", "--", "true", code=75, ENDPOINTS=first)

    def test_strict_prefixes(self):
        redis, peer = self.enterContext(Redis()), free_address()
        _, node = self.start(f"dir = data\nredis = {redis.address}\nstrict_prefixes = {','.join(TEAMS)}\n", peer=peer)
        gateway = self.enterContext(Daemon("--gateway", "--peer", f"1={peer}", "--listen", free_address(), "--redis",
                                           redis.address, program=self.gateway, env=self.env)).await_ready().grpc
        wait_for(lambda: redis("ZCOUNT", "fencelock:strict", "(0", "(+inf") == 2000, "the prefixes in Redis")
        self.call(TOOL, "run", "x", "--timeout=1m", "--", "true", ENDPOINTS=gateway)

        def check(**variables):
            self.call(TOOL, "run", "t" * 70, *FAST, **variables)
            for team in TEAMS[0], TEAMS[1007], TEAMS[1008], TEAMS[-1]:
                self.assertIn("strict", self.call(TOOL, "run", team + "a", *FAST, code=70, **variables).stderr)

        check(ENDPOINTS=node)
        check(ENDPOINTS=gateway, REDIS="gateway")
        for right in "+zmscore", "-zmscore":  # without a cluster, only Redis knows the prefixes
            redis("ACL", "SETUSER", "default", right)
            check(ENDPOINTS=free_address(), REDIS=redis.address)
        redis.kill()
        if self.gateway == DAEMON:
            for team in TEAMS[0], TEAMS[-1]:
                done = self.call(TOOL, "run", team, *FAST, code=70, ENDPOINTS=gateway, REDIS="gateway")
                self.assertIn("strict", done.stderr)


if __name__ == "__main__":
    unittest.main()
