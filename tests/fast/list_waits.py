"""Which streams wait for their session's list (K13), and what a gateway's crash costs those that do not."""
import unittest

from fast.actor import LOCK, Actor
from fast.lists import ENTRIES
from fast.other_server import names_by_server
from releases import released
from rig import DAEMON, Bed, Proxy, Redis, wait_for
from rig.streams import Stream

TTL_MS = 60_000


def released_daemon():
    return f"{released.build(released.last())}/bin/fencelockd"


class Tap(Proxy):
    """Notices if one write has both the removal of an entry and the release of its key."""
    has_joint_release = False

    def hold_back(self, data, is_answer):
        self.has_joint_release |= b"\r\nremove" in data and b"fencelock:free:" in data


class Case(unittest.TestCase):
    def start(self, servers, *daemons):
        bed = Bed(nodes=len(daemons), options=["--redis", servers])
        bed.programs = dict(enumerate(daemons, 1))
        self.enterContext(bed).fast_tier(1)
        return bed

    def tapped(self, *daemons):
        tap = self.enterContext(Tap(self.enterContext(Redis()).address))
        return tap, self.start(tap.endpoint, *daemons)

    def actor(self, bed):
        return self.enterContext(Actor("gateway", TTL_MS, endpoints=bed.endpoints([1])))

    def library_waits(self, *daemons):
        tap, bed = self.tapped(*daemons)
        bed.converged()
        actor = self.actor(bed)
        actor.acquire("job")
        self.assertEqual(actor.release("job"), 0)
        return not tap.has_joint_release

    def expect_crash_to_cost_nothing(self, successor, *neighbours):
        lists, keys = self.enterContext(Redis()), self.enterContext(Redis())
        bed = self.start(f"{lists.address},{keys.address}", DAEMON, *neighbours)
        with Actor("", TTL_MS, endpoints=bed.endpoints()) as direct:
            (first, *_), (old, new, *_) = names_by_server(direct, lists, 60)
        actor = self.actor(bed)
        actor.acquire(first)
        actor.acquire(old)
        key, = lists("KEYS", "fencelock:session:*")

        def listed():
            return {entry.split()[3] for entry in lists("ZRANGEBYSCORE", key, ENTRIES, "+inf")}

        wait_for(lambda: listed() == {first, old}, "both entries")
        lists("CLIENT", "PAUSE", TTL_MS, "WRITE")
        actor.acquire(new)
        self.assertEqual(actor.release(old), 0)
        bed.kill(1)
        lists("CLIENT", "KILL", "TYPE", "normal")
        lists("CLIENT", "UNPAUSE")
        self.assertEqual(listed(), {first, old})

        bed.programs[1] = successor
        bed.start(1)
        wait_for(lambda: listed() == {first, new}, "the repair of the list")
        self.assertEqual(keys("KEYS", LOCK + "*"), [LOCK + new])
        self.assertEqual([actor.release(name) for name in (first, new)], [0, 0])
        self.assertEqual(actor.seen, [])  # no loss was reported


class Announcement(Case):
    def test_the_library_does_not_wait(self):
        self.assertFalse(self.library_waits(DAEMON))

    def test_a_plain_stream_waits(self):
        tap, bed = self.tapped(DAEMON)
        stream = Stream(bed, 1)
        stream.acquire("job", 1)
        stream.say(release=dict(name="job", fast_token=stream.hear("acquired").response.fast_token))
        stream.hear("released")
        self.assertFalse(tap.has_joint_release)


class Crash(Case):
    def test_the_next_gateway_repairs_the_list(self):
        self.expect_crash_to_cost_nothing(DAEMON)


class Releases(Case):
    def test_a_gateway_of_the_last_release_repairs_the_list_after_our_crash(self):
        old = released_daemon()
        self.expect_crash_to_cost_nothing(old, old, old)  # the old neighbours keep the cluster at their format level

    def test_the_library_does_not_wait_beside_a_node_of_the_last_release(self):
        self.assertFalse(self.library_waits(DAEMON, DAEMON, released_daemon()))


if __name__ == "__main__":
    unittest.main(verbosity=2)
