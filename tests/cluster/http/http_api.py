"""The HTTP port of a real cluster: the transcript of docs/reference/http-api.md, what strangers send, and who may ask."""
import http.client
import json
import os
import re
import socket
import subprocess
import tempfile
import threading
import unittest

from prometheus_client.parser import text_string_to_metric_families

from rig import PATIENCE, ROOT, Bed, ask_http, call_http, wait_for

MARK = "---- next ----"


def transcript(page):
    """The commands of the page's console blocks, and what each prints."""
    steps = []
    for block in re.findall(r"```console\n(.*?)```", page, re.DOTALL):
        for line in block.splitlines():
            if line.startswith("$ "):
                steps.append((line[2:], []))
            else:
                steps[-1][1].append(line)
    return steps


def shape(text):
    """Without what differs from run to run: ids and numbers."""
    return re.sub(r"\d+", "N", re.sub(r"s_[0-9a-f]{32}", "SESSION", text))


class Http(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Bed(nodes=3, http=True))
        cls.address = cls.cluster.http[1]
        # Each takes ten seconds to be given up: they wait beside the other tests.
        cls.slow = [cls.dribble(b"GET / HTTP/1.1\r\nHost: localhost\r\n"), cls.dribble(b"")]

    @classmethod
    def connect(cls, address=None):
        host, port = (address or cls.address).rsplit(":", 1)
        return socket.create_connection((host, int(port)), PATIENCE)

    @classmethod
    def dribble(cls, begun):
        s = cls.enterClassContext(cls.connect())
        s.sendall(begun)
        return s, begun

    def ask(self, method, path, body=None, address=None, **headers):
        """(status, document, headers) of one request."""
        if isinstance(body, (dict, list)):
            body = json.dumps(body)
        if body is not None:
            headers.setdefault("Content_Type", "application/json")
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        answer = ask_http(address or self.address, path, body, method, headers)
        return answer.status, answer.body, answer.headers

    def call(self, name, body, address=None):
        return call_http(address or self.address, name, **body)

    def open(self, client="test", ttl_ms=60000, address=None):
        return self.call("LockService/OpenSession", {"client": client, "ttl_ms": ttl_ms}, address)["session_id"]

    def test_the_documentation_s_transcript_is_what_happens(self):
        self.follow(os.path.join("docs", "reference", "http-api.md"), 7)

    def test_the_guide_takes_keeps_and_releases_a_lock_with_curl(self):
        self.follow("docs/guide/curl.md", 11)

    def test_the_guides_recipes_do_no_work_without_their_locks(self):
        with Bed(nodes=1, http=True) as bed, open(os.path.join(ROOT, "docs/guide/curl.md")) as page:
            script = "\n".join(command for command, _ in transcript(page.read()))
            script = script.replace("127.0.0.1:3364", bed.http[1])
            bed.leader()
            for name in "backup/orders", "deploy/shop":
                call_http(bed.http[1], "LockService/Acquire", name=name, lease_ms=600000)
            done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, timeout=PATIENCE)
        self.assertNotIn("start the", done.stdout)
        self.assertEqual(done.stderr.count("returned error: 409"), 2, done.stderr)

    def test_an_acquire_that_is_not_granted_has_the_status_409_and_names_the_holder(self):
        def acquire(**fields):
            return self.ask("POST", "/v1/LockService/Acquire", fields)

        status, held, _ = acquire(name="conflict", session_id=self.open("first"))
        self.assertEqual((status, held["granted"]), (200, True))
        session = {"session_id": self.open()}
        for request in ({"name": "conflict", **session}, {"name": "conflict", "wait_ms": 20, **session},
                        {"name": "conflict", "lease_ms": 60000},
                        {"locks": [{"name": "conflict"}, {"name": "conflict/free"}], **session}):
            status, busy, headers = acquire(**request)
            self.assertEqual((status, busy["granted"], busy["cause"], busy["holder"]["client"]),
                             (409, False, "TIMED_OUT", "first"), request)
            self.assertEqual(headers["Cache-Control"], "no-store")

    def follow(self, path, steps_min):
        with open(os.path.join(ROOT, path)) as page:
            steps = transcript(page.read())
        self.assertGreaterEqual(len(steps), steps_min)
        commands = [c if not c.startswith("HTTP=") else f"HTTP=http://{self.address}" for c, _ in steps]
        with tempfile.TemporaryDirectory() as scratch:
            said = subprocess.run(["bash", "-c", f"\necho '{MARK}'\n".join(commands)], cwd=scratch, check=True,
                                  capture_output=True, text=True, timeout=PATIENCE).stdout
            self.assertEqual(os.listdir(scratch), [], "two copies of the script would share these files")
        for (command, expected), got in zip(steps, said.split(MARK + "\n"), strict=True):
            self.assertEqual(shape(got.strip()), shape("\n".join(expected)), command)

    def test_alive_and_useful_are_two_things(self):
        self.assertEqual(self.ask("GET", "/healthz")[:2], (200, "alive\n"))
        self.assertEqual(self.ask("HEAD", "/healthz")[0], 200)
        wait_for(lambda: re.fullmatch(r"node [123] leads\n", self.ask("GET", "/readyz")[1]), "a node that is ready")
        with Bed(nodes=3, http=True) as other:
            address = other.http[1]
            other.kill(2, 3)
            wait_for(lambda: self.ask("GET", "/readyz", address=address)[0] == 503, "a node that is of no use")
            self.assertEqual(self.ask("GET", "/healthz", address=address)[0], 200)
            status, document, _ = self.ask("POST", "/v1/LockService/OpenSession", {}, address)
            self.assertEqual((status, document["error"]["reason"]), (503, "NO_LEADER"))

    def test_a_cluster_that_may_not_grant_stays_ready_and_fails_its_verdict(self):
        with Bed(nodes=1, http=True, options=["--require-placement"]) as other:
            wait_for(lambda: self.ask("GET", "/readyz", address=other.http[1])[0] == 200, "a node that is ready")
            self.assertEqual(other.tool("status", "--check", check=False).returncode, 2)
            figures = self.ask("GET", "/metrics", address=other.http[1])[1]
            self.assertIn("\nfencelock_ready 1\n", figures)
            self.assertIn("\nfencelock_node_grants_locks 0\n", figures)

    def test_bad_arguments_are_told_by_their_field(self):
        session = self.open()
        acquire = {"session_id": session, "name": "L"}
        long_name = "x" * 513
        for call, body, field in [
                ("Acquire", {**acquire, "name": ""}, "name"),
                ("Acquire", {"session_id": session}, "name"),
                ("Acquire", {"name": "L"}, "session_id"),
                ("Acquire", {**acquire, "name": long_name}, "name"),
                ("Acquire", {**acquire, "name": "a\nb"}, "name"),
                ("Acquire", {**acquire, "name": 5}, "name"),
                ("Acquire", {**acquire, "name": ["L"]}, "name"),
                ("Acquire", {**acquire, "wait_ms": -1}, "wait_ms"),
                ("Acquire", {**acquire, "wait_ms": 1.5}, "wait_ms"),
                ("Acquire", {**acquire, "wait_ms": "10s"}, "wait_ms"),
                ("Acquire", {**acquire, "wait_ms": ""}, "wait_ms"),
                ("Acquire", {**acquire, "waitMs": 2 ** 32}, "wait_ms"),
                ("Acquire", {**acquire, "wait_ms": 30 * 86400000 + 1}, "wait_ms"),
                ("Acquire", {**acquire, "wait_ms": True}, "wait_ms"),
                ("Acquire", {**acquire, "request_id": 0}, "request_id"),
                ("Acquire", {**acquire, "request_id": str(2 ** 64)}, "request_id"),
                ("Acquire", {**acquire, "mode": "SHARD"}, "mode"),
                ("Acquire", {**acquire, "mode": 17}, "mode"),
                ("Acquire", {**acquire, "mode": "COUNTED"}, "limit"),
                ("Acquire", {**acquire, "limit": 3}, "limit"),
                ("Acquire", {**acquire, "tokn": 3}, "tokn"),
                ("Release", {**acquire, "token": 0}, "token"),
                ("Release", {**acquire, "token": 2 ** 53}, "token"),
                ("OpenSession", {"ttl_ms": 999}, "ttl_ms"),
                ("OpenSession", {"client": "x" * 129}, "client"),
                ("Describe", {"name": "x", "stale_ok": "yes"}, "stale_ok"),
                ("CreateSession", {"options": []}, "options"),
                ("CreateSession", {"options": {"client": "\t"}}, "client")]:
            status, document, _ = self.ask("POST", f"/v1/LockService/{call}", body)
            self.assertEqual((status, document["error"].get("field")), (400, field), (call, body))
            self.assertTrue(document["error"]["message"].startswith(field), document)

    def test_nonsense_is_refused_and_says_why(self):
        for body in ["", "{", "[]", "5", "null", '"x"', "\0", "\xff", '{"a": 1, "a": 2}', '{"name": "\\u0000"}',
                     '{"name": "\\ud800"}', "[" * 60000, '{"wait_ms": 99999999999999999999}']:
            status, document, _ = self.ask("POST", "/v1/LockService/Acquire", body.encode("latin-1"))
            self.assertEqual(status, 400, body[:40])
            self.assertTrue(document["error"]["message"], body[:40])
        for query in ["name=%", "name=%zz", "name=%ff", "name=%00", "name=a&name=b", "nam=a", "name=a&stale_ok=5"]:
            self.assertEqual(self.ask("GET", f"/v1/LockService/Describe?{query}")[0], 400, query)

    def test_names_survive_the_query(self):
        session = self.open()
        for name in ["a b", "a+b", "100%", "ä/ö?&=#", "x" * 512, "😀"]:
            self.call("LockService/Acquire", {"session_id": session, "name": name})
            encoded = "".join(f"%{byte:02x}" for byte in name.encode())
            status, document, _ = self.ask("GET", f"/v1/LockService/Describe?name={encoded}")
            self.assertEqual((status, document["name"], document["held"]), (200, name, True))

    def test_numbers_are_read_as_strings_and_never_rounded(self):
        session = self.open()
        top = 2 ** 64 - 1
        granted = self.call("LockService/Acquire", {"session_id": session, "name": "n", "request_id": str(top)})
        self.assertEqual(granted["request_id"], str(top))
        again = self.call("LockService/Acquire", {"session_id": session, "name": "n", "request_id": str(top)})
        self.assertEqual(again["token"], granted["token"])
        self.call("LockService/Release", {"sessionId": session, "name": "n", "token": str(granted["token"])})

    def test_methods_and_addresses(self):
        for method, path, status in [("GET", "/v1/LockService/Acquire", 405), ("PUT", "/v1/LockService/Acquire", 405),
                                     ("DELETE", "/v1/LockService/Describe", 405), ("POST", "/healthz", 405),
                                     ("GET", "/v1/LockService/NoSuch", 404), ("POST", "/v1/LockService/Watch/x", 404),
                                     ("GET", "/v1/LockService/" + "x" * 500, 404), ("OPTIONS", "*", 404),
                                     ("HEAD", "/v1/LockService/Watch?name=a", 405), ("GET", "/no/such", 404), ("GET", "/../etc/passwd", 404),
                                     ("GET", "/v1/", 200), ("GET", "/v1/AdminService/Status?all_nodes=true", 200),
                                     ("POST", "/v1/AdminService/Status", 200)]:
            got, document, headers = self.ask(method, path, "" if method == "POST" else None)
            self.assertEqual(got, status, (method, path))
            if status == 405:
                self.assertIn("Allow", headers)
        self.assertEqual(self.ask("POST", "/v1/LockService/OpenSession", "{}", Content_Type="text/plain")[0], 415)
        self.assertEqual(self.ask("POST", "/v1/LockService/OpenSession", "{}",
                                  Content_Type="application/json; charset=utf-8")[0], 200)

    def test_pages_from_elsewhere_neither_act_nor_read(self):
        ours, evil = f"http://{self.address}", "http://evil.example:3364"
        self.assertEqual(self.ask("POST", "/v1/LockService/OpenSession", {}, Origin=ours)[0], 200)
        for reason, headers in [("FOREIGN_PAGE", {"Origin": evil}), ("FOREIGN_PAGE", {"Origin": "null"}),
                                ("FOREIGN_PAGE", {"Origin": ours + ".evil.example"}),
                                ("UNKNOWN_HOST", {"Origin": evil, "Host": "evil.example:3364"}),
                                ("UNKNOWN_HOST", {"Host": "evil.example"}),
                                ("UNKNOWN_HOST", {"Host": "127.0.0.1.evil.example"})]:
            status, document, _ = self.ask("POST", "/v1/LockService/OpenSession", {}, **headers)
            self.assertEqual((status, document["error"]["reason"]), (403, reason), headers)
            self.assertEqual(self.ask("GET", "/v1/AdminService/ListSessions", **headers)[0], 403, headers)

    def test_names_and_origins_are_those_that_were_configured(self):
        """On all addresses, where DNS rebinding gets to; behind a reverse proxy; and with a scraper that has a name for us."""
        options = ["--http-listen", "*:0", "--trusted-network", "--http-host", "locks.example,tunnel.example:8443"]
        with Bed(nodes=1, options=options) as bed:
            address = f"127.0.0.1:{bed.nodes[1].process.http.rsplit(':', 1)[1]}"

            def visit(host, origin=None, path="/v1/LockService/OpenSession", **more):
                headers = {"Host": host, **({"Origin": origin} if origin else {})}
                status, document, _ = self.ask("GET" if origin is None else "POST", path, origin and {}, address, **headers)
                return status if status != 403 else document["error"]["reason"]

            for host in (address, "10.1.2.3", "[::1]:3364", "LocalHost:3364", "locks.example", "tunnel.example"):
                self.assertEqual(visit(host, path="/"), 200, host)
                self.assertEqual(visit(host, f"http://{host}"), 200, host)
            for path in ("/", "/v1/LockService/List", "/v1/Monitor"):
                self.assertEqual(visit("evil.example", path=path), "UNKNOWN_HOST", path)
            # A proxy may pass its own name on, or ours.
            self.assertEqual(visit(address, "https://locks.example"), 200)
            self.assertEqual(visit(address, "https://tunnel.example:8443"), 200)
            self.assertEqual(visit(address, "https://tunnel.example"), "FOREIGN_PAGE")
            self.assertEqual(visit(address, "http://localhost:8080"), "FOREIGN_PAGE")

            session = self.open(address=address)
            for _ in range(50):
                granted = self.call("LockService/Acquire", {"session_id": session, "name": "busy"}, address)
                self.call("LockService/Release", {"session_id": session, "name": "busy", "token": granted["token"]}, address)

            def names(host):
                return 'name="busy"' in self.ask("GET", "/metrics", address=address, Host=host)[1]
            wait_for(lambda: names("locks.example"), "the busiest names")
            self.assertFalse(names("prometheus-calls-us.example"))
            for path in ("/healthz", "/readyz", "/metrics"):
                self.assertEqual(visit("10-0-0-1.pod.cluster.local", path=path), 200, path)

    def test_a_waiter_is_granted_when_the_holder_releases(self):
        holder, waiter = self.open("holder"), self.open("waiter")
        first = self.call("LockService/Acquire", {"session_id": holder, "name": "handed"})
        answers = []
        thread = threading.Thread(target=lambda: answers.append(self.call(
            "LockService/Acquire", {"session_id": waiter, "name": "handed", "wait_ms": 60000},
            self.cluster.http[2])))
        thread.start()
        wait_for(lambda: self.ask("GET", "/v1/LockService/Describe?name=handed")[1]["waiter_count"] == 1, "a waiter")
        self.call("LockService/Release", {"session_id": holder, "name": "handed", "token": first["token"]})
        thread.join(PATIENCE)
        self.assertTrue(answers[0]["granted"])
        self.assertGreater(answers[0]["token"], first["token"])

    def waiters(self, name, address=None):
        return self.ask("GET", f"/v1/LockService/Describe?name={name}", address=address)[1]["waiter_count"]

    def start_waiting(self, name, session, address=None, **more):
        """A connection on which an acquire waits, as one of the name's waiters."""
        before = self.waiters(name, address)
        body = json.dumps({"session_id": session, "name": name, "wait_ms": 600000, **more})
        s = self.connect(address)
        self.addCleanup(s.close)
        s.sendall(f"POST /v1/LockService/Acquire HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                  f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        wait_for(lambda: self.waiters(name, address) == before + 1, "a waiter")
        return s

    def test_a_client_that_leaves_leaves_the_queue(self):
        self.call("LockService/Acquire", {"session_id": self.open(), "name": "left"})
        self.start_waiting("left", self.open()).close()
        wait_for(lambda: self.waiters("left") == 0, "an empty queue")

    def test_a_client_that_chose_its_request_id_finds_its_place_again(self):
        """C02: its connection broke, and somebody else came meanwhile."""
        holder, first, second = self.open(), self.open(), self.open()
        token = self.call("LockService/Acquire", {"session_id": holder, "name": "kept"})["token"]
        self.start_waiting("kept", first, request_id=7).close()
        later = self.start_waiting("kept", second)
        answers = []
        thread = threading.Thread(target=lambda: answers.append(self.call(
            "LockService/Acquire", {"session_id": first, "name": "kept", "wait_ms": 600000, "request_id": 7})))
        thread.start()
        self.call("LockService/Release", {"session_id": holder, "name": "kept", "token": token})
        thread.join(PATIENCE)
        self.assertTrue(answers[0]["granted"])
        self.assertEqual(self.waiters("kept"), 1)
        self.call("LockService/Release", {"session_id": first, "name": "kept", "token": answers[0]["token"]})
        self.assertIn(b'"granted": true', later.recv(65536))

    def watch(self, query):
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE)
        self.addCleanup(connection.close)
        connection.request("GET", f"/v1/LockService/Watch?{query}")
        response = connection.getresponse()
        response.leave = connection.close
        return response

    def test_a_watch_tells_each_change_as_a_line(self):
        session = self.open("watched")
        granted = self.call("LockService/Acquire", {"session_id": session, "name": "w/1"})
        watch = self.watch("name=w/&is_prefix=true")
        self.assertEqual((watch.status, watch.headers["Content-Type"]), (200, "application/x-ndjson"))
        kinds = [json.loads(watch.readline()) for _ in range(2)]
        self.assertEqual([e["kind"] for e in kinds], ["PRESENT", "CAUGHT_UP"])
        self.call("LockService/Release", {"session_id": session, "name": "w/1", "token": granted["token"]})
        self.call("LockService/Acquire", {"session_id": session, "name": "w/2"})
        ended, begun = json.loads(watch.readline()), json.loads(watch.readline())
        self.assertEqual((ended["kind"], ended["name"], ended["cause"]), ("ENDED", "w/1", "RELEASED"))
        self.assertEqual((begun["kind"], begun["name"], begun["client"]), ("GRANTED", "w/2", "watched"))
        again = self.watch(f"name=w/&is_prefix=true&from_index={ended['index']}")
        self.assertEqual(json.loads(again.readline()), ended)
        watches = ("fencelock_gateway_watches",)
        self.assertGreaterEqual(self.samples(1)[watches], 2)
        watch.leave()
        again.leave()
        watch.close()
        again.close()
        wait_for(lambda: self.samples(1)[watches] == 0, "the end of watches that nobody reads")

    def test_a_watch_that_cannot_be_is_refused_like_any_call(self):
        for query, field in [("", "name"), ("name=a&from_index=0", "from_index"), ("name=a&prefix=true", "prefix")]:
            watch = self.watch(query)
            self.assertEqual((watch.status, json.loads(watch.read())["error"]["field"]), (400, field))

    def test_those_who_wait_in_a_circle_are_named(self):
        """C80: long after they began to, on any node, until one gives up."""
        one, two = self.open("circle-one"), self.open("circle-two")
        self.call("LockService/Acquire", {"session_id": one, "name": "circle/a"})
        self.call("LockService/Acquire", {"session_id": two, "name": "circle/b"})
        self.start_waiting("circle/b", one)
        self.start_waiting("circle/a", two)
        told = self.ask("GET", "/v1/AdminService/ListWaits", address=self.cluster.http[2])[1]
        cycles = [sorted((step["client"], step["waits_for"]) for step in cycle["steps"]) for cycle in told["cycles"]]
        self.assertEqual(cycles, [[("circle-one", "circle/b"), ("circle-two", "circle/a")]])
        name = next(name for name in told["names"] if name["name"] == "circle/a")
        self.assertEqual([(h["client"], h["session_id"]) for h in name["holders"]], [("circle-one", one)])
        self.assertEqual([(w["client"], w["session_id"]) for w in name["waiters"]], [("circle-two", two)])
        self.call("LockService/CloseSession", {"session_id": one})
        self.assertEqual(self.ask("GET", "/v1/AdminService/ListWaits")[1]["cycles"], [])
        self.assertEqual(self.ask("GET", "/v1/AdminService/ListWaits?max=1001")[1]["error"]["field"], "max")

    def test_an_operator_ends_a_session_and_forces_a_name(self):
        holder = self.open("victim")
        granted = self.call("LockService/Acquire", {"session_id": holder, "name": "forced"})
        status, document, _ = self.ask("POST", "/v1/AdminService/ForceRelease",
                                       {"name": "forced", "token": granted["token"], "by": "ops"})
        self.assertEqual((status, document["error"]["field"]), (400, "reason"))
        self.call("AdminService/ForceRelease", {"name": "forced", "token": granted["token"], "by": "ops", "reason": "gone"})
        self.assertFalse(self.ask("GET", "/v1/LockService/Describe?name=forced")[1]["held"])
        self.call("AdminService/EndSession", {"session_id": holder, "by": "ops", "reason": "gone"})
        self.assertEqual(self.ask("POST", "/v1/LockService/KeepAlive", {"session_id": holder})[0], 404)

    def families(self, node):
        _, text, headers = self.ask("GET", "/metrics", address=self.cluster.http[node])
        self.assertEqual(headers["Content-Type"], "text/plain; version=0.0.4; charset=utf-8")
        return list(text_string_to_metric_families(text))

    def samples(self, node):
        """By name and labels; each once."""
        found = {}
        for family in self.families(node):
            for sample in family.samples:
                key = (sample.name, *sorted(sample.labels.items()))
                self.assertNotIn(key, found)
                found[key] = sample.value
        return found

    def test_metrics_tell_what_happened(self):
        leader = self.cluster.leader()
        session = self.open()
        before = self.samples(leader)
        for _ in range(20):
            granted = self.call("LockService/Acquire", {"session_id": session, "name": "counted"},
                                self.cluster.http[leader])
            self.call("LockService/Release", {"session_id": session, "name": "counted", "token": granted["token"]},
                      self.cluster.http[leader])
        wait_for(lambda: self.samples(leader).get(("fencelock_grants_total",), 0)
                 >= before.get(("fencelock_grants_total",), 0) + 20, "grants that are counted")
        acquired = ("fencelock_gateway_operations_total", ("operation", "Acquire"), ("outcome", "GRANTED"),
                    ("tier", "strict"))
        self.assertGreaterEqual(self.samples(leader)[acquired], before.get(acquired, 0) + 20)
        leads = [self.samples(node)[("fencelock_node_is_leader",)] for node in self.cluster.nodes]
        self.assertEqual(sorted(leads), [0, 0, 1])

    def test_histograms_add_up(self):
        for family in self.families(self.cluster.leader()):
            if family.type != "histogram":
                continue
            last, buckets, counts = {}, {}, {}
            for sample in family.samples:
                labels = tuple(sorted((k, v) for k, v in sample.labels.items() if k != "le"))
                if sample.name.endswith("_bucket"):
                    self.assertGreaterEqual(sample.value, last.get(labels, 0), family.name)
                    last[labels] = sample.value
                    buckets[labels] = sample.labels["le"]
                elif sample.name.endswith("_count"):
                    counts[labels] = sample.value
            self.assertEqual(last, counts, family.name)
            self.assertEqual(set(buckets.values()), {"+Inf"} if buckets else set())

    def test_the_sum_of_a_histogram_is_in_seconds_like_its_buckets(self):
        """Only of the gateway: a node's thread may be between a bucket and the sum when we read them."""
        self.call("LockService/Acquire", {"session_id": self.open(), "name": "summed"})
        bounds = [us / 1e6 for us in self.ask("GET", "/v1/Monitor")[1]["bounds_us"]] + [float("inf")]
        samples = self.samples(1)
        sums = {key: value for key, value in samples.items() if re.fullmatch("fencelock_gateway_.*_sum", key[0])}
        self.assertTrue(any(sums.values()))
        for (name, *labels), total in sums.items():
            least = most = below = 0
            for low, high in zip([0] + bounds, bounds):
                le = ("le", f"{high:.15g}".replace("inf", "+Inf"))
                up_to = samples[(name.removesuffix("sum") + "bucket", *sorted([*labels, le]))]
                if up_to > below:
                    least, most, below = least + (up_to - below) * low, most + (up_to - below) * high, up_to
            self.assertTrue(least - 1e-7 <= total <= most + 1e-7, (name, labels, least, total, most))

    def test_many_names_make_no_series(self):
        """C78: nor does a name break the format."""
        leader, session = self.cluster.leader(), self.open()
        hostile = 'a"b\\c{le="5"}'
        for _ in range(50):
            granted = self.call("LockService/Acquire", {"session_id": session, "name": hostile})
            self.call("LockService/Release", {"session_id": session, "name": hostile, "token": granted["token"]})
        top = ("fencelock_top_acquires_per_second", ("name", hostile))
        wait_for(lambda: top in self.samples(leader), "the hostile name")
        tokens = self.samples(leader)[("fencelock_token",)]
        wait_for(lambda: self.cluster.tool("bench", "--seconds", "3", "--names", "0")
                 and self.samples(leader)[("fencelock_token",)] > tokens + 1000, "a thousand names")
        after = self.samples(leader)
        self.assertLess(len(after), 1500)
        self.assertLessEqual(sum("top" in key[0] for key in after), 60)

    def test_every_family_is_documented(self):
        with open(os.path.join(ROOT, "docs", "operations", "monitoring.md")) as page:
            known = set(re.findall(r"`([a-z_]+)`", page.read()))
        for family in self.families(self.cluster.leader()):
            self.assertTrue({family.name, family.name + "_total"} & known, family.name)

    def test_the_dashboard_is_served_whole_and_loads_nothing_from_elsewhere(self):
        status, page, headers = self.ask("GET", "/")
        self.assertEqual((status, headers["Content-Type"]), (200, "text/html; charset=utf-8"))
        self.assertIn("default-src 'none'", headers["Content-Security-Policy"])
        self.assertEqual(self.ask("GET", "/", If_None_Match=headers["ETag"])[0], 304)
        named = re.findall(r'(?:src|href)="([^"#]+)"', page)
        self.assertGreaterEqual(len(named), 3)
        for path in named:
            status, text, _ = self.ask("GET", "/" + path)
            self.assertEqual(status, 200, path)
            for other in re.findall(r'from "\./([^"]+)"', text):
                self.assertEqual(self.ask("GET", "/" + other)[0], 200, other)
            self.assertEqual(re.findall(r"https?://(?!www\.w3\.org/2000/svg)", text), [], path)

    def test_the_monitor_tells_as_json_what_metrics_tell(self):
        leader = self.cluster.leader()
        address = self.cluster.http[leader]
        self.call("LockService/Acquire", {"session_id": self.open(), "name": "monitored"}, address)
        told = wait_for(lambda: (lambda m: m if m["node"] and m["node"]["holds"] else None)(
            self.ask("GET", "/v1/Monitor", address=address)[1]), "a hold")
        self.assertTrue(told["node"]["is_leader"])
        self.assertEqual(len(told["node"]["commit"]["counts"]), len(told["bounds_us"]) + 1)
        self.assertIn("Acquire", told["gateway"]["times"])

    def test_one_connection_serves_many_requests(self):
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE)
        for _ in range(200):
            connection.request("GET", "/healthz")
            self.assertEqual(connection.getresponse().read(), b"alive\n")
        connection.close()

    def test_a_stopped_node_answers_before_it_ends(self):
        with Bed(nodes=1, http=True) as solo:
            address = solo.http[1]
            self.call("LockService/Acquire", {"session_id": self.open(address=address), "name": "L"}, address)
            s = self.start_waiting("L", self.open(address=address), address)
            self.assertEqual(solo.terminate(1), 0)
            s.recv(65536)  # an answer, or the end: not a process that hangs
            s.close()

    def test_z_those_who_dribble_are_given_up(self):
        """S4: within ten seconds."""
        for s, begun in self.slow:
            got = s.recv(65536)
            self.assertEqual(got[:12], b"HTTP/1.1 408" if begun else b"")


if __name__ == "__main__":
    unittest.main(verbosity=2)
