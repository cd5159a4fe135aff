"""A real cluster for a test: `fencelock dev` on free ports, under a directory of its own.

    with Cluster(nodes=3) as cluster:
        cluster.tool("run", "L", "--", "true").returncode
        cluster.kill(cluster.leader())
"""
import json
import os
import signal
import socket
import subprocess
import termios
import threading
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BIN = os.environ.get("FENCELOCK_BIN", os.path.join(ROOT, "build", "bin"))
TOOL = os.path.join(BIN, "fencelock")
PATIENCE = 60  # seconds; never what a test is about
TICK = os.sysconf("SC_CLK_TCK")

# `make test &` and `nohup make test` ignore these signals, and the processes that a test starts would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGQUIT, signal.SIG_DFL)


def wait_for(condition, what, patience=PATIENCE):
    """The condition's first true value; fails with `what` when none comes."""
    end = time.monotonic() + patience
    while time.monotonic() < end:
        value = condition()
        if value:
            return value
        time.sleep(0.02)
    raise AssertionError(f"waited {patience} s for: {what}")


reserved = []  # sockets


def free_ports(n):
    """Ports of the loopback address that stay ours until this process ends. A bound socket keeps the kernel from giving
    the port to anybody else, also while our server restarts; SO_REUSEADDR lets that server listen there."""
    sockets = [socket.socket() for _ in range(n)]
    for s in sockets:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        s.bind(("127.0.0.1", 0))
    reserved.extend(sockets)
    return [s.getsockname()[1] for s in sockets]


def within(call, what, patience=PATIENCE):
    """What the call returns; fails with `what` when it hangs."""
    result = []
    thread = threading.Thread(target=lambda: result.append(call()), daemon=True)
    thread.start()
    thread.join(patience)
    if not result:
        raise AssertionError(f"waited {patience} s for: {what}")
    return result[0]


def start_on_terminal(command, env, columns=80):
    """The process and our end of its controlling terminal. Not pty.fork(): a fork waits for the threads of grpcio."""
    terminal, end = os.openpty()
    termios.tcsetwinsize(end, (24, columns))
    process = subprocess.Popen(["setsid", "--ctty", *command], env=env, stdin=end, stdout=end, stderr=end)
    os.close(end)
    return process, terminal


def shown_on_terminal(command, env, columns):
    """All output of a command that succeeds. One read is not enough, even after its end: a terminal delivers late."""
    process, terminal = start_on_terminal(command, env, columns)
    shown = b""
    try:
        while data := os.read(terminal, 10000):
            shown += data
    except OSError:
        pass  # it has ended
    assert process.wait(PATIENCE) == 0, shown
    os.close(terminal)
    return shown.decode()


def cpu_seconds(pid):
    with open(f"/proc/{pid}/stat") as stat:
        fields = stat.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / TICK


def stolen_seconds():
    """Time that the host of a virtual machine gave to others: nobody here ran then."""
    with open("/proc/stat") as stat:
        return int(stat.readline().split()[8]) / TICK


class Proxy:
    """A TCP proxy that delays all data by `delay_s`, or holds it back (`is_cut`), as a network that is cut."""

    def __init__(self, target, delay_s=0):
        self.target, self.delay_s = target, delay_s
        self.is_cut = False
        self.connections = 0  # since the start
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.endpoint = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                here, _ = self.listener.accept()
            except OSError:
                return
            self.connections += 1
            host, port = self.target.rsplit(":", 1)
            there = socket.create_connection((host, int(port)))
            for a, b in ((here, there), (there, here)):
                threading.Thread(target=self.pump, args=(a, b), daemon=True).start()

    def pump(self, source, target):
        data = None
        try:
            while data != b"":
                data = source.recv(65536)
                time.sleep(self.delay_s)
                while self.is_cut:
                    time.sleep(0.01)
                target.sendall(data)
        except OSError:
            pass
        for end in (source, target):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
        source.close()

    def close(self):
        self.is_cut = False
        self.listener.close()


class Cluster:
    """With several clusters, `nodes` has keys like ("c2", 1), and `endpoints` and `env` are those of c1."""

    def __init__(self, nodes=5, dir=None, tls=False, clusters=1):
        command = [TOOL, "dev", "--nodes", str(nodes), "--json"] + (["--tls"] if tls else [])
        command += ["--clusters", str(clusters)] if clusters > 1 else []
        command += ["--dir", dir] if dir else []
        if not (dir and os.path.exists(os.path.join(dir, "dev.json"))):
            command += ["--port", "0"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        line = self.process.stdout.readline()
        if not line:
            raise AssertionError(f"the cluster did not come up: code {self.process.wait()}")
        told = json.loads(line)
        self.endpoints, self.dir = told["endpoints"], told["dir"]
        self.clusters = {cluster["name"]: cluster["endpoints"] for cluster in told["clusters"]}
        self.nodes = {node["id"] if clusters == 1 else (node["cluster"], node["id"]): node for node in told["nodes"]}
        self.env = dict(os.environ, FENCELOCK_ENDPOINTS=self.endpoints)
        if tls:
            self.env.update(FENCELOCK_CA=told["ca"], FENCELOCK_CERT=told["cert"], FENCELOCK_KEY=told["key"])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node_id in self.nodes:
            self.signal(node_id, signal.SIGCONT)
        self.process.terminate()
        self.process.wait(PATIENCE)
        self.process.stdout.close()

    def tool(self, *args, check=False, **more):
        return subprocess.run([TOOL, *args], env=self.env, capture_output=True, text=True, check=check,
                              timeout=PATIENCE, **more)

    def start(self, *args, **more):
        return subprocess.Popen([TOOL, *args], env=self.env, text=True, **more)

    def json(self, *args):
        return json.loads(self.tool(*args, "--json", check=True).stdout)

    def leader(self):
        """The id of the node that leads."""
        def look():
            done = self.tool("status", "--json")
            nodes = json.loads(done.stdout)["nodes"] if done.returncode == 0 else []
            return [node["node_id"] for node in nodes if node["role"] == "leader"]
        return wait_for(look, "a leader")[-1]

    def signal(self, node_id, number):
        try:
            os.kill(self.nodes[node_id]["pid"], number)
        except ProcessLookupError:
            pass

    def kill(self, node_id):
        self.signal(node_id, signal.SIGKILL)
