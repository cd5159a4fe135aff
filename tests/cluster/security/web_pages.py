"""What keeps a foreign web page from using the HTTP port through a browser."""
import os
import unittest

from rig import ROOT, Bed, ask_http
from rig.near_misses import near_hosts, near_misses

HOSTS = ["localhost", "locks.corp.example", "tunnel.corp.example"]
OPEN = "/v1/LockService/OpenSession"
ASSETS = ["/", *(f"/{name}" for name in os.listdir(f"{ROOT}/src/http/dashboard"))]


class WebPages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        options = ["--http-host", f"{HOSTS[1]},{HOSTS[2]}:8443", "--disk-reserve", "4M"]
        cls.address = cls.enterClassContext(Bed(nodes=1, http=True, options=options)).http[1]
        cls.calls = [call["path"] for call in ask_http(cls.address, "/v1/").body["calls"]]

    def refusal(self, path="/", body=None, method=None, **headers):
        answer = ask_http(self.address, path, body, method, headers)
        return None if answer.status == 200 else answer.body["error"]["reason"]

    def test_a_host_must_match_exactly(self):
        for port in "", ":8443":
            for host in *HOSTS, "127.0.0.1", "[::1]":
                self.assertIsNone(self.refusal(Host=host + port), host)
            for host in (*(miss for host in HOSTS for miss in near_hosts(host)), "127.0.0.1.example", "1.example",
                         "a.127.0.0.1", "[::1].example", "[example]", "localhost:1@example:1", "a." * 200 + "example"):
                self.assertEqual(self.refusal(Host=host + port), "UNKNOWN_HOST", host)

    def test_an_origin_must_match_exactly(self):
        for scheme in "http://", "https://":
            for own in self.address, HOSTS[1], f"{HOSTS[2]}:8443":
                self.assertIsNone(self.refusal(Origin=scheme + own))
                for other in *near_hosts(own), own.split(":")[0] + ":1", "localhost", "127.0.0.1", HOSTS[2], "":
                    self.assertEqual(self.refusal(Origin=scheme + other), "FOREIGN_PAGE", other)
        for origin in "null", f"file://{self.address}", self.address:
            self.assertEqual(self.refusal(Origin=origin), "FOREIGN_PAGE", origin)

    def test_both_checks_cover_every_route(self):
        exempt = ["/healthz", "/readyz", "/metrics"]
        for path in *self.calls, *ASSETS, *exempt, *(f"{path}/" for path in exempt), "/v1/", "/v1/Monitor":
            for method in "GET", "POST", "OPTIONS":
                self.assertEqual(self.refusal(path, method=method, Origin="http://other.example"), "FOREIGN_PAGE", path)
                self.assertEqual(self.refusal(path, method=method, Host="other.example") != "UNKNOWN_HOST",
                                 path in exempt, path)

    def test_a_link_or_a_form_changes_nothing(self):
        changes = ("Acquire", "Release", "Extend", "OpenSession", "CreateSession", "CloseSession", "ForceRelease",
                   "EndSession", "AddNode", "RemoveNode", "TransferLeader")
        for path in OPEN, *(path for path in self.calls if path.split("/")[-1].startswith(changes)):
            for method in "GET", "HEAD":
                self.assertEqual(ask_http(self.address, path, method=method).status, 405, path)
        self.assertIsNone(self.refusal(OPEN, {}))
        for kind in ("", "text/plain", "text/plain; application/json", "application/x-www-form-urlencoded",
                     "multipart/form-data", *near_misses("application/json")):
            self.assertEqual(self.refusal(OPEN, "{}", **{"Content-Type": kind}), "BAD_CONTENT_TYPE", kind)

    def test_the_dashboard_loads_only_its_own_files_and_cannot_be_framed(self):
        for path in ASSETS:
            headers = ask_http(self.address, path).headers
            policy = dict(rule.split(maxsplit=1) for rule in headers["Content-Security-Policy"].split(";"))
            self.assertEqual(set(policy.values()), {"'none'", "'self'"})
            for rule in "default-src", "base-uri", "form-action", "frame-ancestors":
                self.assertEqual(policy.get(rule), "'none'", rule)
            self.assertEqual(headers["Referrer-Policy"], "no-referrer")

    def test_a_browser_neither_guesses_types_nor_stores_or_shares_answers(self):
        for path in *ASSETS, "/healthz", "/metrics", "/v1/Monitor", "/v1/AdminService/ListSessions":
            headers = ask_http(self.address, path).headers
            self.assertEqual(headers["X-Content-Type-Options"], "nosniff", path)
            self.assertEqual(headers["Cache-Control"], "no-cache" if path in ASSETS else "no-store", path)
            self.assertNotIn("Access-Control-Allow-Origin", headers)


if __name__ == "__main__":
    unittest.main()
