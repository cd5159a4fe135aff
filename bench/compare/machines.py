"""Where the servers of a cluster run: all on loopback, or each on a machine that can be unplugged."""
from collections.abc import Iterable
from contextlib import ExitStack

import rig
from rig.conditions import ENDS_WITH_US

OWN_NETWORK = ["unshare", "--user", "--map-root-user", "--net"]


class Loopback:
    def host(self, _i: int) -> str:
        return "127.0.0.1"

    def enter(self, _i: int) -> list[str]:
        """The command that runs a program on this machine."""
        return []


class Machines(Loopback):
    """Network namespaces on a bridge. This process is machine 0, and must run under OWN_NETWORK."""

    def __init__(self, count: int, stack: ExitStack) -> None:
        self.pids: dict[int, int] = {}
        self.configure(0, ["link add lan type bridge", *self.joining(0, count)])
        for i in range(1, count + 1):
            keeper = rig.Server(*ENDS_WITH_US, "unshare", "--net", "sh", "-c", "echo ready; exec sleep infinity")
            self.pids[i] = stack.enter_context(keeper).await_log("ready").pid
            self.configure(0, [f"link add cable{i} type veth peer name lan netns {self.pids[i]}",
                               f"link set cable{i} master lan up"])
            self.configure(i, self.joining(i, count))

    def host(self, i: int) -> str:
        return f"10.99.0.{100 + i}"

    def enter(self, i: int) -> list[str]:
        return ["nsenter", f"--net=/proc/{self.pids[i]}/ns/net"] if i != 0 else []

    def unplug(self, ids: Iterable[int]) -> None:
        self.configure(0, [f"link set cable{i} nomaster" for i in ids])

    def joining(self, i: int, count: int) -> list[str]:
        """The neighbours are fixed: across zones, no failed ARP request tells a sender that a machine is gone."""
        macs = {j: f"02:00:00:00:00:{j + 1:02x}" for j in range(count + 1)}
        return ["link set lo up", f"link set lan address {macs.pop(i)} up", f"address add {self.host(i)}/24 dev lan",
                *(f"neighbour add {self.host(j)} lladdr {mac} dev lan" for j, mac in macs.items())]

    def configure(self, i: int, commands: list[str]) -> None:
        rig.run(*self.enter(i), "ip", "-batch", "-", input="\n".join(commands) + "\n")
