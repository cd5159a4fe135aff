"""A running node takes new settings on SIGHUP, and keeps the old ones when the new ones are wrong."""
import contextlib
import json
import os
import re
import resource
import signal
import socket
import subprocess
import tempfile
import time
import unittest
import unittest.mock

import grpc

from rig import DAEMON, PATIENCE, Bed, Certs, Daemon, ask_http, free_port, replace_file, tool, wait_for
from rig.access import OPEN
from rig.authority import Certificate
from rig.calls import Stub, error_of


def await_init(test, **more):
    daemon = test.enterContext(Daemon("--init", "--peer", f"1=localhost:{free_port()}", **more))
    return daemon.await_log("waiting: node 1")


class Container(unittest.TestCase):
    @unittest.skipIf(subprocess.run(["unshare", "--pid", "--fork", "true"], stderr=subprocess.DEVNULL).returncode,
                     "needs root for a process namespace")
    def test_the_first_process_of_a_container_can_be_stopped_before_it_serves(self):
        process = await_init(self, through=["unshare", "--pid", "--fork", "--kill-child"])
        with open(f"/proc/{process.pid}/task/{process.pid}/children") as children:
            os.kill(int(children.read()), signal.SIGTERM)
        self.assertEqual(process.wait(PATIENCE), 128 + signal.SIGTERM)


class Forming(unittest.TestCase):
    def test_a_peer_that_closes_its_connection_cannot_end_the_command(self):
        """SIGPIPE would end it, but only when it writes at that moment."""
        process = await_init(self)
        with open(f"/proc/{process.pid}/status") as status:
            ignored = next(int(line.split()[1], 16) for line in status if line.startswith("SigIgn:"))
        self.assertTrue(ignored >> signal.SIGPIPE - 1 & 1)


class Rollout(unittest.TestCase):
    def test_sighup_ends_no_node_that_starts_or_stops(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        peer, port = f"127.0.0.1:{free_port()}", free_port()
        daemon = self.enterContext(Daemon("--node-id=1", "--dir", directory, "--bootstrap", f"--peer=1={peer}",
                                          "--peer-listen", peer, "--listen", f"127.0.0.1:{port}"))
        while not os.listdir(directory) and daemon.poll() is None:
            time.sleep(0.001)
        daemon.send_signal(signal.SIGHUP)
        daemon.await_ready()
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as silent:  # it prolongs the stop
            silent.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
            silent.recv(1)
            daemon.terminate()
            daemon.await_log("stopping").send_signal(signal.SIGHUP)
            self.assertEqual(daemon.wait(PATIENCE), 0)


class Settings(unittest.TestCase):
    def setUp(self):
        self.path = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "fencelock.conf")
        self.write("name_acquires = 0")

    def write(self, *lines):
        replace_file(self.path, *lines)

    def reload(self, bed, *lines):
        """What the log says of it."""
        before = len(bed.log(1))
        self.write(*lines)
        bed.nodes[1].process.send_signal(signal.SIGHUP)

        def said():
            log = bed.log(1)[before:]
            return log if "reloaded the settings" in log or "cannot reload the settings" in log else None
        return wait_for(said, "the log's word on new settings")

    def test_new_limits_count_at_once_and_a_bad_file_changes_nothing(self):
        with Bed(nodes=1, options=["--config", self.path]) as bed:
            lock = bed.lock(1)
            session = lock.create_session()

            def refusals():
                """Of 20 acquires of one name at once."""
                n = 0
                for i in range(20):
                    try:
                        lock.Acquire(session_id=session, name="hot", request_id=i + 1)
                    except grpc.RpcError as error:
                        self.assertEqual(error.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
                        n += 1
                return n

            self.assertEqual(refusals(), 0)
            said = self.reload(bed, "name_acquires = 1", "snapshot_every = 1000")
            self.assertIn("name-acquires changed from 0 to 1\n", said)
            self.assertIn("snapshot-every changed from 65536 to 1000: restart to apply\n", said)
            wait_for(lambda: refusals() > 0, "a limit")

            said = self.reload(bed, "name_acquires = 0", "name_acquires = many")
            self.assertIn('"name_acquires" in line 2 of ' + self.path + " must be a number", said)
            self.assertGreater(refusals(), 0)

            self.reload(bed, "name_acquires = 0")
            wait_for(lambda: refusals() == 0, "no limit")
            lock.KeepAlive(session_id=session)

    def test_a_reload_is_retried_when_a_newly_named_file_is_corrected(self):
        certs = Certs(os.path.dirname(self.path))
        bed = self.enterContext(Bed(nodes=1, certs=certs, options=["--config", self.path]))
        self.assertIn("cannot reload", self.reload(bed, f"tls_client_ca = {self.path}.crt"))
        replace_file(f"{self.path}.crt", Certificate(certs.dir, "clients").pem)
        bed.nodes[1].process.await_log("the CAs for clients changed")

    def test_a_reload_is_retried_quietly_after_a_lack_of_descriptors(self):
        bed = self.enterContext(Bed(nodes=1, options=["--config", self.path]))
        node = bed.nodes[1].process
        limits = resource.prlimit(node.pid, resource.RLIMIT_NOFILE)
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
        self.assertIn("Too many open files", self.reload(bed, "name_acquires = 1"))
        time.sleep(1.5)  # for a retry that fails
        resource.prlimit(node.pid, resource.RLIMIT_NOFILE, limits)
        node.await_log("name-acquires changed from 0 to 1")
        self.assertEqual(node.log().count("cannot reload"), 1)

    def test_a_newly_named_file_is_announced_before_it_expires(self):
        certs = Certs(os.path.dirname(self.path))
        bed = self.enterContext(Bed(nodes=1, certs=certs, options=["--config", self.path]))
        ca, path = Certificate(certs.dir, "clients"), f"{self.path}.crt"
        revocations = ca.revocations(days=(-30, 1))
        replace_file(path, ca.pem, revocations)
        self.reload(bed, f"tls_client_ca = {path}", f"redis_ca = {path}", f"redis = 127.0.0.1:{free_port()}")
        bed.nodes[1].process.await_log(f"a revocation list in {path} expires")
        replace_file(path, ca.pem, revocations, Certificate(certs.dir, "others").pem)  # the next check has news
        bed.nodes[1].process.await_log("the CAs for clients changed: 1 added, 0 removed")
        self.assertEqual(bed.terminate(1), 0)
        self.assertEqual(bed.log(1).count(f"a revocation list in {path} expires"), 1)

    def test_a_quota_holds_for_the_whole_cluster_and_says_what_it_is(self):
        with Bed(nodes=3, options=["--prefix-holds", "team/=5"], access=[*OPEN, "* limit holds=20"]) as bed:
            leader = bed.leader()
            follower = next(i for i in bed.nodes if i != leader)
            sessions = {i: bed.lock(i).create_session(client="shop") for i in (leader, follower)}
            calls = [bed.lock(i).future("Acquire", session_id=sessions[i], name=f"team/{i}/{n}")
                     for n in range(20) for i in sessions]
            refused = [call for call in calls if call.exception() is not None]
            self.assertEqual(len(calls) - len(refused), 5)
            code, reason, _ = error_of(refused[0].result)
            self.assertEqual((code, reason), (grpc.StatusCode.RESOURCE_EXHAUSTED, "OVER_QUOTA"))
            self.assertIn("5 locks under team/", refused[0].exception().details())
            bed.terminate(leader)
            bed.leader(among=[i for i in bed.nodes if i != leader])
            _, reason, _ = error_of(lambda: bed.lock(follower).Acquire(session_id=sessions[follower], name="team/x"))
            self.assertEqual(reason, "OVER_QUOTA")

    def test_a_service_manager_is_told(self):
        """As systemd listens: ready, alive as long as both loops turn, reloading, stopping."""
        path = os.path.join(os.path.dirname(self.path), "notify")
        manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(manager.close)
        manager.bind(path)
        manager.settimeout(60)
        heard = []

        def hear(what):
            while not any(state.startswith(what) for state in heard):
                heard.append(manager.recv(4096).decode())
            heard.clear()
        with unittest.mock.patch.dict(os.environ, NOTIFY_SOCKET=path, WATCHDOG_USEC="200000"):
            with Bed(nodes=1, options=["--config", self.path]) as bed:
                hear("READY=1")
                hear("WATCHDOG=1")
                bed.nodes[1].process.send_signal(signal.SIGHUP)
                hear("RELOADING=1\nMONOTONIC_USEC=")
                hear("READY=1")
                bed.terminate(1)
                hear("STOPPING=1")

    def test_the_log_is_json_for_those_who_want_it(self):
        with Bed(nodes=1, options=["--config", self.path]) as bed:
            self.reload(bed, "log_format = json")
            bed.terminate(1)
            lines = [json.loads(line) for line in bed.log(1).splitlines() if line.startswith("{")]
        self.assertEqual({line["process"] for line in lines}, {"n1"})
        self.assertIn(("info", "daemon", "stopped"), {(line["level"], line["area"], line["message"]) for line in lines})

    def check(self):
        return subprocess.run([DAEMON, "--config", self.path, "--check-config"], text=True, timeout=60,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def test_a_configuration_can_be_checked_without_a_start(self):
        self.write("node_id = 1", "dir = /nowhere", "peer = 1=127.0.0.1:1")
        done = self.check()
        self.assertEqual((done.returncode, done.stdout.splitlines()[-1]), (0, "fencelockd: the configuration is valid"))
        self.write("node_id = 1", "dir = /nowhere", "peers = 1")
        done = self.check()
        self.assertEqual(done.returncode, 64)
        self.assertIn('"peers" in line 3', done.stdout)


class Files(unittest.TestCase):
    """What the status says of the files of a node or gateway."""

    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.config = os.path.join(self.dir, "conf")
        replace_file(self.config, "zone = a")

    def reload(self, process, *lines):
        replace_file(self.config, *lines)
        process.send_signal(signal.SIGHUP)

    def test_the_finished_configuration_counts_without_another_signal(self):
        replace_file(self.config, "name_acquires = 0", "name_waits = 7")
        node = self.enterContext(Bed(nodes=1, options=["--config", self.config])).nodes[1].process
        with open(self.config, "w") as file:
            print("name_acquires = 0", file=file, flush=True)
            node.send_signal(signal.SIGHUP)
            node.await_log("name-waits changed from 7 to 0")
            print("name_waits = 7", file=file)
        node.await_log("name-waits changed from 0 to 7")

    def expect_warning(self, bed, text):
        """Node 1 is asked. Without a text, all must be well."""
        env = bed.environment([1])

        def is_shown():
            done = bed.tool("status", "--check", env=env, check=False)
            return done.returncode == (1 if text else 0) and text in done.stdout
        wait_for(is_shown, text or "a clean verdict")

    def test_the_verdict_warns_while_files_are_not_in_force(self):
        bed = self.enterContext(Bed(nodes=1, http=True, options=["--config", self.config]))

        def expect(kind, text):
            self.expect_warning(bed, text)
            page = ask_http(bed.http[1], "/metrics").body
            self.assertEqual(re.findall(r'fencelock_files_not_applied{of="(.*)"} 1', page), [kind] if kind else [])
        expect(None, "")
        self.reload(bed.nodes[1].process, "typo")
        expect("settings", "node 1 cannot reload its settings")
        replace_file(self.config, "zone = a")
        expect(None, "")

    def test_the_verdict_of_a_node_warns_of_a_separate_gateway_that_cannot_reload(self):
        bed = self.enterContext(Bed(nodes=3))
        gateway = self.enterContext(bed.gateway("--config", self.config))
        warning = f"with port {gateway.grpc.rpartition(':')[2]} cannot reload its settings"

        def problems(endpoint):
            with contextlib.closing(Stub(endpoint)) as stub:
                return [problem.text for problem in stub.Status(all_nodes=True).verdict.problems
                        if problem.kind == "FILES_NOT_APPLIED"]
        self.reload(gateway, "typo")
        self.expect_warning(bed, warning)
        self.assertEqual([len(problems(endpoint)) for endpoint in (bed.endpoints([2]), gateway.grpc)], [1, 1])
        self.reload(gateway, "zone = a")
        self.expect_warning(bed, "")
        self.reload(gateway, "typo")
        self.expect_warning(bed, warning)
        bed.kill(2, 3)
        self.assertEqual(len(problems(bed.endpoints([1]))), 1)  # it needs no leader
        gateway.kill()
        wait_for(lambda: not problems(bed.endpoints([1])), "the warning to end with the gateway")

    def test_the_verdict_of_a_node_shows_when_the_certificate_of_a_separate_gateway_expires(self):
        certs = Certs(self.dir, valid="100d")
        bed = self.enterContext(Bed(nodes=1, certs=certs, options=["--gateway-name", "edge"]))
        certificate, key = certs.make("edge", hosts=["127.0.0.1"], valid="5d")
        self.enterContext(bed.gateway("--tls-cert", certificate, "--tls-key", key, "--tls-ca", certs.ca))

        def is_shown():
            return re.search(r'certificate "node" of the gateway on .* expires in \d days', bed.tool("status").stdout)
        wait_for(is_shown, "the notice")
        certs.make("edge", hosts=["127.0.0.1"], renew=True)
        wait_for(lambda: not is_shown(), "the renewal")

    def test_the_verdict_warns_of_a_certificate_that_is_invalid_or_foreign(self):
        certs, foreign = Certs(self.dir), Certs(os.path.join(self.dir, "foreign"))
        bed = self.enterContext(Bed(nodes=2, certs=certs))
        foreign.make("node-2", hosts=["127.0.0.1"])
        own = {name: certs.read(name) for name in ("node-2.crt", "node-2.key")}
        self.expect_warning(bed, "")
        replace_file(certs.path("node-2", ".crt"), "typo")
        self.expect_warning(bed, "node 2 cannot load its new TLS files")
        time.sleep(1.5)  # for a retry that fails
        self.assertEqual(bed.log(2).count("cannot load the new certificates"), 1)
        for read, text in (foreign.read, "node 2 has a certificate that other nodes refuse"), (own.get, ""):
            for name in own:
                replace_file(os.path.join(self.dir, name), read(name))
            self.expect_warning(bed, text)

    def test_a_node_that_waits_for_rules_says_that_it_has_no_leader(self):
        bed = self.enterContext(Bed(nodes=2))
        bed.kill(1, 2)
        bed.options.append("--rules=cluster")
        bed.start(1)
        done = bed.tool("status", "--check", "--timeout", "1s", ids=[1], check=False)
        self.assertEqual((done.returncode, done.stdout), (2, "a node answers, but is not ready\n\n"))
        self.assertRegex(done.stderr, "no leader since this process started.*Start any nodes that are down")
        self.assertRegex(done.stderr, "`fencelock restore`.*stop all holders.*`fencelock init` on empty nodes\n")
        self.assertNotIn("see fencelock status", done.stderr)

    def test_a_host_name_may_end_with_a_dot(self):
        certs = Certs(self.dir)
        bed = Bed(nodes=2, certs=certs)
        certs.make("dotted", hosts=["127.0.0.1", "a.example."])
        certs.node_options = lambda *_: [
            "--tls-cert", certs.path("dotted", ".crt"), "--tls-key", certs.path("dotted", ".key"), "--tls-ca", certs.ca,
            "--peer-name", "1=a.example.", "--peer-name", "2=a.example."]
        with bed:
            self.assertNotIn("will refuse", bed.log(1))

    def test_a_renewal_says_that_the_key_stays(self):
        certs = Certs(self.dir)
        certs.make("first")
        key = certs.read("first.key")
        self.assertIn("Its key is unchanged", tool("cert", "first", "--dir", self.dir, "--renew").stdout)
        self.assertEqual(certs.read("first.key"), key)

    def test_a_renewal_keeps_the_mode_and_group_of_the_certificate(self):
        group = 1 if os.geteuid() == 0 else max([os.getegid(), *os.getgroups()])
        Certs(self.dir).make("first")
        for name in "first", "ca":
            os.chmod(f"{self.dir}/{name}.crt", 0o640)
            os.chown(f"{self.dir}/{name}.crt", -1, group)
            tool("cert", name, "--dir", self.dir, "--renew")
            renewed = os.stat(f"{self.dir}/{name}.crt")
            self.assertEqual((renewed.st_mode & 0o777, renewed.st_gid), (0o640, group))

    def test_the_log_says_which_certificates_changed(self):
        certs = Certs(self.dir)
        bed = self.enterContext(Bed(nodes=1, certs=certs))
        certs.begin_new_ca()
        wait_for(lambda: "the CAs for clients changed: 1 added, 0 removed" in bed.log(1), "the new CA")
        self.assertNotIn("can no longer connect", bed.log(1))
        certs.make("node-1", renew=True)
        certs.drop_old_cas()
        wait_for(lambda: "clients with a certificate of a removed CA can no longer connect" in bed.log(1), "the warning")
        self.assertIn("loaded a new certificate; it expires on ", bed.log(1))


if __name__ == "__main__":
    unittest.main()
