"""What people type is what runs: files, variables and options, given to the real programs."""
import base64
import os
import pathlib
import re
import tempfile
import textwrap
import unittest

from rig import DAEMON, ROOT, TOOL, Daemon, Server, environment, free_address, free_port, free_ports, run
from rig.access import apply_access

NODE = "node_id = 1\ndir = data\npeer = 1=127.0.0.1:1\n"
TLS = "tls_ca = certs/ca.crt\ntls_cert = certs/node-1.crt\ntls_key = certs/node-1.key\n"


class Programs(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = environment(CLIENT_CONFIG=self.write("client.conf", ""))
        self.nodes = {}

    def write(self, name, content):
        (self.dir / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return str(self.dir / name)

    def call(self, *command, code=0, **variables):
        env = {**self.env, **{f"FENCELOCK_{name}": value for name, value in variables.items()}}
        return run(*command, cwd=self.dir, env=env, code=code)

    def check(self, text, *options, **more):
        self.write("conf", text)
        return self.call(DAEMON, "--config=conf", "--check-config", *options, **more)

    def read_document(self, text, code):
        """`code` is 69 for a valid document, since there is no cluster. Returns the errors."""
        return self.call(TOOL, "access", "apply", self.write("access", text), "--timeout=100ms",
                         ENDPOINTS=free_address(), code=code).stderr

    def start(self, text, *options, node=1, peer=None, access=()):
        """Returns the process and its client port. `access` has the lines of its access document."""
        self.write("conf", text)
        peer = peer or free_address()
        daemon = self.enterContext(Daemon(
            "--config=conf", "--listen=localhost:0", f"--peer-listen={peer}", f"--node-id={node}",
            *(options or ["--bootstrap", f"--peer=1={peer}"]), cwd=self.dir, env=self.env))
        self.nodes[node] = daemon.await_ready()
        if access:
            apply_access(["--config=conf", f"--peer=1={peer}"], *access, cwd=self.dir)
            daemon.await_log("using the access document")
        return daemon, daemon.grpc

    def await_log(self, words, node=1):
        self.nodes[node].await_log(words)


class Options(Programs):
    def test_the_check_prints_settings_sources_and_numbers(self):
        printed = self.check(NODE + " rules = Cluster\nzone = a\nredis_password = hunter2\n",
                             "--auto-replace", "1h30m", "--name-waits=5", SNAPSHOT_BYTES="2GiB\n").stdout
        for line in ("rules = cluster  # conf, line 4", "redis_password = (hidden)  # conf, line 6",
                     "auto_replace = 5400000ms  # the command line", "name_waits = 5  # the command line",
                     "snapshot_bytes = 2147483648  # the environment variable FENCELOCK_SNAPSHOT_BYTES",
                     "cluster = fencelock  # default", "access: the cluster's access document"):
            self.assertIn(line, printed.splitlines())

    def test_a_pasted_character_is_named_as_the_cause(self):
        for line, cause in (("snapshot_every =\u00a05", "is not ASCII"), ("listen = 127.0.0.1:1\u200b", "is not ASCII"),
                            ("strict_prefixes = a/, b/\u200b", "invisible"), ("zone = a\u00a0", "no-break space"),
                            ("audit_log = audit\u00a0", "no-break space")):
            self.assertRegex(self.check(f"{NODE}{line}\n", code=64).stderr, f"line 4 .*{cause}")
        self.check(f'{NODE}strict_prefixes = a/, "b\u00a0c/"\n')
        self.assertIn("line 4 is not UTF-8 text", self.check(f"{NODE}# Köln\n".encode("cp1252"), code=64).stderr)

    def test_a_long_time_needs_a_unit(self):
        for option, number in ("lease_max", 3600), ("lease_max", 86400), ("auto_replace", 1.5), ("auto_replace", 30):
            for done in (self.check(f"{NODE}{option} = {number}\n", code=64),
                         self.check(NODE, f"--{option.replace('_', '-')}={number}", code=64),
                         self.check(NODE, code=64, **{option.upper(): f'"{number}"'})):
                self.assertIn("needs a unit: add ms, s", done.stderr)
        self.assertIn("write 365d for days", self.call(TOOL, "cert", "a", "--valid", "365", code=64).stderr)
        for line in "lease_max = 10000ms", "lease_max = 3600s", "auto_replace = 0", "auto_replace = 30ms", \
                    "election_timeout = 500":
            self.assertEqual(self.check(f"{NODE}{line}\n").stderr, "")

    def test_a_setting_that_would_open_access_or_protect_nothing_is_refused(self):
        for line, cause in (("strict_prefix = all", "not a keyword"), ("strict_prefixes = a/, ALL", "not a keyword"),
                            ("prefix_holds = all=5", "not a keyword"), ("strict_prefix = ${TEAM}/", "not expanded"),
                            ("prefix_waits = a/*/b=5", "star"), ("strict_prefix = payout invoice", "commas"),
                            ("strict_prefix = a/ rules=x", "its own line"), ("audit_log = stdout", '"log"'),
                            ("audit_log = off", '"none"')):
            self.assertRegex(self.check(f"{NODE}{line}\n", code=64).stderr, f"line 4 .*{cause}")
        for line in ('strict_prefix = "all"', "strict_prefix = all*", 'strict_prefixes = a/, "all", "{eu}/"',
                     'prefix_holds = "all"=5', "strict_prefix = allowance/", "strict_prefix = shared things/",
                     "metrics_prefix = all", "audit_log = ./stdout", "audit_log = none", "audit_log = /dev/stdout"):
            self.check(f"{NODE}{line}\n")
        for prefix, code in ('""', 64), ("a/, ''", 64), ("*", 69):
            said = self.read_document(f"serial 1\na read {prefix}\n", code)
            self.assertEqual("line 2 has an empty prefix" in said, code == 64)

    def test_a_setting_that_the_access_document_has_replaced_is_refused_with_the_upgrade_step(self):
        for name, value in (("rules", "/etc/rules"), ("credentials", "/etc/credentials"), ("client_acquires", "5"),
                            ("identity_acquires", "a=5, b=6"), ("client_queries", "5"), ("client_sessions", "5"),
                            ("client_holds", "5"), ("client_waits", "0")):
            option = f"--{name.replace('_', '-')}"
            for place, done in ((f'"{name}" in line 4', self.check(f"{NODE}{name} = {value}\n", code=64)),
                                ("line 4", self.check(f"{NODE}{name} = {value}\n", "--rules=cluster", code=64)),
                                (option, self.check(NODE, option, value, code=64)),
                                (f"FENCELOCK_{name.upper()}", self.check(NODE, code=64, **{name.upper(): value}))):
                self.assertRegex(done.stderr, f"{place} .* 0.13.0 .*access import.*rules = cluster.*reload.*teams.md\n")
        self.assertIn("access import", self.check(NODE, code=64, CREDENTIALS_FILE="/etc/credentials").stderr)
        self.check(NODE, IDENTITY_ACQUIRES="")

    def test_the_variables_of_kubernetes_of_clients_and_of_start_scripts_are_harmless(self):
        variables = dict.fromkeys(("TOKEN", "TOKENS", "FAST_TOKEN", "NAME", "SESSION", "SLOT", "SLOTS", "LEASE_MS",
                                   "LEASE_ID", "KEEPER", "LOST", "CI", "VERSION"), "1") | {"RULE": "", "ENDPOINT": ""}
        for service in "", "REDIS_", "PEERS_", "GATEWAY_", "CA_", "REDIS_SENTINEL_", "HTTP_", "CLIENT_", "0_":
            variables |= {service + name: "1" for name in (
                "SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_GRPC", "PORT_1_TCP", "PORT_1_TCP_PROTO",
                "PORT_1_TCP_PORT", "PORT_1_TCP_ADDR")}
        for protocol in "tcp", "udp":
            variables |= dict.fromkeys(("PORT", "REDIS_PORT", "PEER_PORT"), f"{protocol}://127.0.0.1:1")
            self.assertEqual(self.check(NODE, **variables).stderr, "")
            self.call(TOOL, "ls", "--timeout=100ms", ENDPOINTS=free_address(), code=69, **variables)
        self.assertEqual(self.check(NODE, "--zone=a", ZONE_NAME="a", CONFIG="conf").stderr, "")
        self.check(NODE, DATA_DIR="elsewhere", code=64)

    def test_a_client_file_that_cannot_be_read_is_an_error(self):
        folder = self.dir / "fencelock"
        folder.mkdir()
        ordinary = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] * (os.geteuid() == 0)
        ls = [*ordinary, "env", "FENCELOCK_CLIENT_CONFIG=", f"XDG_CONFIG_HOME={self.dir}",
              TOOL, "ls", "--timeout=100ms"]
        (folder / "client.conf").symlink_to("missing")
        self.assertIn("client.conf: No such file", self.call(*ls, code=64).stderr)
        self.write("fencelock/missing", f"endpoints = {free_address()}\n")
        for closed in folder / "missing", folder:
            closed.chmod(0)
            self.assertIn("client.conf: Permission denied. Give this user access", self.call(*ls, code=64).stderr)
            self.call(*ls, ENDPOINTS=free_address(), code=69)
            closed.chmod(0o700)
        self.call(*ls, code=69)

    @unittest.skipIf(run("unshare", "--mount", "true", code=None).returncode, "needs root for a mount namespace")
    def test_the_unreadable_file_of_the_system_does_not_lead_to_the_default_endpoint(self):
        script = ("ip link set lo up; mount -t tmpfs none /etc; mkdir /etc/fencelock\n"
                  'install -m 0 /dev/null /etc/fencelock/client.conf; exec "$@"')
        ls = ["unshare", "--mount", "--net", "sh", "-ec", script, "-", "setpriv",
              "--bounding-set=-dac_override,-dac_read_search", "env", "FENCELOCK_CLIENT_CONFIG=",
              f"XDG_CONFIG_HOME={self.dir}", TOOL, "ls", "--timeout=100ms"]
        self.assertIn("/etc/fencelock/client.conf: Permission denied", self.call(*ls, code=64).stderr)
        self.call(*ls, "--endpoints=127.0.0.1:1", code=69)

    def test_the_words_of_the_packages_lead_to_the_options_of_the_tool(self):
        for typed, meant in ("--permits=3", "--limit N"), ("--min-hold", "--at-least TIME"), ("--fast", "--tier fast"):
            for command in "run", "acquire":
                self.assertIn(f"unknown option: {typed.partition('=')[0]}: use {meant}\n",
                              self.call(TOOL, command, "a", typed, code=64).stderr)
        self.assertIn("--fast: use --tier fast\n", self.call(TOOL, "ls", "--fast", code=64).stderr)
        self.assertIn("unknown option: --permits\n", self.call(TOOL, "ls", "--permits", code=64).stderr)

    def test_a_later_source_replaces_a_list(self):
        text = NODE + "strict_prefix = a/\nstrict_prefix = b/\n"
        self.assertIn("strict_prefix = a/,b/ ", self.check(text, STRICT_PREFIXES="").stdout)
        self.assertIn("strict_prefix = c/ ", self.check(text, STRICT_PREFIXES="c/").stdout)
        done = self.check(text, "--strict-prefix=d/", "--strict-prefixes=e/", STRICT_PREFIX="c/")
        self.assertIn("strict_prefix = d/,e/ ", done.stdout)
        self.assertIn("--strict-prefix overrides the list that is set in conf", done.stderr)

    def test_an_empty_value_that_turns_off_a_setting_causes_a_warning(self):
        text = NODE + "cluster_id = 00000000000000aa\n"
        for done in self.check(text, CLUSTER_ID=""), self.check(text, "--cluster-id="):
            self.assertIn('is empty, which turns off "cluster_id" in line 4', done.stderr)
        self.assertNotIn("is empty", self.check(NODE, CLUSTER_ID="").stderr)

    def test_what_is_ambiguous_or_cannot_work_is_refused(self):
        for line, cause in (("strict_prefix = a/**", "**"), ("strict_prefix = *", "all names"),
                            ("peer = 1=b:2", "ID twice"), ("peer_names = 1=a 1=b", "ID twice"),
                            (" rule = x", "--rules"), (" rules x", "KEY = VALUE"), ('zone = "a', "not closed"),
                            ("tls_client_certs = Require", "need TLS"), ("tls_client_ca = x", "need TLS"),
                            ("redis_server_name = b\nredis = a", "need TLS"), ("listen = a.example", "IP address")):
            said = self.check(NODE + line, code=64).stderr
            self.assertIn(cause, said)
            self.assertRegex(said, "line 4 of conf|conf[:,] line 4")
        for encoding in ("utf-16", "utf-16-be"):
            self.assertRegex(self.check(NODE.encode(encoding), code=64).stderr, "conf: line 1 is not UTF-8 text")
        for option in ("--rules=x", "--config=x"):
            self.assertIn("--zone needs a value", self.check(NODE, "--zone", option, code=64).stderr)

    def test_only_variables_that_are_nearly_options_are_named(self):
        for name in ("RULE", "RULES_FILE", "RUELS", "rules", "TLSCERT", "DATA_DIR", "CONFIG"):
            self.assertIn(f"FENCELOCK_{name} ", self.check(NODE, code=64, **{name: "x"}).stderr)
        others = ("ENDPOINTS", "CA", "CERT", "KEY", "TOKEN", "NAME", "PORT", "SERVICE_HOST", "GATEWAY_PORT")
        self.assertEqual(self.check(NODE, **dict.fromkeys(others, "x")).stderr, "")
        self.assertIn("did you mean FENCELOCK_ENDPOINTS", self.call(TOOL, "describe", code=64, ENDPOINT="x").stderr)
        for name in ("CACERT", "CAFILE", "CAPATH", "CA_BUNDLE"):
            self.assertIn("did you mean FENCELOCK_CA?", self.call(TOOL, "describe", code=64, **{name: "x"}).stderr)
        self.assertEqual(self.check(NODE, REDIS_PORT="tcp://127.0.0.1:1").stderr, "")
        self.assertNotIn("REDIS", self.call(TOOL, "describe", code=64, REDIS_PORT="tcp://127.0.0.1:1").stderr)

    def test_no_message_prints_a_secret(self):
        secret = "fencelock_" + "ab" * 32
        ls = [TOOL, "ls", "--endpoints", free_address()]
        for done in (self.check(NODE, f"--redis-pasword={secret}", code=64),
                     self.check(NODE, "--redis-password", "two", secret, code=64),
                     self.check(NODE + f"redis_password {secret}=", code=64),
                     self.check(NODE + f"redis = redis://:{secret}@a"),
                     self.check(NODE + f"redis = redis://:{secret}@a\nredis_sentinels = b", code=64),
                     self.check(NODE + f"redis_password =\n{secret}==", code=64),
                     self.check(NODE, CREDENTIALS=secret, code=64),
                     self.call(*ls, f"--credential={secret}", code=64),
                     self.call(TOOL, "--password=abab", *ls[1:], code=64),
                     self.call(TOOL, secret, code=64),
                     self.call(TOOL, "credential", secret, code=64),
                     self.call(*ls, "a/", f"fencelock_x,{secret},{secret}", code=64),
                     self.call(*ls, "--timeout", secret, code=64),
                     self.call(*ls, CREDENTIAL_FILE=secret, code=64),
                     self.call(*ls, CREDENTIAL=f"Bearer {secret}", code=64)):
            self.assertNotIn("abab", done.stdout + done.stderr)

    def test_a_secret_in_another_setting_is_hidden(self):
        strays = ("redis_pasword=abab", "redis_password:abab", "redis_pass=abab", "requirepass abab", "passwd=abab",
                  "b/ redis_sentinel_password = abab", "fencelock_" + "ab" * 16)
        for lines in ("redis_user = u:abab", "redis_user = u abab", "redis_sentinel_user = u:abab",
                      *(f"strict_prefix = a/\n  {stray}" for stray in strays)):
            done = self.check(f"{NODE}redis = a\nredis_sentinels = b\nredis_password = c\n"
                              f"redis_sentinel_password = d\n{lines}", code=None)
            self.assertRegex(done.stdout or done.stderr, "seems to contain a secret|put it in quotes", lines)
            self.assertNotIn("abab", done.stdout + done.stderr)
        self.assertIn("= password:reset/,day=1/", self.check(NODE + "strict_prefix = password:reset/ day=1/").stdout)

    def test_a_key_in_base64_is_not_printed(self):
        self.call(TOOL, "cert", "node-1", "--host=localhost")
        key = base64.b64encode((self.dir / "certs/node-1.key").read_bytes()).decode()
        said = self.check(NODE + TLS, TLS_KEY=key, code=64).stderr
        self.assertIn("but a path is expected", said)
        self.assertNotIn(key[-80:-60], said)

    def test_a_setting_that_does_not_count_is_reported(self):
        self.assertEqual(self.check(NODE + "strict_prefix = zone=eu/, day=1/").stderr, "")
        self.assertEqual(self.check(NODE, CREDENTIAL="x", CREDENTIAL_FILE="x", CA="x", ENDPOINTS="x").stderr, "")
        self.env.update(FENCELOCKD="x", FENCELOCKD_OPTS="x", FENCELOCKD_RULES="x")
        self.assertRegex(self.check(NODE, code=64).stderr, r"FENCELOCKD_RULES .* did you mean FENCELOCK_RULES\?")

    def test_the_tool_names_doubtful_arguments(self):
        _, self.env["FENCELOCK_ENDPOINTS"] = self.start(NODE)
        for prefix, said in (("a/,b/", "comma"), ("\u201ca/\u201d", "curly"), ("a/*/b", "star"), ("a/*", "^$")):
            self.assertRegex(self.call(TOOL, "ls", prefix, "--timeout=1m").stderr, said)
        done = self.call(TOOL, "run", "a", "--timeout=1m", "--client-name", "--shared", "--", "true", code=64)
        self.assertIn("write --client-name=--shared", done.stderr)
        for swallowed in "--at-least=5m", "--share":
            self.call(TOOL, "run", "a", "--value", swallowed, "--", "true", code=64)
        for words in ["--value=--shared"], ["--value", "--- a note"], ["--value", "--verbose"], ["--value", ""]:
            self.assertEqual(self.call(TOOL, "run", "a", "--timeout=1m", *words, "--", "true").stderr, "")
        self.assertIn("unknown option: -t: ", self.call(TOOL, "ls", "-timeout", "5", code=64).stderr)

    def test_a_name_can_include_quotes_or_a_comment_sign(self):
        done = self.check("node_id = 1\npeer = 1=a\ndir = 'data # ssd'\ncluster = '\"eu\"'\n")
        self.assertIn('dir = data # ssd  # conf, line 3\ncluster = "eu"  #', done.stdout)

    def test_the_check_names_the_line_of_a_removed_option(self):
        for option in "join = yes", "peer_questions = 5":
            said = self.check(f"{NODE}{option}\n", code=64).stderr
            self.assertIn(f'"{option.split()[0]}" in line 4 of conf is not a known option', said)

    def test_a_node_joins_with_the_address_of_one_member(self):
        first, second = (f"127.0.0.1:{port}" for port in free_ports(2))
        _, endpoint = self.start("dir = one", peer=first)
        _, joined = self.start("dir = two", f"--peers=1={first} 2={second}", node=2, peer=second)
        self.await_log("became leader")
        self.call(TOOL, "node", "add", f"2=tcp://{second}/", "--standby", "--timeout=1m", ENDPOINTS=endpoint)
        self.call(TOOL, "run", "x", "--timeout=1m", "--", "true", ENDPOINTS=joined)

    def test_each_of_1500_teams_can_have_a_quota(self):
        quotas = "".join(f"prefix_holds = team/{i}/=1\n" for i in range(1500))
        _, endpoint = self.start(NODE + quotas + "prefix_holds = team/=2\n")
        for names, full in ((["1499/a", "1499/b"], "1 locks under team/1499/ "),
                            (["7/a", "70/a", "700/a"], "2 locks under team/ ")):
            nested = [word for name in names for word in (TOOL, "run", f"team/{name}", "--")]
            self.assertIn(full, self.call(*nested, "true", code=70, ENDPOINTS=endpoint).stderr)
        too_many = "".join(f"prefix_waits = {i}/=1\n" for i in range(2049))
        self.assertIn("at most 2048 prefixes", self.check(NODE + too_many, code=64).stderr)

    def test_a_comment_of_another_language_gives_no_access(self):
        for rest in (" // y/", ", //y/", " /* y/ */"):
            self.assertIn("line 2 has // or /*", self.read_document(f"serial 1\na read x/{rest}\n", 64))
        self.read_document('serial 1\na read //x/ "//y/"\n', 69)

    def test_long_paths_work(self):
        deep = "/".join(["d" * 200] * 15)
        (self.dir / deep).mkdir(parents=True)
        _, endpoint = self.start(f"dir = {deep}/data/\naudit_log = {deep}/audit\n")
        self.call(TOOL, "backup", f"{deep}/backup", "--timeout=1m", ENDPOINTS=endpoint)
        self.call(TOOL, "restore", f"{deep}/backup", f"--dir={deep}/new/", "--node-id=1", "--cluster=copy",
                  f"--peer=1=127.0.0.1:{free_port()}")
        self.assertIn("BeginBackup", (self.dir / deep / "audit").read_text())
        self.assertIn("No such file", self.check(NODE, REDIS_CA=f"{deep}/none", code=64).stderr)
        self.assertIn("path too long", self.call(TOOL, "acquire", "x", "--hold-session", "a" * 30000, code=64).stderr)


class Certificates(Programs):
    def setUp(self):
        super().setUp()
        self.call(TOOL, "cert", "node-1", "--host", "localhost, 127.0.0.1")

    def revoke(self):
        self.call(TOOL, "cert", "former", "--valid", "1h")
        self.write("index", "")
        self.write("cnf", "[ca]\ndefault_ca = d\n[d]\ndatabase = index\ndefault_md = default\ndefault_crl_days = 9\n")
        ca = "openssl ca -config cnf -cert certs/ca.crt -keyfile certs/ca.key".split()
        self.call(*ca, "-revoke", "certs/former.crt")
        self.call(*ca, "-gencrl", "-out", "crl")
        return (self.dir / "certs/ca.crt").read_text(), (self.dir / "crl").read_text()

    def test_a_revocation_list_counts_or_is_refused(self):
        ca, crl = self.revoke()
        self.call(*"openssl crl -in crl -outform der -out der".split())
        lines = crl.splitlines(True)
        for damaged in (ca.encode() + (self.dir / "der").read_bytes()[:-1], ca.encode() + crl.encode("utf-16"),
                        ca + crl.replace("X509 CRL", "PKCS7"), ca + textwrap.indent(crl, "  ") + ca, ca.strip() + crl,
                        ca + crl.replace("\n", " "), ca + "".join(lines[1:-1]),
                        ca + textwrap.indent(crl, "> "), ca + "".join(lines[1:-2]), ca + "".join(lines[:-1])):
            self.write("certs/ca.crt", damaged)
            self.assertRegex(self.check(NODE + TLS, code=64).stderr, r"certs/ca.crt: line \d+ .*`openssl ")
        for form in (self.call(*"openssl crl -in crl -text".split()).stdout, "\ufeff" + crl.replace("\n", "\r\n")):
            self.write("certs/ca.crt", ca + form)
            self.assertIn("clients: 1 CAs, 1 revocation lists", self.check(NODE + TLS).stdout)
        _, endpoint = self.start(NODE + TLS)
        self.call(TOOL, "ls", code=69, ENDPOINTS=endpoint, CA="certs/ca.crt",
                  CERT="certs/former.crt", KEY="certs/former.key")
        self.await_log("was revoked")

    def test_a_revocation_list_in_the_wrong_file_is_reported(self):
        ca, crl = self.revoke()
        done = self.check(NODE + TLS, TLS_CA=self.write("both", ca + crl), TLS_CLIENT_CA="certs/ca.crt")
        self.assertIn("cover only the certificates of nodes", done.stderr)
        self.write("certs/node-1.crt", (self.dir / "certs/node-1.crt").read_text() + crl)
        self.assertIn("has no effect", self.check(NODE + TLS, code=64).stderr)

    def test_dropping_the_old_ca_keeps_the_list_of_the_new_one(self):
        self.call(TOOL, "cert", "ca", "--renew")
        ca, crl = self.revoke()
        self.write("certs/ca.crt", ca + textwrap.indent(crl, " "))
        for command in ("ca", "--drop-old"), ("former", "--renew"):
            self.assertIn("indented", self.call(TOOL, "cert", *command, code=70).stderr)
        self.write("certs/ca.crt", "\ufeff" + (ca + crl).replace("\n", "\r\n"))
        self.assertIn("clients: 2 CAs, 1 revocation lists", self.check(NODE + TLS).stdout)
        self.call(TOOL, "cert", "ca", "--drop-old")
        self.assertIn("clients: 1 CAs, 1 revocation lists", self.check(NODE + TLS).stdout)
        self.assertIn("it is revoked", self.call(TOOL, "cert", "former", "--renew", code=70).stderr)

    def test_the_manuals_commands_convert_the_other_forms(self):
        ca, crl = self.revoke()
        page = pathlib.Path(ROOT, "docs/reference/access.md").read_text()
        commands = dict(re.findall(r"(?m)^\| ([^|]+) \| `([^`]+ > new)` \|$", page))
        self.write("both", ca + crl)
        makers = {
            "a certificate in DER": ("openssl x509 -in certs/ca.crt -outform DER", ca),
            "a revocation list in DER": ("openssl crl -in crl -outform DER", crl),
            "a key in DER": ("openssl pkey -in certs/ca.key -outform DER", (self.dir / "certs/ca.key").read_text()),
            "PKCS #7": ("openssl crl2pkcs7 -in crl -certfile certs/ca.crt", ca + crl),
            "PKCS #7 in DER": ("openssl crl2pkcs7 -in crl -certfile certs/ca.crt -outform DER", ca + crl),
            "bare Base64": ("openssl base64 -in both", ca + crl),
            "indented PEM": ("sed 's/^/  /' both", ca + crl),
            "blocks that were joined without a line break": ("(printf %s \"$(cat certs/ca.crt)\"; cat crl)", ca + crl),
            "UTF-16": ("iconv -f UTF-8 -t UTF-16 both", ca + crl),
        }
        self.assertEqual(commands.keys(), makers.keys())
        for form, (maker, wanted) in makers.items():
            with self.subTest(form):
                self.call("sh", "-ec", f"{maker} > old; {commands[form]}")
                blocks = re.findall(r"(?s)-----BEGIN .*?END .*?\n", (self.dir / "new").read_text())
                self.assertEqual("".join(blocks), wanted)

    def test_a_key_with_a_passphrase_is_refused(self):
        self.call(*"openssl pkey -in certs/node-1.key -aes128 -passout pass:secret -out locked".split())
        self.assertRegex(self.check(NODE + TLS, TLS_KEY="locked", code=64).stderr, "locked: line 1 .* a passphrase")

    def test_a_name_that_is_too_long_for_an_identity_is_reported(self):
        _, endpoint = self.start(NODE + TLS)
        for length in (128, 129):
            self.call(*"openssl req -x509 -key certs/node-1.key -out long -subj /CN=ops -CA certs/ca.crt -CAkey "
                       "certs/ca.key -addext".split(), "subjectAltName=URI:" + "spiffe://a/".ljust(length, "x"))
            self.call(TOOL, "ls", "--timeout=1m", ENDPOINTS=endpoint, CA="certs/ca.crt", CERT="long",
                      KEY="certs/node-1.key")
            self.assertEqual("certificate is treated as" in self.nodes[1].log(), length > 128)
        self.await_log('is treated as "ops"')

    def test_a_certificate_that_other_nodes_refuse_is_reported(self):
        self.assertIn("must contain this node's peer_name", self.check(NODE + TLS, "--peer-name=1=other").stderr)
        self.assertIn("the host of 127.0.0.2:1", self.check(NODE + TLS, "--peer=1=127.0.0.2:1").stderr)
        self.assertNotIn("refuse", self.check(NODE + TLS, "--peer=1=127.0.0.2:1", "--peer-name=1=localhost").stderr)
        for uses, said in ("serverAuth", "key usage"), ("clientAuth", "key usage"), ("serverAuth,clientAuth", "^$"):
            self.call(*"openssl req -x509 -key certs/node-1.key -out certs/node-1.crt -subj /O=node -CA certs/ca.crt "
                       "-CAkey certs/ca.key -addext subjectAltName=IP:127.0.0.1 -addext".split(),
                      f"extendedKeyUsage={uses}")
            self.assertRegex(self.check(NODE + TLS).stderr, said)

    def test_init_without_a_certificate_names_tls(self):
        peer = free_address()
        self.start(NODE + TLS, f"--peer=1={peer}", peer=peer)
        self.enterContext(Server(TOOL, "init", f"--peer=1={peer}", env=self.env)).await_log("if it uses TLS")

    def test_peers_are_checked_by_their_uri(self):
        self.call(*"openssl req -x509 -key certs/node-1.key -out certs/node-1.crt -subj /O=node -CA certs/ca.crt "
                   "-CAkey certs/ca.key -addext subjectAltName=URI:spiffe://example/node".split())
        peers = [f"127.0.0.1:{port}" for port in free_ports(3)]
        text = TLS + "peer_names = 1=spiffe://example/node 2=spiffe://example/node\n"
        text += f"peers = 1={peers[0]} 2={peers[1]}\n"
        for node in (1, 2):
            self.start(text, f"--dir={node}", node=node, peer=peers[node - 1])
        self.assertIn("has a leader", self.call(TOOL, "init", "--config=conf").stdout)
        self.start(text, "--dir=3", "--peer-name=1=spiffe://example/other", f"--peers=1={peers[0]} 3={peers[2]}",
                   node=3, peer=peers[2])
        self.await_log("is for spiffe://example/node, not for spiffe://example/other", node=3)

    def test_the_examples_pass_also_without_any_one_comment_sign(self):
        self.write("certs/ops.secret", self.call(TOOL, "credential", "ops", "--add", "certs/credentials").stdout)
        root = pathlib.Path(ROOT)
        pages = [root / "README.md", *root.glob("docs/**/*.md"), *root.glob("clients/*/README.md")]
        examples = [block for page in pages for block in re.findall(r"```ini\n(.*?)```", page.read_text(), re.S)
                    if not re.search(r"\[(Service|Unit|uwsgi|mysqld)\]", block)]
        examples += [path.read_text() for path in root.glob("packaging/**/*.conf") if " = " in path.read_text()]
        n_options = 0
        for example in (example.replace("/etc/fencelock", "certs") for example in examples):
            self.check_example(example)
            for sign in re.finditer(r"^[#;](?= ?\w+ =)", example, re.M):
                self.check_example(example[:sign.start()] + example[sign.end():])
                n_options += 1
        self.assertGreater(len(examples), 5)
        self.assertGreater(n_options, 10)

    def check_example(self, text):
        """An example may be a part of a file: the rest, such as the other two TLS files, comes from a second file."""
        if "endpoints =" in text:
            self.write("client.conf", text)
            self.assertIn("missing argument", self.call(TOOL, "describe", code=64).stderr.splitlines()[0])
            return
        keys = re.findall(r"^ *(\w+) =", text, re.M)
        rest = NODE + TLS + "rules = cluster\n"
        self.write("rest", "".join(line for line in rest.splitlines(True) if line.split()[0] not in keys))
        done = self.check(text, "--config=rest")
        self.assertEqual(done.stdout.count("# conf, line"), len(set(keys)), text)
        self.assertNotIn("line ", done.stderr)


class Clients(Programs):
    def setUp(self):
        super().setUp()
        self.secret = self.call(TOOL, "credential", "ops", "--add", "credentials").stdout
        self.write("secret", f"\ufeff{self.secret.strip()} \r\n")
        _, self.endpoint = self.start(NODE, access=["ops all *", (self.dir / "credentials").read_text()])
        self.ls = [TOOL, "ls", "--timeout=1m"]
        self.run_with_lock = [TOOL, "run", "a/1", "--timeout=1m", "--"]

    def test_a_script_under_run_can_select_the_file_of_another_cluster(self):
        self.write("client.conf", f"endpoints = {self.endpoint}\ncredential_file = secret\n")
        _, other = self.start("dir = other")
        self.write("other.conf", f"endpoints = {other}\n")
        select = ["env", "FENCELOCK_CLIENT_CONFIG=other.conf"]
        self.call(*select, TOOL, "acquire", "busy", "--lease=1h", "--hold-session=hold", "--timeout=1m")
        job = [TOOL, "run", "busy", "--timeout=1m", "--", "true"]
        self.call(*self.run_with_lock, *job)
        self.call(*self.run_with_lock, *select, *job, code=75)
        self.call(*self.run_with_lock, *select, *self.run_with_lock, "sh", "-c", 'test -z "$FENCELOCK_CREDENTIAL_FILE"')
        done = self.call(*self.run_with_lock, *select, f"FENCELOCK_ENDPOINTS=http://{self.endpoint}", *job)
        self.assertIn("other.conf is not used", done.stderr)
        (self.dir / "fencelock").mkdir()
        self.write("fencelock/client.conf", f"endpoints = {other}\n")
        done = self.call(*self.run_with_lock, "env", "FENCELOCK_CLIENT_CONFIG=", f"XDG_CONFIG_HOME={self.dir}", *job)
        self.assertIn("fencelock/client.conf is not used", done.stderr)

    def test_a_script_under_run_can_change_directory_before_it_selects_a_file(self):
        self.write("client.conf", f"endpoints = {self.endpoint}\ncredential_file = {self.dir}/secret\n")
        _, other = self.start("dir = other")
        for directory in "prod", "empty":
            (self.dir / directory).mkdir()
        prod = self.write("prod/client.conf", f"endpoints = {other}\n")
        self.call(TOOL, "acquire", "busy", "--lease=1h", "--hold-session=hold", "--timeout=1m", CLIENT_CONFIG=prod)
        self.call(*self.run_with_lock, "true")  # or the outer token would equal that of the other cluster's lease
        for directory, file, code in (("prod", "client.conf", 75), ("empty", prod, 75), ("empty", "client.conf", 0),
                                      ("empty", "missing.conf", 64)):
            with self.subTest(directory=directory, file=file):
                self.call(*self.run_with_lock, "env", "-C", directory, f"FENCELOCK_CLIENT_CONFIG={file}", TOOL, "run",
                          "busy", "--timeout=1m", "--", "true", CLIENT_CONFIG="client.conf", code=code)

    def test_an_empty_variable_that_turns_off_a_setting_causes_a_warning(self):
        self.write("client.conf", f"endpoints = {self.endpoint}\ncredential_file = secret\nca = system\n"
                                  "cluster_id = 00000000000000aa\n")
        done = self.call(*self.ls, CA="", CLUSTER_ID="", CERT="", ENDPOINTS="")
        self.assertEqual(re.findall(r"FENCELOCK_(\w+) is empty", done.stderr), ["CLUSTER_ID", "CA"])

    def test_the_credential_of_the_file_goes_only_to_its_endpoints(self):
        unlisted = self.endpoint.replace("127.0.0.1", "localhost")
        self.write("client.conf", f"endpoints = {self.endpoint}\n credential_file = secret\n")
        self.call(*self.ls, "--endpoints", f"http://{self.endpoint}")
        self.assertIn("this file does not list", self.call(*self.ls, "--endpoints", unlisted, code=77).stderr)
        self.call(*self.ls, "--endpoints", f"{self.endpoint},{unlisted}", code=77)
        self.call(*self.ls, ENDPOINTS=unlisted, code=77)
        self.call(*self.run_with_lock, *self.ls, "--endpoints", unlisted, code=77)
        listed = self.call(*self.run_with_lock, *self.ls, "a/*", "--json=true").stdout
        self.assertIn("a/1", listed)
        self.write("client.conf", f"[test]\nendpoints = {unlisted}\n[prod]\ncredential_file = secret\n")
        self.assertIn("line 4: a second section", self.call(*self.ls, code=64).stderr)

    def test_a_second_list_of_endpoints_is_not_joined_to_the_first(self):
        self.write("client.conf", f"endpoints = 127.0.0.1:1\ncredential_file = secret\nendpoints =\n {self.endpoint}\n")
        self.assertRegex(self.call(*self.ls, "--endpoints", self.endpoint, code=64).stderr, "line 4.* is set twice")

    def test_a_misspelt_variable_is_an_error_unless_its_setting_has_a_value(self):
        done = self.call(*self.ls, ENDPOINTS=self.endpoint, CREDENTAIL=self.secret, code=64)
        self.assertEqual(done.stderr.count("did you mean FENCELOCK_CREDENTIAL?"), 1)
        self.call(*self.ls, "--endpoints", self.endpoint, ENDPOINT=self.endpoint, CREDENTIAL=self.secret)

    def test_tool_and_library_together_name_a_variable_of_nodes_once(self):
        done = self.call(*self.ls, ENDPOINTS=self.endpoint, CREDENTIALS="credentials", code=77)
        self.assertEqual(done.stderr.count("did you mean FENCELOCK_CREDENTIAL?"), 1)
        self.assertIn("client.conf is not read", done.stderr)

    def test_endpoints_and_secrets_come_in_any_form(self):
        down = free_address()
        self.call(*self.ls, ENDPOINTS=f"{down} grpc://{self.endpoint}/\n", CREDENTIAL=self.secret)
        done = self.call(TOOL, "ls", ENDPOINTS=f"https://{self.endpoint}", CREDENTIAL=self.secret, code=69)
        self.assertIn("does not use TLS", done.stderr)
        done = self.call(*self.ls, ENDPOINTS=self.endpoint, CREDENTIAL=self.secret, SERVER_NAME="a", code=64)
        self.assertIn("does not turn on TLS", done.stderr)


if __name__ == "__main__":
    unittest.main()
