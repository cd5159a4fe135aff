"""The usual settings of Redis, and changes while clients and gateways run."""
import os
import signal
import socket
import sys
import tempfile
import time
import unittest
import unittest.mock

import grpc

from cluster.gateway.fast_tier import FAST
from fast.actor import LOCK, NO_GATEWAY, Actor
from rig import PATIENCE, Bed, Dev, Monitored, Proxy, Redis, RedisCluster, Sentinel, ask_http, free_port, tool, wait_for
from rig.redis_deployments import node_options

LONG_MS = 600000
EVICTS = {"maxmemory": "100mb", "maxmemory_policy": "volatile-lru"}
FLUSH_AND_STAY_BUSY = ("redis.call('FLUSHALL') local stop = redis.call('TIME')[1] + 5 "
                       "while tonumber(redis.call('TIME')[1]) < stop do end")
# Ends as soon as Redis rejects other commands.
START_BUSY_SCRIPT = r"""
import socket, sys
script, probe = (socket.create_connection(("127.0.0.1", int(sys.argv[1]))) for _ in range(2))
script.sendall(f'EVAL "{sys.argv[2]}" 0\r\n'.encode())
reply = b""
while not reply.startswith(b"-BUSY"):
    probe.sendall(b"PING\r\n")
    reply = probe.recv(1000)
"""


def run(servers, endpoints, *options, command=("true",)):
    return tool("run", "R", "--tier", "fast", "--endpoints", endpoints, *options, "--", *command,
                env={**os.environ, "FENCELOCK_REDIS": servers}, code=None)


class Case(unittest.TestCase):
    def redis(self, **options):
        return self.enterContext(Redis(**options))

    def actor(self, servers, **more):
        return self.enterContext(Actor(servers, ttl_ms=LONG_MS, **more))

    def bed(self, servers, *more, nodes=1, **settings):
        bed = Bed(nodes=nodes, options=[*node_options(servers, **settings), *more], http=True)
        self.http = bed.http[1]
        self.enterContext(bed)
        return bed

    def metrics(self):
        return ask_http(self.http, "/metrics").body.splitlines()


class Settings(Case):
    def test_a_url_has_login_database_and_prefix(self):
        redis = self.redis(**EVICTS)
        redis("ACL", "SETUSER", "app", "on", ">p@s/s,w=rd%", "~a:*", "&a:*", "+@all")
        redis("CONFIG", "SET", "requirepass", "other")
        url = f"redis://app:p%40s/s,w=rd%@{redis.address}/3?prefix=a:&allow_eviction=yes"
        bed = self.bed(url)
        told = self.actor("", endpoints=bed.endpoints(), user="app", password="p@s/s,w=rd%")
        told.acquire("L")
        self.assertEqual(told.stats()["grants"], 1)
        self.assertEqual(self.actor(url).refusal("L")[1], "HELD")
        self.assertEqual([item.name for item in bed.lock(1).List(tier=FAST).items], ["L"])
        redis("SELECT", 3)
        self.assertEqual(sorted(redis("KEYS", "*")), ["a:fencelock:lock:L", "a:fencelock:strict", "a:fencelock:token"])
        self.assertEqual(bed.lock(1).GetFastTier().redis, [])
        self.assertNotIn("w=rd", bed.log(1) + str(bed.lock(1).GetFastTier()) + str(self.metrics()))

    def test_the_options_of_a_client_reach_redis_on_each_route(self):
        redis, delay_ms = self.redis(), 50000
        bed = self.bed(redis.address)
        for name, servers, ttls in ("own", redis.address, 1), ("told", "", 1), ("session", "gateway", 2):
            with self.subTest(name):
                actor = self.actor(servers, endpoints=bed.endpoints(), name="app-" + name, lock_delay_ms=delay_ms)
                began = time.monotonic()
                actor.acquire(name, LONG_MS)
                key_ms, lease_ms = redis("PTTL", LOCK + name), actor.left_ms(name)
                self.assertAlmostEqual(key_ms, ttls * LONG_MS + delay_ms, delta=1000 * (time.monotonic() - began + 1))
                self.assertTrue(LONG_MS / 2 < lease_ms <= LONG_MS, lease_ms)
                self.assertEqual(bed.lock(1).Describe(name=name, tier=FAST).holders[0].client, "app-" + name)
                self.assertEqual(actor.release(name), 0)
                self.assertEqual(redis("EXISTS", LOCK + name), 0)  # a release has no delay

    def test_a_direct_holder_hears_that_redis_has_lost_its_lock(self):
        address = self.redis().address
        lose_it = f"redis-cli -u redis://{address} DEL {LOCK}R && exec sleep 600"
        ended = run(address, NO_GATEWAY, "--ttl", "6s", command=("sh", "-c", lose_it))
        self.assertIn("Redis no longer has the lock", ended.stderr)

    def test_own_servers_need_the_database_and_prefix_of_the_gateways(self):
        address = self.redis().address
        bed = self.bed(address, database=3, prefix="a:")
        url = f"redis://{address}"
        self.actor(url + "/3?prefix=a:", endpoints=bed.endpoints()).acquire("L")
        for servers, setting in ((address, "database"), (url + "/2?prefix=a:", "database"), (url + "/3", "prefix")):
            actor = self.actor(servers, endpoints=bed.endpoints())
            for name in "LM":
                _, reason, message = actor.refusal(name, LONG_MS)
                self.assertEqual(reason, "REDIS_UNFIT")
                self.assertIn("redis_" + setting, message)

    def test_own_servers_must_be_the_primaries_of_the_gateways(self):
        a, b = self.redis().address, self.redis().address
        endpoints = self.bed(f"a={a},b={b}").endpoints()
        for servers in (f"a={a}", f"{a},{b}", f"a={b},b={a}", f"a={a},b={b},c={b}"):
            self.assertIn("other primaries", run(servers, endpoints, "--timeout=60").stderr)
        done = run(f"b={b},a={self.enterContext(Proxy(a)).endpoint}", endpoints, "--timeout=60")
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_one_server_at_another_address_gets_a_warning(self):
        address = self.redis().address
        endpoints, proxy = self.bed(address).endpoints(), self.enterContext(Proxy(address)).endpoint
        for servers, warns in ((proxy, True), (f"{address}={proxy}", False), (f"{address}=redis://{proxy}", False),
                               (f"main={address}", False)):
            done = run(servers, endpoints, "--timeout=60")
            self.assertEqual((done.returncode, "two clients" in done.stderr), (0, warns), done.stderr)
        self.assertIn("redis_prefix", run(f"redis://{address}?prefix=a:", endpoints, "--timeout=60").stderr)

    def test_other_sentinels_with_the_same_primary_name_get_a_warning(self):
        theirs, other = (self.enterContext(Sentinel(self.redis())).address for _ in "ab")
        endpoints, proxy = self.bed("shard", sentinels=theirs).endpoints(), self.enterContext(Proxy(theirs)).endpoint
        for sentinels, warns in ((other, True), (f"{proxy},{theirs}", False), (f"{theirs}={proxy}", False)):
            with unittest.mock.patch.dict(os.environ, FENCELOCK_REDIS_SENTINELS=sentinels):
                done = run("shard", endpoints, "--timeout=60")
            self.assertEqual((done.returncode, "two clients" in done.stderr), (0, warns), done.stderr)

    def test_one_sentinel_that_accepts_the_login_is_enough(self):
        redis = self.redis()
        sentinels = {password: self.enterContext(Sentinel(redis)) for password in ("old", "new")}
        addresses = ",".join(sentinel.address for sentinel in sentinels.values())
        for password, sentinel in sentinels.items():
            sentinel("ACL", "SETUSER", "default", ">" + password)
        for password in sentinels:
            self.actor("shard", sentinels=addresses, sentinel_password=password).acquire(password, LONG_MS)
        sentinels["new"].kill()
        actor = self.actor("shard", sentinels=addresses, sentinel_password="new")
        self.assertEqual(actor.refusal("L", LONG_MS)[1], "REDIS_DENIED")

    def test_own_servers_need_no_list_of_strict_prefixes(self):
        redis = self.redis()
        redis("ACL", "SETUSER", "default", "-zadd")  # as after FLUSHALL, but for good
        bed = self.bed(redis.address, "--strict-prefix", "R")
        wait_for(lambda: bed.fast_tier(1).strict_prefixes, "the prefix")
        self.assertIn("only on the strict tier", run(redis.address, bed.endpoints(), "--timeout=60").stderr)

    def test_bad_settings_are_explained_without_the_password(self):
        address = f"127.0.0.1:{free_port()}"
        url = f"redis://:hunter2@{address}"
        for servers, more, words in ((url + "/x", {}, "must be a number"), (url + "?pasword=hunter2", {}, "parameter"),
                                     ("redis://user:hunter2", {}, "URL is not"), (url + "?prefix={a}", {}, "braces"),
                                     ("redis:///0", {}, "URL is not"),
                                     (url, {"password": "x"}, "differs"),
                                     (address, {"password_file": os.devnull}, "empty")):
            message = " ".join(self.actor(servers, **more).hear("client", "refused"))
            self.assertIn(words, message)
            self.assertNotIn("hunter2", message)

    def test_a_unix_socket_is_refused_as_such(self):
        for start in ("unix://", "unix://:hunter2@", "unix:/", "redis+unix://", "redis+socket://", "redis://",
                      "a=unix://"):
            for query in "", "?db=0", "?password=hunter2":
                message = " ".join(self.actor(f"{start}/run/redis/redis.sock{query}").hear("client", "refused"))
                self.assertIn("Unix socket, which is not supported", message)
                self.assertNotIn("hunter2", message)

    def test_a_password_file_is_read_again(self):
        redis, file = self.redis(), self.enterContext(tempfile.NamedTemporaryFile(buffering=0))
        file.write(b"\xef\xbb\xbffirst\r\n")
        redis("CONFIG", "SET", "requirepass", "first")
        actor = self.actor(redis.address, password_file=file.name)
        actor.acquire("L")
        os.pwrite(file.fileno(), b"the second one\n", 0)
        redis("CONFIG", "SET", "requirepass", "the second one")
        redis("CLIENT", "KILL", "TYPE", "normal")
        actor.acquire("M", LONG_MS)

    def test_a_user_needs_neither_info_nor_channels(self):
        redis = self.redis()
        redis(*"ACL SETUSER app on >secret ~* resetchannels +@all -@dangerous -@connection -script".split())
        holder, waiter = (self.actor(f"redis://app:secret@{redis.address}") for _ in "ab")
        holder.acquire("L")
        waiter.tell(f"acquire L {LONG_MS}")
        wait_for(lambda: "channel" in str(redis("ACL", "LOG")), "the refused subscription")
        self.assertEqual(holder.release("L"), 0)
        waiter.hear("L", "granted")

    def test_requests_that_share_a_script_get_their_own_answers(self):
        redis = self.redis()
        redis(*"ACL SETUSER app on >secret ~fencelock:[ts]* ~fencelock:lock:our/* &* +@all".split())
        redis("ZADD", "fencelock:strict", 10 ** 14, "our/strict")
        redis("LPUSH", LOCK + "our/list", "x")
        self.actor(redis.address).acquire("our/held")
        refusals = {"our/held": "HELD", "our/strict": "STRICT_ONLY", "our/list": "REDIS_FAILED"}
        names = [f"our/{i}" for i in range(70)]
        for refused in (refusals, {**refusals, "their/1": "REDIS_DENIED"}):
            actor = self.actor(f"redis://app:secret@{redis.address}")
            redis("CONFIG", "RESETSTAT")
            redis.signal(signal.SIGSTOP)  # all requests wait for the connection
            actor.tell("\n".join(f"acquire {name} 0" for name in (*names[:9], *refused, *names[9:])))
            actor.stats()
            redis.signal(signal.SIGCONT)
            tokens = {name: actor.hear(name, "granted")[0] for name in names}
            self.assertEqual({name: actor.hear(name, "refused")[1] for name in refused}, refused)
            self.assertRegex(redis("INFO", "commandstats"), "evalsha:calls=[23],")
            self.assertEqual({name: redis("GET", LOCK + name).split()[3] for name in names}, tokens)
            self.assertEqual(len(set(tokens.values())), 70)
            self.assertLessEqual(max(map(int, tokens.values())), int(redis("GET", "fencelock:token")))
            redis("DEL", LOCK + "our/30")
            actor.tell("\n".join(f"release {name}" for name in names))
            self.assertEqual([name for name in names if actor.hear(name, "released") != ["0"]], ["our/30"])

    def test_no_lock_stays_if_its_token_cannot_be_stored(self):
        redis = self.redis()
        redis(*"ACL SETUSER app on >secret ~* &* +@all -set".split(), f"(~{LOCK}* +set)")
        actor = self.actor(f"redis://app:secret@{redis.address}")
        actor.tell("\n".join(f"acquire {name} 0" for name in "abc"))
        self.assertEqual([actor.hear(name, "refused")[1] for name in "abc"], ["REDIS_DENIED"] * 3)
        self.assertEqual(redis("KEYS", "*"), [])

    def test_announced_tls_is_used_without_a_ca(self):
        door = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        door.settimeout(PATIENCE)
        bed = self.bed(f"rediss://127.0.0.1:{door.getsockname()[1]}")
        actor = self.actor("", endpoints=bed.endpoints(), password="secret", server_name="from.the.client")
        actor.tell(f"acquire L {LONG_MS}")
        received = b""
        while b"from.the.client" not in received:
            with door.accept()[0] as link:
                received = link.recv(65536)
            self.assertIn(received[:1], (b"\x16", b""))  # a TLS handshake

    def test_each_connection_checks_its_server_and_refusals_name_their_cause(self):
        redis = self.redis()
        bed = self.bed(redis.address)
        bed.lock(1).Describe(name="L", tier=FAST)
        redis("CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "allkeys-lru")
        redis("CLIENT", "KILL", "TYPE", "normal")
        with self.assertRaisesRegex(grpc.RpcError, "may evict"):
            bed.lock(1).Describe(name="L", tier=FAST)
        self.assertIn('fencelock_fast_refusals_total{cause="eviction"} 1', self.metrics())
        self.assertIn(f'fencelock_fast_server_fault{{server="{redis.address}",cause="eviction"}} 1', self.metrics())
        wait_for(lambda: "1 with cause eviction" in bed.log(1), "the log line")

    def test_a_release_through_another_gateway_is_no_fault(self):
        redis = self.redis()
        bed = self.bed(redis.address, nodes=2)
        first, second = bed.lock(1), bed.lock(2)
        session = first.create_session(ttl_ms=LONG_MS)
        token = first.Acquire(session_id=session, name="a", tier=FAST).fast_token
        second.Release(session_id=session, name="a", fast_token=token)
        self.assertFalse(first.Describe(name="a", tier=FAST).held)
        self.actor(redis.address).acquire("a")
        first.KeepAlive(session_id=session)
        second.Release(session_id=session, name="a", fast_token=token)  # a retry
        self.assertLessEqual({"fencelock_fast_overlaps_total 0", "fencelock_fast_vanished_total 0"},
                             set(self.metrics()))

    def check_unannounced_failover(self, rights, silence):
        """The old primary goes on granting locks, so only the Sentinel can tell."""
        old, new = self.redis(), self.redis()
        sentinel = self.enterContext(Sentinel(old))
        sentinel("ACL", "SETUSER", "app", "on", ">secret", "+sentinel|get-master-addr-by-name", *rights)
        proxy = self.enterContext(Proxy(sentinel.address))
        actor = self.actor("shard", sentinels=f"redis://app:secret@{proxy.endpoint}")
        actor.acquire("L")
        wait_for(lambda: sentinel("ACL", "LOG"), "a refused SUBSCRIBE or PING")
        silence(proxy)
        sentinel("SENTINEL", "REMOVE", "shard")
        sentinel("SENTINEL", "MONITOR", "shard", "127.0.0.1", new.port, 1)
        actor.hear("L", "lost")
        actor.acquire("M")
        self.assertEqual(new("KEYS", LOCK + "*"), [LOCK + "M"])

    def test_a_sentinel_user_without_channels_follows_a_failover(self):
        self.check_unannounced_failover([], lambda proxy: None)

    def test_a_silent_connection_to_a_sentinel_is_replaced(self):
        self.check_unannounced_failover(["+subscribe", "&*"], Proxy.freeze)

    def test_dev_starts_and_stops_a_redis(self):
        with Dev(1, options=["--redis"]) as dev, Actor("", endpoints=dev.endpoints, ttl_ms=LONG_MS) as actor:
            actor.acquire("L")
            self.assertEqual(self.actor(dev.told["redis"]["address"]).refusal("L")[1], "HELD")
        self.assertFalse(os.path.exists(f"/proc/{dev.told['redis']['pid']}"))
        refused = tool("dev", "--redis", "--nodes", "1", "--port", "0", env={"PATH": "/nowhere"}, code=None)
        self.assertIn("needs redis-server", refused.stderr)


class Changes(Case):
    def test_eviction_is_noticed_on_an_open_connection(self):
        redis = self.redis()
        actor = self.actor(redis.address)
        actor.acquire("L")
        redis("CONFIG", "SET", "slowlog-log-slower-than", 0)

        def is_checked_again():
            self.assertEqual(actor.refusal("L")[1], "HELD")
            return "'INFO', 'memory'" in str(redis("SLOWLOG", "GET", 20))
        wait_for(is_checked_again, "a check that finds nothing")
        redis("CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "allkeys-lru")
        wait_for(lambda: "may evict" in actor.refusal("L")[2], "the refusal")

    def test_a_client_with_own_servers_notices_a_new_list(self):
        old, new = self.redis(), self.redis()
        bed = self.bed(old.address)
        actor = self.actor(old.address, endpoints=bed.endpoints())
        actor.acquire("L")
        bed.terminate(1)
        bed.options = node_options(f"{old.address},{new.address}")
        bed.start(1)
        wait_for(lambda: "other primaries" in actor.refusal("L")[2], "the refusal")

    def test_own_servers_may_be_other_nodes_of_the_redis_cluster(self):
        cluster = self.enterContext(RedisCluster(primaries=2))
        done = run(cluster.address, self.bed(cluster.addresses).endpoints(), "--timeout=60")
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_a_moving_slot_is_named_through_a_gateway(self):
        cluster = self.enterContext(RedisCluster(primaries=2))
        endpoints = self.bed(cluster.addresses).endpoints()
        actor = self.actor(cluster.address)
        actor.acquire("R")
        source, _, slot = cluster.find("R")
        actor.release("R")
        cluster.begin_move(slot, source, cluster.other_than(source))
        self.assertIn("a slot is moving", run("gateway", endpoints).stderr)

    def test_the_tool_names_the_cause_of_a_failure(self):
        redis = self.redis(min_replicas_to_write=1)
        self.assertIn("too few replicas", run("gateway", self.bed(redis.address).endpoints()).stderr)
        redis("CONFIG", "SET", "min-replicas-to-write", 0)
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for timeout in ("1", "3"):
            self.assertIn("is a TLS port", run(f"rediss://127.0.0.1:{silent}", NO_GATEWAY, "--timeout", timeout).stderr)
        redis("ACL", "SETUSER", "default", "-pexpire")
        self.assertIn("(PEXPIRE)", run(redis.address, NO_GATEWAY, command=("sleep", "60")).stderr)
        redis("FLUSHALL")
        redis("ACL", "SETUSER", "default", "-del")
        self.assertIn("(DEL)", run(redis.address, NO_GATEWAY).stderr)

    def test_a_release_that_redis_rejects_until_the_key_expires_is_no_loss(self):
        denied, renamed = self.redis(), self.redis(rename_command=("DEL", ""))
        denied("ACL", "SETUSER", "default", "-del")
        for redis in denied, renamed:
            done = run(redis.address, NO_GATEWAY, "--ttl=2s", "--timeout=60")
            self.assertRegex(done.stderr, r"cannot release R: .*\(DEL\)")
            self.assertEqual((done.returncode, "lost" in done.stderr), (0, False))

    def test_a_lock_that_vanished_is_lost_even_if_redis_rejects_releases(self):
        redis = self.redis(rename_command=("DEL", ""))
        done = run(redis.address, NO_GATEWAY, "--ttl=1h", command=("redis-cli", "-p", redis.port, "FLUSHALL"))
        self.assertEqual((done.returncode, "lost" in done.stderr), (76, True))

    def test_a_lock_is_lost_if_redis_forbids_the_script_that_would_tell(self):
        forbid = "ACL SETUSER default -eval"
        for is_direct, commands in ((True, f"{forbid}\nDEL {LOCK}R"), (False, f"{forbid}\nDEL {LOCK}R"),
                                    (True, f"{forbid} -evalsha -script\nFLUSHALL\nCLIENT KILL TYPE normal")):
            with self.subTest(commands, is_direct=is_direct):
                redis = self.redis()
                way = (redis.address, NO_GATEWAY) if is_direct else ("gateway", self.bed(redis.address).endpoints())
                done = run(*way, "--ttl=1h", command=("sh", "-c", f"echo '{commands}' | redis-cli -p {redis.port}"))
                self.assertEqual((done.returncode, "lost" in done.stderr), (76, True), done.stderr)
                if is_direct:
                    self.assertIn("needs more permissions", done.stderr)

    def test_a_lock_is_released_if_redis_forbids_only_what_the_release_does_not_need(self):
        redis = self.redis()
        done = run(redis.address, NO_GATEWAY,
                   command=("redis-cli", "-p", redis.port, "ACL", "SETUSER", "default", "-publish"))
        self.assertEqual((done.returncode, done.stderr, redis("EXISTS", LOCK + "R")), (0, "", 0))

    def test_a_release_that_redis_leaves_unanswered_is_no_loss(self):
        redis = self.redis()
        done = run(redis.address, NO_GATEWAY, "--ttl=1h", "--timeout=3",
                   command=("redis-cli", "-p", redis.port, "CLIENT", "PAUSE", LONG_MS))
        self.assertEqual((done.returncode, "cannot release R" in done.stderr), (0, True), done.stderr)

    def test_release_reports_a_lock_that_vanished_since_its_last_renewal(self):
        redis = self.redis()
        file = f"{self.enterContext(tempfile.TemporaryDirectory())}/hold"
        for servers, endpoints in (redis.address, NO_GATEWAY), ("gateway", self.bed(redis.address).endpoints()):
            env = {**os.environ, "FENCELOCK_REDIS": servers, "FENCELOCK_ENDPOINTS": endpoints}
            for key, code in ("other", 0), ("R", 76):
                tool("acquire", "R", "--tier=fast", "--ttl=1h", "--wait=1m", "--hold-session", file, env=env)
                redis("DEL", LOCK + key)
                tool("release", file, env=env, code=code)
                self.assertEqual(redis("EXISTS", LOCK + "R"), 0)

    def test_a_lock_that_vanished_is_lost_even_if_redis_is_busy_until_after_its_lease(self):
        redis = self.redis(lua_time_limit=10)
        done = run(redis.address, NO_GATEWAY, "--ttl=2s", "--timeout=60",
                   command=(sys.executable, "-c", START_BUSY_SCRIPT, redis.port, FLUSH_AND_STAY_BUSY))
        self.assertEqual((done.returncode, "lost" in done.stderr), (76, True))

    def test_a_running_client_follows_a_new_server(self):
        old, new = self.redis(), self.redis()
        bed = self.bed(f"main={old.address}")
        actor = self.actor("", endpoints=bed.endpoints())
        actor.acquire("copied")
        actor.acquire("left")
        old("MIGRATE", "127.0.0.1", new.port, LOCK + "copied", 0, 60000)
        self.actor(old.address).acquire("awaited")
        actor.tell(f"acquire awaited {LONG_MS}")
        bed.terminate(1)
        bed.options = node_options(f"main={new.address}")
        bed.start(1)
        actor.hear("left", "lost")
        actor.hear("awaited", "granted")
        self.assertEqual(actor.release("copied"), 0)
        self.assertEqual(new("KEYS", LOCK + "*"), [LOCK + "awaited"])

    def test_a_wait_follows_its_name_to_another_cluster(self):
        dev = self.enterContext(Dev(1, clusters=2, options=["--redis"]))
        url = f"redis://{dev.told['redis']['address']}?prefix="
        self.actor(url + "c1:").acquire("moves/L")
        waiter = self.actor("", endpoints=dev.endpoints)
        waiter.tell(f"acquire moves/L {LONG_MS}")
        self.assertEqual(waiter.refusal("moves/L")[1], "HELD")
        dev.tool("placement", "move", "moves/", "c2", check=True)
        waiter.hear("moves/L", "granted")
        self.assertEqual(self.actor(url + "c2:").refusal("moves/L")[1], "HELD")

    def test_sentinels_with_passwords_and_tls(self):
        servers = self.enterContext(Monitored())
        bed = self.bed("shard", **servers.settings)
        for password in ("", "wrong"):
            refusal = self.actor("shard", **{**servers.settings, "sentinel_password": password}).refusal("L")
            self.assertEqual(refusal[1], "REDIS_DENIED")
            self.assertIn("password for Sentinel", refusal[2])
        holder, indirect = self.actor("shard", **servers.settings), self.actor("", endpoints=bed.endpoints())
        token = holder.acquire("L")
        indirect.tell(f"acquire L {LONG_MS}")
        servers.kill_primary()
        holder.acquire("M", LONG_MS)
        self.assertIsNone(indirect.hears("L"))
        self.assertEqual(holder.release("L"), 0)
        self.assertGreater(int(indirect.hear("L", "granted")[0]), token)


if __name__ == "__main__":
    unittest.main()
