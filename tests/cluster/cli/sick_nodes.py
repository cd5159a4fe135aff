"""One node is sick but alive: the signs lead to it, and the runbook's steps help."""
import pathlib
import re
import socket
import subprocess
import tempfile
import time
import unittest

from rig import PATIENCE, ROOT, Bed, Certs, Prometheus, Proxy, Redis, wait_for

SMALL = ["--disk-reserve=4MiB", "--bootstrap-wait=0"]


class Link(Proxy):
    damages = False  # flips a bit in each request but the first few of a connection, which greet
    request_delay_s = 0

    def pump(self, pair, source, sink):
        super().pump(pair, Requests(self, source) if source is pair[0] else source, sink)


class Requests:
    def __init__(self, link, source):
        self.link, self.source, self.close, self.reads = link, source, source.close, 0

    def recv(self, size):
        data = self.source.recv(size)
        self.reads += 1
        time.sleep(self.link.request_delay_s)
        return data[:-1] + bytes([data[-1] ^ 1]) if data and self.link.damages and self.reads > 4 else data


class LinkedBed(Bed):
    """Other nodes reach node i through links[i]."""

    def __init__(self, test, **more):
        super().__init__(3, options=SMALL, **more)
        self.links = {i: test.enterContext(Link(self.peer(i))) for i in self.nodes}

    def cluster_options(self):
        return ["--cluster=bed", *(f"--peer={i}={link.endpoint}" for i, link in self.links.items())]


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())


class Damage(Case):
    def test_the_log_names_the_node_and_the_cause(self):
        for certs, cause in (None, "a frame has a wrong checksum"), (Certs(self.dir), "TLS error: .*bad record mac"):
            with self.subTest(cause), LinkedBed(self, certs=certs) as bed:
                self.assertNotIn("damaged data", bed.log(3))
                bed.links[3].damages = True
                line = rf"damaged data on the connection with node [12] at 127.0.0.1:\d+ \({cause}\)"
                wait_for(lambda: re.search(line, bed.log(3)), line)

    def test_damage_between_a_client_and_its_node(self):
        bed = self.enterContext(Bed(1, options=SMALL, certs=Certs(self.dir)))
        link = self.enterContext(Link(bed.endpoints()))
        link.damages = True
        self.enterContext(bed.start_tool("bench", "--endpoints", link.endpoint, "--clients=1",
                                         stdout=subprocess.DEVNULL))
        bed.nodes[1].process.await_log("damaged data on the connection with the client at")

    def test_many_invalid_frames_give_few_lines(self):
        bed = self.enterContext(Bed(1, options=SMALL))
        greeting, empty_ping = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0", b"\0\0\0\6\0\0\0\0\0"
        began = time.monotonic()
        for _ in range(50):
            with socket.create_connection(("127.0.0.1", bed.grpc_ports[1]), PATIENCE) as client:
                client.sendall(greeting + empty_ping)
                while client.recv(4096):
                    pass
        lines = bed.log(1).count("(invalid HTTP/2 frame: FRAME_SIZE_ERROR)")
        self.assertIn(lines, range(1, 3 + int(time.monotonic() - began)))


class Alerts(Case):
    def watch(self, bed):
        rules = pathlib.Path(self.dir, "alerts.yaml")
        text = pathlib.Path(ROOT, "packaging/monitoring/alerts.yaml").read_text()
        rules.write_text(re.sub(r"for: \w+", "for: 0s", text).replace("[5m]", "[10s]"))
        self.prometheus = self.enterContext(Prometheus(self.dir, list(bed.http.values()), [str(rules)]))

    def alerts(self, word):
        alerts = (self.prometheus.get("alerts") or {"alerts": []})["alerts"]
        return [alert for alert in alerts if word in alert["labels"]["alertname"]]

    def await_redis_alert(self, *expected):
        wait_for(lambda: [(alert["labels"]["alertname"], alert["labels"].get("instance"))
                          for alert in self.alerts("Redis")] == [expected], expected)

    def test_a_gateway_that_alone_cannot_reach_redis_is_named(self):
        redis, bed = self.enterContext(Redis()), Bed(3, options=SMALL, http=True)
        route = self.enterContext(Proxy(redis.address))
        bed.own_options = {i: [f"--redis=main={route.endpoint if i == 3 else redis.address}"] for i in bed.nodes}
        self.watch(self.enterContext(bed))

        def fast_lock(ids, wait):
            return bed.tool("run", "L", "--tier=fast", "--wait", wait, "--", "true", check=False,
                            env=bed.environment(ids) | {"FENCELOCK_REDIS": "gateway"}).returncode == 0
        self.assertTrue(fast_lock([3], "1m"))
        route.is_cut = True
        self.await_redis_alert("FencelockGatewayWithoutRedis", bed.http[3])
        problem = bed.json("status", ids=[3])["verdict"]["problems"][0]
        self.assertIn("this gateway (node 3) cannot reach Redis server main", problem["text"])
        self.assertIn("Compare another gateway", problem["next_step"])
        self.assertNotIn("Redis", bed.tool("status", ids=[1]).stdout)
        self.assertFalse(fast_lock([3], "1s"))
        bed.terminate(3)
        self.assertTrue(fast_lock([3, 1], "1m"))
        redis.kill()
        self.await_redis_alert("FencelockRedisDown", None)

    def test_slow_acquires_lead_to_the_leader(self):
        bed = self.enterContext(LinkedBed(self, http=True, directory="/dev/shm"))
        self.watch(bed)
        sick = bed.leader()
        others = [i for i in bed.nodes if i != sick]
        bed.links[sick].request_delay_s = 0.03
        self.enterContext(bed.start_tool("bench", "--rate=40", "--seconds=600", ids=others, stdout=subprocess.DEVNULL))
        wait_for(lambda: any(f"the leader, {bed.http[sick]}," in alert["annotations"]["description"]
                             for alert in self.alerts("AcquiresSlow")), "the alert")
        quick = 'sum(fencelock_gateway_unqueued_acquire_seconds_bucket{le="0.015"})'
        self.assertEqual(self.prometheus.ask(quick), 0)
        bed.tool("transfer-leader")
        wait_for(lambda: self.prometheus.ask(quick), "quick acquires")


if __name__ == "__main__":
    unittest.main(verbosity=2)
