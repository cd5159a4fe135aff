"""The distance and the disks of a deployment, for servers on one machine. bench/load has the programs."""
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import ExitStack
from typing import NamedTuple

from .paths import BUILD, MEMORY
from .ports import free_port
from .processes import Server, output

ENDS_WITH_US = ["setpriv", "--pdeathsig=KILL"]
PROGRAMS = f"{BUILD}/bench/load"
RELAY = f"{PROGRAMS}/delay"
STALL_US = 200000
MIB = 2**20


class Conditions(NamedTuple):
    """Without arguments: those of this machine."""
    round_trip_us: int = 0  # between servers; a client is next to its server
    sync_us: tuple[int, int] = (0, 0)  # each sync takes from the first to the second, at random
    stall_every: int = 0  # one in this many syncs takes STALL_US; 0: none
    bytes_per_s: int = 0  # the bandwidth of each slow disk; 0: unlimited
    relay: str = RELAY  # the program that adds the round trip

    def __str__(self) -> str:
        if self == Conditions():
            return "no distance, and this machine's disk"
        sync = " to ".join(f"{us / 1000:g}" for us in sorted(set(self.sync_us)))
        stalls = f", one in {self.stall_every} of {STALL_US // 1000} ms" if self.stall_every else ""
        limit = f"; disks of {self.bytes_per_s / MIB:.4g} MiB/s" if self.bytes_per_s else ""
        return f"a round trip of {self.round_trip_us / 1000:g} ms between servers; syncs of {sync} ms{stalls}{limit}"

    def slowed(self, factor: int) -> "Conditions":
        """In slow motion. A stall keeps its length."""
        least_us, most_us = self.sync_us
        return self._replace(round_trip_us=self.round_trip_us * factor, sync_us=(least_us * factor, most_us * factor),
                             bytes_per_s=self.bytes_per_s // factor)

    @property
    def has_slow_disks(self) -> bool:
        return self.sync_us != (0, 0)

    @property
    def directory(self) -> str:
        """For the servers' data. Slow disks are sleeps before a sync in memory, so that the servers share no disk."""
        return MEMORY if self.has_slow_disks else tempfile.gettempdir()

    @property
    def on_disk(self) -> list[str]:
        """The command that runs a server on a disk of its own."""
        numbers = map(str, (*self.sync_us, STALL_US, self.stall_every, self.bytes_per_s))
        return [f"{PROGRAMS}/slow_sync", *numbers] if self.has_slow_disks else []

    def distant(self, ports: Mapping[int, int], stack: ExitStack) -> dict[int, int]:
        """For each port, the one at which other servers reach it. The relay between them ends with the stack."""
        if not self.round_trip_us:
            return dict(ports)
        relays = {i: free_port() for i in ports}
        addresses = [f"127.0.0.1:{port}" for i in ports for port in (relays[i], ports[i])]
        relay = Server(*ENDS_WITH_US, self.relay, self.round_trip_us // 2, *addresses)
        stack.enter_context(relay).await_ports(*relays.values())
        return relays

    def floor_ms(self, servers: int, seconds: float) -> tuple[float, float]:
        """The median and the p99 of a bare commit on a majority, with the hop from a follower's gateway to the leader.

        The first disk is the leader's: it is not distant."""
        ports = {i: free_port() for i in range(servers)}
        with ExitStack() as stack:
            for port in ports.values():
                disk = Server(*ENDS_WITH_US, *self.on_disk, f"{PROGRAMS}/floor", "disk", port, cwd=self.directory,
                              stdin=subprocess.DEVNULL)
                stack.enter_context(disk).await_ports(port)
            reached = self.distant(ports, stack) | {0: ports[0]}
            leader_port = free_port()
            leader = Server(*ENDS_WITH_US, f"{PROGRAMS}/floor", "leader", leader_port, *reached.values())
            stack.enter_context(leader).await_ports(leader_port)
            from_follower, = self.distant({0: leader_port}, stack).values()
            p50_us, p99_us = output(f"{PROGRAMS}/floor", "commit", round(seconds * 1000), from_follower,
                                    timeout=seconds + 60).split()
        return int(p50_us) / 1000, int(p99_us) / 1000


SSD = Conditions(round_trip_us=700, sync_us=(1000, 1000))
ZONES = Conditions(round_trip_us=1000, sync_us=(2000, 2000))
REGION = ZONES._replace(bytes_per_s=125 * MIB)  # a basic cloud volume
CLOUD = Conditions(round_trip_us=1500, sync_us=(2000, 10000), stall_every=200)
