"""Hosts in network namespaces, joined by a program that cuts and disturbs their links (cluster/torture/netbox.c)."""
import os
import socket
import subprocess

from .paths import BUILD

# The words that let a node listen without TLS or rules in a test's own network.
TRUSTING = ["env", "FENCELOCK_TRUSTED_NETWORK=yes"]


def can_part_networks():
    """Whether this machine lets us make network namespaces joined by TUN devices; says why not."""
    probe = subprocess.run(["unshare", "--net", "--time", "true"], capture_output=True, text=True)
    if os.getuid() == 0 and os.path.exists("/dev/net/tun") and probe.returncode == 0:
        return True
    print(f"network and time namespaces and /dev/net/tun are needed, as root {probe.stderr.strip()}")
    return False


class Netbox:
    """Host N has the address 10.99.0.N."""

    def __init__(self, hosts, socket_path):
        self.prefix = f"fl{os.getpid()}"
        self.process = subprocess.Popen(
            [f"{BUILD}/tests/cluster/netbox", "--prefix", self.prefix, "--hosts", str(hosts), "--socket", socket_path],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout.readline() == "ready\n", "netbox did not come up"
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(socket_path)

    def ask(self, command):
        self.socket.sendall(command.encode() + b"\n")
        answer = self.socket.recv(500).decode()
        assert answer.startswith("ok"), f"{command}: {answer}"
        return answer

    def enter(self, host):
        """The words that run a command on this host."""
        return ["ip", "netns", "exec", f"{self.prefix}-{host}"]

    def close(self):
        self.socket.close()
        self.process.communicate(timeout=30)
