"""Secrets cannot be guessed, count only if they match exactly, and go nowhere else."""
import calendar
import hashlib
import json
import re
import signal
import ssl
import time
import unittest

from cluster.daemon.typed_input import NODE, TLS, Programs
from rig import TOOL, Dev, Redis, ask_http, call_http, output, throw_away_node, wait_for
from rig.near_misses import near_misses

SMALL = NODE + "disk_reserve = 4M\nhttp_listen = 127.0.0.1:0\n"
RULES = "rules = cluster\n"


def digest(secret):
    return hashlib.sha256(secret.encode()).hexdigest()


class Secrecy(Programs):
    def assert_random(self, make, digits):
        """By chance, this fails less than once in a billion runs."""
        samples = [make().split("_")[-1] for _ in range(24)]
        self.assertEqual((len(set(samples)), set(map(len, samples))), (24, {digits}), samples)
        self.assertGreater(min(len(set(column)) for column in zip(*samples)), 3, samples)

    def test_each_digit_of_a_secret_or_an_id_is_random(self):
        node, endpoint = self.start(SMALL)

        def lease_id():
            self.call(TOOL, "acquire", "a", "--shared", "--lease=1m", "--timeout=1m", "--hold-session",
                      self.write("lease", ""), ENDPOINTS=endpoint)
            return re.search(r"LEASE_ID=(\w+)", (self.dir / "lease").read_text())[1]

        def session_id(node=node):
            wait_for(lambda: ask_http(node.http, "/readyz").status == 200, "a leader")
            return call_http(node.http, "LockService/OpenSession")["session_id"]

        self.assertNotEqual(session_id(), session_id(self.start(SMALL.replace("= data", "= other"))[0]))
        self.assert_random(session_id, 32)
        self.assert_random(lease_id, 32)
        self.assert_random(lambda: self.call(TOOL, "credential", "a", "--add=all").stdout.strip(), 64)

    def test_a_credential_expires_after_its_days(self):
        self.env["TZ"] = "XXX-9"
        before = int(time.time()) - 1
        line = json.loads(self.call(TOOL, "credential", "a", "--days=2", "--json").stdout)["line"]
        made = calendar.timegm(time.strptime(line.split()[-1], "expires=%Y-%m-%dT%H:%M:%SZ")) - 2 * 86400
        self.assertTrue(before <= made <= time.time(), line)

    def test_a_credential_and_its_hash_must_match_exactly(self):
        secret = "fencelock_" + "ab" * 32
        hashes = [digest(secret), *(miss for miss in near_misses(digest("other")) if len(miss) == 64)]
        node = self.start(SMALL + RULES, access=[
            "ops all *", *(f"ops sha256:{text}" for text in hashes), f"ops sha256:{digest('old')} expires=2020-01-01",
            f"idle sha256:{digest('idle')}"])[0]
        for path in "/metrics", "/v1/Monitor", "/v1/AdminService/Status", "/v1/LockService/List":
            def status(header):
                return ask_http(node.http, path, headers={"Authorization": header}).status
            wait_for(lambda: status(f"Bearer {secret}") == 200, "the rules")
            for wrong in *near_misses(secret), secret.upper(), digest(secret), "other", "old", "ops", "":
                self.assertEqual(status(f"Bearer {wrong}"), 401, (path, wrong))
            self.assertEqual([status(header) for header in (secret, f"Digest {secret}", "Bearer idle")],
                             [401, 401, 403], path)

    def test_status_reads_a_secret_from_a_named_pipe_only_once(self):
        endpoint = self.start(SMALL + RULES, access=["ops all *", f"ops sha256:{digest('secret')}"])[1]
        self.call(TOOL, "run", "a", "--wait=1m", "--", "true", ENDPOINTS=endpoint, CREDENTIAL="secret")
        endpoints = f"{endpoint},{endpoint.replace('127.0.0.1', 'localhost')}"
        for settings in {"CREDENTIAL_FILE": "pipe"}, {"CREDENTIAL": "secret", "REDIS_PASSWORD_FILE": "pipe"}:
            self.call("sh", "-c", 'rm -f pipe; mkfifo pipe; echo secret >pipe & exec "$0" status', TOOL,
                      ENDPOINTS=endpoints, **settings)

    def test_no_log_answer_or_stored_file_has_a_secret(self):
        self.call(TOOL, "cert", "node-1", "--host=127.0.0.1")
        secret, unknown = (self.call(TOOL, "credential", "ops", "--add", file).stdout.strip()
                           for file in ("credentials", "unused"))
        passwords = ["first-password", "second-password"]
        redis = self.enterContext(Redis(requirepass=passwords[0]))
        settings = f"{SMALL}{TLS}{RULES}log_level = debug\nredis = {redis.address}\nredis_password = "
        node, endpoint = self.start(settings + passwords[0],
                                    access=["ops all *", (self.dir / "credentials").read_text()])
        tls, seen = ssl.create_default_context(cafile=self.dir / "certs/ca.crt"), {}
        for credential, code in (secret, 0), (unknown, 77):
            for command in "run a --timeout=1m -- true", "backup saved", "status --json", "sessions", "history a":
                done = self.call(TOOL, *command.split(), ENDPOINTS=endpoint, CA="certs/ca.crt",
                                 CREDENTIAL=credential, code=code)
                seen[command, code] = done.stdout + done.stderr
            for path in "/metrics", "/v1/Monitor", "/v1/LockService/GetFastTier":
                answer = ask_http(node.http, path, headers={"Authorization": f"Bearer {credential}"}, tls=tls)
                self.assertEqual(answer.status, 401 if code else 200, path)
                seen[path, code] = str(answer.body)
        self.write("conf", settings + passwords[1])
        node.send_signal(signal.SIGHUP)
        node.wait_for(lambda: re.search("redis.password", node.log()), "the reload")
        node.terminate()
        node.wait()
        seen["log"] = node.log()
        for path in self.dir / "saved", self.dir / "credentials", *(self.dir / "data").iterdir():
            seen[path] = path.read_bytes().decode("latin-1")
        seen["check"] = str(self.check(f"{NODE}redis = a\nredis_sentinels = b\n", REDIS_SENTINEL_PASSWORD=passwords[0]))
        self.write("credentials", f"ops {secret}\n")
        seen["wrong file"] = str(self.call(TOOL, "access", "apply", "credentials", ENDPOINTS=endpoint, code=64).stderr)
        key = (self.dir / "certs/node-1.key").read_text().splitlines()[2]
        for text in secret[10:26], unknown[10:26], key, *passwords:
            self.assertEqual([where for where in seen if text in seen[where]], [], text)

    def test_other_endpoints_get_no_secret_of_the_configuration_file_but_keep_tls(self):
        self.call(TOOL, "cert", "node-1", "--host=127.0.0.1")
        endpoint = self.start(SMALL + TLS)[1]
        secrets = ("credential_file", "cert", "key", "redis", "redis_user", "redis_password", "redis_password_file",
                   "redis_cert", "redis_key", "redis_sentinel_password", "redis_sentinel_password_file")
        self.env["SSL_CERT_FILE"] = "certs/ca.crt"
        for listed, ca in (endpoint[:-1], "ca = certs/ca.crt"), (f"a{endpoint}", ""), (f"a.{endpoint}", ""):
            self.write("client.conf", f"endpoints = {listed}\n{ca}\nredis_ca = certs/ca.crt\n" +
                       "".join(f"{name} = withheld\n" for name in secrets))
            variables = self.call(TOOL, "run", "a", "--timeout=1m", "--endpoints", endpoint, "--", "env").stdout
            self.assertNotIn("=withheld", variables)
            self.assertIn("FENCELOCK_REDIS_CA=", variables)
        self.write("client.conf", "endpoints = 127.0.0.1:10\ncredential_file = withheld\n")
        self.assertIn("does not list", self.call(TOOL, "describe", "--endpoints=127.0.0.1:1", code=64).stderr)

    def test_a_command_inherits_no_password_of_the_file_but_a_nested_tool_finds_it(self):
        redis = self.enterContext(Redis(requirepass="hunter2"))
        endpoint = self.start(SMALL)[1]
        (self.dir / "sub").mkdir()
        (self.dir / ".config/fencelock").mkdir(parents=True)
        nested = [TOOL, "run", "b", "--tier=fast", "--timeout=1m", "--", "env"]
        for login in f"redis = {redis.address}\nredis_password = hunter2", f"redis = redis://:hunter2@{redis.address}":
            for name in "client.conf", ".config/fencelock/client.conf":
                self.write(name, f"endpoints = {endpoint}\n{login}\n")
            for outer, inner in (([], []), (["env", "FENCELOCK_CLIENT_CONFIG=client.conf"], ["env", "-C", "sub"]),
                                 (["env", "FENCELOCK_CLIENT_CONFIG=", "XDG_CONFIG_HOME=", f"HOME={self.dir}"],
                                  ["env", "HOME=/nowhere"]),
                                 (["bash", "-c", 'FENCELOCK_CLIENT_CONFIG=<(cat client.conf) "$@"', "-"], [])):
                with self.subTest(login, outer=outer):
                    run = [*outer, TOOL, "run", "a", "--timeout=1m", "--"]
                    for variables in self.call(*run, "env").stdout, self.call(*run, *inner, *nested).stdout:
                        self.assertNotIn("hunter2", variables)
                        self.assertIn(redis.address, variables)
                    self.assertIn("FENCELOCK_FAST_TOKEN=", variables)
        self.assertIn("=own", self.call(TOOL, "run", "a", "--", "env", REDIS_SENTINEL_PASSWORD="own",
                                        ENDPOINTS=endpoint).stdout)

    def test_a_command_inherits_no_connection_or_file(self):
        self.env["FENCELOCK_ENDPOINTS"] = self.start(SMALL)[1]
        self.call(TOOL, "acquire", "b", "--lease=1h", "--timeout=1m", "--hold-session=lease")
        for lock in "a", "--under=lease":
            self.assertEqual(self.call(TOOL, "run", lock, "--", "ls", "/proc/self/fd").stdout,
                             self.call("ls", "/proc/self/fd").stdout)

    def test_only_this_machine_reaches_a_node_by_default(self):
        self.assertEqual(re.findall(r"(?m)^(\w*listen) = (\S+):", self.check(NODE).stdout),
                         [("listen", "127.0.0.1"), ("peer_listen", "127.0.0.1")])
        with Dev(nodes=1, options=["--redis"]) as dev, throw_away_node() as endpoint:
            rows = output("ss", "-Htlnp").splitlines()
            for address in dev.endpoints, dev.told["redis"]["address"], endpoint:
                [process] = {row.split(",")[1] for row in rows if f" {address} " in row}
                self.assertEqual({row.split()[3].rsplit(":", 1)[0] for row in rows if f",{process}," in row},
                                 {"127.0.0.1"})


if __name__ == "__main__":
    unittest.main()
