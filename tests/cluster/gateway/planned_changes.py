"""No planned change costs a lock of a client that we did not write.

Each test is one change. It meets every kind of client, both with all addresses and behind the manual's HAProxy."""
import collections
import concurrent.futures
import contextlib
import re
import socket
import tempfile
import time
import unittest

import grpc

from cluster.daemon.hand_over import NOT_SERVING
from cluster.gateway.plain_holders import TTL_S, Grpcio, GrpcioWithHealthChecks, Json, tls_of
from cluster.gateway.proxies import from_page
from cluster.security.connection_limits import PREFACE, call, outcome
from rig import PATIENCE, Bed, Certs, Daemon, Haproxy, ask_http, free_address, free_port, now, wait_for

# These connect first, so that a gradual hand-over reaches our holders only after more than a TTL.
CROWD = 400


def haproxy_section(kind, port, servers, certs):
    """The page's configuration, with its two lines for each of these servers."""
    page = from_page("haproxy").replace(":4362", f"127.0.0.1:{port}").replace("listen fencelock", f"listen at-{port}")
    lines = "".join(re.findall(r"(?m)^ +server \w+1 .*\n", page))
    config = re.sub(r"(?m)^ +server .*\n", "", page)
    for i, server in enumerate(servers):
        check = f"port {server.http.split(':')[1]}" + (f" check-ssl ca-file '{certs.ca}'" if certs else "")
        config += lines.replace("port 3364", check).replace("1 10.0.0.1:3362", f"{i} {getattr(server, kind.port)}")
    return config


class Deployment(contextlib.ExitStack):
    """Clients use `servers`. A change begins with the first of them, which has the crowd."""

    def start(self, nodes=3, gateways=0, tls=False):
        self.certs = Certs(self.enter_context(tempfile.TemporaryDirectory())) if tls else None
        self.bed = self.enter_context(Bed(nodes, certs=self.certs, http=True))
        self.first = self.bed.leader()
        self.others = [i for i in self.bed.nodes if i != self.first]
        self.servers = ([self.start_gateway(free_address(), free_address()) for _ in range(gateways)] or
                        [self.bed.nodes[i].process for i in (self.first, *self.others)])
        for server in self.servers:
            self.await_ready(server)
        self.bed.await_gossip()
        self.gather_crowd()

    def start_gateway(self, grpc, http):
        return self.enter_context(
            Daemon("--gateway", "--listen", grpc, "--http-listen", http, *self.bed.cluster_options())).await_ready()

    def await_ready(self, server):
        tls = self.certs and tls_of(self.certs)
        wait_for(lambda: ask_http(server.http, "/readyz", tls=tls).status == 200, "a ready server")

    def gather_crowd(self):
        if tls := self.certs and tls_of(self.certs):
            tls.set_alpn_protocols(["h2"])
        for _ in range(CROWD):
            link = socket.create_connection(self.servers[0].grpc.split(":"), PATIENCE)
            link = self.enter_context(tls.wrap_socket(link, server_hostname="127.0.0.1") if tls else link)
            assert outcome(link, PREFACE + call()) == "answered"

    def start_holders(self, kinds):
        """HAProxy takes the servers in turn, so each server gets a holder of each kind."""
        ports = {kind: free_port() for kind in kinds}
        sections = "".join(haproxy_section(kind, port, self.servers, self.certs) for kind, port in ports.items())
        self.proxy = self.enter_context(Haproxy(f"{self.bed.dir}/haproxy.conf", sections, ports.values()))
        cells = {}
        for kind, port in ports.items():
            for route, addresses in (("all addresses", [getattr(server, kind.port) for server in self.servers]),
                                     ("HAProxy", [f"127.0.0.1:{port}"])):
                cell = f"{kind.__name__}, {route}"
                cells[cell] = [self.enter_context(kind(f"{cell}/{i}", addresses, self.certs))
                               for i in range(len(self.servers))]
        return cells

    def await_logs(self, words):
        for server in self.servers:
            server.await_log(words)

    # --- The changes ---

    def stop(self):
        assert self.bed.terminate(self.first) == 0

    def remove(self):
        """The process keeps running, as after a replacement."""
        self.bed.tool("node", "remove", self.first, ids=self.others)

    def replace(self):
        new = self.bed.new_node()
        self.bed.start(new)
        self.bed.tool("node", "replace", self.first, f"{new}={self.bed.peer(new)}", ids=self.others)

    def restart_gateways(self):
        for gateway in self.servers:
            gateway.terminate()
            assert gateway.wait(PATIENCE) == 0
            self.await_ready(self.start_gateway(gateway.grpc, gateway.http))
            time.sleep(10)  # as the manual says

    def renew(self):
        for name in "tester", *(f"node-{i}" for i in self.bed.nodes):
            self.certs.make(name, renew=True)
        self.await_logs("loaded a new certificate")

    def replace_ca(self):
        self.certs.begin_new_ca()
        self.await_logs("the CAs for nodes changed: 1 added")
        self.proxy.reload(self.proxy.config)  # for its health checks
        self.renew()
        self.certs.drop_old_cas()
        self.await_logs("closing the connection with the client")
        time.sleep(20)  # until the last client has been sent away


class PlannedChanges(unittest.TestCase):
    KINDS = Grpcio, GrpcioWithHealthChecks, Json

    def check(self, change, **layout):
        deployment = self.enterContext(Deployment())
        deployment.start(**layout)
        cells = deployment.start_holders(self.KINDS)
        change(deployment)
        settled = now() + TTL_S / 2  # a removed node serves for 3 s more
        for cell, holders in cells.items():
            with self.subTest(cell):
                wait_for(lambda: all(each.is_lost or each.renewed > settled for each in holders), "later heartbeats")
                errors = collections.Counter(error for each in holders for error in each.errors)
                print(f"{change.__name__}; {cell}; failed calls: {dict(errors)}")
                self.assertEqual([each.errors[-1:] for each in holders if each.is_lost], [], "lost locks")
                for each in holders:
                    held = deployment.bed.json("describe", each.name, "--timeout", "30s", ids=deployment.others)
                    self.assertEqual([holder["client"] for holder in held["holders"]], [each.name])

    def test_stop(self):
        self.check(Deployment.stop)

    def test_removal(self):
        self.check(Deployment.remove, nodes=4)

    def test_replacement(self):
        self.check(Deployment.replace)

    def test_restart_of_gateways(self):
        self.check(Deployment.restart_gateways, gateways=2)

    def test_renewal(self):
        self.check(Deployment.renew, tls=True)

    def test_new_ca(self):
        self.check(Deployment.replace_ca, tls=True)


class Waiters(unittest.TestCase):
    def test_a_stop_interrupts_a_wait_at_most_once_and_keeps_the_order(self):
        """Clients with health checks return to the stopping node. Each waits for three locks, one at each node."""
        names, n_waiters = ("a", "b", "c"), 24
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(len(names) * n_waiters + 1))
        deployment = self.enterContext(Deployment())
        deployment.start()
        addresses = [server.grpc for server in deployment.servers]
        holder, *waiters = [deployment.enter_context(GrpcioWithHealthChecks(f"client-{i}", addresses, None))
                            for i in range(1 + n_waiters)]
        held = {name: holder.call("Acquire", PATIENCE, session_id=holder.session, name=name)["token"] for name in names}
        calls, turns = deployment.bed.lock(deployment.others[0]), {name: [] for name in names}

        def queue_up(clients):
            for client in clients:
                for request_id, name in enumerate(names, 1):
                    turns[name].append(pool.submit(client.take_turn, name, request_id))
                    wait_for(lambda: len(calls.Describe(name=name).waiters) == len(turns[name]), "the waiter")

        queue_up(waiters[:-4])
        stop = pool.submit(deployment.stop)
        deployment.servers[0].await_log("handing over")
        queue_up(waiters[-4:])
        stop.result()
        time.sleep(12)  # the leader withdraws a request that is not repeated within 10 s
        for name in names:
            holder.call("Release", PATIENCE, session_id=holder.session, name=name, token=held[name])
        results = [[turn.result(PATIENCE) for turn in turns[name]] for name in names]
        self.assertEqual(results, [sorted(queue) for queue in results])
        self.assertEqual(max(interruptions for queue in results for _, interruptions in queue), 1)


class Warnings(unittest.TestCase):
    """A gRPC library needs a moment to act on NOT_SERVING. Until then, it would send its retries to the same node."""

    def check(self, change, nodes):
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        deployment = self.enterContext(Deployment())
        deployment.start(nodes)
        channel = self.enterContext(grpc.insecure_channel(deployment.servers[0].grpc))
        watch = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", 2 * PATIENCE)
        next(watch)
        changing = pool.submit(change, deployment)
        with self.assertRaises(grpc.RpcError):
            for status in watch:
                with socket.socket() as link:
                    host, port = deployment.servers[0].grpc.split(":")
                    last = status, link.connect_ex((host, int(port)))
        changing.result()
        self.assertEqual(last, (NOT_SERVING, 0), "the port must still be open at the warning")

    def test_before_a_stop(self):
        self.check(Deployment.stop, 3)

    def test_before_a_removal(self):
        self.check(Deployment.remove, 4)

    def test_before_the_stop_of_a_node_that_was_just_removed(self):
        def change(deployment):
            deployment.remove()
            time.sleep(1)
            deployment.stop()

        self.check(change, 4)


if __name__ == "__main__":
    unittest.main()
