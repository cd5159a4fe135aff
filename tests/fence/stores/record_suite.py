"""The suite for stores that keep the token in the record, with the Python helpers."""
import itertools
import os
import warnings
from unittest import mock

import boto3
import botocore.config

import fencelock
from fence.stores import texts
from fence.stores.suite import NEW, OLD, Fence, Holder, Suite, invoices, lock

KEY_ID, SECRET = "tester", "not-a-secret"


def aws(kind, service, port):
    """A boto3 "client" or "resource" that knows only this server."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull,
                      AWS_SHARED_CREDENTIALS_FILE=os.devnull)
    warnings.filterwarnings("ignore", "unclosed", ResourceWarning)  # its connection pool
    signature = "s3v4" if service == "s3" else "v4"
    return getattr(boto3, kind)(service, endpoint_url=f"http://127.0.0.1:{port}", region_name="us-east-1",
                                aws_access_key_id=KEY_ID, aws_secret_access_key=SECRET,
                                config=botocore.config.Config(proxies={}, signature_version=signature))


class RecordSuite(Suite):
    def is_stale(self, error):
        return isinstance(error, fencelock.LockLost)


class HelperTests:
    """What all three helpers promise. A store adds delete(), exists(), create_open(), `heading`, and `example_names`
    with its driver. Its claim() passes create=True, unless it gets another value."""

    def assert_no_record(self, invoice, token):
        with self.assertRaisesRegex(fencelock.FenceError, "does not exist.*create=True") as caught:
            self.claim(invoice, token, create=False)
        self.assertEqual(caught.exception.reason, "NO_RECORD")
        self.assertFalse(fencelock.is_retryable(caught.exception))

    def test_a_claim_creates_a_record_only_on_request(self):
        invoice = next(invoices)
        self.assert_no_record(invoice, NEW)
        self.assertFalse(self.exists(invoice))
        self.claim(invoice, OLD)
        self.write(invoice, OLD)
        self.assertTrue(self.claim(invoice, NEW, create=False))
        self.assertRaises(fencelock.LockLost, self.claim, invoice, OLD, create=False)

    def test_a_deleted_record_is_missing_and_still_refuses_older_tokens(self):
        invoice = next(invoices)
        self.assertEqual(self.outcome(invoice, NEW), "paid")
        self.delete(invoice, NEW)
        self.assert_no_record(invoice, NEW)
        self.assertRaises(fencelock.LockLost, self.claim, invoice, OLD, create=False)

    def test_a_paused_creator_cannot_fill_a_record_that_a_later_holder_has_found_missing(self):
        invoice = next(invoices)
        self.claim(invoice, OLD)
        self.assert_no_record(invoice, NEW)
        self.assertRaises(fencelock.LockLost, self.write, invoice, OLD)

    def test_a_write_needs_its_claim_and_may_be_repeated(self):
        invoice = next(invoices)
        for token in (5, 6):
            self.assertRaisesRegex(fencelock.FenceError, "was not claimed", self.write, invoice, token)
            for call in (self.claim, self.write, self.write, self.claim):
                call(invoice, token)
        self.assertRaises(fencelock.LockLost, self.claim, invoice, 5)

    def test_a_deleted_record_stays_empty_wherever_the_old_holder_pauses(self):
        for steps in itertools.count():
            invoice = next(invoices)
            old = Holder(self, invoice, OLD, Fence.FULL)
            old.advance(steps)
            has_ended = old.outcome is not None
            self.claim(invoice, NEW)
            self.delete(invoice, NEW)
            self.assertEqual(self.finish(old), ["paid" if has_ended else "refused"], old.steps)
            self.assertEqual(self.payments(invoice), 0, old.steps)
            self.assertEqual(self.outcome(invoice, NEW + 1), "paid")
            if has_ended:
                break

    def test_only_the_last_claim_can_delete(self):
        invoice = next(invoices)
        self.assertEqual(self.outcome(invoice, NEW), "paid")
        self.assertRaises(fencelock.LockLost, self.delete, invoice, OLD)
        self.assertRaisesRegex(fencelock.FenceError, "was not claimed", self.delete, invoice, NEW + 1)
        self.assertEqual(self.payments(invoice), 1)

    def test_a_claim_of_a_missing_record_fails_if_the_lock_is_lost_meanwhile(self):
        for create in True, False:
            check = mock.Mock(side_effect=[None, fencelock.LockLost("expired")])
            self.assertRaises(fencelock.LockLost, self.claim, next(invoices), OLD, create=create, check=check)

    def test_fast_and_shared_locks_are_refused(self):
        self.assertRaisesRegex(ValueError, "not a valid fencing token", self.claim, next(invoices), 0)
        self.assertRaisesRegex(ValueError, "shared lock", self.claim, next(invoices), 1, mode="shared")

    def test_sets_and_counted_locks_fence_a_record_or_are_refused(self):
        node, invoice = self.enterContext(fencelock.testing.Node()), next(invoices)
        client = self.enterContext(fencelock.Client(node.endpoints, ttl=600, timeout=60))
        with client.lock("gpu", permits=2) as first, client.lock("gpu", permits=2) as second, \
                client.lock_all(["a", "b"]) as both:
            self.claim(invoice, first)
            for earlier, later in (first, second), (second, both):
                self.claim(invoice, later)
                self.assertRaises(fencelock.LockLost, self.write, invoice, earlier)
                self.write(invoice, later)
        for names, options, text in ((["a", "b"], {"shared": True}, "shared lock"),
                                     (["a", fencelock.Member("b", shared=True)], {}, "different modes"),
                                     (["a", fencelock.Member("b", permits=2)], {}, "different modes")):
            with client.lock_all(names, **options) as held:
                self.assertRaisesRegex(fencelock.InvalidArgument, text, self.claim, invoice, held)

    def test_a_refusal_can_be_repeated_until_a_write_was_sent(self):
        node, taken = self.enterContext(fencelock.testing.Node()), next(invoices)
        client = self.enterContext(fencelock.Client(node.endpoints, ttl=600, timeout=60))
        self.claim(taken, 2**52)
        for steps, is_retryable in ([], True), ([self.claim], True), ([self.claim, self.write], False):
            invoice, held = next(invoices), client.lock("a").acquire()
            for step in steps:
                step(invoice, held)
            with self.assertRaises(fencelock.LockLost) as caught:
                self.claim(taken, held)
            held.release()
            self.assertEqual(fencelock.is_retryable(caught.exception), is_retryable, steps)

    def test_the_example(self):
        (example,) = texts.examples(self.heading, "python")
        names = {"fencelock": fencelock, **self.example_names}
        with self.assertRaisesRegex(fencelock.FenceError, "does not exist"):
            exec(example, {**names, "lock": lock(417)})
        self.create_open("INV-55102")
        exec(example, {**names, "lock": lock(417)})
        self.assertEqual(self.payments("INV-55102"), 1)
        self.assertRaises(fencelock.LockLost, exec, example, {**names, "lock": lock(416)})
