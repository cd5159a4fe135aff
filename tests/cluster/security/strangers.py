"""A machine without a key or a secret tries each port of a node that has the package's or the image's settings.

Each has its own network namespace. The control is a node on a trusted network, where every attempt works."""
import json
import pathlib
import re
import signal
import sys
import tempfile
import unittest

from rig import DAEMON, ROOT, TOOL, Daemon, can_part_networks, environment, replace_file, run, tool, wait_for
from rig.netbox import Netbox

NODE, STRANGER, ADDRESS = 1, 2, "10.99.0.1"
IMAGE_STAGE = pathlib.Path(ROOT, "Dockerfile").read_text().rpartition("\nFROM ")[2]
IMAGE = dict(re.findall(r"(FENCELOCK_\w+)=(\S+)", IMAGE_STAGE))
IMAGE_ARGUMENTS = json.loads(re.search(r"(?m)^ENTRYPOINT (.*)", IMAGE_STAGE)[1])[1:]
PACKAGED = re.sub(r"peer = [23]=.*\n", "", pathlib.Path(ROOT, "packaging/fencelockd.conf").read_text())
TLS = "".join(re.findall(r"(?m)^; (tls_.*\n)", PACKAGED))
RULES = "rules = cluster\n"
MINIMAL = "node_id = 1\npeer = 1=10.0.0.1:3363\n"
EVERYTHING = {"client port", "HTTP port", "peer port"}
GET = """import http.client, ssl, sys
for connection in http.client.HTTPConnection(sys.argv[1]), http.client.HTTPSConnection(
        sys.argv[1], context=ssl.create_default_context(cafile="certs/ca.crt")):
    try:
        connection.request("GET", sys.argv[2])
        print(connection.getresponse().status)
    except (OSError, http.client.HTTPException):
        pass
"""


@unittest.skipUnless(can_part_networks(), "needs network namespaces")
class Case(unittest.TestCase):
    variables, arguments = {}, []

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="fl-")))
        self.box = Netbox(2, f"{self.dir}/box")
        self.addCleanup(self.box.close)
        tool("setup", ADDRESS, cwd=self.dir)
        tool("cert", "node-1", "--host", ADDRESS, "--dir", "forged", cwd=self.dir)

    def on(self, host, *command, **variables):
        return run(*self.box.enter(host), *command, cwd=self.dir, env=environment(**variables), code=None)

    def configure(self, config):
        for there, here in (("10.0.0.", "10.99.0."), ("/etc/fencelock", "cluster/node-1"),
                            ("/var/lib/fencelock", "data")):
            config = config.replace(there, here)
        replace_file(f"{self.dir}/conf", config + "disk_reserve = 4MiB")

    def spawn(self, config, **variables):
        self.configure(config)
        own = {name: value.replace("/var/lib/fencelock", "data") for name, value in self.variables.items()}
        return self.enterContext(Daemon(*self.arguments, "--config=conf", through=self.box.enter(NODE), cwd=self.dir,
                                        env=own | environment(**variables)))

    def assert_refuses_to_start(self, config):
        node = self.spawn(config)
        self.assertEqual(node.wait(60), 64)
        self.assertIn("is open to the network without", node.log())

    def form(self, *options):
        done = self.on(NODE, TOOL, "init", "--config=conf", "--dir=data", *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        (self.dir / "cluster/ops.secret").write_text(done.stdout)

    def http_statuses(self, path):
        return self.on(STRANGER, sys.executable, "-c", GET, f"{ADDRESS}:3364", path).stdout.split()

    def can_list(self, endpoint, **variables):
        return self.on(STRANGER, TOOL, "sessions", "--timeout=2s", ENDPOINTS=endpoint, **variables).returncode == 0

    def can_use_peer_port(self, *tls):
        return " serving " in self.on(STRANGER, DAEMON, "--probe", f"--peer=1={ADDRESS}:3363", *tls).stdout

    def open_ports(self):
        """The stranger knows the public ca.crt, and has a certificate with the node's names from a CA of its own."""
        cert, key = "forged/node-1.crt", "forged/node-1.key"
        attempts = {
            "client port": [self.can_list(ADDRESS), self.can_list(ADDRESS, CA="certs/ca.crt"),
                            self.can_list(ADDRESS, CA="certs/ca.crt", CERT=cert, KEY=key)],
            "HTTP port": ["200" in self.http_statuses("/metrics")],
            "peer port": [self.can_use_peer_port(),
                          self.can_use_peer_port("--tls-ca=certs/ca.crt", f"--tls-cert={cert}", f"--tls-key={key}")],
        }
        return {port for port, results in attempts.items() if any(results)}

    def assert_closed(self, config):
        self.spawn(config).await_ready()
        self.form()
        self.assertEqual(self.open_ports(), set(), "before the cluster has rules")
        self.assertIn("200", self.http_statuses("/healthz"))
        self.form("--admin=ops")
        wait_for(lambda: self.can_list(ADDRESS, CA="certs/ca.crt", CREDENTIAL_FILE="cluster/ops.secret"), "the owner")
        self.assertEqual(self.open_ports(), set())

    def assert_trusted_network_opens(self, config, ports):
        self.spawn(config, TRUSTED_NETWORK="yes").await_ready()
        self.form()
        wait_for(lambda: self.can_list(ADDRESS), "the client port")
        self.assertEqual(self.open_ports(), ports)


class Package(Case):
    def test_the_packaged_file_starts_no_node_until_it_has_tls_and_rules(self):
        for more in "", TLS, RULES:
            self.assert_refuses_to_start(PACKAGED + more)

    def test_the_file_of_setup_admits_only_the_owner(self):
        self.assert_closed((self.dir / "cluster/node-1/fencelockd.conf").read_text())

    def test_a_reload_does_not_pass_for_the_restart_that_tls_needs(self):
        node = self.spawn(PACKAGED + "trusted_network = yes\n").await_ready()
        self.form()
        wait_for(lambda: self.on(NODE, TOOL, "status", "--check", ENDPOINTS=ADDRESS).returncode == 0, "the start")
        self.configure(PACKAGED + TLS + RULES)
        node.send_signal(signal.SIGHUP)
        node.await_log("keeping the old options: the ports are still open to strangers")
        wait_for(lambda: self.on(NODE, TOOL, "status", "--check", ENDPOINTS=ADDRESS).returncode == 1, "the warning")

    def test_control_a_trusted_network_admits_the_stranger(self):
        self.assert_trusted_network_opens(PACKAGED.replace("127.0.0.1:3364", "*:3364"), EVERYTHING)


class OpenDocument(Case):
    """The access document has the rule "anonymous all *"."""
    SECURED = PACKAGED.replace("127.0.0.1:3364", "*:3364") + TLS

    def cli(self, *words, **variables):
        return self.on(STRANGER, TOOL, *words, ENDPOINTS=ADDRESS, CA="certs/ca.crt", **variables)

    def start_and_import(self, config, **variables):
        node = self.spawn(config).await_ready()
        self.form()
        wait_for(lambda: self.cli("status", "--check", **variables).returncode == 0, "the start")
        done = self.cli("access", "import", **variables)
        self.assertEqual(done.returncode, 0, done.stderr)
        node.await_log("using the access document")
        return node

    def test_the_import_of_an_open_cluster_admits_strangers_only_on_a_trusted_network(self):
        node = self.start_and_import(self.SECURED + "trusted_network = yes\n")
        self.assertEqual(self.open_ports(), EVERYTHING - {"peer port"})
        self.configure(self.SECURED + RULES)
        node.send_signal(signal.SIGHUP)
        wait_for(lambda: self.cli("sessions").returncode == 77, "the reload")
        self.assertEqual(self.open_ports(), set())
        self.assertRegex(self.cli("run", "job", "--", "true").stderr, "anonymous all.*team add.*trusted_network")
        self.configure(self.SECURED + RULES + "trusted_network = yes\n")
        node.send_signal(signal.SIGHUP)
        wait_for(lambda: self.cli("sessions").returncode == 0, "the reload")

    def test_a_restarted_node_is_closed_and_the_printed_remedy_admits_a_team(self):
        node = self.start_and_import(self.SECURED + "trusted_network = yes\n")
        node.terminate()
        node.wait(60)
        self.spawn(self.SECURED + RULES).await_ready()
        wait_for(lambda: self.cli("sessions").returncode == 77, "the start")
        self.assertEqual(self.open_ports(), set())
        secret = self.on(NODE, TOOL, "team", "add", "ops", "--admin", "--config=conf").stdout.strip()
        wait_for(lambda: self.cli("run", "job", "--", "true", CREDENTIAL=secret).returncode == 0, "the new team")
        self.assertEqual(self.open_ports(), set())

    def test_fewer_rights_for_anonymous_clients_need_no_trusted_network(self):
        node = self.start_and_import(self.SECURED + "trusted_network = yes\n")
        replace_file(f"{self.dir}/document", "serial 2", "ops all *", "anonymous read *")
        self.assertEqual(self.on(NODE, TOOL, "access", "apply", "document", "--config=conf").returncode, 0)
        node.terminate()
        node.wait(60)
        self.spawn(self.SECURED + RULES).await_ready()
        wait_for(lambda: self.cli("describe", "job").stdout.startswith("free"), "the right to read")


class Image(Case):
    variables, arguments = IMAGE, IMAGE_ARGUMENTS

    def test_the_image_starts_no_node_until_it_has_tls_and_rules(self):
        for more in "", TLS, RULES:
            self.assert_refuses_to_start(MINIMAL + more)

    def test_with_tls_and_rules_it_admits_only_the_owner(self):
        self.assert_closed(MINIMAL + TLS + RULES)

    def test_a_port_that_the_file_keeps_on_loopback_stays_there(self):
        self.assert_trusted_network_opens(MINIMAL + "http_listen = 127.0.0.1:3364\n", EVERYTHING - {"HTTP port"})

    def test_control_a_trusted_network_admits_the_stranger(self):
        self.assert_trusted_network_opens(MINIMAL, EVERYTHING)


class ImageSettings(unittest.TestCase):
    def check(self, lines, *options, code=0, **variables):
        with tempfile.NamedTemporaryFile("w") as file:
            print(MINIMAL + lines, file=file, flush=True)
            done = run(DAEMON, *IMAGE_ARGUMENTS, "--config", file.name, "--check-config", "--trusted-network", *options,
                       env=IMAGE | environment(**variables), code=code)
        return dict(re.findall(r"(?m)^(\w+) = (\S+)", done.stdout)) if code == 0 else done.stderr

    def test_a_file_overrides_the_image_s_addresses_and_the_operator_s_variable_overrides_the_file(self):
        for key, port in ("listen", 3362), ("peer_listen", 3363), ("http_listen", 3364):
            line = f"{key} = 127.0.0.1:1"
            results = self.check(""), self.check(line), self.check(line, **{key.upper(): "*:2"})
            self.assertEqual([settings[key] for settings in results], [f"*:{port}", "127.0.0.1:1", "*:2"])

    def test_another_directory_in_the_file_is_refused_unless_the_operator_chooses(self):
        self.assertRegex(self.check("dir = /data", code=64), '"dir" in line 3 .* contradicts FENCELOCK_DIR')
        self.assertEqual(self.check("dir = /var/lib/fencelock/")["dir"], "/var/lib/fencelock")
        self.assertEqual(self.check("dir = /data", DIR="/data")["dir"], "/data")
        self.assertEqual(self.check("dir = /var/lib/fencelock", DIR="/data")["dir"], "/data")
        self.assertEqual(self.check("dir = /data", "--dir=/other")["dir"], "/other")


if __name__ == "__main__":
    unittest.main()
