"""Stands in for the network of the pods, kube-proxy and the DNS caches. Needs a network namespace of its own."""
import ipaddress
import os
import random
import time

from control_plane import API_NAME
from rig import output, run

# Both are on the loopback device. An EndpointSlice takes no address of 127.0.0.0/8.
POD_NETWORK = "10.244.0.0/16"
SERVICE_IP = "10.96.0.2"
DNS_SECONDS = 30  # CoreDNS, as kubeadm configures it
RULES = f"""
table ip pods {{
    set silent_pods {{ type ipv4_addr; }}
    set silent_sockets {{ type ipv4_addr . inet_service . inet_service; }}
    chain service {{ type nat hook output priority -100; }}
    chain delivery {{
        type filter hook input priority 0
        ip daddr @silent_pods drop
        ct reply ip saddr @silent_pods drop
        ip saddr . tcp sport . tcp dport @silent_sockets drop
        ip daddr . tcp dport . tcp sport @silent_sockets drop
        ip daddr {SERVICE_IP} tcp dport 3362 reject
    }}
}}
"""
addresses = map(str, list(ipaddress.ip_network(POD_NETWORK).hosts()))  # none is used twice


def nft(script):
    run("nft", "--file", "-", input=script)


def create():
    run("ip", "link", "set", "lo", "up")
    for target in POD_NETWORK, SERVICE_IP:
        run("ip", "route", "add", "local", target, "dev", "lo")
    nft(RULES)


def set_endpoints(ips):
    """As kube-proxy: each connection goes to a random endpoint, and is not retried on another."""
    choices = ", ".join(f"{number}: {ip}" for number, ip in enumerate(ips))
    rule = f"add rule pods service ip daddr {SERVICE_IP} dnat to numgen random mod {len(ips)} map {{ {choices} }}"
    nft(f"flush chain pods service\n{rule if ips else ''}\n")


def silence_address(ip):
    nft(f"add element pods silent_pods {{ {ip} }}\n")


def silence_process(pid):
    """The connections that a pod opens do not have its address."""
    for line in output("ss", "--no-header", "--tcp", "--numeric", "--processes").splitlines():
        if f"pid={pid}," in line:
            (ip, port), (_, peer_port) = (end.split(":") for end in line.split()[3:5])
            nft(f"add element pods silent_sockets {{ {ip} . {port} . {peer_port} }}\n")


def alias(node):
    """Another name for a node's pod, which the chart does not know."""
    return f"node-{node}.example"


class DnsCache:
    """The hosts file of one pod. It learns each new address of a node after a random delay."""

    def __init__(self, directory, ips):
        directory.mkdir()
        self.dir, self.ips, self.expiries = directory, ips, {}
        self.write()

    def refresh(self, ips, seconds_max):
        now = time.monotonic()
        for node, ip in ips.items() - self.ips.items():
            if now >= self.expiries.setdefault(ip, now + random.uniform(0, seconds_max)):
                self.ips = self.ips | {node: ip}
                self.write()

    def write(self):
        (self.dir / "next").write_text(
            f"127.0.0.1 {API_NAME}\n{SERVICE_IP} fencelock fencelock.default\n"
            + "".join(f"{ip} fencelock-{node}.fencelock-nodes {alias(node)}\n" for node, ip in self.ips.items()))
        os.replace(self.dir / "next", self.dir / "hosts")
