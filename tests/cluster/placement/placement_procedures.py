"""The commands of docs/operations/placement.md as they are written, and what an operator can get wrong in them."""
import configparser
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import unittest

import grpc

from cluster.recovery.backup import Restored, backup, restore
from rig import BIN, PATIENCE, TOOL, Bed, Dev, Proxy, wait_for
from rig.calls import error_of
from rig.sessions import Session

ROOT = pathlib.Path(__file__).parents[3]
PAGE = (ROOT / "docs/operations/placement.md").read_text()


def section(title):
    return re.search(rf"^#+ {title}\n(.*?)(?=^#|\Z)", PAGE, re.M | re.S)[1]


def commands(title):
    return re.findall(r"^ {4,}((?:fencelock|\$EDITOR) .*)", section(title).replace("\\\n", ""), re.M)


def token(bed, name):
    return int(bed.tool("run", name, "--wait", "1m", "--", "sh", "-c", "echo $FENCELOCK_TOKEN").stdout)


def watch(bed, prefix):
    return bed.lock(1).watch(name=prefix, is_prefix=True)


def state(*beds):
    return [(copy.table, copy.version_min) for copy in (bed.lock(1).GetPlacement() for bed in beds)]


class Reassigned(Proxy):
    """An address whose later connections reach `successor`."""
    successor = None

    def pump(self, *ends):
        self.target = self.successor or self.target
        super().pump(*ends)


class Operator(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.beds = {}

    def start(self, name, *options, nodes=1):
        self.beds[name] = self.enterContext(Bed(nodes=nodes, options=options))
        return self.beds[name]

    def localize(self, text):
        return re.sub(r"(\w+)-1:3362(,\S+)?", lambda match: self.beds[match[1]].endpoints(), text)

    def shell(self, line, endpoints=None):
        env = dict(os.environ, PATH=f"{BIN}:{os.environ['PATH']}", EDITOR="sed -i /^prefix.us/s/us$/eu/",
                   FENCELOCK_ENDPOINTS=endpoints or self.beds["eu"].endpoints())
        return subprocess.run(["sh", "-c", self.localize(line)], cwd=self.dir, env=env, text=True,
                              capture_output=True, timeout=PATIENCE)

    def do(self, line, endpoints=None):
        done = self.shell(line, endpoints)
        self.assertEqual(done.returncode, 0, f"{line}: {done.stderr}")
        return done.stdout

    def refuse(self, arguments, why, *beds):
        before = state(*beds)
        done = self.shell(f"fencelock placement {arguments}")
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(why, done.stderr)
        self.assertEqual(state(*beds), before)

    def write_table(self, more=""):
        example = section("The table").split("```")[1]
        (self.dir / "FILE").write_text(self.localize(re.sub(r"version +7", "version 0", example) + more))

    def create(self, more=""):
        self.write_table(more)
        line, = commands("Create the table")
        self.do(line)

    def hold(self, bed, name, *options):
        """Holds the lock until it reads a line."""
        holder = bed.start_tool("run", name, "--wait", "2m", *options, "--", "sh", "-c",
                                "echo $FENCELOCK_TOKEN; read line",
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.enterContext(holder)
        return holder

    def lose_and_restore(self, name):
        path, _ = backup(self.beds[name])
        last = token(self.beds[name], f"{name}/job")
        self.beds[name].kill(1)
        self.beds[name] = self.enterContext(Restored(path))
        return last


class Procedures(Operator):
    def test_a_cluster_behind_a_proxy_that_closes_connections_is_not_taken_for_stopped(self):
        eu, us, new = self.start("eu"), self.start("us"), self.start("new")
        proxy = self.enterContext(Proxy(us.endpoints()))
        self.write_table()
        table = self.dir / "FILE"
        table.write_text(table.read_text().replace(us.endpoints(), proxy.endpoint))
        self.do("fencelock placement apply FILE")
        proxy.is_closed = True
        self.refuse("replace us new-1:3362 --old-ttl 0", f"may still run at {proxy.endpoint}", eu, new)

    def test_try_it(self):
        first, *lines = commands("Try it")
        self.assertEqual(first, "fencelock dev --clusters 2")
        with Dev(nodes=1, clusters=2) as dev:
            self.assertIn("clusters: c1, c2\n", [self.do(line, dev.endpoints) for line in lines][-1])

    def test_create_change_and_remove(self):
        eu, us = self.start("eu"), self.start("us")
        tokens = [token(us, "us/job")]
        self.create()
        for line in commands("Change the table"):
            self.do(line)
            tokens.append(token(eu, "us/job"))
        self.assertEqual(tokens, sorted(set(tokens)))
        self.assertIn("prefix thumb/ eu us\nprefix us/ us\n", state(us)[0][0])
        holder = self.hold(us, "us/job")
        holder.stdout.readline()
        remove = "fencelock placement show | grep -vw us | fencelock placement apply -"
        self.assertIn("Cluster us stays in the table", self.do(remove))
        holder.communicate("\n")
        unit = configparser.ConfigParser(strict=False, interpolation=None)
        unit.read(ROOT / "packaging/systemd/fencelock-placement.service.in")
        self.do(unit["Service"]["ExecStart"].rsplit("/", 1)[1])
        self.assertTrue(self.do(remove).endswith("clusters: eu\n"))
        us.kill(1)
        self.assertGreater(token(eu, "us/job"), tokens[-1])

    def test_a_first_table_begins_above_the_tokens_of_all_clusters(self):
        eu, us = self.start("eu"), self.start("us", "--min-token", str(2**51))
        self.start("za")
        for name in "eu", "us":  # with two clusters in use, no move raises the floor
            self.hold(self.beds[name], f"{name}/job").stdout.readline()
        last = token(us, "eu/idle")
        self.create("cluster za za-1:3362\n")
        self.assertGreater(token(eu, "eu/idle"), last)

    def test_a_contended_name_moves_and_its_waiter_follows(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        leader = self.hold(eu, "us/leader")
        first = int(leader.stdout.readline())
        candidate = self.hold(eu, "us/leader")
        wait_for(lambda: us.lock(1).Describe(name="us/leader").waiters, "the waiter")
        self.do("fencelock placement move us/ eu")
        line, = commands("Names that are never idle")
        sync = self.enterContext(eu.start_tool(*line.split()[1:], stdout=subprocess.PIPE))
        wait_for(lambda: "us (a move is unfinished" in self.do("fencelock status"), "the move")
        leader.communicate("\n")
        second = int(candidate.stdout.readline())
        self.assertGreater(second, first)
        self.assertEqual(eu.lock(1).Describe(name="us/leader").holders[0].token, second)
        self.assertEqual(sync.wait(PATIENCE), 0)

    def test_one_lost_cluster_and_then_two(self):
        self.start("eu"), self.start("us")
        ap = self.start("ap")
        self.create("cluster ap ap-1:3362\n")
        one, two = commands("After the loss of a cluster")
        last = self.lose_and_restore("us")
        self.do(one)
        before = state(ap)
        self.do(one)
        self.assertEqual(state(ap), before)
        self.assertGreater(token(ap, "us/job"), last)
        lasts = {name: self.lose_and_restore(name) for name in ("us", "eu")}
        self.refuse("replace eu eu-1:3362 --endpoints ap-1:3362", "If us is lost too", *self.beds.values())
        self.do(two)
        for name, last in lasts.items():
            self.assertGreater(token(ap, f"{name}/job"), last)

    def test_a_file_can_enter_a_restored_coordinator(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        table = self.do("fencelock placement show")
        last = self.lose_and_restore("eu")
        (self.dir / "FILE").write_text(table.replace(eu.endpoints(), self.beds["eu"].endpoints()))
        self.do("fencelock placement apply FILE --old-ttl 0")
        self.assertGreater(token(us, "eu/job"), last)


class Mistakes(Operator):
    def test_a_first_table_is_checked_everywhere(self):
        eu, us, ap = self.start("eu"), self.start("us"), self.start("ap")
        self.write_table(f"cluster ap {ap.endpoints()},{eu.endpoints()}\n")
        self.refuse("apply FILE", "belong to different clusters", eu, us, ap)
        self.write_table()
        for bed in eu, us:
            self.hold(bed, "job").stdout.readline()
        self.refuse("apply FILE", "has locks in use", eu, us)

    def test_an_address_that_changes_hands_during_a_command(self):
        eu, us, stranger = self.start("eu"), self.start("us"), self.start("stranger")
        address = self.enterContext(Reassigned(us.endpoints()))
        self.write_table()
        table = self.dir / "FILE"
        table.write_text(table.read_text().replace(us.endpoints(), address.endpoint))
        self.do("fencelock placement apply FILE")
        address.successor = stranger.endpoints()
        self.refuse("sync", "a different cluster now answers", eu, us, stranger)

    def test_a_move_names_a_mistyped_cluster(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        self.refuse("move job/ 'eu*2' 'uss*3'", 'unknown cluster "uss"', eu, us)

    def test_a_cluster_without_a_leader_is_not_lost(self):
        eu, us, new = self.start("eu"), self.start("us", nodes=3), self.start("new")
        self.create()
        wait_for(lambda: error_of(lambda: us.lock(1).Release(session_id="s_" + "1" * 32, name="job", token=1))[1]
                 == "WRONG_HOME", "a release to name the home")
        us.kill(2), us.kill(3)
        wait_for(lambda: error_of(lambda: us.lock(1).Describe(name="us/job"))[1] == "NO_LEADER", "no leader")
        self.assertEqual(error_of(lambda: us.lock(1).Describe(name="job"))[1], "WRONG_HOME")
        acquire = {"session_id": "s_" + "1" * 32, "name": "job"}
        self.assertEqual(error_of(lambda: us.lock(1).Acquire(**acquire))[1], "WRONG_HOME")
        with self.assertRaises(grpc.RpcError) as repeatable:
            us.lock(1).Acquire(request_id=1, **acquire)
        trailers = dict(repeatable.exception.trailing_metadata())
        self.assertEqual((trailers["fencelock-reason"], trailers["fencelock-home"]), ("NO_LEADER", "eu"))
        self.do("fencelock run job --wait 20s -- true", us.endpoints([1]))
        self.refuse("replace us new-1:3362 --old-is-stopped", "still answers", eu, new)
        self.refuse("replace us eu-1:3362", "is the cluster eu", eu, new)

    def test_a_replaced_cluster_that_returns_tells_its_holders(self):
        for lost, other in ("us", "eu"), ("eu", "us"):
            self.start("eu"), self.start("us")
            old, others = self.beds[lost], (self.beds[other], self.start("new"))
            self.create()
            holder = self.hold(old, f"{lost}/job", "--ttl", "10m")
            holder.stdout.readline()
            old.nodes[1].process.send_signal(signal.SIGSTOP)
            replace = f"replace {lost} new-1:3362 --endpoints {other}-1:3362 --old-ttl 0"
            self.refuse(replace, "--old-is-stopped", *others)
            self.refuse(f"{replace} --old-is-stopped --min-token {2**53 - 1}", "too few tokens", *others)
            self.do(f"fencelock placement {replace} --old-is-stopped --min-token {2**52}")
            old.nodes[1].process.send_signal(signal.SIGCONT)
            self.assertIn("grants nothing from now on", self.shell("fencelock placement sync", old.endpoints()).stdout)
            self.assertNotEqual(holder.wait(PATIENCE), 0)
            self.assertGreater(token(old, f"{lost}/job"), 2**52)

    def test_restore_and_replace_wait_for_the_longest_ttl_ever(self):
        eu, us = self.start("eu"), self.start("us")
        wait_for(lambda: us.lock(1).GetFeatures().features, "format level 2")
        us.tool("run", "us/job", "--ttl", "40m", "--", "true")
        os.rename(backup(us)[0], self.dir / "alone.flb")
        self.create()
        self.lose_and_restore("us")
        before = state(eu)
        for line in (f"restore alone.flb --cluster bed --node-id 1 --dir new --peer 1=127.0.0.1:{us.peer_ports[1]}",
                     "placement replace us us-1:3362 --endpoints eu-1:3362"):
            self.assert_waits(f"{line} --leases-ended", "Waiting 2400 s")
        self.assertEqual(state(eu), before)
        self.assertFalse((self.dir / "new").exists())
        self.refuse("replace us us-1:3362 --leases-ended --old-ttl 2h", "2.0 hours", eu)

    def restored(self, path, restore_options=(), node_options=()):
        bed = self.beds["us"] = Bed(nodes=1)
        self.addCleanup(bed.__exit__)
        self.assertEqual(restore(bed, path, *restore_options).returncode, 0)
        bed.start(1, *node_options)
        bed.leader()
        bed.lock(1).GetPlacement()
        return bed

    def test_replace_expects_a_lease_that_began_after_the_backup(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        path, _ = backup(us)
        us.kill(1)
        self.start("empty", "--lease-max", "1s")
        self.refuse("replace us empty-1:3362", "leases for 720.0 hours", eu)
        heir = self.restored(path, node_options=["--lease-max", "1s"])
        self.refuse("replace us us-1:3362", "leases for 720.0 hours", eu)
        self.do("fencelock placement replace us us-1:3362 --leases-ended --old-ttl 1s")
        token(heir, "us/job")
        self.assertEqual(error_of(lambda: heir.lock(1).Acquire(name="us/job", lease_ms=2000))[2], "lease_ms")

    def test_replace_waits_for_the_recorded_lease_max_or_a_larger_setting(self):
        self.start("eu")
        us = self.start("us", "--lease-max", "20m")
        self.create()
        path, _ = backup(us)
        us.kill(1)
        lower, higher = ["--lease-max", "1m"], ["--lease-max", "30m"]
        cases = ([], [], 1200), (lower, lower, 1200), (higher, [], 1800), ([], higher, 1800)
        for of_restore, of_node, seconds in cases:
            heir = self.restored(path, of_restore, of_node)
            self.assert_waits("placement replace us us-1:3362 --endpoints eu-1:3362", f"Waiting {seconds} s")
            heir.kill(1)

    def assert_waits(self, line, *texts):
        with subprocess.Popen([os.path.abspath(TOOL), *self.localize(line).split()], cwd=self.dir, text=True,
                              stdout=subprocess.PIPE) as command:
            try:
                for text in texts:
                    self.assertIn(text, command.stdout.readline())
                self.assertRaises(subprocess.TimeoutExpired, command.wait, 0.5)
            finally:
                command.kill()

    def test_a_forgotten_cluster_name_does_not_skip_the_wait(self):
        us = self.start("us")
        wait_for(lambda: us.lock(1).GetFeatures().features, "format level 2")
        us.tool("run", "us/job", "--ttl", "40m", "--", "true")
        os.rename(backup(us)[0], self.dir / "alone.flb")
        us.kill(1)
        restore = "restore alone.flb --leases-ended --node-id 1 --dir new --peer 1=127.0.0.1:"
        self.assert_waits(f"{restore}{us.grpc_ports[1]}", "Waiting 2400 s")
        self.assert_waits(f"{restore}{us.peer_ports[1]} --cluster bad", "Waiting 2400 s")

    def test_replace_warns_if_no_remaining_cluster_knows_the_table(self):
        self.start("eu"), self.start("us")
        self.create()
        self.lose_and_restore("eu"), self.lose_and_restore("us")
        self.assert_waits("placement replace eu eu-1:3362 us us-1:3362 --endpoints eu-1:3362 --old-ttl 40m "
                          "--leases-ended", "table comes from a backup", "Waiting 2400 s")

    def test_ended_leases_leave_the_wait_for_other_locks(self):
        eu, us = self.start("eu"), self.start("us")
        wait_for(lambda: us.lock(1).GetFeatures().features, "format level 2")
        self.assertTrue(us.lock(1).Acquire(name="us/job", lease_ms=1000).granted)
        us.lock(1).create_session(ttl_ms=1200000)
        os.rename(backup(us)[0], self.dir / "alone.flb")
        self.create()
        self.lose_and_restore("us")
        for line in (f"restore alone.flb --cluster bed --node-id 1 --dir new --peer 1=127.0.0.1:{us.peer_ports[1]}",
                     "placement replace us us-1:3362 --endpoints eu-1:3362"):
            for half in ("--old-ttl 40m", "--leases-ended"):
                said = self.shell(f"fencelock {line} {half}", eu.endpoints()).stderr
                advised = said.partition(f": fencelock {line.split()[0]} ")[2]
                self.assertEqual(advised.count("--leases-ended"), 1, said)
                self.assertRegex(advised, r" --old-ttl \d+s")
            self.assert_waits(f"{line} --old-ttl 40m --leases-ended", "Waiting 2400 s")
        self.assert_waits("restore alone.flb --node-id 1 --dir new --cluster bed --old-ttl 1s --leases-ended "
                          f"--peer 1=127.0.0.1:{us.peer_ports[1]}", "Waiting 1200 s")

    def test_replace_notices_a_cluster_that_returns_while_it_waits(self):
        eu, us, new = self.start("eu"), self.start("us"), self.start("new")
        self.create()
        us.kill(1)
        replace = self.enterContext(eu.start_tool("placement", "replace", "us", new.endpoints(), "--old-ttl", "3s",
                                                  "--leases-ended", stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.assertIn("Waiting", replace.stdout.readline())
        replace.send_signal(signal.SIGSTOP)
        us.start(1), us.leader()
        replace.send_signal(signal.SIGCONT)
        self.assertIn("still answers", replace.communicate(timeout=PATIENCE)[1])

    def test_without_confirm_placement_a_restarted_cluster_grants_unless_another_knows_it_as_replaced(self):
        eu, us, _ = self.start("eu"), self.start("us", "--confirm-placement=no"), self.start("new")
        self.create()
        eu.kill(1), us.kill(1), us.start(1)
        token(us, "us/job")
        eu.start(1), eu.leader(), us.kill(1)
        self.do("fencelock placement replace us new-1:3362 --old-ttl 0")
        us.start(1)
        us.leader()
        if error_of(lambda: us.lock(1).Acquire(name="us/early", lease_ms=1000))[1] is None:  # only if eu was too slow
            self.assertEqual(us.log(1).count("cannot tell whether"), 2)
        wait_for(lambda: "was replaced or removed" in us.log(1), "the answer of eu")
        last = token(eu, "us/job")
        self.assertGreater(token(us, "us/job"), last)
        old, lease = us.lock(1), {"lease_id": "0123456789abcdef" * 2}
        for call in (lambda: old.Acquire(name="us/job", lease_ms=1000, **lease), lambda: old.ReleaseLease(**lease),
                     lambda: old.Describe(name="us/job"), lambda: old.List(prefix="us/")):
            self.assertEqual(error_of(call)[1], "WRONG_HOME")
        self.assertFalse(old.Describe(name="us/job", stale_ok=True).held)
        eu.kill(1)
        self.assertIn("was replaced", self.shell("fencelock describe us/job --timeout 5s", us.endpoints()).stderr)

    def test_a_cluster_waits_for_confirmation_and_tells_its_holders_by_itself(self):
        eu, us, _ = self.start("eu"), self.start("us"), self.start("new")
        self.create()
        session = us.lock(1).create_session(ttl_ms=600000)
        eu.kill(1), us.kill(1), us.start(1), us.leader()
        wait_for(lambda: "granting nothing until" in us.log(1), "the silence of eu")
        self.assertEqual(error_of(lambda: us.lock(1).Acquire(session_id=session, name="us/job"))[1], "NO_LEADER")
        self.assertIn("`confirm_placement = no`", self.shell("fencelock status", us.endpoints()).stdout)
        eu.start(1), eu.leader(), token(us, "us/job")
        self.assertTrue(us.lock(1).Acquire(session_id=session, name="us/job").granted)
        us.kill(1)
        self.do("fencelock placement replace us new-1:3362 --old-ttl 0")
        us.start(1), us.leader()
        wait_for(lambda: "was replaced or removed" in us.log(1), "the answer of eu")
        self.assertEqual(error_of(lambda: us.lock(1).KeepAlive(session_id=session))[1], "SESSION_NOT_FOUND")

    def test_a_backup_from_before_the_table_grants_nothing_where_a_table_is_required(self):
        self.start("eu")
        old = self.start("us", "--require-placement")
        path, _ = backup(old)
        self.create()
        last = token(old, "us/job")
        old.kill(1)
        us = self.beds["us"] = self.enterContext(Restored(path))
        us.kill(1), us.start(1, "--require-placement"), us.leader()
        self.assertIn("requires a placement table", self.shell("fencelock run job -- true", us.endpoints()).stderr)
        self.assertIn("requires a placement table", self.shell("fencelock describe job", us.endpoints()).stderr)
        self.assertEqual(self.shell("fencelock status --check", us.endpoints()).returncode, 2)
        self.do("fencelock placement replace us us-1:3362 --old-ttl 0")
        self.assertGreater(token(us, "us/job"), last)

    def test_nodes_that_replace_might_overlook_are_named(self):
        self.start("eu")
        us, new = self.start("us"), Bed(nodes=1)
        self.addCleanup(new.__exit__)
        self.write_table()
        table, closed = self.dir / "FILE", f"127.0.0.1:{new.peer_ports[1]}"
        table.write_text(table.read_text().replace(us.endpoints(), f"{us.endpoints()},{closed}"))
        self.assertIn(f"us does not answer at {closed}", self.do("fencelock placement apply FILE"))
        wait_for(lambda: us.lock(1).GetFeatures().features, "format level 2")
        self.assertIn(f"still runs at 127.0.0.1:{us.peer_ports[1]}", restore(new, backup(us)[0]).stderr)

    def start_with_rules(self, name, *options):
        bed = self.start(name, *options)
        bed.apply("anonymous all *")
        return bed

    def test_replace_keeps_rules_and_strict_prefixes(self):
        strict = "--strict-prefix", "us/pay/"
        eu, us = self.start_with_rules("eu", *strict), self.start_with_rules("us", *strict)
        self.create()
        us.kill(1)
        self.refuse("replace us new-1:3362", "lacks the access rules", eu, self.start("new", *strict))
        self.refuse("replace us new-1:3362", "lacks the strict prefixes", eu, self.start_with_rules("new"))
        self.do("fencelock placement replace us new-1:3362 --old-ttl 0 --protection-may-differ")

    def test_replace_keeps_a_strict_prefix_of_which_the_lost_cluster_had_a_part(self):
        strict = "--strict-prefix", "pay/"
        eu, us = self.start("eu", *strict), self.start("us", *strict)
        self.create("prefix pay/us/ us\n")
        us.kill(1)
        self.refuse("replace us new-1:3362 --old-ttl 0", "lacks the strict prefixes", eu, self.start("new"))
        self.start("new", "--strict-prefix", "pay/us/")  # covers all names of pay/ that it gets
        self.do("fencelock placement replace us new-1:3362 --old-ttl 0")

    def test_replace_keeps_the_strict_prefix_of_a_name_that_stayed(self):
        strict = "--strict-prefix", "us/pay/"
        eu, us = self.start("eu", *strict), self.start("us", *strict)
        self.create()
        holder = self.hold(us, "us/pay/1")
        holder.stdout.readline()
        self.do("fencelock placement move us/ eu")
        holder.communicate("\n", timeout=PATIENCE)
        us.kill(1)
        self.refuse("replace us new-1:3362 --old-ttl 0", "lacks the strict prefixes", eu, self.start("new"))

    def test_replace_refuses_the_backup_of_another_cluster(self):
        self.start("eu"), self.start("us"), self.start("ap")
        self.create("cluster ap ap-1:3362\n")
        old, _ = backup(self.beds["ap"], "old")
        ap_id = self.beds["ap"].lock(1).GetPlacement().cluster_id
        self.assertIn(f'{ap_id}, which the placement table names "ap"', self.do(f"fencelockd --check-backup {old}"))
        self.lose_and_restore("us"), self.lose_and_restore("ap")
        self.refuse("replace us ap-1:3362 --old-ttl 0", "us was restored from a backup of ap", *self.beds.values())
        self.do("fencelock placement replace us us-1:3362 ap ap-1:3362 --old-ttl 0")
        self.beds["us"].kill(1)
        self.beds["us"] = self.enterContext(Restored(old))  # of a cluster that has left the table
        self.refuse("replace us us-1:3362 --old-ttl 0", "us was restored from a backup of ap", *self.beds.values())
        self.do("fencelock placement replace us us-1:3362 --old-ttl 0 --protection-may-differ")
        self.do("fencelock placement replace us us-1:3362")

    def test_a_cluster_id_chooses_one_cluster(self):
        eu, us = self.start("eu"), self.start("us")
        both, us_id = f"{eu.endpoints()},{us.endpoints()}", us.lock(1).GetPlacement().cluster_id
        expect = f"FENCELOCK_CLUSTER_ID={us_id} fencelock"
        for command in "node ls", "backup file":
            self.assertIn("different clusters", self.shell(f"fencelock {command}", both).stderr)
            piped = f"echo secret | FENCELOCK_CREDENTIAL_FILE=/dev/stdin fencelock {command}"
            self.assertIn("different clusters", self.shell(piped, both).stderr)
        self.assertIn(f":{us.peer_ports[1]} ", self.do(f"{expect} node ls", both))
        self.assertIn(f"expected cluster {us_id}", self.shell(f"{expect} run job --wait 0 -- true").stderr)
        self.assertIn("16 hexadecimal", self.shell("FENCELOCK_CLUSTER_ID=us fencelock node ls").stderr)
        self.write_table()
        self.do(f"{expect} placement apply FILE && {expect} run job -- true", both)

    def test_a_node_with_a_cluster_id_begins_no_other_cluster(self):
        eu = self.start("eu")
        eu_id, data = eu.lock(1).GetPlacement().cluster_id, f"{eu.nodes[1].dir}/data"
        eu.kill(1)
        eu.spawn(1, "--cluster-id", "1" * 16)
        eu.nodes[1].process.communicate(timeout=PATIENCE)
        self.assertIn(f"belongs to cluster {eu_id}, but", eu.log(1))
        eu.start(1, "--cluster-id", eu_id)
        token(eu, "job")
        eu.kill(1)
        os.rename(data, f"{data}.lost")
        eu.start(1, "--cluster-id", eu_id, "--bootstrap")
        init = self.shell(f"fencelock init --cluster bed --peer 1=127.0.0.1:{eu.peer_ports[1]}")
        self.assertIn("cluster_id", init.stderr)

    def test_a_removal_can_be_repeated_and_names_its_node(self):
        self.start("eu")
        self.assertIn("nothing to remove", self.do("fencelock node remove 2 --if-member"))
        self.assertIn("node 1 ", self.shell("fencelock node remove 1").stderr)

    def test_a_move_keeps_rules_and_strict_prefixes(self):
        eu, us = self.start("eu", "--strict-prefix", "pay/out/"), self.start("us")
        eu.apply("anonymous all *", "billing acquire bill/")
        us.apply("anonymous all *")
        self.create()
        self.refuse("move bill/ us", "access rules", eu, us)
        for prefix in "pay/", "pay/out/1":
            self.refuse(f"move {prefix} us", "strict prefix", eu, us)
        self.do("fencelock placement move pay/in/ us")
        self.do("fencelock placement move bill/ us --protection-may-differ")

    def test_a_cancelled_move_pauses_no_name(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        session = Session(us, ttl_ms=600000)
        self.addCleanup(session.crash)
        for n in range(530):  # the table needs two bytes for a quote
            session.acquire(f"us/{n}" + '"' * 500)
        self.assertIn("was cancelled", self.shell("fencelock placement move us/ eu").stderr)
        self.assertEqual(state(us), state(eu))

    def test_a_cluster_says_what_it_cannot_know(self):
        eu, us = self.start("eu"), self.start("us")
        self.create()
        self.assertEqual(error_of(lambda: eu.lock(1).List(prefix="us/"))[1], "WRONG_HOME")
        self.assertEqual(eu.lock(1).List(prefix="u").other_homes, ["us"])
        self.assertEqual(next(watch(eu, "us/")).other_homes, ["us"])
        moved, kept = watch(eu, "job/"), watch(eu, "kept/")
        self.assertEqual([next(moved).other_homes, next(kept).other_homes], [[], []])
        token(us, "us/1")
        self.do("fencelock placement move job/ us")
        self.assertEqual(error_of(lambda: next(moved))[1], "WATCH_INTERRUPTED")
        self.assertEqual(token(eu, "kept/1"), next(kept).token)
        of_moved, of_kept = (us.lock(1).History(name=name) for name in ("job/1", "us/1"))
        hold, = of_kept.holds  # from before the move
        self.assertLessEqual(of_moved.complete_for_ms, hold.ended_ago_ms)
        self.assertLessEqual(hold.ended_ago_ms, of_kept.complete_for_ms)


if __name__ == "__main__":
    unittest.main()
