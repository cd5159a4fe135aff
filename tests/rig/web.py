"""Requests to the HTTP port of a daemon."""
import collections
import http.client
import json

from .waiting import PATIENCE

Answer = collections.namedtuple("Answer", "status headers body")


def ask_http(address, path, body=None, method=None, headers=None, tls=None):
    """GET, or POST if there is a body. A dict is sent as JSON, and an answer in JSON is parsed. `tls`: SSLContext."""
    headers = headers or {}
    if isinstance(body, dict):
        body, headers = json.dumps(body), {"Content-Type": "application/json"} | headers
    link = http.client.HTTPSConnection(address, timeout=PATIENCE, context=tls) if tls else \
        http.client.HTTPConnection(address, timeout=PATIENCE)
    try:
        link.request(method or ("GET" if body is None else "POST"), path, body, headers)
        answer = link.getresponse()
        text = answer.read().decode()
    finally:
        link.close()
    is_json = text and answer.headers.get_content_type() == "application/json"
    return Answer(answer.status, answer.headers, json.loads(text) if is_json else text)


def call_http(address, call, /, **fields):
    """The response to a call that must succeed: call_http(address, "LockService/Describe", name="L")."""
    answer = ask_http(address, f"/v1/{call}", fields)
    assert answer.status == 200, answer.body
    return answer.body


def metrics(address, **more):
    """The value of each sample, by its name with its labels."""
    answer = ask_http(address, "/metrics", **more)
    assert answer.status == 200, answer.body
    samples = (line.rsplit(" ", 1) for line in answer.body.splitlines() if not line.startswith("#"))
    return {name: float(value) for name, value in samples}
