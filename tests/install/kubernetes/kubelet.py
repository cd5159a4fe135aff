"""Stands in for the scheduler, the kubelet and the storage of one Kubernetes namespace.

A container is a real process: unprivileged, in a root directory with only its image, libraries and volumes. Each pod
has a new address and its own DNS cache (network.py). Needs root, and a network namespace of its own."""
import base64
import contextlib
import http.server
import math
import os
import re
import shlex
import shutil
import signal
import socketserver
import ssl
import subprocess
import threading
import traceback
import urllib.request

import network
from control_plane import API_PORT

MACHINE_GRACE_SECONDS = 50  # the default of --node-monitor-grace-period
PAUSE = 0.3  # seconds
USER = 65532
UNVERIFIED = ssl._create_unverified_context()  # as the kubelet's probes


class Pod(threading.Thread):
    def __init__(self, kubelet, manifest):
        super().__init__(daemon=True)
        self.kubelet, self.manifest, self.spec = kubelet, manifest, manifest["spec"]
        self.name, self.uid = manifest["metadata"]["name"], manifest["metadata"]["uid"]
        self.node = int(manifest["metadata"]["labels"].get("apps.kubernetes.io/pod-index", 0))
        self.ip = next(network.addresses)
        self.dir = kubelet.dir / self.uid
        self.dir.mkdir()
        self.log = self.dir / "log"
        self.log.touch()
        self.dns = network.DnsCache(self.dir / "dns", kubelet.node_ips)
        self.ending = threading.Event()
        self.process, self.reported, self.is_ready, self.restarts = None, None, False, 0

    def run(self):
        try:
            self.live()
            network.silence_address(self.ip)
            self.ending.wait()
            if self.reported is None or self.reported["phase"] not in ("Failed", "Succeeded"):
                self.report("Failed", terminated={"exitCode": 137})
            self.kubelet.call("DELETE", f"pods/{self.name}",
                              {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})
        except Exception:
            self.kubelet.faults.append(traceback.format_exc())

    def live(self):
        if not self.kubelet.schedule(self):
            return
        while None in (volumes := {volume["name"]: self.provide(volume) for volume in self.spec["volumes"]}).values():
            self.report("Pending", waiting={"reason": "ContainerCreating"})
            if self.ending.wait(PAUSE):
                return
        [container] = self.spec["containers"]
        if container["image"] not in self.kubelet.images:
            return self.report("Pending", waiting={"reason": "ErrImagePull"})
        for first in self.spec.get("initContainers", []):
            assert self.run_container(first, volumes) == 0 or self.ending.is_set(), self.log.read_text()
        while not self.ending.is_set():
            code = self.run_container(container, volumes)
            if self.node in self.kubelet.dead:
                return self.stay_dead()
            policy = self.spec["restartPolicy"]
            if policy == "Never" or self.ending.is_set() or (code == 0 and policy == "OnFailure"):
                return self.report("Failed" if code else "Succeeded", terminated={"exitCode": code})
            self.restarts += 1
            self.report("Running", waiting={"reason": "CrashLoopBackOff"})
            self.ending.wait(min(5 * 2 ** self.restarts, 300))  # the back-off of a kubelet

    def stay_dead(self):
        """Reports what the controller of machines would."""
        if not self.kubelet.stopping.wait(MACHINE_GRACE_SECONDS):
            self.kubelet.call("PATCH", f"pods/{self.name}/status",
                              {"status": {"conditions": [{"type": "Ready", "status": "False"}]}})
        self.kubelet.stopping.wait()

    def report(self, phase, is_ready=False, **state):
        self.is_ready = is_ready
        [container] = self.spec["containers"]
        status = {"phase": phase, "podIP": self.ip,
                  "conditions": [{"type": kind, "status": str(is_ready)} for kind in ("Ready", "ContainersReady")],
                  "containerStatuses": [{"name": container["name"], "image": container["image"], "imageID": "",
                                         "ready": is_ready, "restartCount": self.restarts, "state": state}]}
        if status != self.reported:
            self.kubelet.call("PATCH", f"pods/{self.name}/status", {"metadata": {"uid": self.uid}, "status": status},
                              gone=(404, 409, 422))
        self.reported = status

    def provide(self, volume):
        """Its directory. None: not yet."""
        if "persistentVolumeClaim" in volume:
            return self.kubelet.bind(volume["persistentVolumeClaim"]["claimName"])
        directory = self.kubelet.writable(self.dir / volume["name"])
        secret = [{"secret": {"name": volume["secret"]["secretName"]}}] if "secret" in volume else []
        for source in volume.get("projected", {}).get("sources") or ([volume] if "configMap" in volume else secret):
            files = self.files_of(source)
            if files is None:
                return None
            for name, content in files.items():
                (directory / "..next").write_bytes(content)
                (directory / "..next").replace(directory / name)
        return directory

    def files_of(self, source):
        if "secret" in source:
            secret = self.kubelet.call("GET", f"secrets/{source['secret']['name']}")
            if secret is None:
                return {} if source["secret"].get("optional") else None
            paths = {one["key"]: one["path"] for one in source["secret"].get("items", [])}
            return {paths.get(name, name): base64.b64decode(content) for name, content in secret["data"].items()
                    if name in paths or not paths}
        if "serviceAccountToken" in source:
            token = self.kubelet.call("POST", f"serviceaccounts/{self.spec['serviceAccountName']}/token", {"spec": {}})
            return token and {"token": token["status"]["token"].encode()}
        if "configMap" in source:
            found = self.kubelet.call("GET", f"configmaps/{source['configMap']['name']}")
            return found and {name: content.encode() for name, content in found["data"].items()}
        return {"namespace": self.kubelet.namespace.encode()}

    def environment(self, container):
        """First that of the image, which listens on all addresses."""
        values = {"PATH": "/usr/sbin:/usr/bin", "FENCELOCK_DIR": "/var/lib/fencelock",
                  "FENCELOCK_LISTEN": f"{self.ip}:3362", "FENCELOCK_PEER_LISTEN": f"{self.ip}:3363",
                  "FENCELOCK_HTTP_LISTEN": f"{self.ip}:3364",
                  "KUBERNETES_SERVICE_HOST": self.kubelet.api_host, "KUBERNETES_SERVICE_PORT": str(API_PORT)}
        fields = {"metadata.namespace": self.kubelet.namespace, "status.podIP": self.ip,
                  "metadata.labels['apps.kubernetes.io/pod-index']": str(self.node),
                  "metadata.labels['topology.kubernetes.io/zone']": ""}
        for source in container.get("envFrom", []):
            values |= (self.kubelet.call("GET", f"configmaps/{source['configMapRef']['name']}") or {}).get("data", {})
        for entry in container.get("env", []):
            value = entry["value"] if "value" in entry else fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
            values[entry["name"]] = re.sub(r"\$\((\w+)\)", lambda found: values[found[1]], value)
        return values

    def command(self, container, volumes):
        root = self.kubelet.root
        mounts = [(path, path, True) for path in ("/usr/lib", "/proc", "/dev")]
        mounts += [(self.kubelet.images[container["image"]], "/usr/bin", True), (self.dns.dir, "/dns", True)]
        mounts += [(volumes[one["name"]], one["mountPath"], one.get("readOnly")) for one in container["volumeMounts"]]
        script = [f"mount --bind {'-r' if is_read_only else ''} {shlex.quote(str(source))} {root}{target}"
                  for source, target, is_read_only in mounts]
        for _, target, _ in mounts:
            (root / target[1:]).mkdir(parents=True, exist_ok=True)
        script.append(f'exec chroot --userspec={USER}:{USER} {root} "$@"')
        return ["unshare", "--mount", "sh", "-ec", "\n".join(script), "sh",
                *container.get("command", ["/usr/bin/fencelockd"]), *container.get("args", [])]

    def run_container(self, container, volumes):
        """Returns its exit code."""
        is_main = container in self.spec["containers"]
        with open(self.log, "a") as log:
            process = subprocess.Popen(self.command(container, volumes), env=self.environment(container), stdout=log,
                                       stderr=log)
        self.process = process if is_main else None
        failures = None  # of the probe, since it last succeeded
        while process.poll() is None and not self.ending.wait(PAUSE):
            if self.probe(container.get("readinessProbe")):
                failures = 0
            elif failures is not None:
                failures += 1
            if is_main and self.node not in self.kubelet.dead:
                self.report("Running", failures is not None and failures < 3, running={})
        self.is_ready = False
        if self.kubelet.stopping.is_set():
            process.kill()
        process.terminate()
        code = process.wait(self.spec["terminationGracePeriodSeconds"])
        self.kubelet.count_nodes()
        return code if code >= 0 else 128 - code

    def update_volumes(self):
        return {volume["name"]: self.provide(volume) for volume in self.spec["volumes"]}

    def execute(self, *command, **more):
        """As `kubectl exec`, once the kubelet has updated the volumes. Returns its output."""
        container = self.spec["containers"][0] | {"command": command, "args": []}
        environment = self.environment(container) | {"FENCELOCK_ENDPOINTS": f"{self.ip}:3362"}
        if "FENCELOCK_CA" in environment:  # A real pod connects to its own localhost.
            environment["FENCELOCK_SERVER_NAME"] = "localhost"
        return subprocess.run(self.command(container, self.update_volumes()), env=environment, stdout=subprocess.PIPE,
                              text=True, check=True, **{"stderr": subprocess.STDOUT} | more).stdout

    def probe(self, probe):
        if probe is None:
            return True
        url = f"{probe['httpGet']['scheme']}://{self.ip}:3364{probe['httpGet']['path']}"
        with contextlib.suppress(OSError), urllib.request.urlopen(url, timeout=5, context=UNVERIFIED):
            return True

    def runs(self):
        return self.process is not None and self.process.poll() is None


class Kubelet(contextlib.ExitStack):
    def __init__(self, plane, namespace, images):
        """`images`: for each name, a directory with the programs."""
        super().__init__()
        self.plane, self.namespace, self.images = plane, namespace, images
        self.dir = plane.dir / namespace
        self.root = self.dir / "root"
        self.pods, self.dead, self.faults = {}, set(), []
        self.free_cpus = {}  # for the next pod of a node, by its ID. A pod that requests more stays Pending
        self.api_host = "127.0.0.1"
        self.node_ips, self.endpoints = {}, None
        self.dns_seconds = 2  # with network.DNS_SECONDS, each restart takes half a minute
        self.stopping = threading.Event()
        self.fewest_nodes = self.fewest_ready = 0  # that ran, and were ready, at any time; the test resets them

    def __enter__(self):
        self.create_root()
        self.plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        self.register("machine", {}, {})
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.plane.certificate, self.plane.key)
        self.serve(("127.0.0.1", 10250), Logs, tls)
        watcher = threading.Thread(target=self.watch, daemon=True)
        watcher.start()
        self.callback(self.stop, watcher)
        return self

    def register(self, machine, labels, status):
        self.plane.call("POST", "/api/v1/nodes", {"metadata": {"name": machine, "labels": labels}, "status": status | {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}}})

    def schedule(self, pod):
        """Waits until the pod has a machine. False: it was deleted first."""
        request = pod.spec["containers"][0]["resources"].get("requests", {}).get("cpu", "0")
        while float(request.replace("m", "e-3")) > self.free_cpus.get(pod.node, math.inf):
            self.call("PATCH", f"pods/{pod.name}/status", {"status": {"conditions": [
                {"type": "PodScheduled", "status": "False", "message": "Insufficient cpu"}]}})
            if pod.ending.wait(PAUSE):
                return False
        self.call("POST", f"pods/{pod.name}/binding",
                  {"metadata": {"name": pod.name}, "target": {"kind": "Node", "name": "machine"}})
        return True

    def create_root(self):
        for directory in "etc", "usr":
            (self.root / directory).mkdir(parents=True)
        (self.root / "lib").symlink_to("usr/lib")
        if os.path.isdir("/usr/lib64"):
            shutil.copytree("/usr/lib64", self.root / "lib64")
        (self.root / "etc/nsswitch.conf").write_text("hosts: files\n")
        (self.root / "etc/hosts").symlink_to("/dns/hosts")

    def serve(self, address, handler, tls):
        server = self.enter_context(Listener(address, handler))
        server.kubelet = self
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)

    def stop(self, watcher):
        self.stopping.set()
        watcher.join()
        for pod in self.pods.values():
            pod.ending.set()
        for pod in self.pods.values():
            pod.join()

    def call(self, method, path, body=None, **more):
        return self.plane.call(method, f"/api/v1/namespaces/{self.namespace}/{path}", body, **more)

    def watch(self):
        while not self.stopping.wait(PAUSE):
            self.watch_once()

    def watch_once(self):
        listed = {manifest["metadata"]["uid"]: manifest for manifest in self.call("GET", "pods")["items"]}
        for uid, pod in self.pods.items():
            if uid not in listed or "deletionTimestamp" in listed[uid]["metadata"]:
                pod.ending.set()
        for uid in listed.keys() - self.pods.keys():
            pod = Pod(self, listed[uid])
            self.pods = self.pods | {uid: pod}  # other threads read the old one
            pod.start()
        self.update_network(listed)

    def update_network(self, listed):
        """From the pods' status, as Kubernetes does."""
        nodes = {self.pods[uid]: manifest["status"] for uid, manifest in listed.items() if self.pods[uid].node}
        self.node_ips = {pod.node: pod.ip for pod, status in nodes.items() if "podIP" in status}
        for uid in listed:
            self.pods[uid].dns.refresh(self.node_ips, self.dns_seconds)
        endpoints = {pod.ip for pod, status in nodes.items() if not pod.ending.is_set()
                     and ("Ready", "True") in ((one["type"], one["status"]) for one in status.get("conditions", []))}
        if endpoints != self.endpoints:
            network.set_endpoints(endpoints)
            self.endpoints = endpoints

    @staticmethod
    def writable(directory):
        directory.mkdir(exist_ok=True)
        shutil.chown(directory, group=USER)
        directory.chmod(0o2775)
        return directory

    def bind(self, name):
        """The directory of a claim. None: it does not exist."""
        claim = self.call("GET", f"persistentvolumeclaims/{name}")
        if claim is None or "deletionTimestamp" in claim["metadata"]:
            return None
        if claim["status"]["phase"] != "Bound":
            self.call("PATCH", f"persistentvolumeclaims/{name}/status",
                      {"status": {"phase": "Bound", "capacity": claim["spec"]["resources"]["requests"]}})
        return self.writable(self.dir / claim["metadata"]["uid"])

    def nodes(self):
        """The pods whose node runs, by its ID."""
        return {pod.node: pod for pod in self.pods.values() if pod.node and pod.runs()}

    def ready_nodes(self):
        return [pod for pod in self.nodes().values() if pod.is_ready]

    def count_nodes(self):
        self.fewest_ready = min(self.fewest_ready, len(self.ready_nodes()))
        self.fewest_nodes = min(self.fewest_nodes, len(self.nodes()))

    def cut_power(self, node):
        """Its machine sends no further packet. Kubernetes notices that only after its grace period."""
        pod = self.nodes()[node]
        self.dead.add(node)
        pod.process.send_signal(signal.SIGSTOP)
        network.silence_address(pod.ip)
        network.silence_process(pod.process.pid)
        pod.process.kill()
        pod.process.wait()

    def logs(self):
        return "".join(f"--- {pod.name}\n{pod.log.read_text()[-3000:]}" for pod in self.pods.values())


class Listener(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


class Logs(http.server.BaseHTTPRequestHandler):
    """For `kubectl logs` and Helm: /containerLogs/NAMESPACE/POD/CONTAINER."""

    def do_GET(self):
        pod = [pod for pod in self.server.kubelet.pods.values() if pod.name == self.path.split("/")[3]][-1]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(pod.log.read_bytes())

    def log_message(self, *_):
        pass
