"""One table of endpoints and TLS settings, for libfencelock and for the client in pure Go.

    settings.py COMMAND...
"""
import base64
import os
import re
import subprocess
import sys
import tempfile
import textwrap
import unittest

from clients.conformance.surroundings import Case
from cluster.security import revocation
from cluster.daemon.typed_input import NODE

IS_PURE_GO = "PURE_GO" in os.environ  # whose library has no Ed448, and reads only plain PEM

# {node} is HOST:PORT of a node without TLS. Nothing listens at port 0.
ENDPOINTS = [
    "{node}", "HTTP://{node}/", "grpc://{node}//", "tcp://{node}", "fencelock://{node}",
    "dns:///localhost:{port}", "DNS:///{node}", "dns:///http://{node}",
    ":{port}", "*:{port}", "127.0.0.1:0000000000{port}", "127.0.0.1:0,{node}", "{node}," * 70,
    " '{node}', \"{node}\",", ' "{node},{node}" ', "'{node} {node}'", "' {node} ', {node}", '"127.0.0.1":{port}',
    '"\\127.0.0.1:{port}"', "\ufeff'{node}'", "{node},\ufeff{node}",
]
WRONG_ENDPOINTS = ["3362", "::1", "a:1/b", "redis://a", "a:65536", "a:secret@b", "a:1?password=secret", ",",
                   "\u201ca:1\u201d", "a\u200b:1", "a:1,\u00a0b:2", "a:1\u3000",
                   "größe.invalid:1", '"a:1', '"a:1,b:2" c:3']

NAMES_OF_NODE = "IP:127.0.0.1,IP:::1,DNS:locks.example.com,DNS:node*.eu.example.com,URI:spiffe://example.com/locks"
SERVER_NAMES = [None, "locks.example.com", "LOCKS.example.com", "locks.example.com.", ".example.com",
                "node7.eu.example.com", "::1", "[::1]", "spiffe://example.com/locks"]
WRONG_SERVER_NAMES = ["node", "example.com", ".locks.example.com", "db7.eu.example.com", "node.x.eu.example.com", "::2",
                      "spiffe://example.com/lock", "spiffe://example.com/locks."]


def objects(pem):
    return [base64.b64decode(body) for body in re.findall(r"(?s)-----BEGIN .*?-----(.*?)-----END", pem)]


def bundle(pem, form="PEM"):
    with tempfile.NamedTemporaryFile("w") as file:
        print(pem, file=file, flush=True)
        lists = ["-in", file.name] if "X509 CRL" in pem else ["-nocrl"]
        return subprocess.check_output(["openssl", "crl2pkcs7", "-certfile", file.name, *lists, "-outform", form])


def after_first(rewrite):
    """Rewrites only the second of the blocks, and repeats the first after it."""
    def layout(pem):
        first, second = re.findall(r"(?s)-----BEGIN .*?END .*?\n", pem)
        rewritten = rewrite(second)
        middle = rewritten.encode() if isinstance(rewritten, str) else rewritten
        return first.encode() + middle + b"\n" + first.encode()
    return layout


# Each is also how the certificate and the key are written.
LAYOUTS = {
    "plain": lambda pem: pem,
    "from Windows": lambda pem: "\ufeff" + pem.replace("\n", "\r\n"),
    "from Windows, after a remark": lambda pem: pem.replace("-----BEGIN", "# a name\n\n\ufeff-----BEGIN"),
    "several from Windows": lambda pem: pem.replace("-----BEGIN", "\ufeff-----BEGIN").replace("\n", "\r\n"),
    "no last line break": lambda pem: pem.strip(),
    "remarks": lambda pem: pem.replace("-----BEGIN", f"\nOur BACKEND CA\n{'=' * 70}\n-----BEGIN") + "\nThe end\n\n",
    "after a comment": lambda pem: "".join(f"# {line}\n" for line in pem.splitlines()) + pem,
}
LAYOUTS_OF_OPENSSL = {
    "older label": lambda pem: pem.replace(" CERTIFICATE-", " X509 CERTIFICATE-"),
    "DER": lambda pem: b"".join(objects(pem)),
}
WRONG_LAYOUTS = {
    "carriage returns": lambda pem: pem.replace("\n", "\r"),
    "indented": lambda pem: textwrap.indent(pem, "  "),
    "quoted in a mail": lambda pem: textwrap.indent(pem, "> "),
    "one line": lambda pem: pem.replace("\n", ""),
    "one line with spaces": lambda pem: pem.replace("\n", " "),
    "in quotes": lambda pem: f'pem = "{pem.strip()}"',
    "a line is missing": lambda pem: re.sub(r"(-\n.{64}\n).{64}\n", r"\1", pem),
    "no BEGIN": lambda pem: re.sub(r"-----BEGIN.*\n", "", pem),
    "no END": lambda pem: re.sub(r"-----END.*\n", "", pem),
    "UTF-16": lambda pem: pem.encode("utf-16"),
    "DER that is cut off": lambda pem: b"".join(objects(pem))[:-70],
    "bare Base64": lambda pem: re.sub(r"-----.*\n", "", pem),
    "Base64 in long lines": lambda pem: b"\r\n".join(map(base64.b64encode, objects(pem))),
    "PEM in Base64": lambda pem: base64.encodebytes(pem.encode()),
    "PKCS #7": bundle,
    "PKCS #7 in DER": lambda pem: bundle(pem, "DER"),
}
(WRONG_LAYOUTS if IS_PURE_GO else LAYOUTS).update(LAYOUTS_OF_OPENSSL)


class Settings(Case):
    issue, listing = revocation.Chains.issue, revocation.Chains.listing

    def expect_answer(self, endpoints, **options):
        client = self.client(endpoints, **options)
        client("describe", name="job").ok()
        client("close").ok()

    def test_endpoints(self):
        node = self.start(NODE)[1]
        for text in ENDPOINTS:
            with self.subTest(text):
                self.expect_answer(text.format(node=node, port=node.split(":")[-1]))
        self.client("locks.invalid:1")  # it is looked up only for a call
        self.refusal(self.client(f"https://{node}", timeout=500), "TLS")

    def test_wrong_endpoints(self):
        for text in WRONG_ENDPOINTS:
            with self.subTest(text):
                error = self.send("client", endpoints=text).fails("InvalidArgument", field="endpoints")
                self.assertNotIn("secret", error["message"])

    def start_with_tls(self):
        """Returns the endpoint, and the options of a client."""
        self.now = self.dir.stat().st_mtime
        self.write("trusted", self.issue("root", None, is_ca=True))
        self.issue("main", "root", is_ca=True)
        self.issue("node", "main", names=NAMES_OF_NODE)
        files = {"ca": self.dir / "root.crt", "cert": self.dir / "node.crt", "key": self.dir / "node.key"}
        return self.start(NODE + revocation.TLS)[1], files

    def test_server_names(self):
        node, files = self.start_with_tls()
        for name in SERVER_NAMES:
            with self.subTest(name):
                self.expect_answer(node, server_name=name, **files)
        strangers = {name: self.client(node, server_name=name, timeout=300, **files) for name in WRONG_SERVER_NAMES}
        for name, client in strangers.items():
            with self.subTest(name):
                self.refusal(client, "certificate")

    def test_layouts_of_files(self):
        node, files = self.start_with_tls()
        texts = {option: path.read_text() for option, path in files.items()}
        good, revoked = self.listing("main"), self.listing("main", "node")
        for layout, rewrite in LAYOUTS.items():
            with self.subTest(layout):
                own = {option: self.write(option, rewrite(text)) for option, text in texts.items()}
                self.expect_answer(node, **own | {"ca": self.write("ca", rewrite(texts["ca"] + good))})
                self.write("ca", rewrite(texts["ca"] + revoked))
                self.refusal(self.client(node, timeout=300, **own), "was revoked")

    def expect_unreadable(self, node, **options):
        error = self.send("client", endpoints=node, **options).fails("InvalidArgument", "`openssl ")
        self.assertRegex(error["message"], r"unusual: line \d+ ")

    def test_a_file_is_never_read_in_part(self):
        node, files = self.start_with_tls()
        ca, revoked = files["ca"].read_text(), self.listing("main", "node")
        texts = {"DER between PEM": after_first(lambda pem: objects(pem)[0])(ca + revoked)}
        for layout, rewrite in WRONG_LAYOUTS.items():
            texts[layout] = rewrite(ca + revoked)
            if layout != "older label":
                texts[f"{layout}, between PEM"] = after_first(rewrite)(ca + revoked)
                texts[f"{layout}, after PEM"] = texts[f"{layout}, between PEM"].removesuffix(b"\n" + ca.encode())
        for layout, text in texts.items():
            with self.subTest(layout):
                self.expect_unreadable(node, **files | {"ca": self.write("unusual", text)})

    def test_a_lone_certificate_is_sent_with_its_issuers_from_the_ca_file(self):
        node, files = self.start_with_tls()
        issuers, end = self.issue("team", "main", is_ca=True), "-----END CERTIFICATE-----\n"
        lone = self.write("lone.crt", self.issue("own", "team").split(end)[0] + end)
        self.expect_answer(node, ca=self.write("ca", issuers), cert=lone, key=self.dir / "own.key")

    def test_kinds_of_keys_in_der(self):
        node, files = self.start_with_tls()
        for kind in "rsa:2048", "ec -pkeyopt ec_paramgen_curve:P-256", "ec -pkeyopt ec_paramgen_curve:P-384":
            self.issue("own", "main", key=kind)
            for command in "pkey", "pkcs8 -topk8 -nocrypt":
                self.call("openssl", *command.split(), *"-in own.key -outform der -out unusual".split())
                own = files | {"cert": self.dir / "own.crt", "key": self.dir / "unusual"}
                with self.subTest(kind, command=command):
                    (self.expect_unreadable if IS_PURE_GO else self.expect_answer)(node, **own)

    def test_ed448_works_or_is_named(self):
        def check(node, **options):
            client = self.send("client", endpoints=node, timeout=5000, **files | options)
            if not IS_PURE_GO:
                client.ok()("describe", name="job").ok()
            elif "key" in options:
                client.fails("InvalidArgument", "Ed448")
            else:
                self.refusal(self.client(node, timeout=300, **files | options), "Ed448")

        node, files = self.start_with_tls()
        self.issue("own", "main", key="ed448")
        check(node, cert=self.dir / "own.crt", key=self.dir / "own.key")
        self.issue("curved", "root", is_ca=True, key="ed448")
        self.issue("below", "curved")
        for name in ("below", "own") if IS_PURE_GO else ("below",):  # Debian 12's OpenSSL serves no such key
            check(self.start(f"{revocation.TLS.replace('node.', name + '.')}dir = {name}\ndisk_reserve = 4M\n")[1])

    def test_what_a_client_trusts(self):
        node, files = self.start_with_tls()

        def with_trust(*options):
            return self.write("unusual", self.call("openssl", "x509", "-in", "root.crt", "-trustout", *options).stdout)

        without_root = self.call("openssl", "x509", "-in", "main.crt", "-text").stdout
        self.expect_answer(node, **files | {"ca": self.write("ca", without_root)})
        if IS_PURE_GO:
            self.expect_unreadable(node, **files | {"ca": with_trust()})
            return
        self.expect_answer(node, **files | {"ca": with_trust()})
        self.expect_answer(node, **files | {"ca": with_trust("-addtrust", "serverAuth", "-setalias", "root")})
        other = self.issue("other", None, is_ca=True)
        for options in ("-addreject", "serverAuth"), ("-addtrust", "emailProtection"):
            ca = self.write("both", other + (self.dir / with_trust(*options)).read_text())
            self.refusal(self.client(node, timeout=300, **files | {"ca": ca}), "certificate")


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], "-v", "-k", os.environ.get("ONLY", "test")], warnings="ignore")
