"""The recipes for MongoEngine and PynamoDB, each beside a model without the fence's fields."""
import re
import unittest
from unittest import mock

import bson
import mongoengine
import pynamodb.attributes
import pynamodb.exceptions
import pynamodb.models

import fencelock
from fence.stores import store_dynamodb, store_mongodb, texts
from fence.stores.record_suite import KEY_ID, SECRET
from fence.stores.suite import NEW, OLD, invoices, lock


def recipe(heading, names, declares_fields):
    (code,) = texts.examples(heading, "python", "examples/python/mappers.md")
    if not declares_fields:
        code = re.sub(r"    fencelock_\w+ = .*\n", "", code)
    exec(code, names := names | {"fencelock": fencelock})
    return names["Invoice"], names["pay"]


def overtaken(module):
    """Lets a newer holder claim right after each claim."""
    def claim(target, own, key, original=module.claim):
        original(target, own, key)
        original(target, lock(NEW), key)

    return mock.patch.object(module, "claim", claim)


class MongoEngine(unittest.TestCase):
    replication = []
    setUpClass = classmethod(store_mongodb.MongoSuite.setUpClass.__func__)

    def load(self, declares_fields):
        host, port = self.db.client.address
        mongoengine.connect(self.id().rpartition(".")[2], host=host, port=port, uuidRepresentation="standard")
        self.addCleanup(mongoengine.disconnect)
        model, pay = recipe("MongoEngine", {"mongoengine": mongoengine}, declares_fields)
        return model, pay, model(state="open").save()

    def test_it_pays_and_an_older_object_keeps_the_token(self):
        model, pay, earlier = self.load(declares_fields=True)
        pay(earlier.id, lock(NEW))
        self.assertEqual([invoice.state for invoice in model.objects], ["paid"])
        earlier.state = "archived"
        earlier.save()
        self.assertRaises(fencelock.LockLost, pay, earlier.id, lock(OLD))

    def test_an_overtaken_holder_pays_nothing(self):
        _, pay, invoice = self.load(declares_fields=True)
        with overtaken(fencelock.mongodb):
            self.assertRaises(fencelock.LockLost, pay, invoice.id, lock(OLD))
        self.assertEqual(invoice.reload().state, "open")

    def test_an_unknown_or_deleted_invoice_is_not_paid(self):
        model, pay, invoice = self.load(declares_fields=True)
        pay(invoice.id, lock(OLD))
        fencelock.mongodb.delete(model._get_collection(), lock(OLD), invoice.id)
        for key in invoice.id, bson.ObjectId():
            self.assertRaisesRegex(fencelock.FenceError, "does not exist", pay, key, lock(NEW))
        self.assertEqual([invoice.state for invoice in model.objects], [None])

    def test_control_a_claim_breaks_a_model_without_the_fields(self):
        _, pay, invoice = self.load(declares_fields=False)
        self.assertRaises(mongoengine.FieldDoesNotExist, pay, invoice.id, lock(NEW))


class PynamoDB(unittest.TestCase):
    setUpClass = classmethod(store_dynamodb.DynamoSuite.setUpClass.__func__)

    def load(self, declares_fields):
        names = vars(pynamodb.attributes) | {"Model": pynamodb.models.Model, "table": self.table}
        model, pay = recipe("PynamoDB", names, declares_fields)
        model.Meta.host, model.Meta.region = self.client.meta.endpoint_url, self.client.meta.region_name
        model.Meta.aws_access_key_id, model.Meta.aws_secret_access_key = KEY_ID, SECRET
        model(key := next(invoices)).save()
        return model, pay, key

    def test_it_pays_and_keeps_the_token_exactly(self):
        model, pay, key = self.load(declares_fields=True)
        pay(key, lock(2 ** 53 - 1))
        self.assertTrue(model.get(key).paid)
        self.assertRaises(fencelock.LockLost, pay, key, lock(2 ** 53 - 2))

    def test_an_overtaken_holder_pays_nothing(self):
        model, pay, key = self.load(declares_fields=True)
        with overtaken(fencelock.dynamodb):
            self.assertRaises(pynamodb.exceptions.PutError, pay, key, lock(OLD))
        self.assertFalse(model.get(key).paid)

    def test_an_unknown_or_deleted_invoice_is_not_paid(self):
        model, pay, deleted = self.load(declares_fields=True)
        pay(deleted, lock(OLD))
        fencelock.dynamodb.delete(self.table, lock(OLD), {"id": deleted})
        for key in deleted, (unknown := next(invoices)):
            self.assertRaisesRegex(fencelock.FenceError, "does not exist", pay, key, lock(NEW))
        self.assertFalse(model.get(deleted).paid)
        self.assertRaises(model.DoesNotExist, model.get, unknown)

    def test_control_a_model_without_the_attribute_lets_a_stale_holder_claim(self):
        model, _, key = self.load(declares_fields=False)
        fencelock.dynamodb.claim(self.table, lock(NEW), {"id": key})
        model.get(key, consistent_read=True).save()
        fencelock.dynamodb.claim(self.table, lock(OLD), {"id": key})
        self.assertEqual(self.table.get_item(Key={"id": key})["Item"]["fencelock_token"], OLD)
