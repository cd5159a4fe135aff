"""The machines of a secured cluster, in the current directory. Each has an address and its own copy of the files."""
import contextlib
import itertools
import re
import signal
import ssl
import time
from pathlib import Path

from rig import PATIENCE, Daemon, ask_http, environment, replace_file, tool, wait_for
from rig.access import apply_access

NODES, GATEWAYS = "locks.test", "gateways.test"  # the clients' endpoints
# What a server logs when it has loaded a new version of a file.
LOADED = {"ca.crt": "for nodes changed", "own.crt": "loaded a new certificate"}


def say(*words):
    print(time.strftime("%T"), *words, flush=True)


def poll(condition, what):
    """As wait_for(), for a condition that costs a process or a TLS handshake."""
    return wait_for(lambda: condition() or time.sleep(0.3), what, 2 * PATIENCE)


class Machine:
    def __init__(self, name, hosts=()):
        self.name, self.process = name, None
        Path(name).mkdir()
        tool("cert", name, *(f"--host={host}" for host in hosts))
        self.receive()
        self.env = environment(ENDPOINTS=f"{NODES}:3362", CA=f"{name}/ca.crt", CERT=f"{name}/own.crt",
                               KEY=f"{name}/own.key")

    def receive(self):
        """Copies the operator's files, and returns the names of those that have changed."""
        sources = {"ca.crt": "certs/ca.crt", "own.crt": f"certs/{self.name}.crt", "own.key": f"certs/{self.name}.key"}
        changed = []
        for name, source in sources.items():
            copy, lines = Path(self.name, name), Path(source).read_text().splitlines()
            if not copy.exists() or copy.read_text().splitlines() != lines:
                replace_file(copy, *lines)
                changed.append(name)
        return changed

    def tool(self, *words, **more):
        return tool(*words, **{"env": self.env} | more)


class Host(Machine):
    """Runs a node, or a separate gateway if its ID is 0."""

    def __init__(self, name, node_id, address):
        super().__init__(name, [address, NODES if node_id else GATEWAYS])
        self.id, self.address, self.votes = node_id, address, node_id != 0
        self.peer = f"{node_id}={address}:3363"

    def configure(self, members, cluster_id):
        settings = {"listen": f"{self.address}:3362", "http_listen": f"{self.address}:3364", "cluster_id": cluster_id,
                    "peer": ",".join(member.peer for member in members), "tls_client_certs": "require",
                    "tls_ca": f"{self.name}/ca.crt", "tls_cert": f"{self.name}/own.crt",
                    "tls_key": f"{self.name}/own.key", "rules": "cluster"}
        if self.id:
            settings |= {"node_id": self.id, "dir": f"{self.name}/data", "peer_listen": f"{self.address}:3363",
                         "gateway_name": GATEWAYS, "disk_reserve": "4MiB", "snapshot_every": 400}
        else:
            settings["gateway"] = "yes"
        replace_file(f"{self.name}/conf", *(f"{key} = {value}" for key, value in settings.items() if value))

    def start(self):
        self.process = Daemon("--config", f"{self.name}/conf", log=f"{self.name}/log").await_ready()

    def stop(self, how=signal.SIGTERM):
        if self.process is None:
            return
        with self.process as process:
            process.send_signal(how)
            code = process.wait(PATIENCE)
        self.process = None
        assert code == (0 if how == signal.SIGTERM else -how), f"{self.name} ended with {code}"

    def await_ready(self):
        tls = ssl.create_default_context(cafile="certs/ca.crt")

        def is_ready():
            with contextlib.suppress(OSError):
                return ask_http(f"{self.address}:3364", "/readyz", tls=tls).status == 200
        poll(is_ready, f"{self.name} to become ready")


class Fleet:
    """What the operator knows. `away` is a host that is switched off for many steps, and gets no files."""

    def __init__(self, dice):
        self.dice, self.numbers = dice, itertools.count(1)
        self.members, self.former, self.away, self.cluster_id = [], [], None, None
        self.write_rules()
        Path("secret").write_text(self.new_secret())
        self.operator = Machine("ops")
        self.clients = [self.operator]
        self.gateways = [Host(f"gateway-{i}", 0, f"127.2.0.{i}") for i in (1, 2)]

    def form(self):
        for _ in range(3):
            self.members.append(self.new_node())
        self.update_lists()
        for node in self.members:
            node.start()
        first = self.members[0]
        tool("init", "--config", f"{first.name}/conf")
        apply_access(["--config", f"{first.name}/conf"], self.document())
        self.cluster_id = wait_for(lambda: re.search(r"belongs to cluster (\w+)", first.process.log()), "the ID")[1]
        self.update_lists()
        for gateway in self.gateways:
            gateway.start()

    def write_rules(self):
        replace_file("rules", "ops all *", f"app-* acquire,read,watch app/,era-{next(self.numbers)}/")

    @staticmethod
    def document():
        return Path("rules").read_text() + Path("credentials").read_text()

    def new_secret(self):
        return tool("credential", "app-all", "--add", "credentials").stdout

    def new_client(self, name):
        self.clients.append(Machine(name))
        return self.clients[-1]

    def new_node(self):
        """It may get the ID or the address of a former node."""
        def choose(key, unused):
            taken = {getattr(host, key) for host in (*self.members, self.away) if host}
            free = sorted({getattr(host, key) for host in self.former} - taken)
            return self.dice.choice(free) if free and self.dice.random() < 0.4 else unused
        n = next(self.numbers)
        node_id = choose("id", n)
        return Host(f"node-{node_id}-{n}", node_id, choose("address", f"127.1.{n // 250}.{n % 250 + 1}"))

    def machines(self):
        return self.members + self.gateways + self.clients

    def running(self):
        return [host for host in self.members + self.gateways if host.process]

    def running_nodes(self):
        return [node for node in self.members if node.process]

    def can_spare_one(self):
        voters = [node for node in self.members if node.votes]
        return sum(node is not self.away for node in voters) - 1 > len(voters) // 2 and self.away not in self.gateways

    def update_lists(self):
        """As "After a change of members" in docs/operations/cluster.md says."""
        hosts = self.members + self.gateways
        with open("hosts", "r+") as file:  # mounted as /etc/hosts, so it is overwritten in place
            file.write("".join(f"{host.address} {NODES if host.id else GATEWAYS}\n" for host in hosts).ljust(500, "\n"))
        for host in hosts:
            if host is not self.away:
                host.configure(self.members, self.cluster_id)

    def distribute(self, gap_s=0):
        """Returns when each running server has loaded its new files."""
        logged = {host: len(host.process.log()) for host in self.running()}
        machines, changed = [machine for machine in self.machines() if machine is not self.away], {}
        for machine in self.dice.sample(machines, len(machines)):
            changed[machine] = machine.receive()
            time.sleep(gap_s)
        for host, start in logged.items():
            poll(lambda: all(LOADED[name] in host.process.log()[start:] for name in changed[host]),
                 f"{host.name} to load {changed[host]}")
