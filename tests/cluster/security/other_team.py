"""Every call of the API as another team, and as a stranger (A4, A6). The calls come from proto/, and their arguments
are chosen by the names of their fields. So a new call is tested as soon as it exists."""
import itertools
import json
import os
import re
import tempfile
import time
import unittest

import grpc
from google.protobuf.json_format import MessageToDict

from rig import Bed, Redis, ask_http, wait_for
from rig.access import secret_lines
from rig.calls import Stub, admin_pb2, error_of, lock_pb2

RULES = "payments acquire,read,watch secret/\nbilling acquire,read,watch,force bill/\nops all *\n"
BUSY, IDLE = "secret/busy", "secret/idle"
# These change with any request, or are the caller's own.
VOLATILE = re.compile(r"_ms$|_index$|^(index|request_id|session_id|nodes)$")
METHODS = [method for messages in (lock_pb2, admin_pb2) for service in messages.DESCRIPTOR.services_by_name.values()
           for method in service.methods]


def steady(value):
    if isinstance(value, dict):
        return {key: steady(item) for key, item in value.items() if not VOLATILE.search(key)}
    return [steady(item) for item in value] if isinstance(value, list) else value


def requests(message, name, session):
    """The fields of each request that is tried with this type of message."""
    usual = {"name": name, "prefix": name, "session_id": session, "token": 999, "reason": "mine", "node_id": 1,
             "address": "127.0.0.1:1", "cluster_id": "0123456789abcdef", "table": "version 1"}
    if message.name.endswith("LeaseRequest"):
        usual["lease_id"] = "s_" + "1" * 32
    if message.name == "WatchRequest":
        del usual["prefix"]
    unusual = [{}, {"tier": "FAST"}, {"stale_ok": True}, {"wait_ms": 1}, {"all_nodes": True}, {"session_id": ""},
               {"session_id": "", "lease_ms": 1000}, {"prefix": "", "name": ""}, {"search": "secret"},
               {"name": "bill/part", "locks": [{"name": name}]}]
    fields = message.fields_by_name
    for more in unusual:
        known = {key: value for key, value in more.items() if key in fields}
        if known == more or "prefix" in known:
            yield {key: value for key, value in (usual | known).items()
                   if key in fields and (key in known or not fields[key].is_repeated)}


def answer_of(stub, method, fields):
    """(code, text)"""
    try:
        if method.name == "Watch":
            events = stub.watch(**fields)
            found = list(itertools.takewhile(lambda event: event.kind != event.CAUGHT_UP, events))
            events.cancel()
        elif method.name == "OpenSession":
            return grpc.StatusCode.OK, stream_answers(stub, fields)
        else:
            found = [getattr(stub, method.name)(**fields)]
        return grpc.StatusCode.OK, text_of(found)
    except grpc.RpcError as error:
        return error.code(), error.details()


def text_of(messages):
    return json.dumps([MessageToDict(message, preserving_proto_field_name=True) for message in messages])


def stream_answers(stub, fields):
    request = lock_pb2.OpenSessionRequest
    sent = [request(open={}), request(acquire={"name": fields["name"], "request_id": 1})]
    responses = stub.open_session(itertools.chain(sent, iter(lambda: time.sleep(60), None)), timeout=30)
    found = [next(responses), next(responses)]
    responses.cancel()
    return text_of(found)


class OtherTeam(unittest.TestCase):
    """Payments holds BUSY in both tiers, waits for it, and has lost it before. It has never used IDLE."""

    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.audit = os.path.join(directory, "audit")
        redis = self.enterContext(Redis())
        self.bed = Bed(nodes=1, http=True, access=[RULES, *secret_lines("payments", "billing", "ops")], options=[
            "--audit-log", self.audit, "--redis", redis.address,
            "--metrics-prefix", "secret/", "--metrics-prefix", "bill/", "--name-acquires", "3"])
        self.bed.credential = "ops"
        self.enterContext(self.bed)
        self.payments, self.billing, self.ops, self.stranger = map(self.stub, ("payments", "billing", "ops", None))
        self.theirs = self.payments.create_session(ttl_ms=600000, client="secret-worker")
        lost = self.payments.Acquire(session_id=self.theirs, name=BUSY).token
        self.ops.ForceRelease(name=BUSY, token=lost, reason="secret-reason")
        self.token = self.payments.Acquire(session_id=self.theirs, name=BUSY, value="secret-value").token
        fast = {"session_id": self.theirs, "name": BUSY, "tier": "FAST"}
        wait_for(lambda: error_of(lambda: self.payments.Acquire(**fast))[1] is None, "a fast lock")

    def stub(self, who):
        stub = Stub(self.bed.endpoints(), who)
        self.addCleanup(stub.close)
        return stub

    def queue(self, stub, name, client):
        """A second session waits for the name."""
        session = stub.create_session(ttl_ms=600000, client=client)
        self.addCleanup(stub.future("Acquire", 600, session_id=session, name=name, wait_ms=600000).cancel)
        wait_for(lambda: stub.Describe(name=name).waiter_count, f"a waiter for {name}")

    def ask_about(self, name, method, nth):
        session = self.billing.create_session(client="intruder")
        is_stream = method.name == "OpenSession"
        fields = {"name": name} if is_stream else list(requests(method.input_type, name, session))[nth]
        code, text = answer_of(self.billing, method, fields)
        for own in self.billing.ListSessions().sessions:
            error_of(lambda own=own: self.billing.CloseSession(session_id=own.session_id))
        text = text.replace(name, "NAME").replace("acquire secret/", "").replace("read secret/", "")
        self.assertNotRegex(text, f"secret[-/]\\w|{self.theirs[2:18]}|payments")
        return code, steady(json.loads(text)) if code == grpc.StatusCode.OK else text

    def test_no_call_tells_a_busy_name_from_an_idle_one(self):
        self.queue(self.payments, BUSY, "secret-waiter")
        for method in METHODS:
            codes = set()
            for nth, fields in enumerate(requests(method.input_type, "NAME", "own")):
                with self.subTest(call=method.name, **{key: str(value) for key, value in fields.items()}):
                    busy, idle = (self.ask_about(name, method, nth) for name in (BUSY, IDLE))
                    self.assertEqual(busy, idle)
                    codes.add(busy[0])
            self.assertTrue(codes - {grpc.StatusCode.INVALID_ARGUMENT}, f"requests() lacks a field of {method.name}")
        self.assertEqual(self.payments.Describe(name=BUSY).holders[0].token, self.token)
        self.assertTrue(self.payments.Describe(name=BUSY, tier="FAST").held)

    def test_the_right_token_releases_nothing_for_another_team(self):
        for stub in self.billing, self.stranger:
            right, wrong = (error_of(lambda: stub.Release(name=BUSY, token=token)) for token in (self.token, 999))
            self.assertEqual(right, wrong)
            self.assertIn(right[1], ("PERMISSION_DENIED", "CREDENTIAL_MISSING"))
        self.assertEqual(error_of(lambda: self.ops.Release(name=BUSY, token=self.token))[1], "PERMISSION_DENIED")
        self.assertEqual(self.payments.Describe(name=BUSY).holders[0].token, self.token)
        self.payments.Release(name=BUSY, token=self.token)
        self.assertEqual(error_of(lambda: self.billing.Release(name=BUSY, token=self.token))[1], "PERMISSION_DENIED")

    def test_refused_acquires_do_not_use_up_the_rate_of_a_name(self):
        session = self.billing.create_session()
        for _ in range(30):
            _, reason, _ = error_of(lambda: self.billing.Acquire(session_id=session, name=IDLE))
            self.assertEqual(reason, "PERMISSION_DENIED")
        self.assertTrue(self.payments.Acquire(session_id=self.theirs, name=IDLE).granted)

    def test_each_list_shows_a_team_its_own(self):
        self.queue(self.payments, BUSY, "secret-waiter")
        self.billing.Acquire(session_id=self.billing.create_session(ttl_ms=600000, client="bill/holder"), name="bill/1")
        self.queue(self.billing, "bill/1", "bill/waiter")
        lost = self.billing.Acquire(session_id=self.billing.create_session(ttl_ms=600000), name="bill/lost").token
        self.billing.ForceRelease(name="bill/lost", token=lost, reason="stuck")
        only_for_admins = "ListPlacedNames", "ListBusyClients", "ListTeams"  # the last has no locks
        shown = {method.name: answer_of(self.billing, method,
                                        {"is_prefix": True} if method.name == "ListRecord" else {})[1]
                 for method in METHODS
                 if method.name.startswith("List") and method.name not in only_for_admins}
        for path in "/metrics", "/v1/Monitor":
            shown[path] = str(ask_http(self.bed.http[1], path, headers={"Authorization": "Bearer billing"}).body)
        for name, text in shown.items():
            with self.subTest(name):
                self.assertIn("bill/", text)
                self.assertNotRegex(text, "secret[-/]|payments")

    def test_a_stranger_grows_no_log(self):
        entries, began = self.ops.Status().nodes[0].last_index, time.monotonic()
        for method in METHODS * 4:
            if method.name != "OpenSession":
                for fields in requests(method.input_type, BUSY, "s_" + "2" * 32):
                    answer_of(self.stranger, method, fields)
        seconds = time.monotonic() - began + 2
        self.assertEqual(self.ops.Status().nodes[0].last_index, entries)
        with open(self.audit) as audit:
            self.assertLessEqual(sum("CREDENTIAL_MISSING" in line for line in audit), 10 * seconds)


if __name__ == "__main__":
    unittest.main(verbosity=2)
