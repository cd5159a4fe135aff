"""Each of 2,000 teams has a prefix of the greatest length."""
import subprocess
import unittest
import urllib.request

from cluster.typed_input import Programs
from rig import DAEMON, PATIENCE, TOOL, free_ports, wait_for

TEAMS = [f"{i}/".rjust(64, "t") for i in range(2000)]
FAST = ["--tier=fast", "--timeout=1m", "--", "printenv", "FENCELOCK_FAST_TOKEN"]


def table_of(first, second):
    head = f"version 0\ncoordinator a\ncluster a {first}\ncluster b {second}\nprefix * a\n"
    return head + "".join(f"prefix {team} {'b' if team == TEAMS[-1] else 'a'}\n" for team in TEAMS)


class Teams(Programs):
    gateway = DAEMON

    def serve(self, ready, *command):
        with open(self.dir / f"log{ready}", "w") as log:
            process = subprocess.Popen(command, cwd=self.dir, env=self.env, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        self.await_log(ready, node=ready)

    def test_metrics(self):
        http = f"127.0.0.1:{free_ports(1)[0]}"
        prefixes = ",".join(TEAMS + TEAMS[:5])
        _, endpoint = self.start(f"dir = data\nhttp_listen = {http}\nmetrics_prefixes = {prefixes}\n")

        def samples(family):
            with urllib.request.urlopen(f"http://{http}/metrics", timeout=PATIENCE) as page:
                lines = page.read().decode().splitlines()
            return [(line.split('"')[1], float(line.split()[1])) for line in lines if line.startswith(family)]

        self.serve("holding", TOOL, "run", TEAMS[9] + "a", "--endpoints", endpoint, "--timeout=1m", "--ttl=10m", "--",
                   "sh", "-c", "echo holding; exec sleep 600")
        wait_for(lambda: dict(samples("fencelock_oldest_hold_seconds"))[TEAMS[9]] > 0, "the last prefix's turn")
        self.assertCountEqual(samples("fencelock_wait_seconds_count"),
                              [(team, team == TEAMS[9]) for team in TEAMS + [""]])

    def test_placement(self):
        peer = f"127.0.0.1:{free_ports(1)[0]}"
        _, first = self.start("dir = a")
        _, second = self.start("dir = b", "--bootstrap", f"--peer=2={peer}", node=2, peer=peer)
        for node in 1, 2:
            self.await_log("support format level", node)
        self.call(TOOL, "placement", "apply", self.write("table", table_of(first, second)), "--timeout=1m",
                  ENDPOINTS=first)
        for name in TEAMS[0], TEAMS[-1]:
            self.call(TOOL, "run", name, "--timeout=1m", "--", "env", "-u", "FENCELOCK_TOKENS",
                      TOOL, "run", name, "--endpoints", second, "--wait=0", "--", "true", code=75, ENDPOINTS=first)

    def test_strict_prefixes(self):
        redis, peer, gateway = (f"127.0.0.1:{port}" for port in free_ports(3))
        cli = ["redis-cli", "-u", f"redis://{redis}"]
        self.serve("Ready to accept", "redis-server", "--bind", "127.0.0.1", "--port", redis.split(":")[1])
        _, node = self.start(f"dir = data\nredis = {redis}\nstrict_prefixes = {','.join(TEAMS)}\n", peer=peer)
        self.serve("grpc=", self.gateway, "--gateway", "--peer", f"1={peer}", "--listen", gateway, "--redis", redis)
        wait_for(lambda: self.call(*cli, "zcard", "fencelock:strict").stdout == "2000\n", "the prefixes in Redis")
        self.call(TOOL, "run", "x", "--timeout=1m", "--", "true", ENDPOINTS=gateway)

        def check(**variables):
            self.call(TOOL, "run", "t" * 70, *FAST, **variables)
            for team in TEAMS[0], TEAMS[1007], TEAMS[1008], TEAMS[-1]:
                self.assertIn("strict", self.call(TOOL, "run", team + "a", *FAST, code=70, **variables).stderr)

        check(ENDPOINTS=node)
        check(ENDPOINTS=gateway, REDIS="gateway")
        for right in "+zmscore", "-zmscore":  # without a cluster, only Redis knows the prefixes
            self.call(*cli, "acl", "setuser", "default", right)
            check(ENDPOINTS=f"127.0.0.1:{free_ports(1)[0]}", REDIS=redis)
        self.call(*cli, "shutdown", "nosave")
        if self.gateway == DAEMON:
            for team in TEAMS[0], TEAMS[-1]:
                done = self.call(TOOL, "run", team, *FAST, code=70, ENDPOINTS=gateway, REDIS="gateway")
                self.assertIn("strict", done.stderr)


if __name__ == "__main__":
    unittest.main()
