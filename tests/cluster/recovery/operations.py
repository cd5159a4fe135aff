"""The commands of docs/operations/cluster.md and recovery.md as written, and the mistakes that lie next to them.

Each machine 10.0.0.N of the page is a directory and two loopback ports."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tarfile
import tempfile
import unittest

from rig import BIN, PATIENCE, Certs, free_ports, wait_for

ROOT = pathlib.Path(__file__).resolve().parents[3]


def commands(heading, name="cluster.md"):
    page = (ROOT / "docs/operations" / name).read_text().replace("\\\n", "")
    section = re.search(rf"^#+ {heading}\n(.*?)(?:^#|\Z)", page, re.M | re.S)[1]
    return re.findall(r"^ {4,}(\S.*)", section, re.M)


def for_node(command, written, node):
    return re.sub(rf"(?<=[ .]){written}(?=[ =:]|$)", str(node), command)


START, INIT = commands("Without TLS and rules")
# A node that joins. security/secured.py adds one with `fencelock setup`.
START_NEW = for_node(START.partition(" --peer ")[0], 1, 6) + START[START.index(" --peer "):] + " --peer 6=10.0.0.6:3363"
ADD = for_node(commands("Add a node")[1], 4, 6)
REPLACE, REMOVE = (for_node(command, 4, 6) for command in commands("Replace or remove a node"))
RENEW, = commands("A node that lost its data")
BACK_UP, CHECK_BACKUP, _ = commands("Back up and restore")  # disasters.py has the pipe
RESTORE_AS_WRITTEN, START_RESTORED, _ = commands("From a backup", "recovery.md")
RESTORE = RESTORE_AS_WRITTEN.partition("--leases-ended")[0].strip()  # FENCELOCK_OLD_TTL=0 then skips the wait
START_ALONE = START_RESTORED.replace("...", "--listen 10.0.0.1:3362 --peer-listen 10.0.0.1:3363")
KEEP_SURVIVOR, RESTORE_SURVIVOR = commands("From a surviving node", "recovery.md")
CONVERT, = commands("Convert a cluster", "../../CHANGELOG.md")


class Machines(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="fl-ops-")))
        self.ports = free_ports(16)
        self.running = {}
        self.addCleanup(lambda: self.kill(*self.running))

    def local(self, text, machine):
        text = re.sub(r"10\.0\.0\.(\d):336([23])",
                      lambda found: f"127.0.0.1:{self.ports[2 * int(found[1]) + int(found[2]) - 2]}", text)
        return text.replace("/var/lib/fencelock", f"data{machine}").replace(" /backup/", " ")

    def spawn(self, command, machine, **streams):
        env = dict(os.environ, PATH=f"{os.path.abspath(BIN)}:{os.environ['PATH']}",
                   FENCELOCK_ENDPOINTS=self.local(f"10.0.0.{machine}:3362", machine), FENCELOCK_OLD_TTL="0")
        return subprocess.Popen("exec " + self.local(command, machine), shell=True, cwd=self.root, env=env, text=True,
                                **streams)

    def type(self, command, machine=1, refusal=None):
        with self.spawn(command, machine, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            try:
                out, error = process.communicate(timeout=2 * PATIENCE)
            finally:
                process.kill()
        self.assertEqual(process.returncode != 0, refusal is not None, f"{command}: {error}")
        self.assertIn(refusal or "", error)
        return out

    def start(self, command, machine=1):
        with open(self.root / f"log{machine}", "w") as log:
            self.running[machine] = self.spawn(command, machine, stdout=log, stderr=log)
        wait_for(lambda: re.search("^ready", self.log(machine), re.M), f"node {machine} to start")

    def log(self, machine):
        return (self.root / f"log{machine}").read_text()

    def kill(self, *machines):
        for machine in machines:
            self.running[machine].kill()
            self.running.pop(machine).wait()

    def pause(self, machine):
        self.running[machine].send_signal(signal.SIGSTOP)
        os.waitpid(self.running[machine].pid, os.WUNTRACED)

    def lose(self, *machines):
        self.kill(*machines)
        for machine in machines:
            shutil.rmtree(self.root / f"data{machine}")

    def start_founder(self, node, options=""):
        own, peers = START.split(" --peer ", 1)
        self.start(f"{for_node(own, 1, node)} --peer {peers}{options}", node)

    def add(self, node):
        self.start(for_node(START_NEW, 6, node), node)
        self.type(for_node(ADD, 6, node))

    def token(self, machine=1):
        return int(self.type("fencelock run job --wait 60s -- printenv FENCELOCK_TOKEN", machine))

    def await_members(self, voters, standbys=(), machine=1):
        def listed():
            with self.spawn("fencelock node ls --json", machine, stdout=subprocess.PIPE,
                            stderr=subprocess.DEVNULL) as process:
                members = json.loads(process.stdout.read() or "{}").get("members", [])
            return sorted((member["node_id"], member["role"], member["reachable"]) for member in members)
        wanted = sorted([(i, "voter", True) for i in voters] + [(i, "standby", True) for i in standbys])
        wait_for(lambda: listed() == wanted, f"the members {wanted}")

    def start_alone(self):
        self.start(START_ALONE + " --bootstrap")
        self.token()


class Procedures(Machines):
    def test_the_life_of_a_cluster_with_commands_typed_twice(self):
        for node in 1, 2, 3:
            self.start_founder(node)
        for command in INIT, INIT, *commands("Check the cluster"):
            self.type(command)
        self.start(START_NEW, 6)
        self.start(for_node(START_NEW, 6, 7), 7)
        for command in ADD, ADD, REPLACE, REPLACE, REMOVE:
            self.type(command)
        self.lose(2, 3, 6)
        self.start_founder(3)
        wait_for(lambda: "lost its data" in self.log(3), "a member's greeting")
        for command in RENEW, RENEW, BACK_UP:
            self.type(command)
        self.await_members([1, 3, 7])
        backup, = self.root.glob("*.flb")
        self.type(CHECK_BACKUP.replace("fencelock-$(date +%F).flb", backup.name))  # midnight may have passed
        backup.rename(self.root / "backup.flb")
        tokens = [self.token()]

        self.lose(3, 7)
        self.type(KEEP_SURVIVOR)
        self.type(RESTORE_SURVIVOR, refusal="is in use")
        self.kill(1)
        self.type("cp -a data1.lost before")
        self.type(RESTORE_SURVIVOR)
        self.type("diff -r data1.lost before")
        self.start(START_ALONE)
        tokens.append(self.token())

        self.lose(1)
        self.assertIn("has no placement table", self.type(RESTORE_AS_WRITTEN))
        self.start(START_ALONE)
        self.add(2)
        self.add(3)
        tokens.append(self.token())
        self.assertEqual(tokens, sorted(set(tokens)))

    def test_a_conversion(self):
        with tarfile.open(ROOT / "tests/releases/a5448a7/data.tar.xz") as archive:
            archive.extractall(self.root / "stored")
        (self.root / "old").mkdir()
        for number, directory in enumerate(sorted(self.root.glob("stored/[0-9]/data"))[-3:], 1):
            directory.rename(self.root / f"old/{number}")
        floor = re.search(r"above (\d+)", self.type(CONVERT + " --cluster bed"))[1]
        self.start(START_ALONE + " --cluster bed")
        self.assertGreater(int(floor), 10**14)


class Mistakes(Machines):
    def test_the_wiped_first_node_of_a_grown_cluster_forms_and_joins_no_other(self):
        self.start_alone()
        self.add(2)
        self.add(3)
        self.token(machine=2)
        self.lose(1)
        self.start(START_ALONE)
        wait_for(lambda: "node replace 1" in self.log(1), "a member's greeting")
        self.type("fencelock init --peer 1=10.0.0.1:3363", refusal="node replace 1")
        self.start(for_node(START_ALONE, 1, 5) + " --bootstrap", 5)
        self.token(machine=5)
        self.type("fencelock node add 1=10.0.0.1:3363 --wait 1s", 5, refusal="is not reachable")
        self.await_members([5], machine=5)
        for node in 2, 3:
            self.kill(node)
            self.start(for_node(START_NEW, 6, node) + " --auto-replace 1s", node)
        self.await_members([1, 2, 3], machine=2)

    def test_a_wiped_node_with_bootstrap_listens_first_and_reports_members_that_come_too_late(self):
        self.start_alone()
        self.add(2)
        self.token(machine=2)
        self.kill(2)
        self.lose(1)
        self.start_alone()
        self.assertRegex(self.log(1), "(?s)waiting for a cluster.*belongs to cluster")
        self.start(for_node(START_NEW, 6, 2), 2)
        wait_for(lambda: "Both may grant the same locks" in self.log(1), "a member's greeting")

    def test_the_guards_work_with_tls(self):
        self.start_alone()
        self.type("fencelock backup backup.flb")
        self.lose(1)
        certs, tls = Certs(str(self.root)), {}
        for node in 1, 2, 3:
            certs.make(f"node-{node}", hosts=["127.0.0.1"])
            tls[node] = " " + " ".join(certs.node_options(node, [1, 2, 3]))
            self.start_founder(node, tls[node])
        self.type(INIT + tls[1])
        self.lose(1)
        self.start(START_ALONE + tls[1])
        wait_for(lambda: "node replace 1" in self.log(1), "a member's greeting")
        self.type("fencelock init --peer 1=10.0.0.1:3363" + tls[1], refusal="node replace 1")
        self.pause(1)
        self.type(for_node(RESTORE, 1, 4) + tls[1], 4, refusal="does not answer")

    def test_roles_are_kept_and_the_cluster_finishes_an_abandoned_command(self):
        self.start_alone()
        self.add(2)
        self.start(for_node(START_NEW, 6, 7), 7)
        self.type(REPLACE, refusal="fewer than three voters")
        self.add(3)
        self.start(START_NEW, 6)
        self.type(ADD + " --standby")
        self.lose(6)
        self.start(START_NEW, 6)
        self.assertIn("standby", self.type("fencelock node replace 6"))
        self.type("fencelock node add 6=10.0.0.7:3363", refusal="at another address")
        self.type("fencelock node add 3=10.0.0.3:3363 --standby", refusal="is a voter")
        self.await_members([1, 2, 3], [6])
        with self.spawn(REPLACE, 1) as command:
            wait_for(lambda: "following leader" in self.log(7), "node 7 to be added")
            command.kill()
        self.await_members([1, 3, 7], [6])
        self.type("fencelock node promote 6")
        self.await_members([1, 3, 6, 7])

    def test_a_restore_beside_the_old_cluster_and_an_interrupted_one(self):
        self.start_alone()
        self.type("fencelock backup backup.flb")
        elsewhere = for_node(RESTORE, 1, 2)
        self.type(elsewhere + " --old-cluster-stopped", 2, refusal="has a leader")
        self.pause(1)
        self.type(elsewhere, 2, refusal="does not answer")
        self.assertFalse((self.root / "data2").exists())
        self.lose(1)
        self.type(elsewhere + " --old-ttl 1s --lease-max 2h", 2, refusal="720.0 hours")
        self.type(elsewhere + " --leases-ended --old-ttl 7200", 2, refusal="2.0 hours")
        self.type(elsewhere + " --leases-ended --old-ttl 2d", 2, refusal="48.0 hours")
        (self.root / "conf").write_text("old_ttl = 0\n")
        self.type(elsewhere + " --config conf", 2, refusal="would apply to every restore")
        self.start_alone()
        self.type(elsewhere, 2, refusal="if that cluster is unrelated")
        self.type(elsewhere + " --old-cluster-stopped", 2)
        self.kill(1)
        (self.root / "data2/restoring").write_bytes(b"12345678")
        self.type(for_node(START_ALONE, 1, 2), 2, refusal="has not finished")
        self.type(elsewhere, 2)
        self.start(for_node(START_ALONE, 1, 2), 2)
        self.assertGreater(self.token(machine=2), 10**14)

    def test_a_backup_that_was_restored_on_each_node_serves_once(self):
        self.start_alone()
        self.type("fencelock backup backup.flb")
        self.lose(1)
        for node in 1, 2:
            self.type(for_node(RESTORE, 1, node), node)
        self.start_founder(1)
        second = for_node(START_ALONE, 1, 2) + " --peer 1=10.0.0.1:3363"
        self.token()
        self.type(second, 2, refusal="another cluster of the same name")
        self.pause(1)  # as if both started at once
        self.type(second, 2, refusal="does not name its cluster")
        self.kill(1)
        shutil.rmtree(self.root / "data2")
        self.start(second, 2)
        self.start_founder(1)
        self.type(for_node(ADD, 6, 2))
        self.await_members([1, 2])

    def test_an_addition_at_a_wrong_address_says_what_it_waits_for(self):
        self.start_alone()
        with self.spawn(ADD, 1, stderr=subprocess.PIPE) as command:
            line = command.stderr.readline()
            command.kill()
        self.assertIn("waiting: node 6 is not reachable", line)

    def test_a_copy_under_another_name_does_not_lead_to_production(self):
        self.start_alone()
        table = "version 0\ncoordinator eu\ncluster eu 10.0.0.1:3362\nprefix * eu\n"
        (self.root / "table").write_text(self.local(table, 1))
        self.type("fencelock placement apply table")
        self.type("fencelock backup backup.flb")
        self.type(RESTORE + " --cluster drill", 2, refusal="an unused name and address")
        self.type(for_node(RESTORE, 1, 6) + " --cluster eu", 6, refusal="an unused name and address")
        shared = for_node(RESTORE, 1, 7) + " --cluster drill --redis 10.0.0.7:3362 2>&1"
        self.assertIn("shares its fast locks", self.type(shared, 7))
        with_redis = for_node(START_ALONE, 1, 7) + " --cluster drill --redis 10.0.0.6:3362"
        self.type(with_redis, 7, refusal="--redis-is-separate")
        self.start(with_redis + " --redis-is-separate", 7)
        self.assertIn("separate copy", self.type(for_node(RESTORE, 1, 2) + " --cluster drill", 2))
        self.start(for_node(START_ALONE, 1, 2) + " --cluster drill", 2)
        before = self.token()
        self.token(machine=2)
        self.assertEqual(self.token(), before + 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
