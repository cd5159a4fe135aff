"""JSON requests in each form that proto3's mapping allows."""
import base64
import http.client
import json
import time
import unittest
import urllib.parse

from google.protobuf import json_format

from rig import PATIENCE, Bed, ask_http
from rig.calls import admin_pb2, lock_pb2


class Mapping(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.bed = cls.enterClassContext(Bed(nodes=1, http=True))

    def ask(self, path, body=None):
        return ask_http(self.bed.http[1], f"/v1/{path}", body and body.encode(),
                        headers={"Content-Type": "application/json"}).body

    def test_forms_of_a_number(self):
        for form in "30000.0", "3e4", "3.0E+4", '"30000"', '"3e4"', '"30000.0"':
            self.assertEqual(self.ask("LockService/OpenSession", '\ufeff{"ttlMs": %s}' % form)["ttl_ms"], 30000, form)
        for form in "30000.5", "-3e4", "4294997296.0", '"NaN"', '""', "[30000]", '30000, "ttl_ms": 2000':
            self.assertEqual(self.ask("LockService/OpenSession", '{"ttlMs": %s}' % form)["error"]["field"], "ttl_ms")

    def test_a_request_id_has_64_bits_and_is_never_rounded(self):
        name = f'a+"{2**64 - 1}'
        body = {"session_id": self.bed.lock(1).create_session(ttl_ms=600000), "name": name, "request_id": 2**64 - 1}
        self.assertEqual(self.ask("LockService/Acquire", json.dumps(body))["request_id"], str(2**64 - 1))
        self.assertTrue(self.ask(f"LockService/Describe?name={urllib.parse.quote(name)}")["held"])
        refused = self.ask("LockService/Acquire", json.dumps({**body, "request_id": 1e18}))
        self.assertEqual(refused["error"]["field"], "request_id")

    def test_bytes_are_base64_and_reach_a_slow_reader_that_asks_for_a_close(self):
        stub = self.bed.lock(1)
        session = stub.create_session(ttl_ms=600000)
        for i in range(16):
            stub.Acquire(session_id=session, locks=[{"name": f"{i}/{k}/{'n' * 400}"} for k in range(64)])
        request = {"backup_id": stub.BeginBackup().backup_id, "node_id": 1}
        request["offset"] = len(stub.ReadBackup(**request).data)  # the first piece is only a header
        link = http.client.HTTPConnection(self.bed.http[1], timeout=PATIENCE)
        link.request("POST", "/v1/AdminService/ReadBackup", json.dumps(request),
                     {"Content-Type": "application/json", "Connection": "close"})
        with link.getresponse() as response:
            time.sleep(3)  # longer than an idle connection lingers
            self.assertIn(b"n" * 400, base64.b64decode(json.load(response)["data"], validate=True))

    def test_a_post_with_a_query_string_is_refused(self):
        for query in "ttl_ms=300000", "ttl=300":
            error = self.ask(f"LockService/OpenSession?{query}", "{}")["error"]
            self.assertEqual((error["code"], error["reason"]), (400, "BAD_ARGUMENT"))
            self.assertRegex(error["message"], "query string: put all fields in the JSON body")
        for path in "LockService/OpenSession", "LockService/OpenSession?":
            self.assertEqual(self.ask(path, '{"ttl_ms": 300000}')["ttl_ms"], 300000)
        self.assertEqual(self.ask("LockService/Describe?name=query")["name"], "query")

    def test_lists(self):
        path = "AdminService/ListPlacedNames"
        self.assertIn("used", self.ask(path, '{"prefixes": ["a/", "b/"]}'))
        self.assertIn("used", self.ask(f"{path}?prefixes=a/"))
        self.assertIn("sorted", self.ask(path, '{"prefixes": ["b/", "a/"]}')["error"]["message"])
        self.assertIn("sorted", self.ask(f"{path}?prefixes=a/&prefixes=c/&prefixes=b/")["error"]["message"])
        self.assertIn("must be a string", self.ask(path, '{"prefixes": [null]}')["error"]["message"])

    def test_each_field_is_read_as_protobuf_writes_it(self):
        """Fields are read in order, so an error about the last one shows that the others passed."""
        calls = self.ask("")["calls"]
        self.assertGreater(len(calls), 20)
        for call in calls:
            path = call["path"].removeprefix("/v1/")
            request = getattr(lock_pb2 if path.startswith("Lock") else admin_pb2, f"{path.split('/')[1]}Request")()
            for field in request.DESCRIPTOR.fields:
                value = {field.TYPE_STRING: "a", field.TYPE_BYTES: b"a"}.get(field.type, 1)
                if field.message_type and field.is_repeated:
                    getattr(request, field.name).add()
                elif field.message_type:
                    getattr(request, field.name).SetInParent()
                elif field.is_repeated:
                    getattr(request, field.name).append(value)
                else:
                    setattr(request, field.name, value)
            written = json_format.MessageToDict(request)
            for body in written, dict.fromkeys(written):
                self.assertEqual(self.ask(path, json.dumps({**body, "last": 1}))["error"]["field"], "last", path)


if __name__ == "__main__":
    unittest.main(verbosity=2)
