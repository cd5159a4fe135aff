"""What a client must do when a cluster has an outdated placement table.

    outdated.py COMMAND...
"""
import re
import sys
import unittest

from clients.conformance.runner import MINUTE
from rig import Site, wait_for
from surroundings import Case, acquire, events_until, names


class Outdated(Case):
    def place(self, lines, **sites):
        clusters = "".join(f"cluster {name} {site.grpc}\n" for name, site in sites.items())
        sites["eu"].tool("placement", "apply", "-", input=f"version 0\ncoordinator eu\n{clusters}prefix * eu\n{lines}")
        self.send = self.interpreter()  # it ends before the clusters, so its sessions close at once

    def test_lists_and_watches_find_a_home_that_their_cluster_does_not_know(self):
        """A list visits the clusters by their IDs, so the unknown home comes before the one that announces it."""
        us, ap, eu = sorted((Site(self).create() for _ in range(3)), key=lambda site: site.id)
        self.place("prefix job/ap/ ap\n", eu=eu, us=us, ap=ap)
        holder = self.client(eu.grpc)
        held = [acquire(holder, name).ok() for name in ("job/ap/1", "job/eu/1")]
        ap.kill()
        first = eu.get("GetPlacement")[2]["table"]
        head, now = re.sub(r"(?m)^prefix .*\n", "", first), re.findall(r"(?m)^prefix .*\n", first)
        future = [*now, "prefix job/us/ us\n"]
        for version, lines in (2, now + [f"next {line}" for line in future]), (3, future):
            for site in eu, us:
                table = head.replace("version 1", f"version {version}") + "".join(lines)
                self.assertEqual(site.get("SetPlacement", service="AdminService", table=table)[0], 200)
        ap.start()
        held.append(acquire(holder, "job/us/1").ok())
        wanted = ["job/ap/1", "job/eu/1", "job/us/1"]
        self.assertEqual(names(self.client(ap.grpc), "job/"), wanted)
        events = events_until(self.client(ap.grpc)("watch", name="job/", prefix=1), kind="caught_up")
        self.assertEqual(sorted({event["name"] for event in events if event["kind"] == "present"}), wanted)
        self.assertEqual(ap.get("GetPlacement")[2]["table"], first)

    def test_a_release_by_force_follows_a_refusal_to_the_home_of_its_name(self):
        eu, us = Site(self).create(), Site(self).create()
        self.place("prefix us/ us\n", eu=eu, us=us)
        lock = acquire(self.client(us.grpc), "us/job")
        self.client(eu.grpc)("force_release", name="us/job", token=lock.token, reason="stuck").ok(released=1)
        lock.next("lost").has(cause="force_release")

    def test_a_client_leaves_a_replaced_cluster_that_has_returned(self):
        eu, old, new = Site(self).create(), Site(self).create(), Site(self)
        self.place("prefix us/ us\n", eu=eu, us=old)
        backup, clients = old.back_up(), [self.client(eu.grpc) for _ in range(3)]
        for client in clients:
            client("describe", name="us/job").ok()
        old.kill()
        new.restore(backup)
        eu.tool("placement", "replace", "us", new.grpc, "--old-ttl", "0")
        token = acquire(self.client(eu.grpc), "us/job").token
        eu.kill()
        old.start("--confirm-placement=no")  # like a cluster that was only cut off
        watches = [self.client(old.grpc)("watch", name="us/job", prefix=flag) for flag in (0, 1)]
        for watch in watches:
            events_until(watch, kind="caught_up")
        eu.start()
        wait_for(lambda: old.get("Describe?name=us/job")[0] == 421, "the answer of eu")
        for watch in watches:
            events_until(watch, token=token)
        clients[0]("describe", name="us/job").ok().next("holder").has(token=token)
        self.assertEqual(names(clients[1], "us/"), ["us/job"])
        self.assertGreater(clients[2]("acquire", name="us/other", wait=MINUTE).token, token)
        self.assertGreater(self.client(old.grpc)("acquire", name="us/at-once", wait=0).token, token)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], warnings="ignore")
