"""What a client without libfencelock must also do: route between clusters, follow restores, read its settings.

    surroundings.py COMMAND...
"""
import os
import signal
import sys
import unittest

from clients.conformance.protocol import Interpreter
from clients.conformance.runner import ENVIRONMENT, MINUTE
from cluster.gateway import proxies
from cluster.security import revocation
from cluster.daemon.typed_input import NODE, Programs
from rig import Nginx, Site, free_ports, wait_for


class Case(Programs):
    def interpreter(self, **variables):
        variables = {f"FENCELOCK_{name}": value for name, value in variables.items()}
        return self.enterContext(Interpreter(sys.argv[1:], ENVIRONMENT | variables))

    def setUp(self):
        super().setUp()
        self.send = self.interpreter()

    def client(self, endpoints, **options):
        return self.send("client", **{"endpoints": endpoints, "ttl": 30_000, "timeout": MINUTE} | options).ok()

    def refusal(self, client, words):
        """A loaded machine may time out before it learns the cause."""
        wait_for(lambda: words in client("describe", name="job").answer()["message"], words)


def queue_lease(client, position, newest_only):
    wait = client("acquire", name="job", lease=9 * MINUTE, wait=9 * MINUTE, newest_only=newest_only)
    wait_for(lambda: client("describe", name="job").ok().result.number("waiter_count") == position, "the waiter")
    return wait


def acquire(client, name):
    return client("acquire", name=name, wait=MINUTE)


def names(client, prefix):
    return sorted(item["name"] for item in client("names", prefix=prefix).ok().received("name"))


def events_until(watch, **fields):
    events = [watch.next("event")]
    while any(events[-1][key] != str(value) for key, value in fields.items()):
        events.append(watch.next("event"))
    return events


class Clusters(Case):
    def setUp(self):
        super().setUp()
        self.eu = Site(self).create()

    def add_us(self, more=""):
        us = Site(self).create()
        self.eu.tool("placement", "apply", "-", input=f"version 0\ncoordinator eu\ncluster eu {self.eu.grpc}\n"
                     f"cluster us {us.grpc}\nprefix * eu\nprefix us/ us\n{more}")
        return us

    def test_names_find_their_homes_and_prefixes_span_clusters(self):
        self.add_us('prefix hash/ eu*2 us*3\nprefix us/back eu\nprefix "a \\"b\\\\*" us\nprefix "ü\u00a0" us\n')
        client = self.client(self.eu.grpc)
        wanted = sorted(["us/1", "us/back/1", 'a "b\\*1', 'a "b\\1', "ü\u00a01", "ü", "eu/1",
                         *(f"hash/é{'x' * n}" for n in (*range(20), 300))])
        for lock in [acquire(client, name) for name in wanted]:
            lock.ok()
        self.assertEqual(names(self.client(self.eu.grpc), ""), wanted)
        self.assertEqual(names(client, "us/"), ["us/1", "us/back/1"])
        events = events_until(self.client(self.eu.grpc)("watch", name="", prefix=1), kind="caught_up")
        self.assertEqual(sorted(event["name"] for event in events[:-1]), wanted)
        self.client(self.eu.grpc)("watch", name="us/1").next("event").has(kind="present")
        self.client(self.eu.grpc)("describe", name="us/1").ok().next("holder")

    def test_all_kinds_find_their_homes(self):
        self.add_us()

        def as_new_client(**options):
            return self.client(self.eu.grpc)("acquire", wait=MINUTE, **options)

        lease = as_new_client(name="us/lease", lease=9 * MINUTE).ok()
        as_new_client(name="us/lease", lease_id=lease.result["lease_id"]).ok(token=lease.token)("release").ok()
        as_new_client(name="us/newest", newest_only=1).ok()
        as_new_client(names="shared:us/a,2:us/b").ok(slot=0)
        as_new_client(names="shared:us/c,shared:eu/c").fails("Error", "eu/c")
        self.assertEqual(names(self.client(self.eu.grpc), ""), ["us/a", "us/b", "us/newest"])

    def test_a_waiting_lease_outlasts_a_restart(self):
        client = self.client(self.eu.grpc)
        holder = client("acquire", name="job", lease=9 * MINUTE).ok()
        newest, cancelled, plain = (queue_lease(client, count, flag) for count, flag in enumerate((1, None, None), 1))
        self.eu.kill()
        cancelled("cancel").ok()
        self.eu.start()
        for turn in holder, newest, plain:
            turn.ok()("release").ok()
        wait_for(lambda: names(client, "") == [], "the end of all leases")

    def test_locks_and_watches_follow_a_move(self):
        self.add_us()
        client = self.client(self.eu.grpc)
        kept, watches = acquire(client, "job/kept").ok(), [client("watch", name="job/1", prefix=n) for n in (0, 1)]
        for watch in watches:
            events_until(watch, kind="caught_up")
        self.eu.tool("placement", "move", "job/1", "us")
        token = acquire(client, "job/1").token
        for watch in watches:
            self.assertIn("restarted", [event["kind"] for event in events_until(watch, token=token)])
        kept("release").ok()

    def test_another_cluster_than_the_expected_one_is_refused(self):
        client, old = self.client(self.eu.grpc, timeout=2000), self.eu.id
        acquire(client, "job").ok()
        self.eu.kill()
        self.eu.create()
        self.refusal(client, old)
        client("acquire", name="job", wait=0).fails("Unavailable")
        self.send = self.interpreter(CLUSTER_ID=old.upper())
        self.refusal(self.client(self.eu.grpc, timeout=2000), old)
        self.interpreter(CLUSTER_ID="eu")("client").fails("InvalidArgument", "FENCELOCK_CLUSTER_ID")

    def test_waits_and_watches_follow_two_restores_of_one_backup(self):
        client, backup = self.client(self.eu.grpc), self.eu.back_up()
        watch, held = client("watch", name="job"), acquire(client, "job")
        for _ in range(2):
            events_until(watch, token=held.token)
            self.eu.kill()
            waiter = acquire(client, "job")
            self.eu.restore(backup)
            self.assertGreater(waiter.token, held.token)
            held.next("lost")
            events_until(watch, kind="restarted")
            held = waiter

    def test_a_lock_outlasts_a_restart_and_each_cluster_serves_alone(self):
        us = self.add_us()
        both = f"{self.eu.grpc},{us.grpc}"
        client = self.client(both, ttl=5 * MINUTE)
        locks = [acquire(client, name).ok() for name in ("eu/held", "us/held")]
        for down, own_prefix, prefix in (self.eu, "eu/", "us/"), (us, "us/", "eu/"):
            down.kill()
            for user in client, self.client(both):
                self.assertEqual(names(user, prefix), [prefix + "held"])
                acquire(user, prefix + "job").ok()("release").ok()
            down.start()
            acquire(client, own_prefix + "job").ok()("release").ok()  # after a restart, it must first reach the other
        for lock in locks:
            lock("release").ok()
        self.assertEqual(names(client, ""), [])

    def test_a_watch_continues_after_a_broken_connection_without_a_gap_or_a_repeat(self):
        client, watcher = self.client(self.eu.grpc), self.interpreter()
        watch = watcher("client", endpoints=self.eu.grpc, timeout=MINUTE).ok()("watch", name="job", prefix=1)
        events_until(watch, kind="caught_up")
        events_until(watch, token=acquire(client, "job/1").token)
        watcher.process.send_signal(signal.SIGSTOP)
        client("acquire", name="job/1", wait=5000).fails("LockTimeout")  # the node drops the silent connection
        acquire(client, "job/2").ok()
        watcher.process.send_signal(signal.SIGCONT)
        watch.next("event").has(kind="granted", name="job/2")

    def test_a_client_follows_the_replacement_of_its_own_cluster(self):
        us = self.add_us()
        client, backup = self.client(us.grpc), us.back_up()
        watch, before = client("watch", name="us/", prefix=1), acquire(client, "us/job").token
        events_until(watch, token=before)
        us.kill()
        election = client("elect", name="us/job", listen=1).ok()
        us.create()
        self.eu.tool("placement", "replace", "us", Site(self).restore(backup).grpc, "--old-ttl", "0")
        token = election.await_term()
        self.assertGreater(token, before)
        events_until(watch, token=token)

    def test_a_wait_leaves_a_cluster_that_was_switched_off_after_a_move(self):
        us = self.add_us()
        client = self.client(self.eu.grpc)
        client("describe", name="us/job").ok()
        self.eu.tool("placement", "move", "us/", "eu")
        us.kill()
        events_until(client("watch", name="us/job"), token=acquire(client, "us/job").token)


class OtherPrograms(Case):
    def test_nginx_with_few_streams_and_a_node_that_restarts(self):
        site, [port] = Site(self).create(), free_ports(1)
        server = proxies.from_page("nginx").replace("4362", f"127.0.0.1:{port}").replace("10.0.0.1:3362", site.grpc)
        self.enterContext(Nginx(self.dir / "nginx", f"http2_max_concurrent_streams 4; {server}", [port]))
        client = self.client(f"127.0.0.1:{port}", ttl=5 * MINUTE)
        lock, watches = acquire(client, "job").ok(), [client("watch", name="job") for _ in range(10)]
        for watch in watches:
            events_until(watch, kind="caught_up")
        site.kill()
        self.refusal(self.client(f"127.0.0.1:{port}", timeout=500), "502")
        site.start()
        lock("release").ok()
        token = acquire(client, "job").token
        for watch in watches:
            events_until(watch, token=token)


class Settings(Case):
    issue, listing = revocation.Chains.issue, revocation.Chains.listing

    def test_wrong_secrets_are_named_but_not_shown(self):
        for content in "", "two secrets", "secrets".encode("utf-16"):
            error = self.send("client", credential_file=self.write("file", content)).fails("InvalidArgument")
            self.assertNotIn("secrets", error.has(field="credential_file")["message"])
        self.send("client", credential_file=self.write("file", "\ufeff\r\n secret \r\nremark here")).ok()
        self.send("client", cert="a").fails("InvalidArgument", "both")
        self.send("client", ca=self.dir / "file").fails("InvalidArgument", "certificate")
        typist = self.interpreter(ENDPOINT="a", TOKEN="1")
        typist("client", endpoints="a").ok()
        self.interpreter(CA_FILE="a")("client").fails("InvalidArgument", "did you mean FENCELOCK_CA?")
        neighbour = self.interpreter(TLS_CA="a", CI="1", REDIS_PORT="tcp://a:1")
        neighbour("client").ok()
        wait_for(lambda: "did you mean FENCELOCK_CA" in "".join(neighbour.log), "the warning")

    def test_revocation_lists_count_and_files_are_read_again(self):
        self.now = self.dir.stat().st_mtime
        root = self.issue("root", None, is_ca=True)
        self.issue("main", "root", is_ca=True)
        self.issue("node", "main")
        self.write("trusted", root)
        endpoint, good = self.start(NODE + revocation.TLS)[1], self.listing("main")
        files = {"cert": self.dir / "node.crt", "key": self.dir / "node.key", "timeout": 500}
        on_hold = self.listing("main", "node", hours=(-2, 99), reason="certificateHold")
        for lists, words in ((good + self.listing("main", "node"), "was revoked"), (on_hold, "was revoked"),
                             (good + self.listing("root", "main"), "was revoked"), (self.listing("root"), "missing"),
                             (self.listing("main", hours=(-9, -2)), "expired")):
            client = self.client(endpoint, ca=self.write("own", root + lists), **files)
            self.refusal(client, words)
        self.write("own", "\ufeff" + (root + on_hold + good).replace("\n", "\r\n"))
        acquire(client, "job").ok()
        self.send("client", ca=self.write("cut", root + good[:-40])).fails("InvalidArgument", field="tls")
        self.issue("node", None)
        self.refusal(self.client(endpoint, ca=self.dir / "root.crt", **files), "certificate")


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], "-v", "-k", os.environ.get("ONLY", "test")], warnings="ignore")
