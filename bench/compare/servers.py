"""The servers of each way to lock, as Debian configures them: started, crashed and restarted in the same way.

A class has `ids`, the servers' numbers, and `addresses`, which client.c connects to."""
import contextlib
import glob
import json
import os
import shutil
import socket
import tempfile
import urllib.request

from fence import postgres
from rig import DAEMON, ROOT, TRUSTING, Server, free_ports, wait_for
from rig.conditions import ENDS_WITH_US, Conditions
from rig.processes import TICK
from scenarios import servers as shared

from . import versions
from .machines import Loopback

ETCD = os.environ.get("ETCD") or "etcd"
STARTED = set()  # the classes whose versions the output names


def read(path):
    """A file in /proc; "" when its process has just exited."""
    try:
        with open(path) as file:
            return file.read()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def with_children(pid):
    children = " ".join(map(read, glob.glob(f"/proc/{pid}/task/*/children"))).split()
    return [pid, *(descendant for child in children for descendant in with_children(int(child)))]


def cpu_seconds(pid):
    """Used by the process and its exited children."""
    return sum(map(int, read(f"/proc/{pid}/stat").rpartition(")")[2].split()[11:15])) / TICK


class Servers:
    def __init__(self, ids):
        self.ids = ids
        STARTED.add(type(self))

    def __enter__(self):
        try:
            for i in self.ids:
                self.start(i)
            self.leader()
        except BaseException:
            self.__exit__()
            raise
        return self

    def pids(self, i):
        return with_children(self.processes[i].pid)

    def cpu_seconds(self):
        return sum(cpu_seconds(pid) for i in self.ids for pid in self.pids(i))

    @property
    def address(self):
        return ",".join(self.addresses.values())

    def leader(self, n=0):
        """The server whose crash has the largest effect; of equal ones the n-th, in turn."""
        return self.ids[n % len(self.ids)]

    def follower(self):
        """Its address. Most clients are at one: a client at the leader would save a round trip."""
        leader = self.leader()
        return next(address for i, address in self.addresses.items() if i != leader)


class Redis(Servers):
    """Independent servers. They write a snapshot after 60 s at the earliest."""

    def __init__(self, n=1):
        super().__init__(range(n))

    @staticmethod
    def version():
        return f"Redis {versions.printed_by('redis-server', '--version')}"

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self.servers = [stack.enter_context(shared.Redis(1000, save="3600 1 300 100 60 10000")) for _ in self.ids]
            self.stack = stack.pop_all()
        self.addresses = {i: self.servers[i].address for i in self.ids}
        return self

    def __exit__(self, *_):
        self.stack.close()

    @property
    def processes(self):
        return [server.process for server in self.servers]

    def start(self, i):
        self.servers[i].start()

    def crash(self, i):
        self.servers[i].kill()


class Postgres(Servers):
    def __init__(self):
        super().__init__((0,))
        self.server = postgres.Postgres(options="")
        self.addresses = {0: f"host={self.server.dir} user=fencelock dbname=postgres"}

    @staticmethod
    def version():
        return f"PostgreSQL {versions.printed_by(os.path.join(postgres.bin_dir(), 'postgres'), '--version')}"

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.server)
            self.server.load(os.path.join(ROOT, "fence", "postgresql.sql"))
            self.server.sql("CREATE TABLE payment (invoice text, payer text);"
                            "CREATE TABLE lock (name text PRIMARY KEY, version bigint, until timestamptz)")
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def pids(self, _):
        with open(os.path.join(self.server.data, "postmaster.pid")) as file:
            return with_children(int(file.readline()))

    def cpu_seconds(self):
        """Waits for the connections' processes, whose time counts when they have exited."""
        clients = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
        wait_for(lambda: self.server.sql(clients).stdout == "0\n", "connections to end")
        return super().cpu_seconds()

    def start(self, _):
        self.server.start()

    def crash(self, _):
        self.server.crash()


class Cluster(Servers):
    """Servers that elect a leader."""

    def __init__(self, n=3, conditions=Conditions(), machines=Loopback()):
        super().__init__(range(1, n + 1))
        self.conditions, self.machines = conditions, machines
        self.dir = tempfile.mkdtemp(prefix="fl-compare-", dir=conditions.directory)
        self.ports, self.peer_ports = (dict(zip(self.ids, free_ports(n))) for _ in range(2))
        self.addresses = {i: f"{machines.host(i)}:{port}" for i, port in self.ports.items()}
        self.processes, self.relay = {}, contextlib.ExitStack()
        self.distant_ports = conditions.distant(self.peer_ports, self.relay)  # where its peers reach each server

    def __exit__(self, *_):
        for i in self.processes:
            self.crash(i)
        self.relay.close()
        shutil.rmtree(self.dir)

    def leader(self, _=0):
        return wait_for(lambda: next((i for i in self.ids if self.leads(i)), None), "a leader")

    def start(self, i):
        self.processes[i] = Server(*self.machines.enter(i), *ENDS_WITH_US, *self.conditions.on_disk, *self.command(i))

    def crash(self, i):
        self.processes[i].close()


class Fencelock(Servers):
    def __init__(self, n=3, conditions=Conditions(), options=(), machines=Loopback(), program=DAEMON):
        super().__init__(range(1, n + 1))
        self.bed = shared.Nodes(n, program, conditions, options=options)
        self.bed.hosts = {i: machines.host(i) for i in self.ids}
        self.bed.entries = {i: [*machines.enter(i), *TRUSTING] for i in self.ids}
        self.addresses = {i: self.bed.endpoints([i]) for i in self.ids}

    @staticmethod
    def version():
        return f"Fencelock {versions.printed_by(DAEMON, '--version')}"

    def __exit__(self, *_):
        self.bed.__exit__()

    @property
    def processes(self):
        return {i: node.process for i, node in self.bed.nodes.items()}

    def leader(self, _=0):
        return self.bed.leader()

    def start(self, i):
        self.bed.start(i, "--bootstrap")

    def crash(self, i):
        self.bed.kill(i)


class Etcd(Cluster):
    def __init__(self, *arguments, options=()):
        super().__init__(*arguments)
        self.options = options

    @staticmethod
    def version():
        return f"etcd {versions.printed_by(ETCD, '--version')}"

    def command(self, i):
        client = f"http://{self.addresses[i]}"
        peers = {j: f"http://{self.machines.host(j)}:{port}" for j, port in self.distant_ports.items()}
        return [ETCD, *self.options, "--name", f"n{i}", "--data-dir", os.path.join(self.dir, str(i)),
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", f"http://{self.machines.host(i)}:{self.peer_ports[i]}",
                "--initial-advertise-peer-urls", peers[i],
                "--initial-cluster", ",".join(f"n{j}={url}" for j, url in peers.items())]

    def leads(self, i):
        request = urllib.request.Request(f"http://{self.addresses[i]}/v3/maintenance/status", data=b"{}")
        try:
            with urllib.request.urlopen(request, timeout=5) as answer:
                status = json.load(answer)
            return status["leader"] == status["header"]["member_id"]
        except (OSError, KeyError):
            return False


class ZooKeeper(Cluster):
    def __init__(self, *arguments, limits="tickTime=2000\ninitLimit=10\nsyncLimit=5"):
        super().__init__(*arguments)
        self.limits = limits
        self.election_ports = dict(zip(self.ids, free_ports(len(self.ids))))

    @staticmethod
    def version():
        return f"ZooKeeper {versions.of_debian('libzookeeper-java')}"

    def command(self, i):
        directory = os.path.join(self.dir, str(i))
        os.makedirs(directory, exist_ok=True)
        with open(os.path.join(directory, "myid"), "w") as file:
            file.write(str(i))
        config = os.path.join(self.dir, f"{i}.cfg")
        with open(config, "w") as file:
            file.write(f"{self.limits}\ndataDir={directory}\nclientPort={self.ports[i]}\n"
                       f"clientPortAddress={self.machines.host(i)}\nadmin.enableServer=false\nmaxClientCnxns=0\n")
            for j in self.ids:
                port = self.peer_ports[j] if j == i else self.distant_ports[j]  # it listens at its own entry
                file.write(f"server.{j}={self.machines.host(j)}:{port}:{self.election_ports[j]}\n")
        return ["java", "-cp", "/etc/zookeeper/conf_example:/usr/share/java/zookeeper.jar",
                "-Dzookeeper.root.logger=WARN,CONSOLE", "org.apache.zookeeper.server.quorum.QuorumPeerMain", config]

    def leads(self, i):
        try:
            with socket.create_connection((self.machines.host(i), self.ports[i]), timeout=5) as connection:
                connection.sendall(b"srvr")
                return b"Mode: leader" in connection.makefile("rb").read()
        except OSError:
            return False
