"""Each way to withdraw access, crossed with each kind of open connection; and the mistakes that must close none."""
import contextlib
import http.client
import itertools
import json
import re
import ssl
import tempfile
import threading
import time
import unittest
from pathlib import Path
from types import SimpleNamespace

import grpc

from rig import PATIENCE, Bed, Certs, Daemon, at_once, free_address, replace_file, wait_for
from rig.access import secret_line, secret_lines
from rig.authority import CLIENT, PAST, Certificate
from rig.calls import Stub, error_of, lock_pb2
from rig.holders import Holders
from rig.streams import Stream
from rig.web import metrics

SUSPECT_NODE = 4
RULES = "tester all *\ninnocent all *\n"
SECRETS = secret_lines("suspect", "innocent")
names = (f"lock/{number}" for number in itertools.count())


class Pki:
    """For a Bed. The suspects have an intermediate CA below a root of their own, and never get new files."""

    def __init__(self, directory):
        self.dir = Path(directory)
        self.root, self.other_root = (Certificate(directory, name) for name in ("root", "other root"))
        self.intermediate = self.other_root.issue_ca("intermediate")
        self.issued = {}
        self.ca, self.old_ca = str(self.dir / "ca"), str(self.dir / "old-ca")
        for path in self.ca, self.old_ca:
            replace_file(path, self.root.pem, self.other_root.pem)

    def is_suspect(self, name):
        return name.startswith("suspect") or name == f"node-{SUSPECT_NODE}"

    def make(self, name, hosts=()):
        issuer = self.intermediate if self.is_suspect(name) else self.root
        self.issued[name] = issuer.issue(f"DNS:{name}", *(f"IP:{host}" for host in hosts),
                                         **({} if hosts else {"uses": [CLIENT]}))

    def options(self, name):
        path = self.issued[name].path
        return ["--tls-cert", path, "--tls-key", path, "--tls-ca", self.old_ca if self.is_suspect(name) else self.ca,
                *(f"--peer-name={i}=node-{i}" for i in range(1, SUSPECT_NODE + 1))]

    def node_options(self, i, _):
        return [*self.options(f"node-{i}"), "--gateway-name=suspect-gateway", "--gateway-name=innocent-gateway"]

    def environment(self, name):
        return {"FENCELOCK_CA": self.old_ca, "FENCELOCK_CERT": self.issued[name].path,
                "FENCELOCK_KEY": self.issued[name].path}

    def credentials(self, name):
        both = Path(self.issued[name].path).read_bytes()
        return grpc.ssl_channel_credentials(Path(self.old_ca).read_bytes(), both, both)

    def trust(self, *parts):
        replace_file(self.ca, *parts)

    def revoke(self, by_intermediate=(), by_other_root=()):
        self.trust(self.root.pem, self.other_root.pem, self.root.revocations(),
                   self.intermediate.revocations(*by_intermediate), self.other_root.revocations(*by_other_root))


def has_access_after(ending, stub):
    """On a busy machine, an election can end a long call. The connection stays, so another call shows its access."""
    trailers = dict(ending.trailing_metadata() or ()) if ending else {}
    if trailers.get("fencelock-reason") not in ("NO_LEADER", "WATCH_INTERRUPTED"):
        return False
    code, reason, _ = error_of(lambda: stub.Describe(name="L", timeout=PATIENCE))
    return None if reason == "NO_LEADER" else code == grpc.StatusCode.OK


class Cluster(contextlib.ExitStack):
    """Each method that opens a connection returns a function that says whether that connection still has access."""

    def __init__(self, n_nodes):
        super().__init__()
        self.pki = Pki(self.enter_context(tempfile.TemporaryDirectory()))
        for name in "suspect", "innocent":
            self.pki.make(name)
        self.bed = Bed(n_nodes, certs=self.pki, http=True, access=[RULES, "suspect all *", *SECRETS])

    def __enter__(self):
        self.enter_context(self.bed)
        wait_for(lambda: all(error_of(self.bed.lock(i).ListSessions)[1] is None for i in self.bed.nodes), "the rules")
        return self

    def stub(self, address, who, secret=None):
        stub = Stub(address, secret, self.pki.credentials(who), user_agent=next(names))  # so it shares no connection
        self.callback(stub.close)
        return stub

    def stream(self, node, who, secret):
        stub, request_ids = self.stub(self.bed.endpoints([node]), who, secret), itertools.count(1)
        stream = Stream(SimpleNamespace(lock=lambda _: stub), node)

        def has_access():
            stream.acquire(next(names), next(request_ids), tier="STRICT")
            while isinstance(answer := stream.heard.get(timeout=PATIENCE), lock_pb2.OpenSessionResponse):
                if answer.WhichOneof("message") in ("acquired", "error"):
                    return answer.acquired.response.granted
            stream.heard.put(answer)  # for the next check
            return has_access_after(answer, stub)
        return has_access

    def watch(self, node, who, secret):
        stub, endings = self.stub(self.bed.endpoints([node]), who, secret), []
        events = stub.watch(None, name="watched")
        next(events)

        def listen():
            with contextlib.suppress(grpc.RpcError):
                list(events)
            endings.append(events)
        threading.Thread(target=listen, daemon=True).start()
        return lambda: not endings or has_access_after(endings[0], stub)

    def json(self, node, who, secret):
        context = ssl.create_default_context(cafile=self.pki.old_ca)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the certificates of Pki have no key identifiers
        context.load_cert_chain(self.pki.issued[who].path)
        link = self.enter_context(contextlib.closing(
            http.client.HTTPSConnection(self.bed.http[node], timeout=PATIENCE, context=context)))
        link.connect()
        link.auto_open = False
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {secret}"} if secret else {})

        def ask():
            with contextlib.suppress(OSError, http.client.HTTPException):
                link.request("POST", "/v1/LockService/Describe", json.dumps({"name": "L"}), headers)
                answer = link.getresponse()
                return bool(answer.read()) and answer.status == 200
            return False
        # Python 3.13 reports a broken TLS connection to its thread again.
        return lambda: at_once(lambda _: ask(), [0])[0]

    def grants_through(self, address):
        stub = self.stub(address, "tester")
        return lambda: error_of(lambda: stub.Acquire(name=next(names), lease_ms=1000, timeout=PATIENCE))[0].name == "OK"

    def gateway(self, name):
        self.pki.make(name, ["127.0.0.1"])
        gateway = Daemon("--gateway", "--listen", free_address(), *self.bed.cluster_options(), *self.pki.options(name),
                         "--rules=cluster")
        return self.grants_through(self.enter_context(gateway).await_ready().grpc)

    def peer(self, node):
        """True if it learns of a new grant. False only if the leader has also closed its link to the node."""
        def has_access():
            try:
                token = self.bed.lock(1).Acquire(name=next(names), lease_ms=1000).token
                members = self.bed.lock(self.bed.leader(1)).Status().nodes[0].members
            except grpc.RpcError:
                return None  # an election
            time.sleep(0.2)
            with contextlib.suppress(grpc.RpcError):  # a removed node closes its client port
                if self.bed.lock(node).Status().nodes[0].token >= token:
                    return True
            return None if any(member.node_id == node and member.reachable for member in members) else False
        return has_access


def revoke_certificates(cluster):
    pki = cluster.pki
    pki.revoke(by_intermediate=[each for name, each in pki.issued.items() if pki.is_suspect(name)])


CLIENTS, SERVERS = ("stream", "watch", "json"), ("gateway", "peer")
# What the operator does; whether the suspect client sends a secret; the node that it uses; the connections hit.
WAYS = {
    "a revoked certificate": (revoke_certificates, False, 1, CLIENTS + SERVERS),
    "a revoked CA": (lambda cluster: cluster.pki.revoke(by_other_root=[cluster.pki.intermediate]),
                     False, 1, CLIENTS + SERVERS),
    "a dropped CA": (lambda cluster: cluster.pki.trust(cluster.pki.root.pem), False, 1, CLIENTS + SERVERS),
    "a deleted secret": (lambda cluster: cluster.bed.apply(RULES, "suspect all *", secret_line("innocent")),
                         True, 1, CLIENTS),
    "a deleted rule": (lambda cluster: cluster.bed.apply(RULES, *SECRETS), False, 1, CLIENTS),
    "a removed node": (lambda cluster: cluster.bed.tool("node", "remove", SUSPECT_NODE, ids=[1]), False, SUSPECT_NODE,
                       (*CLIENTS, "peer")),
}


def connect(cluster, who, node, has_secret, kinds):
    found = {kind: getattr(cluster, kind)(node, who, who if has_secret else None) for kind in kinds if kind in CLIENTS}
    if "gateway" in kinds:
        found["gateway"] = cluster.gateway(f"{who}-gateway")
    if "peer" in kinds:
        found["peer"] = cluster.peer(SUSPECT_NODE if who == "suspect" else 2)
    for kind, has_access in found.items():
        wait_for(has_access, f"access for the {who} {kind}")
    return found


class Withdrawals(unittest.TestCase):
    def check(self, way):
        withdraw, has_secret, node, kinds = WAYS[way]
        with Cluster(SUSPECT_NODE if "peer" in kinds else 1) as cluster:
            suspects = connect(cluster, "suspect", node, has_secret, kinds)
            innocents = connect(cluster, "innocent", 1, has_secret, kinds)
            withdraw(cluster)
            began = time.monotonic()

            def await_end(kind):
                wait_for(lambda: suspects[kind]() is False, f"the end of the {kind} after {way}")
                return f"{kind} {time.monotonic() - began:.1f} s"
            print(f"{way}:", ", ".join(at_once(await_end, kinds)))
            for kind, has_access in innocents.items():
                wait_for(has_access, f"access for the innocent {kind} after {way}")
            if "CA" in way or "certificate" in way:
                self.assertRegex(cluster.bed.log(1),
                                 r'closing the connection with the client "suspect" at \S+: .*(revoked|untrusted)')
                self.assertNotIn("innocent", re.sub(".*what=AccessChange.*", "", cluster.bed.log(1)))

    def test_access_ends_on_each_kind_of_connection(self):
        for way in WAYS:
            with self.subTest(way):
                self.check(way)


class Mistakes(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(2))
        self.pki, self.log = self.cluster.pki, lambda: self.cluster.bed.log(1)
        self.kept = connect(self.cluster, "innocent", 1, False, CLIENTS)

    def install_with_revocation(self, *parts):
        """Connections are checked in their order, so the end of the newest shows that the others have passed."""
        revoked = connect(self.cluster, "suspect", 1, False, ["json"])["json"]
        self.pki.trust(*parts, self.pki.intermediate.revocations(self.pki.issued["suspect"]))
        wait_for(lambda: not revoked(), "the end of the revoked connection")

    def assert_only_revoked_connections_closed(self):
        self.assertEqual([line for line in self.log().splitlines()
                          if "closing the connection" in line and "revoked" not in line], [])
        self.assertEqual({kind: has_access() for kind, has_access in self.kept.items()}, dict.fromkeys(CLIENTS, True))

    def await_warning(self, kind):
        wait_for(lambda: kind in self.cluster.bed.lock(1).Status().nodes[0].unapplied, f"the warning about {kind}")

    def test_a_truncated_file_closes_nothing(self):
        self.pki.trust(self.pki.other_root.pem, self.pki.root.pem[:200])
        self.await_warning("tls")
        self.assert_only_revoked_connections_closed()

    def test_a_wrong_file_closes_only_revoked_connections(self):
        self.install_with_revocation(self.pki.other_root.pem)
        self.await_warning("certificate")
        self.assert_only_revoked_connections_closed()

    def check_lists(self, *lists):
        """The node's own certificate passes, and only the list for the other root is wrong."""
        self.pki.issued["bystander"] = self.pki.other_root.issue("DNS:innocent", uses=[CLIENT])
        self.kept["json"] = self.cluster.json(1, "bystander", None)
        self.install_with_revocation(self.pki.root.pem, self.pki.other_root.pem, self.pki.root.revocations(), *lists)
        self.assertEqual(self.cluster.bed.lock(1).Status().nodes[0].unapplied, [])
        self.assert_only_revoked_connections_closed()

    def test_a_missing_list_counts_only_for_new_connections(self):
        self.check_lists()

    def test_an_expired_list_counts_only_for_new_connections(self):
        self.check_lists(self.pki.other_root.revocations(days=PAST))


def replace_ca(bed):
    """By the steps of docs/operations/security.md. Returns when each connection from before has ended."""
    def await_each_node(words):
        for i in bed.nodes:
            wait_for(lambda i=i: words in bed.log(i), f"node {i} to log: {words}")

    def connections():
        ports = {f"{port:04X}" for port in (*bed.grpc_ports.values(), *bed.peer_ports.values())}
        rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
        return {row[9] for row in rows if row[1].partition(":")[2] in ports and row[3] == "01"}  # the inodes, if open

    for stub in bed.stubs.values():  # grpcio would not read its renewed certificate
        stub.close()
    bed.stubs.clear()
    old = connections() - {"0"}
    bed.certs.begin_new_ca()
    await_each_node("the CAs for nodes changed: 1 added")
    for name in "tester", *(f"node-{i}" for i in bed.nodes):
        bed.certs.make(name, renew=True)
    await_each_node("loaded a new certificate")
    bed.certs.drop_old_cas()
    await_each_node("closing the connection with the server")
    wait_for(lambda: not old & connections(), "the end of the old connections")


class NewCa(unittest.TestCase):
    def test_renewed_clients_and_nodes_reconnect_without_a_lost_lock(self):
        certs = Certs(self.enterContext(tempfile.TemporaryDirectory()))
        # With these times, a busy machine causes no election and no expiry. small_servers.py has the defaults.
        bed = self.enterContext(Bed(3, certs=certs, http=True, options=["--election-timeout=3000"]))
        holders = self.enterContext(Holders(bed.endpoints(), 30, bed.environment(), "strict", "300000"))
        holders.start().await_locks()
        term = bed.statuses_by_tool(1)[1]["term"]
        replace_ca(bed)
        tls = ssl.create_default_context(cafile=certs.ca)
        tls.load_cert_chain(certs.path("tester", ".crt"), certs.path("tester", ".key"))
        wait_for(lambda: sum(metrics(port, tls=tls)["fencelock_gateway_streams"] for port in bed.http.values()) == 30,
                 "a new session stream of each client")
        self.assertEqual(holders.count(), (30, 0))
        self.assertEqual(bed.statuses_by_tool(1)[1]["term"], term)


if __name__ == "__main__":
    unittest.main()
