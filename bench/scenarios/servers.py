"""The rig's cluster and Redis, as benchmarks need them: they need no grpcio, and end if this process is killed."""
import math
import re
import ssl
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import rig
from rig.conditions import ENDS_WITH_US, Conditions
from rig.processes import TICK, stat_of

LOGIN_DESCRIPTORS = ["prlimit", "--nofile=1024:"]  # the usual limit, which the daemon must raise itself
IDENTITIES = [f"service-{i:03}" for i in range(150)]
WRITES = "fencelock_node_write_seconds"
TOOL_TIMEOUT = "--timeout=120s"
METRICS_AGE_S = 0.3  # a node publishes its figures five times a second


class DiskWork(NamedTuple):
    """Of servers, since their start."""
    writes: float
    snapshots: list[float]  # the index of each node's latest
    is_saving: bool  # a snapshot, now


@contextmanager
def certificates(is_wanted: bool, identities: Sequence[str] = ()) -> Iterator[Any]:
    """rig.Certs for Redis and these identities, and their rules in the file `rules`; None if not wanted."""
    with tempfile.TemporaryDirectory(prefix="fl-bench-") as directory:
        certs = rig.Certs(directory) if is_wanted else None
        if certs:
            certs.make("redis", hosts=["127.0.0.1"])
            for name in identities:
                certs.make(name)
            rules = "".join(f"{name} acquire,read,watch {name}/\n" for name in identities)
            Path(directory, "rules").write_text(f"{rules}tester all *\n")
        yield certs


class Nodes(rig.Bed):  # type: ignore[misc]
    tier = "strict"
    statuses = rig.Bed.statuses_by_tool

    def __init__(self, nodes: int = 5, program: str = rig.DAEMON, conditions: Conditions = Conditions(),
                 has_rules: bool = False, **more: Any) -> None:
        """`has_rules`: those of certificates(), if there are any."""
        super().__init__(nodes, http=True, directory=conditions.directory, **more)
        self.programs = dict.fromkeys(self.nodes, program)
        self.conditions = conditions
        self.entries: dict[int, list[str]] = {}  # by node, the command that enters its machine
        self.client_settings: dict[str, str] = {}  # in the environment of the tool
        if has_rules and self.certs:
            self.access = Path(self.certs.dir, "rules").read_text().splitlines()
        self.helpers = ExitStack()  # processes that end before the nodes
        self.distant_ports = conditions.distant(self.peer_ports, self.helpers) if conditions.round_trip_us else {}

    def __exit__(self, *_: object) -> None:
        self.helpers.close()
        super().__exit__()

    def make_cert(self, name: str) -> None:
        if not Path(self.certs.path(name, ".crt")).exists():  # clusters share their certificates
            super().make_cert(name)

    def environment(self, ids: Sequence[int] | None = None) -> dict[str, str]:
        return {**super().environment(ids), **self.client_settings}

    def cluster_options(self) -> list[str]:
        ports = self.peer_ports | self.distant_ports
        return ["--cluster=bed", *(f"--peer={i}={self.hosts[i]}:{ports[i]}" for i in self.nodes)]

    def host_command(self, host: int, command: list[str]) -> list[str]:
        on_disk = [] if rig.TOOL in command else self.conditions.on_disk
        return [*self.entries.get(host, []), *ENDS_WITH_US, *LOGIN_DESCRIPTORS, *on_disk, *command]

    def cpu_seconds(self) -> float:
        return math.fsum(rig.cpu_seconds(node.process.pid) for node in self.nodes.values())

    def cpu_seconds_of(self, i: int) -> tuple[float, float]:
        """Of the node, and of its ended children, which write its snapshots."""
        user, system, *children = map(int, stat_of(f"/proc/{self.nodes[i].process.pid}")[11:15])
        return (user + system) / TICK, sum(children) / TICK

    def loop_seconds(self) -> tuple[float, float]:
        """How long the nodes' consensus loops have run, and have waited for a processor. 0: the kernel does not say."""
        files = (Path(f"/proc/{node.process.pid}/schedstat") for node in self.nodes.values())
        rows = [file.read_text().split() for file in files if file.exists()]
        return sum(int(row[0]) for row in rows) / 1e9, sum(int(row[1]) for row in rows) / 1e9

    def forks_ms(self, i: int) -> list[float]:
        """How long each snapshot so far has stalled the node."""
        return [float(ms) for ms in re.findall(r"event loop blocked for ([\d.]+) ms while forking", self.log(i))]

    def leader_first(self) -> list[int]:
        """The leader's gateway is the fastest. With endpoints in this order, each cluster gets the same load there."""
        leader = self.leader()
        return [leader, *(i for i in self.nodes if i != leader)]

    def resident_kb(self, i: int) -> int:
        return int(re.findall(r"VmRSS:\s+(\d+)", Path(f"/proc/{self.nodes[i].process.pid}/status").read_text())[0])

    def metrics_at_once(self, i: int, *names: str) -> list[float]:
        context = None
        if self.certs:
            context = ssl.create_default_context(cafile=self.certs.ca)
            context.load_cert_chain(self.certs.path("tester", ".crt"), self.certs.path("tester", ".key"))
        samples = rig.metrics(self.http[i], tls=context).items()
        return [float(next(value for sample, value in samples if sample.partition("{")[0] == name)) for name in names]

    def metric(self, i: int, name: str) -> float:
        return self.metrics_at_once(i, name)[0]

    def total(self, name: str) -> float:
        return math.fsum(self.metric(i, name) for i in self.nodes)

    def is_saving(self, i: int) -> bool:
        """A snapshot is written by a child that has the name of its node."""
        process = Path(f"/proc/{self.nodes[i].process.pid}")
        try:
            children = [pid for file in process.glob("task/*/children") for pid in file.read_text().split()]
            return (process / "comm").read_text() in [Path(f"/proc/{pid}/comm").read_text() for pid in children]
        except (FileNotFoundError, ProcessLookupError):  # it has just ended
            return True

    def disk_work(self) -> DiskWork:
        is_saving = any(map(self.is_saving, self.nodes))
        time.sleep(METRICS_AGE_S)
        return DiskWork(self.total(f"{WRITES}_count"),
                        [self.metric(i, "fencelock_node_snapshot_index") for i in self.nodes], is_saving)

    def require_slow_disks(self) -> None:
        """A node that made its writes durable by other calls than slow_sync knows would look faster than it is."""
        seconds, counts = zip(*(self.metrics_at_once(i, f"{WRITES}_sum", f"{WRITES}_count") for i in self.nodes))
        write_us = 1e6 * sum(seconds) / sum(counts)
        if write_us < self.conditions.sync_us[0]:
            raise SystemExit(f"the nodes' disks are not slow: a write of the log took {write_us:.0f} us on average")

    def tool(self, *arguments: object, check: bool = True, **more: Any) -> Any:
        """A command that must succeed waits for an overloaded cluster."""
        return super().tool(*arguments, *[TOOL_TIMEOUT] * check, check=check, **more)

    def start_beside(self, *arguments: object) -> Any:
        """The tool, with pipes for its input and output."""
        return self.helpers.enter_context(
            self.start_tool(*arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE))

    def hold(self, name: str, *options: object) -> Any:
        """A command that holds the lock until its input ends. Its exit code is 0 unless it lost the lock."""
        holder = self.start_beside("run", name, TOOL_TIMEOUT, *options, "--", "sh", "-c", "echo; cat")
        if not holder.stdout.readline():
            raise SystemExit(f"cannot acquire {name}")
        return holder


class Redis(rig.Redis):  # type: ignore[misc]
    tier = "fast"

    def __init__(self, connections: int, certs: Any = None, **more: Any) -> None:
        self.certs = certs
        tls = {"tls_port": rig.free_port(), "tls_cert_file": certs.path("redis", ".crt"),
               "tls_key_file": certs.path("redis", ".key"), "tls_ca_cert_file": certs.ca} if certs else {}
        super().__init__(maxclients=connections + 100, **tls, **more)
        self.helpers = ExitStack()

    def __exit__(self, *_: object) -> None:
        self.helpers.close()
        super().__exit__()

    def command(self) -> list[str]:
        return [*ENDS_WITH_US, *super().command()]

    def endpoints(self, _ids: object = None) -> str:
        return str(self.client_address)

    def cpu_seconds(self) -> float:
        """Exact: /proc counts in steps of 10 ms."""
        return float(self.info("used_cpu_sys")) + float(self.info("used_cpu_user"))

    def disk_work(self) -> DiskWork:
        return DiskWork(0, [], False)  # no request waits for its disk


class Primaries:
    """Independent Redis servers that share the names. `distance` lies between them and their clients."""

    def __init__(self, count: int, connections: int, certs: Any = None, distance: Conditions = Conditions(),
                 tier: str = "fast", **settings: Any) -> None:
        """`settings`: options of redis.conf."""
        self.certs, self.tier = certs, tier
        with ExitStack() as stack:
            self.servers: list[Redis] = [stack.enter_context(Redis(connections, certs, **settings))
                                         for _ in range(count)]
            ports = {i: int(server.endpoints().rpartition(":")[2]) for i, server in enumerate(self.servers)}
            self.ports = distance.distant(ports, stack)
            self.helpers = stack.pop_all()  # what is added later ends before the servers

    def __enter__(self) -> "Primaries":
        return self

    def __exit__(self, *_: object) -> None:
        self.helpers.close()

    def endpoints(self, _ids: object = None) -> str:
        return ",".join(f"127.0.0.1:{port}" for port in self.ports.values())

    def connections(self) -> list[int]:
        """Of each server, without the connection that asks."""
        return [int(server.info("connected_clients")) - 1 for server in self.servers]

    def cpu_seconds(self) -> float:
        return math.fsum(server.cpu_seconds() for server in self.servers)

    def disk_work(self) -> DiskWork:
        return DiskWork(0, [], False)
