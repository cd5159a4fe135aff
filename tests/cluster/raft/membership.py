"""Members that come and go while the cluster serves: `fencelock node` on real nodes. Times are only printed."""
import json
import subprocess
import unittest

from rig import PATIENCE, Bed, ask_http, free_port, now, wait_for
from rig.calls import error_of
from rig.sessions import Session, contending_clients


def members(bed, through):
    """What the leader says: {id: role}."""
    told = json.loads(bed.tool("node", "ls", "--json", "--endpoints", bed.endpoints(through)).stdout)
    return {m["node_id"]: m["role"] for m in told["members"]}


def address(bed, i):
    return f"{i}={bed.hosts[i]}:{bed.peer_ports[i]}"


def await_refusal(bed, node, cause, *options):
    """The leader knows the cause only after it has tried to connect."""
    wait_for(lambda: cause in bed.tool("node", "add", node, "--wait", "500ms", *options, check=False).stderr, cause)


class Members(unittest.TestCase):
    def add(self, bed, through):
        i = bed.new_node()
        bed.start(i)
        bed.tool("node", "add", address(bed, i), "--endpoints", bed.endpoints(through))
        return i

    def test_three_grow_to_five_and_survive_two_deaths_and_a_restart(self):
        with Bed(nodes=3, options=["--snapshot-every", "256"]) as bed:
            first = [1, 2, 3]
            with contending_clients(bed, ids=first, clients=4, ttl_ms=10000) as history:
                began = now()
                added = [self.add(bed, first), self.add(bed, first)]
                print(f"two nodes added under load in {now() - began:.1f} s, {len(history.grants)} grants meanwhile")
                self.assertEqual(members(bed, added), {i: "voter" for i in range(1, 6)})
                bed.kill(1, 2)
                held = Session(bed, ids=first, ttl_ms=60000)
                bed.start(1)
                bed.start(2)
            held.close()
            bed.converged()
            bed.kill(*bed.nodes)
            for i in bed.nodes:
                bed.start(i)
            bed.leader()
            bed.converged()
            bed.leader()  # the first one steps down if the others are too busy with their logs to answer
            self.assertEqual(members(bed, first), {i: "voter" for i in range(1, 6)})

    def test_a_dead_node_is_replaced_under_load(self):
        with Bed(nodes=3, options=["--snapshot-every", "256"]) as bed:
            bed.kill(3)
            new = bed.new_node()
            with contending_clients(bed, ids=[1, 2], clients=4, ttl_ms=10000):
                bed.start(new)
                bed.tool("node", "replace", "3", address(bed, new), "--endpoints", bed.endpoints([1, 2]))
            self.assertEqual(members(bed, [1]), {1: "voter", 2: "voter", new: "voter"})
            del bed.nodes[3]
            bed.converged()
            # The new one counts: with it and one of the others there is a majority.
            bed.kill(1)
            self.assertTrue(Session(bed, ids=[2, new]).acquire("with/two").granted)

    def test_the_leader_is_removed_under_load(self):
        with Bed(nodes=5) as bed:
            old = bed.leader()
            others = [i for i in bed.nodes if i != old]
            with contending_clients(bed, ids=others, clients=4, ttl_ms=10000):
                began = now()
                bed.tool("node", "remove", str(old), "--endpoints", bed.endpoints(others))
                print(f"leader removed in {now() - began:.2f} s")
            self.assertNotIn(old, members(bed, others))
            self.assertEqual(len(members(bed, others)), 4)
            self.assertEqual(bed.terminate(old), 0)
            del bed.nodes[old]
            self.assertNotEqual(bed.leader(), old)
            bed.converged()

    def test_the_status_shows_a_change_once_its_repetition_is_refused(self):
        """`node add` asks again until the status shows a voter: "is already a voter" means that it must."""
        with Bed(nodes=3) as bed:
            i = bed.new_node()
            bed.start(i)
            leader = bed.lock(bed.leader())
            bed.tool("node", "add", "--standby", address(bed, i), "--endpoints", bed.endpoints([1, 2, 3]))

            def refusal():
                return error_of(lambda: leader.PromoteNode(node_id=i))[1]
            end = now() + PATIENCE
            while refusal() != "BAD_ARGUMENT" and now() < end:  # without a pause: the status may be late for 0.2 s
                pass
            node, = leader.Status().nodes
            self.assertEqual({m.node_id: m.role for m in node.members}[i], "voter")

    def test_what_cannot_be_is_refused_with_the_reason(self):
        with Bed(nodes=3) as bed:
            ends = ("--endpoints", bed.endpoints())
            for order, said in ((("remove", "2"), "last three"), (("remove", "9"), "not a member"),
                                (("promote", "9"), "fencelock node ls"), (("add", "9=127.0.0.1:x"), "HOST:PORT"),
                                (("add", "x=1:2"), "needs ID=HOST:PORT"), (("grow",), "unknown command")):
                done = bed.tool("node", *order, "--wait", "3s", *ends, check=False)
                self.assertNotEqual(done.returncode, 0, order)
                self.assertIn(said, done.stderr, order)
            nobody = bed.new_node()
            done = bed.tool("node", "add", address(bed, nobody), "--wait", "2s", *ends, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(f"node {nobody} is not reachable", done.stderr)
            await_refusal(bed, address(bed, nobody), "refused (check that the node runs", *ends)
            other = bed.new_node()  # the failed command could still add the first one, if it started now
            bed.start(other)
            await_refusal(bed, f"{other}={bed.endpoints([other])}", "not its client port", *ends)
            await_refusal(bed, f"9={bed.hosts[other]}:{bed.peer_ports[other]}", f"has the ID {other}", *ends)
            self.assertNotIn(other, members(bed, [1]))
            bed.tool("node", "add", address(bed, other), "--standby", *ends)
            bed.kill(other)
            await_refusal(bed, address(bed, other), "Start it with its own directory", "--standby", *ends)


class Formed(unittest.TestCase):
    def test_a_cluster_begins_when_an_operator_says_so(self):
        bed = Bed(nodes=3)
        peers = sum((["--peer", address(bed, i)] for i in bed.nodes), [])
        try:
            bed.start(1)
            bed.start(2)
            init = bed.start_tool("init", "--cluster", "bed", *peers, stderr=subprocess.PIPE)
            self.assertIn("node 3 at", init.stderr.readline())
            bed.start(3)
            init.communicate()
            self.assertEqual(init.returncode, 0)
            self.assertTrue(Session(bed).acquire("first").granted)
            # All volumes are missing.
            bed.kill(*bed.nodes)
            for i in bed.nodes:
                bed.wipe(i)
                bed.start(i)
            for i in bed.nodes:
                wait_for(lambda: bed.log(i).count("never had a cluster") == 2, f"node {i} to wait")
                self.assertEqual(bed.log(i).count("belongs to cluster"), 1)
        finally:
            bed.__exit__()


class Wiped(unittest.TestCase):
    def test_a_node_that_lost_its_data_does_not_vote(self):
        with Bed(nodes=3) as bed:
            bed.converged()
            leader = bed.leader()
            term = bed.statuses(leader)[leader]["term"]
            victim, other = (i for i in bed.nodes if i != leader)
            bed.kill(victim)
            bed.wipe(victim)
            bed.start(victim, "--bootstrap")
            wait_for(lambda: "belongs to cluster" in bed.log(victim), "the wiped node to say what to do")
            self.assertEqual(bed.statuses(leader)[leader]["term"], term)
            # Alone, the leader serves nobody: the wiped one does not help it to a majority.
            bed.kill(other)
            wait_for(lambda: bed.statuses(leader, [leader])[leader]["role"] != "leader", "the leader to step down")
            bed.start(other)
            self.assertTrue(Session(bed, ids=[leader, other]).acquire("two/of/three").granted)

    def wipe_each(self, bed, renew):
        """One after the other, with a load: then all three vote, and no grant was lost."""
        took = []
        with contending_clients(bed, clients=4, ttl_ms=10000):
            for victim in list(bed.nodes):
                joined = "this node belongs to cluster"
                before = bed.log(victim).count(joined)
                bed.kill(victim)
                bed.wipe(victim)
                began = now()
                bed.start(victim, "--bootstrap")
                renew(victim)
                wait_for(lambda: bed.log(victim).count(joined) > before, f"node {victim} to be added")
                wait_for(lambda: self.votes(bed, victim), f"node {victim} to vote again")
                took.append(now() - began)
        print("each disk wiped, back as a voter after " + ", ".join(f"{t:.1f} s" for t in took))
        bed.converged()

    @staticmethod
    def votes(bed, victim):
        told = json.loads(bed.tool("node", "ls", "--json", "--endpoints", bed.endpoints()).stdout)
        return [(m["role"], m["reachable"]) for m in told["members"] if m["node_id"] == victim] == [("voter", True)]

    def test_a_wiped_node_is_replaced_by_one_command(self):
        with Bed(nodes=3, options=["--snapshot-every", "256"]) as bed:
            done = bed.tool("node", "replace", "2", "--endpoints", bed.endpoints(), check=False)
            self.assertIn("nothing to replace", done.stderr)
            self.wipe_each(bed, lambda i: bed.tool("node", "replace", str(i), "--endpoints", bed.endpoints()))

    def test_metrics_repeat_no_series_while_a_node_is_rebuilt(self):
        with Bed(nodes=3, http=True) as bed:
            bed.converged()
            leader = bed.leader()
            victim = leader % 3 + 1
            bed.kill(victim)
            bed.wipe(victim)
            bed.start(victim)
            with bed.start_tool("node", "replace", str(victim), ids=[leader]) as replacing:
                while replacing.poll() is None:
                    lines = ask_http(bed.http[leader], "/metrics").body.splitlines()
                    series = [line.rpartition(" ")[0] for line in lines if not line.startswith("#")]
                    self.assertCountEqual(series, set(series))
            self.assertEqual(replacing.returncode, 0)

    def test_a_wiped_node_is_replaced_without_a_command(self):
        with Bed(nodes=3, options=["--snapshot-every", "256", "--auto-replace", "1s"]) as bed:
            self.wipe_each(bed, lambda i: None)

    def test_a_removed_node_is_told_and_can_come_back_with_an_empty_directory(self):
        with Bed(nodes=4) as bed:
            victim = next(i for i in bed.nodes if i != bed.leader())
            others = [i for i in bed.nodes if i != victim]
            ends = ("--endpoints", bed.endpoints(others))
            bed.tool("node", "remove", str(victim), *ends)
            wait_for(lambda: "this node was removed from the cluster" in bed.log(victim), "the removed node to be told")
            await_refusal(bed, address(bed, victim), "was removed from the cluster. Start it with an empty", *ends)
            bed.kill(victim)
            bed.wipe(victim)
            bed.start(victim)
            bed.tool("node", "add", address(bed, victim), *ends)
            self.assertEqual(members(bed, others)[victim], "voter")


class Orders(unittest.TestCase):
    """The server makes the checks of the CLI and of the start."""

    def test_an_empty_node_joins_only_the_cluster_of_its_cluster_id(self):
        with Bed(nodes=1) as bed:
            own = bed.lock(1).Status(all_nodes=True).cluster_id
            spare = bed.new_node()
            bed.start(spare, "--cluster-id", f"{int(own, 16) ^ 1:016x}")
            await_refusal(bed, address(bed, spare), "it waits for another cluster", "--endpoints", bed.endpoints([1]))
            self.assertIn("check its `cluster` and `cluster_id`", bed.log(spare))
            self.assertEqual(members(bed, [1]), {1: "voter"})
            bed.kill(spare)
            bed.start(spare, "--cluster-id", own)
            bed.tool("node", "add", address(bed, spare), ids=[1])

    def test_a_dead_standby_is_not_promoted(self):
        with Bed(nodes=1) as bed:
            standby = bed.new_node()
            bed.start(standby)
            bed.tool("node", "add", "--standby", address(bed, standby), ids=[1])
            bed.converged()
            bed.kill(standby)
            wait_for(lambda: not bed.lock(1).Status().nodes[0].members[1].reachable, "the leader to miss the standby")
            self.assertEqual(error_of(lambda: bed.lock(1).PromoteNode(node_id=standby))[2], "node_id")
            bed.tool("run", "L", "--", "true", ids=[1])
            bed.start(standby)
            wait_for(lambda: error_of(lambda: bed.lock(1).PromoteNode(node_id=standby))[1] is None, "the order")
            wait_for(lambda: members(bed, [1])[standby] == "voter", "the promotion")

    def test_an_address_that_the_cli_refuses_is_refused(self):
        with Bed(nodes=1) as bed:
            for host in "*", "::1", "[::1", "http://a", "a/b", "a;b", "a#b", '"a"', "me@a":
                refusal = error_of(lambda: bed.lock(1).AddNode(node_id=2, address=f"{host}:{bed.peer_ports[1]}"))
                self.assertEqual(refusal[2], "address", host)
            for host in "[::1]", "localhost":
                bed.lock(1).AddNode(node_id=2, address=f"{host}:{free_port()}")


class CleanStop(unittest.TestCase):
    def test_a_leader_that_is_asked_to_stop_hands_over_first(self):
        """Only a leader that has handed over sees the next term before it ends."""
        with Bed(nodes=3) as bed:
            for _ in range(3):
                leader = bed.leader()
                term, logged = bed.statuses(leader)[leader]["term"], len(bed.log(leader))
                session = Session(bed, ids=[i for i in bed.nodes if i != leader])
                session.acquire("warm")
                process = bed.nodes[leader].process
                process.terminate()
                while process.poll() is None:
                    self.assertTrue(session.acquire(f"stop/{now()}").granted)
                self.assertEqual(process.returncode, 0)
                self.assertRegex(bed.log(leader)[logged:], rf"(?s)stopping: .* term {term + 1}\b.*stopped")
                session.close()
                bed.start(leader)
                bed.converged()


if __name__ == "__main__":
    unittest.main(verbosity=2)
