"""A client that keeps running while the clusters at its endpoints change."""
import concurrent.futures
import queue
import threading
import unittest

import fencelock

from rig import PATIENCE, Site, wait_for


def token(client, name, wait=PATIENCE):
    with client.lock(name, wait=wait) as lock:
        return lock.token


class Watch:
    def __init__(self, client, name, prefix=False):
        self.events = queue.Queue()
        threading.Thread(target=self.read, args=(client.watch(name, prefix=prefix),), daemon=True).start()
        self.expect(kind="caught_up")

    def read(self, events):
        try:
            for event in events:
                self.events.put(event)
        except fencelock.Error as error:
            self.events.put(error)

    def expect(self, **fields):
        while True:
            event = self.events.get(timeout=PATIENCE)
            if isinstance(event, Exception):
                raise event
            if all(getattr(event, field) == value for field, value in fields.items()):
                return


class Identity(unittest.TestCase):
    def setUp(self):
        self.eu = Site(self).create()
        self.threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())

    def client(self, *sites, ttl=30, timeout=PATIENCE):
        return self.enterContext(fencelock.Client(",".join(site.grpc for site in sites), ttl=ttl, timeout=timeout))

    def add_us(self):
        us = Site(self).create()
        self.eu.tool("placement", "apply", "-", input=f"version 0\ncoordinator eu\ncluster eu {self.eu.grpc}\n"
                     f"cluster us {us.grpc}\nprefix * eu\nprefix us/ us\n")
        return us

    def test_a_new_cluster_at_the_address_is_refused_with_advice(self):
        client, old = self.client(self.eu, ttl=10, timeout=5), self.eu.id
        client.describe("job")
        self.eu.kill()
        errors = queue.Queue()
        self.enterContext(client.election("leader", on_error=errors.put))
        errors.get(timeout=PATIENCE)
        self.eu.create()
        self.assertIn("restart this client", str(errors.get(timeout=PATIENCE)))
        calls = (lambda: token(client, "job", 0), lambda: client.describe("job"), lambda: list(client.names("")),
                 lambda: next(client.watch("job")), lambda: client.lock("job", fast=True).acquire())
        for call in [self.threads.submit(call) for call in calls]:
            self.assertRegex(str(call.exception()), f"{old}.*{self.eu.id}.*restart this client")
        for call in "Describe?name=job", "Watch?name=job":
            status, cluster, body = self.eu.get(call, old)
            self.assertEqual((status, cluster, body["error"]["reason"]), (421, self.eu.id, "WRONG_CLUSTER"))
        self.assertEqual(self.eu.get("Describe?name=job", self.eu.id.upper())[0], 200)
        for text in "eu", "0" * 16, "g" * 16, self.eu.id + "0":
            self.assertEqual(self.eu.get("Describe?name=job", text)[2]["error"]["field"], "fencelock-cluster")

    def test_waits_and_watches_follow_two_restores_of_one_backup(self):
        client, first, backup = self.client(self.eu), self.eu.id, self.eu.back_up()
        watch = Watch(client, "job")
        for _ in range(2):
            lost = threading.Event()
            held = client.lock("job", on_lost=lambda *_: lost.set()).acquire()
            before = held.token
            watch.expect(token=before)
            self.eu.kill()
            waiter = self.threads.submit(token, client, "job")
            self.eu.restore(backup)
            self.assertGreater(waiter.result(), before)
            self.assertTrue(lost.wait(PATIENCE))
            self.assertEqual(self.eu.get("GetPlacement", first)[1], f"{self.eu.id},{first}")
            watch.expect(kind="caught_up")

    def test_endpoints_of_two_clusters_work_while_either_answers(self):
        us = self.add_us()
        client = self.client(self.eu, us)
        with client.lock("eu/held"), client.lock("us/held"):
            for down, prefix in (self.eu, "us/"), (us, "eu/"):
                down.kill()
                for user in client, self.client(self.eu, us):
                    self.assertEqual([item.name for item in user.names(prefix)], [prefix + "held"])
                    token(user, prefix + "job")
                down.start()
                token(client, ("eu/" if down is self.eu else "us/") + "job")  # the other cluster has confirmed it

    def test_a_client_follows_the_replacement_of_its_own_cluster(self):
        us, new = self.add_us(), Site(self)
        client, backup = self.client(us), us.back_up()
        watch, before = Watch(client, "us/", prefix=True), token(client, "us/job")
        us.kill()
        election = self.enterContext(client.election("us/job", on_error=lambda *_: None))
        us.create()
        self.eu.tool("placement", "replace", "us", new.restore(backup).grpc, "--old-ttl", "0")
        wait_for(election.is_leader, "the election")
        self.assertGreater(election.token, before)
        watch.expect(token=election.token)

    def test_a_restored_cluster_confirms_no_lease_before_it_is_in_the_table(self):
        us = self.add_us()
        moved = dict(name="us/moved/job", lease_ms=3_600_000, lease_id="12" * 16)
        kept = dict(moved, name="us/job", lease_id="34" * 16)
        self.assertTrue(us.get("Acquire", **moved)[2]["granted"])
        granted, backup = us.get("Acquire", **kept)[2]["token"], us.back_up()
        us.get("ReleaseLease", lease_id=moved["lease_id"])
        self.eu.tool("placement", "move", "us/moved/", "eu")
        us.kill()
        us.restore(backup)
        self.assertEqual(us.get("Acquire", **moved)[0], 503)
        self.eu.tool("placement", "replace", "us", us.grpc, "--old-ttl", "0")
        self.assertEqual(us.get("Acquire", **moved)[0], 421)
        self.assertEqual(wait_for(lambda: us.get("Acquire", **kept)[2].get("token"), "the lease"), granted)

    def test_the_ttl_of_sessions_does_not_vouch_for_leases(self):
        self.eu.tool("acquire", "job", "--lease", "1h", "--hold-session", "file")
        backup = self.eu.back_up()
        self.eu.kill()
        self.assertIn("rely on their leases", self.eu.tool("restore", backup, "--node-id", "1", "--dir", "new",
                                                           "--peer", f"1={self.eu.peer}", "--old-ttl", "1s", code=1))

    def test_a_release_at_the_wrong_cluster_keeps_the_file_of_the_lease(self):
        self.eu.tool("acquire", "job", "--lease", "1h", "--hold-session", "file")
        self.assertIn("by this cluster", Site(self).create().tool("release", f"{self.eu.root}/file", code=76))
        self.eu.tool("release", "file")

    def test_a_wait_leaves_a_cluster_that_was_switched_off_after_a_move(self):
        us = self.add_us()
        client = self.client(self.eu)
        client.describe("us/job")
        self.eu.tool("placement", "move", "us/", "eu")
        us.kill()
        watch = self.threads.submit(Watch, client, "us/job")
        with client.lock("us/job", wait=PATIENCE) as lock:
            watch, granted = watch.result(), lock.token
        watch.expect(token=granted)

    def test_release_finds_the_home_while_the_first_cluster_is_down(self):
        us = self.add_us()
        self.eu.tool("acquire", "us/job", "--hold-session", "file")
        self.eu.kill()
        self.eu.tool("release", "file")
        self.assertFalse(self.client(us).describe("us/job").holders)


if __name__ == "__main__":
    unittest.main(verbosity=2)
