"""The node's unit and the unit of docs/guide/run.md, on machines that boot a real systemd (machines.py). Each test's
name is the promise. A unit called `control` lacks the lines under test, and must fail."""
import hashlib
import itertools
import json
import pathlib
import re
import time
import unittest

from releases import released
from rig import DAEMON, ROOT, run, wait_for
from machines import Machine, Site, main
from systemd import recipe

ADDRESSES = (f"10.0.0.{number}" for number in itertools.count(1))
CONFIG = "/etc/fencelock/fencelockd.conf"
UNITS = "/etc/systemd/system"
# /srv/NAME.runs has a line for each start. The file /run/NAME.up is locked while the service runs.
SERVICE = """#!/bin/sh
echo $FENCELOCK_TOKEN >>/srv/$FENCELOCK_NAME.runs
trap 'sleep 0.2 && touch /srv/$FENCELOCK_NAME.cleaned; exit' TERM
exec 9>/run/$FENCELOCK_NAME.up
flock 9
[ -z "$NOTIFY_SOCKET" ] || systemd-notify --ready
sleep infinity & wait
"""
site = None


def setUpModule():
    global site
    site = unittest.enterModuleContext(Site())


def blocks(page, heading):
    text = pathlib.Path(ROOT, "docs", page).read_text().partition(f"# {heading}\n")[2].partition("\n##")[0]
    return re.findall(r"```\w+\n(.*?)```", text, re.S)


def without(unit, *keys):
    return re.sub(rf"(?m)^({'|'.join(keys)})=.*\n", "", unit)


class Case(unittest.TestCase):
    def setUp(self):
        self.address = next(ADDRESSES)
        self.node = self.machine("node")
        self.node.write(CONFIG, self.config())
        self.node.write(f"{UNITS}/fencelockd.service.d/test.conf", "[Service]\nEnvironment=FENCELOCK_BOOTSTRAP=yes\n")

    def config(self, directory="/var/lib/fencelock", port=3362):
        return f"node_id = 1\ndir = {directory}\npeer = 1={self.address}:{port + 1}\n" \
               f"listen = {self.address}:{port}\npeer_listen = {self.address}:{port + 1}\ntrusted_network = yes\n"

    def machine(self, name):
        machine = self.enterContext(Machine(site, f"{name}-{self.address.rpartition('.')[2]}"))
        machine.write("/etc/fencelock/client.conf", f"endpoints = {self.address}:3362\n")
        return machine

    def add_address(self):
        site.ip("address", "add", f"{self.address}/32", "dev", "lo")

    def start_node(self):
        self.add_address()
        self.node.boot()
        self.node.sh("systemctl enable --now fencelockd || (journalctl -u fencelockd; exit 1)")

    def token(self):
        return int(self.node.sh("fencelock run probe --wait 1m --timeout 1m -- printenv FENCELOCK_TOKEN"))

    def await_state(self, machine, unit, state):
        wait_for(lambda: machine.show(unit, "ActiveState") == state, f"{unit} to be {state}")


class Node(Case):
    def test_it_starts_reloads_comes_back_after_a_kill_and_stops(self):
        self.start_node()
        first, pid = self.token(), self.node.show("fencelockd", "MainPID")
        self.node.write(CONFIG, self.config() + "lease_max = 1m\n")
        lease = "fencelock acquire $(mktemp -u lease-XXXXXX) --lease 1h --hold-session $(mktemp) 2>&1"
        self.assertRegex(self.node.sh(lease), "^token")
        self.node.sh("systemctl reload fencelockd")
        wait_for(lambda: "--lease" in self.node.sh(lease, code=None), "the new limit")
        self.assertEqual(self.node.show("fencelockd", "MainPID"), pid)
        self.node.sh(f"kill -KILL {pid}")
        self.assertGreater(self.token(), first)
        self.node.sh("systemctl stop fencelockd")
        self.assertEqual([self.node.show("fencelockd", name) for name in ("Result", "OOMPolicy", "TimeoutStopUSec")],
                         ["success", "continue", "30s"])

    def test_it_comes_up_when_its_address_comes_late(self):
        unit = (site.tree / "usr/lib/systemd/system/fencelockd.service").read_text()
        control = without(unit, "StartLimitIntervalSec").replace(CONFIG, f"{CONFIG}.2")
        self.node.write(f"{UNITS}/control.service", control)
        self.node.write(f"{CONFIG}.2", self.config("/var/lib/fencelock/control", 3372))
        self.node.boot()
        self.node.sh("systemctl start --no-block fencelockd control")
        self.await_state(self.node, "control", "failed")
        wait_for(lambda: int(self.node.show("fencelockd", "NRestarts")) >= 12, "12 s of attempts")
        self.add_address()
        self.token()
        self.assertEqual(self.node.show("control", "ActiveState"), "failed")

    def test_an_invalid_configuration_is_not_retried(self):
        self.node.write(CONFIG, "no_such_option = 1\n")
        self.node.boot()
        self.node.sh("systemctl start fencelockd", code=1)
        self.await_state(self.node, "fencelockd", "failed")
        self.assertEqual(self.node.show("fencelockd", "NRestarts"), "0")

    def test_another_data_directory_needs_the_lines_of_the_manual(self):
        create, drop_in = blocks("operations/install.md", "Another data directory")
        self.node.write(CONFIG, self.config("/srv/fencelock"))
        self.add_address()
        self.node.boot()
        self.node.sh(create)
        self.node.sh("systemctl start fencelockd", code=1)
        wait_for(lambda: "read-only" in self.node.sh("journalctl -u fencelockd"), "the cause in the journal")
        self.node.sh("systemctl stop fencelockd")
        self.node.write(f"{UNITS}/fencelockd.service.d/override.conf", drop_in)
        self.node.sh("systemctl daemon-reload; systemctl start fencelockd")
        self.token()


class PackageUpgrade(Case):
    """The package's postinst, with a restart for debhelper's lines. scripts/try-packages runs it through apt."""

    def setUp(self):
        super().setUp()
        script = pathlib.Path(ROOT, "debian/fencelockd.postinst").read_text()
        self.node.write("/root/postinst", script.replace("#DEBHELPER#", "systemctl try-restart fencelockd"), 0o755)
        self.start_node()
        # The process keeps running, although its file has become invalid.
        self.node.write(CONFIG, self.config().replace("trusted_network = yes\n", ""))

    def drop_in(self, *lines):
        self.node.write(f"{UNITS}/fencelockd.service.d/override.conf", "\n".join(["[Service]", *lines, ""]))

    def upgrade(self, code=0):
        """Checks that the service runs afterwards, and was restarted only by a successful upgrade."""
        pid = self.node.show("fencelockd", "MainPID")
        said = self.node.sh("/root/postinst configure 0.13.0 2>&1", code=code)
        self.token()
        self.assertEqual(self.node.show("fencelockd", "MainPID") == pid, code != 0)
        self.assertEqual(self.node.sh("systemctl list-units --all --no-legend '*-check.service' | grep fencelock; "
                                      "ls /run /run/systemd/system | grep fencelockd-check", code=1), "")
        return said

    def test_an_open_node_keeps_running_until_its_settings_are_corrected(self):
        self.drop_in("SuccessExitStatus=64")
        said = self.upgrade(code=1)
        self.assertRegex(said, "(?s)open to the network without TLS.*fencelock setup.*dpkg --configure -a")
        self.drop_in("Environment=FENCELOCK_TRUSTED_NETWORK=yes")
        self.assertEqual(self.upgrade(), "")

    def test_the_last_release_keeps_running_with_its_files_until_they_are_imported(self):
        secret = "the-secret-of-the-administrator"
        program, plain = self.node.root / "usr/bin/fencelockd", self.config()
        self.node.write("/etc/fencelock/rules", "serial 1\nops all *\n")
        self.node.write("/etc/fencelock/credentials", f"ops sha256:{hashlib.sha256(secret.encode()).hexdigest()}\n")
        self.node.write("/etc/fencelock/ops.secret", secret, 0o600)
        self.node.sh("echo credential_file = /etc/fencelock/ops.secret >>/etc/fencelock/client.conf")
        self.node.write(CONFIG, plain + "rules = /etc/fencelock/rules\ncredentials = /etc/fencelock/credentials\n")
        self.drop_in("Environment=FENCELOCK_CLIENT_HOLDS=7")
        run("install", f"{released.build(released.last())}/bin/fencelockd", program)
        self.node.sh("systemctl daemon-reload; systemctl restart fencelockd")
        self.token()
        run("install", DAEMON, program)  # dpkg unpacks the programs before it runs the script

        self.assertRegex(self.upgrade(code=1), "(?s)fencelockd.conf.*While 0.13.0 still runs.*fencelock access import")
        self.node.sh("fencelock access import")
        self.node.write(CONFIG, plain + "rules = cluster\n")
        self.assertIn("FENCELOCK_CLIENT_HOLDS", self.upgrade(code=1))
        self.drop_in()
        self.upgrade()
        self.assertIn("holds=7", self.node.sh("fencelock access show"))

    def test_the_check_has_the_settings_of_each_kind_of_drop_in(self):
        self.node.write("/etc/default/fencelockd", "FENCELOCK_TRUSTED_NETWORK=yes\n", 0o600)
        self.node.write("/root/trusted.conf", "trusted_network = yes\n", 0o600)
        start = f"/usr/bin/fencelockd --config {CONFIG}"
        for lines in (["EnvironmentFile=/etc/default/fencelockd"],
                      ["EnvironmentFile=/etc/default/%N", "RestartForceExitStatus=1"],
                      ["EnvironmentFile=/etc/default/fencelockd", "ExitType=cgroup"],
                      ["ExecStart=", f"ExecStart={start} \\", "  --trusted-network"],
                      ["ExecStart=", f"ExecStart=/bin/sh -c 'exec {start} --trusted-network'"],
                      ["LoadCredential=more:/root/trusted.conf", "ExecStart=", f"ExecStart={start} --config %d/more"],
                      ["LoadCredential=more:/root/trusted.conf", "ExecStart=",
                       f"ExecStart={start} --config /run/credentials/fencelockd.service/more"]):
            with self.subTest(lines):
                self.drop_in(*lines)
                self.upgrade()

    def test_the_check_runs_as_the_service_s_user_and_runs_none_of_its_hooks(self):
        self.node.write("/etc/fencelock/redis.crt", "", 0o600)
        self.drop_in("Environment=FENCELOCK_TRUSTED_NETWORK=yes FENCELOCK_REDIS_CA=/etc/fencelock/redis.crt",
                     "ExecStopPost=+touch /root/hook", "[Unit]", "OnFailure=poweroff.target")
        self.assertRegex(self.upgrade(code=1), "/etc/fencelock/redis.crt.*Permission denied")
        self.node.sh("test ! -e /root/hook")

    def test_a_stopped_service_is_not_checked_and_the_service_can_read_copied_keys(self):
        self.node.sh("systemctl stop fencelockd; /root/postinst configure 0.13.0")
        self.assertEqual(self.node.show("fencelockd", "ActiveState"), "inactive")
        self.node.sh("cd /root; fencelock setup host; cp cluster/node-1/* /etc/fencelock; "
                     f"runuser -u fencelock -- fencelockd --config {CONFIG} --check-config")


class Service(Case):
    def setUp(self):
        super().setUp()
        self.unit = blocks("guide/run.md", "systemd")[0]
        self.hosts = [self.machine("first"), self.machine("second")]
        self.start_node()
        for host in self.hosts:
            host.write("/usr/sbin/mydb", SERVICE, 0o755)
            host.boot()

    def enable(self, name, unit):
        """On the first host, and then on the second."""
        for host in self.hosts:
            host.write(f"{UNITS}/{name}.service", unit.replace(" run db ", f" run {name} "))
            host.sh(f"systemctl daemon-reload; systemctl enable {name}; systemctl start --no-block {name}")
            self.await_copy(name, self.hosts[0])
        self.await_standby(name)

    def copies(self, name):
        return [host for host in self.hosts
                if host.init is not None and host.sh(f"flock -n /run/{name}.up true || echo up") == "up"]

    def await_copy(self, name, host):
        wait_for(lambda: host in self.copies(name), f"{name} to run on {host.name}")
        self.assertEqual(self.copies(name), [host])

    def await_standby(self, name):
        describe = f"fencelock describe {name} --json --timeout 1m"
        wait_for(lambda: len(json.loads(self.node.sh(describe))["waiters"]) == 1, f"a standby for {name}")

    def test_a_standby_takes_over_after_a_long_wait(self):
        """Longer than systemd's default limit for a start, 90 s."""
        first, second = self.hosts
        notifying = self.unit.replace("Type=exec", "Type=notify\nTimeoutStartSec=infinity")
        self.enable("db", self.unit)
        self.enable("notifying", notifying)
        self.enable("control", without(self.unit, "Restart").replace("--wait forever", "--wait 1m"))
        self.enable("notifying-control", without(notifying, "Restart", "TimeoutStartSec"))
        time.sleep(90)
        for name in "control", "notifying-control":
            self.await_state(second, name, "failed")
        first.shut_down()
        self.assertTrue((first.root / "srv/db.cleaned").exists())
        for name in "db", "notifying":
            self.await_copy(name, second)
            self.await_state(second, name, "active")
            self.assertEqual(second.show(name, "NRestarts"), "0")

    def test_one_copy_runs_after_a_lost_lock_an_outage_and_reboots(self):
        first, second = self.hosts
        self.enable("db", self.unit)
        self.enable("control", without(self.unit, "Restart"))

        for name in "db", "control":
            self.node.sh(f"fencelock force-release {name} --reason test --token {first.sh(f'cat /srv/{name}.runs')}")
            wait_for(lambda: self.copies(name) == [second], "the takeover")
        self.await_standby("db")
        self.assertTrue((first.root / "srv/db.cleaned").exists())

        self.node.shut_down()
        wait_for(lambda: not self.copies("db") and not self.copies("control"), "the services to stop in the outage")
        first.shut_down()
        first.boot()  # while the cluster is down
        first.sh("systemctl stop control")
        time.sleep(15)  # three times --timeout
        self.assertEqual(first.show("db", "NRestarts"), "0")
        self.node.boot()
        active, = wait_for(lambda: self.copies("db"), "a copy after the outage")
        self.await_standby("db")
        self.assertEqual(self.copies("control"), [])

        standby, = set(self.hosts) - {active}
        active.cut_power()
        self.await_copy("db", standby)
        active.boot()
        self.await_standby("db")
        standby.shut_down()
        self.await_copy("db", active)


class Help(unittest.TestCase):
    def test_the_help_shows_the_unit_of_the_guide(self):
        unit = blocks("guide/run.md", "systemd")[0]
        self.assertEqual(recipe("run").split(), unit.replace("/usr/bin/", "").split())


if __name__ == "__main__":
    main()
