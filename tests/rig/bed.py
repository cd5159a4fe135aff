"""A cluster for a test, on loopback or in network namespaces, with all that can happen to its nodes.

    with Bed() as bed:
        bed.kill(bed.leader())
        bed.tool("run", "L", "--", "true")
"""
import contextlib
import json
import os
import pathlib
import resource
import shutil
import sys
import tempfile
import time

from .access import apply_access, change_access
from .daemon import Daemon
from .netbox import TRUSTING, Netbox
from .paths import DAEMON, MEMORY, TOOL
from .ports import free_address, free_port
from .processes import Process, run
from .waiting import wait_for

SILENT_S = 3  # a voter counts as reachable for this time after its last gossip (src/raft/member_health.c)


class Node:
    def __init__(self, bed, node_id):
        self.bed, self.id = bed, node_id
        self.dir = os.path.join(bed.dir, str(node_id))
        self.process = None
        os.makedirs(self.dir)


class Bed:
    def __init__(self, nodes=5, netbox=False, client_hosts=1, options=(), certs=None, http=False, directory=None,
                 access=()):
        """With `certs` (certs.py) everybody speaks TLS, and clients are "tester". `http`: each node has that port.
        The data goes into a new folder in `directory`. `access` has the lines of the first access document."""
        # Short: netbox's socket lies in it.
        self.dir = tempfile.mkdtemp(prefix="fl-bed-", dir=directory)
        self.is_temporary = directory == MEMORY  # its nodes get the marker of src/base/temporary_marker.h
        self.access = list(access)
        self.options = [*options, "--rules=cluster"] if access else list(options)
        self.own_options = {}  # beside those, by node
        self.credential = None  # of our own calls
        self.is_kept = False
        self.programs = {}  # instead of fencelockd, by node
        self.on_disk = []  # the command that gives each node a slow disk (conditions.py)
        self.clock_offset = None  # a function: by so many seconds the next node's clocks are ahead (not the wall clock)
        self.box = Netbox(nodes + client_hosts, os.path.join(self.dir, "box")) if netbox else None
        self.certs = certs
        self.nodes, self.hosts, self.peer_ports, self.grpc_ports, self.stubs = {}, {}, {}, {}, {}
        self.earlier_stubs = []  # from before a restart; a test may still use them
        for _ in range(nodes):
            self.new_node()
        self.http = {i: free_address() for i in self.nodes if http}
        if certs:
            self.make_cert("tester")

    def make_cert(self, name):
        self.certs.make(name, hosts=["127.0.0.1"] if name != "tester" else [])

    def new_node(self):
        """A node that no cluster knows yet; its id."""
        i = max(self.nodes, default=0) + 1
        self.hosts[i], self.peer_ports[i], self.grpc_ports[i] = \
            (f"10.99.0.{i}", 3363, 3362) if self.box else ("127.0.0.1", free_port(), free_port())
        self.nodes[i] = Node(self, i)
        if self.certs:
            self.make_cert(f"node-{i}")
        return i

    # --- Life ---

    def __enter__(self):
        try:
            for i in self.nodes:
                self.start(i, "--bootstrap")
            if self.access:
                self.apply(*self.access)
            self.leader()
            for i in self.nodes:
                if "--redis" in (*self.options, *self.own_options.get(i, [])) and not self.box:
                    self.await_gateway(i)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for stub in *self.stubs.values(), *self.earlier_stubs:
            stub.close()
        for i, node in self.nodes.items():
            if node.process is not None:
                node.process.close()
            if sys.exc_info()[0] is not None or os.environ.get("FENCELOCK_TEST_LOGS"):
                print(f"--- node {i}\n" + "\n".join(self.log(i).splitlines()[-15:]), flush=True)
        if self.box is not None:
            self.box.close()
        if not self.is_kept:
            shutil.rmtree(self.dir, ignore_errors=True)

    def net(self, command):
        return self.box.ask(command)

    def cut(self, a, b):
        """Both ways."""
        self.net(f"cut {a} {b}")
        self.net(f"cut {b} {a}")

    def heal(self):
        self.net("heal * *")

    def host_command(self, host, command):
        return [*self.box.enter(host), *TRUSTING, *command] if self.box else command

    def peer(self, i):
        return f"{self.hosts[i]}:{self.peer_ports[i]}"

    def cluster_options(self):
        return ["--cluster", "bed", *(word for i in self.nodes for word in ("--peer", f"{i}={self.peer(i)}"))]

    def peer_port_options(self):
        """With these, `fencelock access` and `fencelock team` need no secret."""
        tls = self.certs.node_options(1, self.nodes) if self.certs else []
        return [*self.cluster_options(), *(word for word in tls if not str(word).startswith("--gateway-name="))]

    def apply(self, *lines):
        """Replaces the access document, and waits until each running node uses it."""
        through = self.box.enter(1) if self.box else []
        if self.programs and not any("using the access document" in self.log(i) for i in self.nodes):
            change_access("import", *self.peer_port_options(), through=through)  # 0.13.0 cannot apply a first document
        self.await_document(apply_access(self.peer_port_options(), *lines, through=through))

    def await_document(self, serial=""):
        for i in self.alive():
            self.nodes[i].process.await_log(f"using the access document with serial {serial}")

    def spawn(self, i, *more):
        """Starts the process and does not wait for it."""
        node = self.nodes[i]
        options = ["--node-id", i, "--dir", os.path.join(node.dir, "data"), "--listen", self.endpoints([i]),
                   "--peer-listen", self.peer(i), *self.cluster_options()]
        if "--bootstrap" in more and i not in self.programs:
            options += ["--min-token", "0"]  # short tokens are easier to read in a failure
        if self.is_temporary:
            os.makedirs(os.path.join(node.dir, "data"), exist_ok=True)
            pathlib.Path(node.dir, "data", "temporary").touch()
        if i in self.http:
            options += ["--http-listen", self.http[i]]
        if self.certs:
            options += self.certs.node_options(i, self.nodes)
        through = []
        if self.clock_offset is not None:
            ahead = self.clock_offset()
            through = ["unshare", "--time", "--monotonic", ahead, "--boottime", ahead]
        if node.process is not None and node.process.poll() is not None:
            node.process.close()
        node.process = Daemon(*options, *self.options, *self.own_options.get(i, []), *more,
                              program=self.programs.get(i, DAEMON), log=os.path.join(node.dir, "log"),
                              through=self.host_command(i, [*through, *self.on_disk]))

    def start(self, i, *more):
        self.spawn(i, *more)
        self.nodes[i].process.await_ready()
        if i in self.stubs:  # grpcio notices a dead connection only when a call fails on it
            self.earlier_stubs.append(self.stubs.pop(i))

    def gateway(self, *options, **more):
        """A gateway that is no node. The caller ends it."""
        return Daemon("--gateway", "--listen", free_address(), *self.cluster_options(), *options, **more).await_ready()

    def keep(self):
        """Leaves the directories for a person to look at; where they are."""
        self.is_kept = True
        return self.dir

    def log(self, i):
        path = os.path.join(self.nodes[i].dir, "log")
        if not os.path.exists(path):
            return ""
        if isinstance(self.nodes[i].process, Daemon):
            self.nodes[i].process.await_queued_lines()
        with open(path) as log:
            return log.read()

    def terminate(self, i):
        """As an operator stops it: it hands over, then ends."""
        self.nodes[i].process.terminate()
        return self.nodes[i].process.wait(60)

    def wipe(self, i):
        with contextlib.suppress(FileNotFoundError):
            shutil.rmtree(os.path.join(self.nodes[i].dir, "data"))

    def strike(self, i):
        """Ends the process and does not wait for it."""
        self.nodes[i].process.kill()

    def kill(self, *ids):
        for i in ids:
            self.strike(i)
            self.nodes[i].process.wait()

    def stop(self, i):
        self.nodes[i].process.stop()

    def starve(self, i):
        """Limits the node to the memory that it uses now, and waits until it notices."""
        pid = self.nodes[i].process.pid
        with open(f"/proc/{pid}/status") as status:
            used_kib = next(int(line.split()[1]) for line in status if line.startswith("VmData:"))
        limit = (used_kib + 512) << 10
        resource.prlimit(pid, resource.RLIMIT_DATA, (limit, limit))
        wait_for(lambda: "short of memory" in self.log(i), "the shortage")

    def cont(self, i):
        self.nodes[i].process.cont()

    def alive(self):
        return [i for i, node in self.nodes.items() if node.process is not None and node.process.poll() is None]

    # --- Looking ---

    def lock(self, i):
        """Calls to node i's gateway."""
        from .calls import Stub  # only now: not every user of a bed has grpcio
        if i not in self.stubs:
            self.stubs[i] = Stub(f"{self.hosts[i]}:{self.grpc_ports[i]}", self.credential,
                                 self.certs.credentials("tester") if self.certs else None, own_connection=True)
        return self.stubs[i]

    def endpoints(self, ids=None):
        return ",".join(f"{self.hosts[i]}:{self.grpc_ports[i]}" for i in (ids or self.nodes))

    def environment(self, ids=None):
        """For the SDK and the tool."""
        return dict(os.environ, FENCELOCK_ENDPOINTS=self.endpoints(ids),
                    **(self.certs.environment("tester") if self.certs else {}))

    def start_tool(self, *args, host=None, ids=None, **more):
        """The fencelock tool, from the clients' host where there is netbox, speaking to these nodes."""
        command = self.host_command(host or len(self.nodes) + 1, [TOOL, *args])
        return Process(*command, env=self.environment(ids), **more)

    def tool(self, *args, host=None, ids=None, check=True, **more):
        command = self.host_command(host or len(self.nodes) + 1, [TOOL, *args])
        return run(*command, **{"env": self.environment(ids), "code": 0 if check else None} | more)

    def json(self, *args, **more):
        return json.loads(self.tool(*args, "--json", **more).stdout)

    def statuses(self, i, ids=None):
        """What the nodes say of themselves, asked through node i, by id."""
        if self.box:
            return self.statuses_by_tool(i, ids)
        nodes = self.lock(i).statuses()
        return {n.node_id: {"role": n.role, "term": n.term, "applied_index": n.applied_index,
                            "state_hash": n.state_hash, "sessions": n.sessions, "holds": n.holds, "waits": n.waits,
                            "token": n.token} for n in nodes if not n.error and (ids is None or n.node_id in ids)}

    def statuses_by_tool(self, i, ids=None):
        done = self.tool("status", "--json", host=i, ids=[i], check=False)
        nodes = json.loads(done.stdout)["nodes"] if done.returncode == 0 else []
        return {n["node_id"]: n for n in nodes if not n.get("error") and (ids is None or n["node_id"] in ids)}

    def leader(self, through=None, among=None, patience=60):
        """The id of a node that leads, as node `through` (default: any live one) learns it."""
        def look():
            for i in [through] if through else self.alive():
                found = [(s["term"], n) for n, s in self.statuses(i, among).items() if s["role"] == "leader"]
                if found:
                    return max(found)[1]
            return None
        return wait_for(look, "a leader", patience)

    def await_gateway(self, i):
        """A gateway refuses calls of the fast tier until the leader has told it the cluster's Redis."""
        from .calls import error_of  # only here, since it needs grpcio

        def has_started():
            code, reason, _ = error_of(self.lock(i).GetFastTier)
            is_unreachable = code.name == "UNAVAILABLE" and reason is None  # as on a connection from before a restart
            return not is_unreachable and reason != "NODE_STARTING"

        wait_for(has_started, "the start of the gateway")

    def fast_tier(self, i):
        self.await_gateway(i)
        return self.lock(i).GetFastTier()

    def await_gossip(self):
        """Until each voter has heard the state that the others have now. For example, a node hands its clients over
        only once it has heard that another one is ready. No call shows that, but the gossip of a reachable voter
        is recent."""
        time.sleep(SILENT_S)
        for i in self.nodes:
            wait_for(lambda i=i: all(member.reachable for member in self.lock(i).Status().nodes[0].members), "gossip")

    def converged(self, patience=60):
        """Waits until all live nodes are at one index with one hash."""
        def look():
            seen = self.statuses(self.alive()[0], self.alive())
            places = {(s["applied_index"], s["state_hash"]) for s in seen.values()}
            return len(seen) == len(self.alive()) and len(places) == 1
        wait_for(look, "equal states on all nodes", patience)
