"""Disks that lose power, hang, fail, lie and fill up, under real nodes (diskbox.c)."""
import itertools
import os
import re
import signal
import unittest

import grpc

from rig import DiskBed, can_have_disks, is_listening, now, wait_for
from rig.calls import error_of
from rig.sessions import Session
from torture import OPTIONS, ROUNDS, SEED, Rounds

REQUESTS = itertools.count(1000)
SNAPSHOT_FAILED = re.compile(r"cannot (start a|write a|save the|remove the old) snapshot")


@unittest.skipUnless(can_have_disks(), "needs to make file systems")
class DiskFaults(unittest.TestCase):
    def test_a_power_cut_of_all_nodes_loses_nothing_acknowledged(self):
        with DiskBed(seed=SEED, options=OPTIONS) as bed:
            for disk in bed.disks.values():
                disk.ask("delay 5")  # so that there is something to lose
            Rounds(bed, SEED).run(ROUNDS)
            lost = [disk.ask("stats") for disk in bed.disks.values()]
            print(f"{sum(s['cuts'] for s in lost)} power cuts, {sum(s['lost'] for s in lost)} changes lost")
            self.assertGreater(sum(s["lost"] for s in lost), 0)

    def test_disks_that_lie_are_found_out(self):
        """What the test above would say if nodes acknowledged before they have synced."""
        with DiskBed(nodes=3, seed=SEED, options=OPTIONS) as bed:
            rounds = Rounds(bed, SEED)
            for disk in bed.disks.values():
                disk.ask("lie on")
            with self.assertRaises(AssertionError) as raised:
                rounds.run(20)
            bed.is_kept = False
            print(f"found: {str(raised.exception).splitlines()[-1]}")

    def test_a_leader_whose_disk_hangs_is_replaced(self):
        with DiskBed() as bed:
            session = Session(bed, ttl_ms=3000)
            session.acquire("before")
            leader = bed.leader()
            others = [i for i in bed.nodes if i != leader]
            session.ids = others
            began = now()
            bed.disks[leader].ask("hang")
            self.assertTrue(session.acquire("while/it/hangs").granted)
            print(f"the next grant came {now() - began:.2f} s after the leader's disk hung")
            wait_for(lambda: bed.leader(through=others[0]) in others, "a leader whose disk is good")
            print(f"another leads {now() - began:.2f} s after it")
            bed.disks[leader].ask("go")
            bed.converged()
            self.assertFalse(session.is_lost())
            session.close()

    def test_a_node_whose_disk_hangs_hears_its_stop_signals(self):
        with DiskBed() as bed:
            session = Session(bed, ttl_ms=3000)
            session.acquire("before")
            leader = bed.leader()
            session.ids = [i for i in bed.nodes if i != leader]
            bed.nodes[leader].process.send_signal(signal.SIGHUP)  # starts libuv's threads, as TLS does
            bed.disks[leader].ask("hang")
            self.assertTrue(session.acquire("while/it/hangs").granted)
            bed.nodes[leader].process.terminate()
            wait_for(lambda: not is_listening(bed.peer_ports[leader]), "the node to begin closing its store")
            bed.nodes[leader].process.terminate()
            wait_for(lambda: "a second stop signal" in bed.log(leader), "the second signal")
            bed.disks[leader].ask("go")
            session.close()

    def fail_once(self, bed, session, victim, call):
        """True: the node has ended. False: the failure has hit a snapshot, which the node only reports."""
        node, log_start = bed.nodes[victim].process, len(bed.log(victim))
        node.expect_end()
        bed.disks[victim].ask(f"fail {call}")
        for _ in range(1000):  # a follower may write 64 entries at once
            if node.poll() is not None:
                break
            if SNAPSHOT_FAILED.search(bed.log(victim), log_start):
                print(f"{call} has hit a snapshot of node {victim}")
                return False
            self.assertTrue(session.acquire(f"name/{next(REQUESTS)}").granted)
        self.assertNotEqual(node.wait(30), 0)
        return True

    def test_a_disk_that_fails_a_sync_ends_its_node_alone(self):
        with DiskBed(nodes=3, options=["--snapshot-every", "64"]) as bed:
            session = Session(bed, ttl_ms=60000)
            for victim in bed.leader(), 1, 2, 3:
                for call in ("sync 1", "sync 3", "write 1", "write 2"):
                    # A failed snapshot is repeated only after a pause, so the next failure hits the log.
                    self.assertTrue(any(self.fail_once(bed, session, victim, call) for _ in range(3)))
                    self.assertIn("stopping this node", bed.log(victim)[-2000:])
                    bed.start(victim)
                    bed.converged()
            session.crash()

    def test_no_room_for_a_snapshot_costs_no_grant_and_heals(self):
        with DiskBed(nodes=3, options=["--snapshot-every", "100"]) as bed:
            session = Session(bed, ttl_ms=60000)
            disk = bed.disks[bed.leader()]

            def newest():
                return max((f for f in os.listdir(disk.path) if f.startswith("snapshot-")), default="")
            self.assertEqual(newest(), "")
            disk.ask(f"full {disk.ask('stats')['used'] + 100}")
            for k in range(300):
                self.assertTrue(session.acquire(f"n/{k}").granted)
            self.assertEqual(bed.alive(), [1, 2, 3])
            self.assertEqual(newest(), "")
            disk.ask("full 0")
            for k in range(300):
                self.assertTrue(session.acquire(f"m/{k}").granted)
            wait_for(newest, "a snapshot, now that there is room")
            bed.converged()
            session.crash()


@unittest.skipUnless(can_have_disks(), "needs to make file systems")
class FullDisk(unittest.TestCase):
    def disk_full(self, bed, i, session, name):
        """Each time another request for another name: what was granted before would be granted again."""
        number = next(REQUESTS)
        return error_of(lambda: bed.lock(i).Acquire(session_id=session, name=f"{name}/{number}",
                                                    request_id=number))[1] == "DISK_FULL"

    def test_one_full_disk_does_not_stop_grants(self):
        with DiskBed(nodes=3) as bed:
            leader = bed.leader()
            bed.fill(leader)
            session = Session(bed, ttl_ms=60000)
            held = session.acquire("with/one/full")
            self.assertTrue(held.granted)
            # It may not stay leader when it is elected: whoever has space leads.
            others = [i for i in bed.nodes if i != leader]
            ahead = wait_for(lambda: (i := bed.leader()) in others and i, "a leader with space")
            behind, = set(others) - {ahead}
            terms = bed.log(leader).count("became leader for term")
            # A transfer to the full node is refused. It wins an election if only its log has the release.
            bed.kill(behind)
            session.release("with/one/full", held.token)
            bed.kill(ahead)
            bed.start(behind)
            wait_for(lambda: bed.log(leader).count("became leader for term") > terms, "the full one to be elected")
            bed.start(ahead)
            wait_for(lambda: bed.leader() in others, "a leader with space")
            self.assertTrue(session.acquire("and/again").granted)
            session.crash()

    def test_a_full_majority_refuses_grants_lets_releases_through_and_heals_by_itself(self):
        with DiskBed(nodes=3) as bed:
            session = Session(bed, ttl_ms=60000)
            short = Session(bed, ttl_ms=2000)
            held = {f"held/{k}": session.acquire(f"held/{k}").token for k in range(50)}
            short.acquire("of/the/dead")
            bed.fill(1)
            bed.fill(2)
            bed.leader()
            wait_for(lambda: self.disk_full(bed, 3, session.id, "new"), "grants to be refused")
            for name, token in held.items():
                session.release(name, token)
            self.assertEqual(list(bed.lock(3).Describe(name="held/1").holders), [])
            short.crash()
            wait_for(lambda: not bed.lock(3).Describe(name="of/the/dead").holders, "the dead one's lock to be free")
            self.assertTrue(self.disk_full(bed, 3, session.id, "new/2"))
            self.assertFalse(session.is_lost())
            self.assertEqual(bed.alive(), [1, 2, 3])
            began = now()
            bed.free(1)
            bed.free(2)
            wait_for(lambda: error_of(lambda: bed.lock(3).Acquire(session_id=session.id, name="new", request_id=10))[0] ==
                     grpc.StatusCode.OK, "grants to go on")
            print(f"grants go on {now() - began:.2f} s after there is space")
            bed.converged()
            session.crash()


if __name__ == "__main__":
    unittest.main(verbosity=2)
