"""The processes of a benchmark: five nodes, Redis and load generators, and what they use during a run."""
import contextlib
import json
import os
import re
import ssl
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

from rig import BIN, cpu_seconds, free_ports, wait_for

BUILD = Path(BIN).resolve().parent
NODES = 5
IDENTITIES = [f"service-{i:03}" for i in range(150)]
CONNECTING_AT_ONCE = 6  # on a busy machine, more TLS handshakes would time out
METRICS_AGE_S = 0.3  # a node publishes its figures five times a second

Figures = dict[str, float]


def free_addresses(n: int) -> list[str]:
    return [f"127.0.0.1:{port}" for port in free_ports(n)]


class Testbed(contextlib.ExitStack):
    """A directory, certificates if wanted, and processes that end with the `with` block."""

    def __init__(self, tls: bool) -> None:
        super().__init__()
        parent = os.environ.get("TMPDIR", "/var/tmp")  # on a disk, as real data; /tmp may be in memory
        self.dir = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="fl-bench-", dir=parent)))
        self.tls = tls
        # The user's settings, such as FENCELOCK_REDIS, must not lead the load to real servers.
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("FENCELOCK_")}
        if tls:
            for arguments in (["server", "--host", "127.0.0.1"], *([name] for name in IDENTITIES)):
                subprocess.run([BUILD / "bin/fencelock", "cert", *arguments, "--dir", self.dir],
                               stdout=subprocess.DEVNULL, check=True)
            rules = "".join(f"{name} acquire,read,watch {name}/\n" for name in IDENTITIES)
            (self.dir / "rules").write_text(f"serial 1\n{rules}{IDENTITIES[0]} read *\n")

    def start(self, *command: object) -> "subprocess.Popen[str]":
        command = ("setpriv", "--pdeathsig=KILL", *command)  # also ends if this process is killed
        process = self.enter_context(subprocess.Popen([str(word) for word in command], cwd=self.dir, env=self.env,
                                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.callback(process.kill)
        return process


class Nodes:
    tier = "strict"

    def __init__(self, bed: Testbed, build: Path = BUILD, round_trip_us: int = 0) -> None:
        self.bed = bed
        clients, listeners, self.http = (free_addresses(NODES) for _ in range(3))
        peers = free_addresses(NODES) if round_trip_us else listeners
        if round_trip_us:
            bed.start(BUILD / "bench/load/delay", round_trip_us // 2,
                      *(address for pair in zip(peers, listeners) for address in pair))
        options = ["--bootstrap", "--log-level=error", *(f"--peer={i + 1}={peer}" for i, peer in enumerate(peers))]
        if bed.tls:
            options += ["--tls-cert=server.crt", "--tls-key=server.key", "--tls-ca=ca.crt", "--rules=rules"]
        self.address = ",".join(clients)
        self.pids = [bed.start(build / "bin/fencelockd", "--node-id", i + 1, "--dir", tempfile.mkdtemp(dir=bed.dir),
                               "--listen", clients[i], "--peer-listen", listeners[i], "--http-listen", self.http[i],
                               *options).pid for i in range(NODES)]
        wait_for(self.are_ready, "a leader")

    def get(self, address: str, path: str) -> str:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if self.bed.tls:
            context.load_verify_locations(self.bed.dir / "ca.crt")
            context.load_cert_chain(self.bed.dir / f"{IDENTITIES[0]}.crt", self.bed.dir / f"{IDENTITIES[0]}.key")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}),
                                             urllib.request.HTTPSHandler(context=context))
        with opener.open(f"{'https' if self.bed.tls else 'http'}://{address}{path}", timeout=30) as response:
            return str(response.read(), "utf-8")

    def are_ready(self) -> bool:
        try:
            return all(self.get(address, "/readyz") for address in self.http)
        except OSError:
            return False

    def disk_writes(self) -> int:
        time.sleep(METRICS_AGE_S)
        pattern = re.compile(r"^fencelock_node_write_seconds_count\S* (\d+)", re.MULTILINE)
        return sum(int(pattern.findall(self.get(address, "/metrics"))[0]) for address in self.http)


class Redis:
    tier = "fast"

    def __init__(self, bed: Testbed, connections: int) -> None:
        self.bed = bed
        port, = free_ports(1)
        options = ["--port", port]
        if bed.tls:
            options = ["--port", 0, "--tls-port", port, "--tls-cert-file", "server.crt", "--tls-key-file", "server.key",
                       "--tls-ca-cert-file", "ca.crt"]
        log = bed.dir / "redis.log"
        self.address = f"127.0.0.1:{port}"
        self.pids = [bed.start("redis-server", "--bind", "127.0.0.1", "--save", "", "--logfile", log,
                               "--maxclients", connections + 100, *options).pid]
        wait_for(lambda: log.exists() and "Ready to accept" in log.read_text(), "Redis")

    def disk_writes(self) -> int:
        return 0  # it keeps its data in memory


class Load:
    """A generator (load.c) whose instances are all connected."""

    def __init__(self, servers: Nodes | Redis, instances: int) -> None:
        self.servers = servers
        self.process = servers.bed.start(BUILD / "bench/load/load", servers.tier, servers.address, instances,
                                         len(IDENTITIES), *(["."] if servers.bed.tls else []))
        self.begin("closed", instances, CONNECTING_AT_ONCE)
        self.end()

    def cpu_seconds(self) -> tuple[float, float]:
        return sum(map(cpu_seconds, self.servers.pids)), cpu_seconds(self.process.pid)

    def begin(self, kind: str, locks: int, pace: int) -> None:
        self.locks, self.cpu_before = locks, self.cpu_seconds()
        print(kind, locks, pace, file=self.process.stdin, flush=True)

    def end(self) -> Figures:
        assert self.process.stdout
        line = self.process.stdout.readline()
        if not line:
            raise SystemExit(f"the load generator failed with exit code {self.process.wait()}")
        result = json.loads(line)
        seconds = result["took_us"] / 1e6
        servers, generator = ((now - before) / seconds for now, before in zip(self.cpu_seconds(), self.cpu_before))
        return {"seconds": seconds, "operations/s": 2 * self.locks / seconds, "p50 ms": result["p50_us"] / 1000,
                "p99 ms": result["p99_us"] / 1000, "server cores": servers, "generator cores": generator}


Run = tuple[Load, str, int, int]  # with the arguments of Load.begin()


def run_together(*runs: Run) -> list[Figures]:
    writes_before = [load.servers.disk_writes() for load, *_ in runs]
    for load, kind, locks, pace in runs:
        load.begin(kind, locks, pace)
    results = [load.end() for load, *_ in runs]
    for (load, *_), figures, before in zip(runs, results, writes_before):
        figures["disk writes/s"] = (load.servers.disk_writes() - before) / figures["seconds"]
    return results
