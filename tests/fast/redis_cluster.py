"""Fast locks on a real Redis Cluster, directly and through a gateway."""
import concurrent.futures
import os
import re
import signal
import threading
import unittest

from cluster.gateway.fast_tier import FAST
from fast.actor import Actor
from rig import ROOT, Bed, Proxy, Redis, RedisCluster, wait_for
from rig.redis_deployments import replicate
from redis_settings import run

LONG_MS = 600000


def listed(bed, prefix):
    names, page = [], None
    while page != "":
        answer = bed.lock(1).List(prefix=prefix, page_token=page, tier=FAST, page_size=50)
        names += [item.name for item in answer.items]
        page = answer.next_page_token
    return sorted(set(names))


def errors(node, word):
    found = re.search(f"errorstat_{word}:count=(\\d+)", node("INFO", "errorstats"))
    return int(found[1]) if found else 0


class Case(unittest.TestCase):
    def actor(self, servers=None, ttl_ms=LONG_MS, **more):
        return self.enterContext(Actor(self.cluster.address if servers is None else servers, ttl_ms=ttl_ms, **more))

    def assert_no_loss(self, actor):
        stats = actor.stats()
        self.assertEqual([stats[name] for name in ("overlaps", "vanished", "expired_leases")], [0, 0, 0])


class Slots(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(RedisCluster())
        cls.bed = cls.enterClassContext(
            Bed(nodes=1, options=["--redis", cls.cluster.addresses, "--strict-prefix", "payout/"]))
        wait_for(lambda: sum(len(node("KEYS", "*:strict")) for node in cls.cluster.primaries) == 256, "the prefixes")

    def test_clients_and_gateways_exclude_each_other_on_any_name(self):
        names = sorted(f"any/{name}" for name in ("{a}", "{}", "}{", "{", "a{b}c{d}", "*[", *range(20)))
        actor, gateway = self.actor("", endpoints=self.bed.endpoints()), self.bed.lock(1)
        session = gateway.create_session(ttl_ms=LONG_MS)
        for name in names:
            actor.acquire(name)
            self.assertFalse(gateway.Acquire(session_id=session, name=name, tier=FAST).granted)
        self.assertEqual(actor.stats()["grants"], len(names))  # not through the gateway
        self.assertEqual(len({self.cluster.find(name)[0] for name in names}), 3)
        self.assertEqual(listed(self.bed, "any/"), names)
        self.assertEqual(listed(self.bed, "any/*["), ["any/*["])
        self.assertEqual(gateway.GetFastTier().redis, [])

    def test_redis_refuses_strict_names_in_all_buckets(self):
        actor = self.actor()
        self.assertEqual({actor.refusal(f"payout/{i}")[1] for i in range(20)}, {"STRICT_ONLY"})

    def test_a_lock_its_waiter_and_its_tokens_follow_their_slot(self):
        holder, waiter = self.actor(), self.actor()
        holder.acquire("moves")
        source, key, slot = self.cluster.find("moves")
        target, channel = self.cluster.other_than(source), key.replace("lock:moves", "free:moves")
        ahead = 4 * 10 ** 15  # of the clock, so that only the counter can give the next token
        source("SET", key.replace("lock:moves", "token"), ahead)
        waiter.tell(f"acquire moves {LONG_MS}")
        wait_for(lambda: source("PUBSUB", "SHARDNUMSUB", channel)[1], "the subscription")
        self.cluster.move(slot, source, target)
        wait_for(lambda: target("PUBSUB", "SHARDNUMSUB", channel)[1], "the subscription to move")
        target("SSUBSCRIBE", channel)
        self.addCleanup(target.forget)
        self.assertEqual(holder.release("moves"), 0)
        self.assertEqual(target.read()[:2], ["smessage", channel])
        self.assertGreater(int(waiter.hear("moves", "granted")[0]), ahead)

    def test_a_half_moved_slot_grants_nothing_twice_and_accepts_releases(self):
        holder, waiter = self.actor(), self.actor()
        token = holder.acquire("half")
        source, key, slot = self.cluster.find("half")
        target = self.cluster.other_than(source)
        self.cluster.begin_move(slot, source, target)
        self.cluster.move_key(key, source, target)
        target("SCRIPT", "FLUSH")
        source("CONFIG", "RESETSTAT")
        waiter.tell(f"acquire half {LONG_MS}")
        wait_for(lambda: errors(source, "TRYAGAIN") > 1, "repeated attempts")
        self.assertIsNone(waiter.hears("half"))
        self.assertEqual(holder.release("half"), 0)
        self.assertGreater(errors(source, "ASK"), 0)
        self.cluster.end_move(slot, source, target)
        self.assertGreater(int(waiter.hear("half", "granted")[0]), token)

    def test_a_list_is_sealed_while_its_slot_moves(self):
        stub = self.bed.lock(1)
        session = stub.create_session(ttl_ms=60000)
        token = stub.Acquire(session_id=session, name="sealed", tier=FAST).fast_token
        source, key, slot = self.cluster.find("sealed")
        key, target = key.replace("lock:sealed", f"session:{session}"), self.cluster.other_than(source)
        stub.Release(session_id=session, name="sealed", fast_token=token)
        self.cluster.begin_move(slot, source, target)
        self.addCleanup(self.cluster.end_move, slot, source, target)
        stub.KeepAlive(session_id=session)
        wait_for(lambda: source("TTL", key) <= 120, "the mark to end")
        self.assertGreater(int(*source("ZRANGE", key, 0, -1)), 0)

    def test_a_dead_node_in_the_list_does_not_matter(self):
        dead = self.enterContext(Redis())
        dead.kill()
        for i in range(6):  # the first name chooses the first server
            self.actor(f"a={dead.address},b={self.cluster.address}").acquire(f"dead/{i}", LONG_MS)

    def test_clients_learn_the_nodes_that_the_gateway_has_found(self):
        seed = self.enterContext(Proxy(self.cluster.address))
        bed = self.enterContext(Bed(nodes=1, options=["--redis", seed.endpoint]))
        wait_for(lambda: len(bed.fast_tier(1).layout.cluster_nodes) == 3, "the primaries")
        seed.is_closed = True
        self.actor("", endpoints=bed.endpoints()).acquire("learnt", LONG_MS)
        self.assertEqual(self.actor().refusal("learnt")[1], "HELD")
        done = run(self.cluster.primaries[2].address, bed.endpoints(), "--timeout=60")
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_a_client_that_reaches_other_servers_uses_the_gateway(self):
        seed = self.enterContext(Proxy(self.cluster.address))
        bed = self.enterContext(Bed(nodes=1, options=["--redis", seed.endpoint]))
        wait_for(lambda: len(bed.fast_tier(1).layout.cluster_nodes) == 3, "the primaries")
        seed.target = self.enterContext(Redis()).address
        self.actor().acquire("foreign")
        self.assertEqual(self.actor("", endpoints=bed.endpoints()).refusal("foreign")[1], "HELD")

    def test_a_database_is_refused(self):
        _, reason, message = self.actor(f"redis://{self.cluster.address}/2").refusal("L", LONG_MS)
        self.assertEqual(reason, "REDIS_UNFIT")
        self.assertIn("cannot select the database", message)

    def test_the_documented_user_has_enough_rights(self):
        with open(os.path.join(ROOT, "docs", "operations", "security.md")) as page:
            text = page.read()
        user = re.search("^ACL SETUSER thumbnails .*", text, re.M)[0].replace("fencelock:", "fencelock:{??}:")
        for node in self.cluster.nodes:
            node(*user.split(), *re.search(r"`(\+cluster[^`]*)`", text)[1].split())
        actor = self.actor(user="thumbnails", password="PASSWORD")
        actor.acquire("thumbnail/1")
        self.assertEqual(actor.release("thumbnail/1"), 0)
        self.assertEqual([node("ACL", "LOG") for node in self.cluster.primaries], [[], [], []])
        self.assertEqual(actor.refusal("other/1")[1], "REDIS_DENIED")


class Changes(Case):
    def test_resharding_under_load_loses_no_lock(self):
        self.cluster = self.enterContext(RedisCluster(has_replicas=True))
        bed = self.enterContext(Bed(nodes=1, options=["--redis", self.cluster.address]))
        holder, workers = self.actor(ttl_ms=9000), [self.actor() for _ in range(3)]
        held, hot = sorted(f"held/{i}" for i in range(60)), [f"hot/{i}" for i in range(4)]
        for name in held + hot:
            holder.acquire(name)
        owners = {slot: node for node, _, slot in map(self.cluster.find, held + hot)}
        for name in hot:
            holder.release(name)
        inside, tokens, stop = {name: threading.Lock() for name in hot}, dict.fromkeys(hot, 0), threading.Event()

        def work(actor):
            for name in hot * 1000:
                token = actor.acquire(name, LONG_MS)
                self.assertTrue(inside[name].acquire(blocking=False))
                self.assertGreater(token, tokens[name])
                tokens[name] = token
                is_last = stop.wait(0.003)
                inside[name].release()
                self.assertEqual(actor.release(name), 0)
                if is_last:
                    return

        new = self.cluster.add_node()
        self.cluster.settle()
        self.cluster.primaries.append(new)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = [pool.submit(work, actor) for actor in workers]
            try:
                for slot, source in owners.items():
                    self.cluster.begin_move(slot, source, new)
                    stop.wait(0.05)
                    self.cluster.end_move(slot, source, new)
            finally:
                stop.set()
        for future in running:
            future.result()
        self.assertEqual(listed(bed, "held/"), held)
        self.assertEqual({holder.release(name) for name in held}, {0})
        for actor in (holder, *workers):
            self.assert_no_loss(actor)

    def check_failover(self, number):
        self.cluster = self.enterContext(RedisCluster(has_replicas=True, node_timeout_ms=3000))
        holder = self.actor()
        token = holder.acquire("L", LONG_MS)
        primary, key, _ = self.cluster.find("L")
        bed = self.enterContext(Bed(nodes=1, options=["--redis", primary.address]))
        self.assertEqual(listed(bed, ""), ["L"])
        waiter, replica = self.actor(primary.address), self.cluster.replicas[primary]
        waiter.tell(f"acquire L {LONG_MS}")
        wait_for(lambda: primary("PUBSUB", "SHARDCHANNELS"), "the subscription")
        replicate(primary, replica)
        primary.signal(number)
        wait_for(lambda: replica("PUBSUB", "SHARDCHANNELS"), "the waiter to follow")
        self.assertIsNone(waiter.hears("L"))
        self.assertEqual(holder.release("L"), 0)
        self.assertGreater(int(waiter.hear("L", "granted")[0]), token)
        wait_for(lambda: bed.tool("describe", "L", "--tier", "fast", check=False).returncode == 0, "the gateway")
        self.assertEqual(listed(bed, ""), ["L"])
        self.actor("", endpoints=bed.endpoints()).acquire("newcomer", LONG_MS)
        self.assert_no_loss(holder)

    def test_locks_survive_a_killed_primary(self):
        self.check_failover(signal.SIGKILL)

    def test_locks_survive_a_frozen_primary(self):
        self.check_failover(signal.SIGSTOP)

    def test_a_client_that_reaches_another_cluster_uses_the_gateway(self):
        ours, other = (self.enterContext(RedisCluster(primaries=n)) for n in (1, 2))
        way = self.enterContext(Proxy(ours.address))
        ours.primaries[0]("CONFIG", "SET", "cluster-announce-port", way.endpoint.split(":")[1])
        bed = self.enterContext(Bed(nodes=1, options=["--redis", way.endpoint]))
        wait_for(lambda: bed.fast_tier(1).layout.cluster_nodes == [way.endpoint], "the primary")
        names = [f"L{i}" for i in range(8)]
        holder = self.actor(ours.address)
        for name in names:
            holder.acquire(name)
        for name, node in zip(names, other.primaries * 4):
            way.target = node.address  # the gateway keeps its connection
            self.assertEqual(self.actor("", endpoints=bed.endpoints()).refusal(name)[1], "HELD")

    def test_two_clusters_in_one_list_are_refused(self):
        both = ",".join(self.enterContext(RedisCluster(primaries=1)).address for _ in "ab")
        self.assertIn("one Redis Cluster", self.actor(both).refusal("L", LONG_MS)[2])


if __name__ == "__main__":
    unittest.main()
