"""What a client must do when the node behind its proxy is frozen.

    frozen.py COMMAND...
"""
import sys
import unittest

from clients.conformance.surroundings import Case, acquire, events_until
from cluster import proxies
from rig import Nginx, Proxy, Site, free_ports

REQUESTS_BEFORE_GOAWAY = 5
HOUR_MS = 3_600_000
BEFORE_IDLE_PROBE_MS = 10_000


class Frozen(Case):
    def test_a_watch_moves_on_after_nginx_has_retired_its_connection(self):
        site, ports = Site(self).create(), free_ports(2)
        paths = [self.enterContext(Proxy(site.grpc)) for _ in ports]
        page = proxies.from_page("nginx")
        servers = [page.replace("4362", f"127.0.0.1:{port}").replace("10.0.0.1:3362", path.endpoint)
                   for port, path in zip(ports, paths)]
        http = f"keepalive_requests {REQUESTS_BEFORE_GOAWAY}; {''.join(servers)}"
        self.enterContext(Nginx(self.dir / "nginx", http, ports))
        client = self.client(",".join(f"127.0.0.1:{port}" for port in ports))
        watch = client("watch", name="job")
        events_until(watch, kind="caught_up")
        [used] = [path for path in paths if path.connections]
        for _ in range(REQUESTS_BEFORE_GOAWAY):
            client("describe", name="job").ok()
        used.is_cut = True
        holder = self.client(site.grpc)
        events_until(watch, token=acquire(holder, "job").token)
        holder("close").ok()  # while its node runs

    def test_a_request_leaves_a_frozen_gateway_before_the_next_heartbeat(self):
        site = Site(self).create()
        paths = [self.enterContext(Proxy(site.grpc)) for _ in range(2)]
        client = self.client(",".join(path.endpoint for path in paths), ttl=HOUR_MS, timeout=BEFORE_IDLE_PROBE_MS)
        first = acquire(client, "first").ok()
        for path in paths:
            path.is_cut = bool(path.connections)
        self.assertGreater(client("acquire", name="second", wait=0).token, first.token)
        client("close").ok()


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], "-v"], warnings="ignore")
