"""The throw-away node of the container page and of compose.yaml outranks its earlier runs."""
import os
import pathlib
import re
import shlex
import tempfile
import unittest

import yaml

from rig import DAEMON, ROOT, Daemon, free_ports, run, tool

SERVICE = yaml.safe_load(pathlib.Path(ROOT, "compose.yaml").read_text())["services"]["fencelock"]


def first_token(arguments):
    """Of a node with an empty directory. The image would set the directory and the addresses."""
    clients, peer, http = (f"127.0.0.1:{port}" for port in free_ports(3))
    with tempfile.TemporaryDirectory() as directory, \
            Daemon(*shlex.split(arguments.replace("localhost:3363", peer)), "--dir", f"{directory}/data",
                   "--listen", clients, "--peer-listen", peer, "--http-listen", http) as daemon:
        daemon.await_ready()
        token = tool("run", "a", "--endpoints", clients, "--timeout=60s", "--", "printenv", "FENCELOCK_TOKEN").stdout
        tool(*(word.replace("127.0.0.1:3362", clients) for word in SERVICE["healthcheck"]["test"][2:]))
        return int(token)


class ContainerNode(unittest.TestCase):
    def test_a_new_node_has_higher_tokens(self):
        (of_page,) = re.findall(r"--node-id 1 .*", pathlib.Path(ROOT, "docs/operations/containers.md").read_text())
        self.assertEqual(of_page, SERVICE["command"])
        self.assertLess(first_token(of_page), first_token(of_page))

    def test_the_variable_lets_it_listen_on_the_containers_network(self):
        ((name, value),) = SERVICE["environment"].items()
        self.assertIn(f"-e {name}={value}", pathlib.Path(ROOT, "docs/operations/containers.md").read_text())
        check = DAEMON, *shlex.split(SERVICE["command"]), "--dir", "data", "--listen", "*:3362", "--check-config"
        run(*check, code=64)
        run(*check, env=os.environ | {name: value})

    def test_the_engine_waits_for_a_hand_over(self):
        self.assertEqual(SERVICE["stop_grace_period"], "30s")
        page = pathlib.Path(ROOT, "docs/operations/containers.md").read_text()
        self.assertEqual({"--stop-timeout 30" in line for line in re.findall(r"podman run -.*", page)}, {True})

    def test_only_this_machine_can_reach_it(self):
        self.assertEqual({port.partition(":")[0] for port in SERVICE["ports"]}, {"127.0.0.1"})


if __name__ == "__main__":
    unittest.main()
