"""Which errors of PyMongo and boto3 is_retryable() accepts."""
import http.server
import json
import os
import socket
import threading
import unittest
from unittest import mock

import pymongo
from pymongo import errors

import fencelock
from fence.stores.record_suite import aws
from fence.stores.suite import lock


class FailingService(http.server.BaseHTTPRequestHandler):
    def fail(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, code = self.server.failure
        if status:  # otherwise the connection ends without an answer
            is_s3 = self.command == "GET"
            body = f"<Error><Code>{code}</Code></Error>" if is_s3 else json.dumps({"__type": code})
            self.send_response(status)
            self.end_headers()
            self.wfile.write(body.encode())

    do_GET = do_POST = fail

    def log_message(self, *_):
        pass


class Outages(unittest.TestCase):
    def setUp(self):
        self.enterContext(mock.patch.dict(os.environ))
        self.enterContext(mock.patch("botocore.endpoint.Endpoint._needs_retry", return_value=False))
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        self.closed_port = closed.getsockname()[1]

    def is_retried(self, claim, store, *address):
        with self.assertRaises(Exception) as caught:
            claim(store, lock(7), *address)
        return fencelock.is_retryable(caught.exception)

    def aws_verdicts(self, port):
        return [self.is_retried(fencelock.s3.claim, aws("client", "s3", port), "invoices", "1"),
                self.is_retried(fencelock.dynamodb.claim, aws("resource", "dynamodb", port).Table("all"), {"id": "1"})]

    def test_a_store_that_cannot_be_reached_is_retried(self):
        self.assertEqual(self.aws_verdicts(self.closed_port), [True, True])
        with pymongo.MongoClient("127.0.0.1", self.closed_port, serverSelectionTimeoutMS=100) as client:
            self.assertTrue(self.is_retried(fencelock.mongodb.claim, client.shop.invoices, 1))

    def test_only_the_temporary_failures_of_aws_are_retried(self):
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), FailingService))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        temporary = (0, ""), (500, "InternalError"), (503, "SlowDown"), (400, "ProvisionedThroughputExceededException")
        lasting = (403, "AccessDenied"), (400, "ValidationException"), (404, "NoSuchBucket"), (501, "NotImplemented")
        for server.failure in temporary + lasting:
            self.assertEqual(self.aws_verdicts(server.server_port), [server.failure in temporary] * 2, server.failure)

    def test_only_the_temporary_failures_of_mongodb_are_retried(self):
        conflict = errors.OperationFailure("", 112, {"errorLabels": ["TransientTransactionError"]})
        not_primary = errors.NotPrimaryError
        for error in not_primary(), errors.WriteConcernError("", 189), errors.WTimeoutError("", 64), conflict:
            self.assertTrue(fencelock.is_retryable(error), repr(error))
        for error in errors.DuplicateKeyError("", 11000), errors.OperationFailure("", 13), errors.InvalidName():
            self.assertFalse(fencelock.is_retryable(error), repr(error))
