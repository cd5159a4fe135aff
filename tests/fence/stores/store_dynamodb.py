"""The suite on dynalite, which has the API of DynamoDB."""
import json
import os
import unittest

from boto3.dynamodb.conditions import Attr

import fencelock
from fence import programs
from fence.stores import texts
from fence.stores.record_suite import HelperTests, RecordSuite, aws
from fence.stores.suite import NEW, OLD, lock
from rig import free_port


class DynamoSuite(RecordSuite):
    @classmethod
    def setUpClass(cls):
        port = free_port()
        cls.enterClassContext(programs.serving(["node", f"{os.environ['DYNALITE']}/node_modules/dynalite/cli.js",
                                                "--host", "127.0.0.1", "--port", port, "--createTableMs", 0], port))
        cls.client = aws("client", "dynamodb", port)
        cls.table = aws("resource", "dynamodb", port).create_table(
            TableName="invoices", KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}], BillingMode="PAY_PER_REQUEST")
        cls.table.wait_until_exists(WaiterConfig={"Delay": 1, "MaxAttempts": 120})
        cls.example_names = {"table": cls.table}

    def item(self, name):
        return self.table.get_item(Key={"id": name}, ConsistentRead=True).get("Item", {})

    def payments(self, name):
        return int(self.item(name).get("paid", 0))

    def create_open(self, name):
        if not self.item(name):
            self.table.put_item(Item={"id": name, "paid": False})

    def write_unfenced(self, name):
        self.table.put_item(Item={"id": name, "paid": True})


class Recipe(DynamoSuite, unittest.TestCase):
    """The requests of docs/reference/stores.md."""

    number_types = (int, float)

    def is_stale(self, error):
        return isinstance(error, self.client.exceptions.ConditionalCheckFailedException)

    def send(self, index, name, token):
        requests = json.loads(texts.examples("DynamoDB", "json")[0].replace("417", str(token)))
        self.client.update_item(TableName="invoices", Key={"id": {"S": name}}, **requests[index])

    def claim(self, name, token):
        self.create_open(name)
        self.send(0, name, token)

    def write(self, name, token):
        self.send(1, name, token)

    def test_an_unknown_or_deleted_invoice_is_not_claimed(self):
        self.table.put_item(Item={"id": "deleted", "fencelock_token": OLD})
        for name in "unknown", "deleted":
            self.assertRaises(self.client.exceptions.ConditionalCheckFailedException, self.send, 0, name, NEW)
        self.assertEqual(self.item("unknown"), {})


class Helper(DynamoSuite, HelperTests, unittest.TestCase):
    heading = "DynamoDB"

    def claim(self, name, token, create=True, **more):
        return fencelock.dynamodb.claim(self.table, lock(token, **more), {"id": name}, create=create)

    def exists(self, name):
        return bool(self.item(name))

    def write(self, name, token, **options):
        fencelock.dynamodb.update(self.table, lock(token), {"id": name}, UpdateExpression="ADD paid :one",
                                  ExpressionAttributeValues={":one": 1}, **options)

    def delete(self, name, token):
        fencelock.dynamodb.delete(self.table, lock(token), {"id": name})

    def test_it_holds_when_the_item_is_replaced(self):
        self.write = lambda name, token: fencelock.dynamodb.put(self.table, lock(token), {"id": name}, {"paid": 1})
        self.assert_paid_once()

    def test_the_token_survives_an_export_and_import(self):
        self.claim("original", NEW)
        self.table.put_item(Item={**self.item("original"), "id": "restored"})
        self.assertEqual([self.outcome("restored", OLD), self.outcome("restored", NEW)], ["refused", "paid"])

    def test_the_callers_condition_counts_and_cannot_weaken_the_check(self):
        self.assertEqual(self.claim("a", NEW), {"id": "a"})
        for true in ("paid < :one OR attribute_exists(id)", "(attribute_exists(id))", Attr("id").eq("a")):
            self.write("a", NEW, ConditionExpression=true)
            self.assertRaises(fencelock.LockLost, self.write, "a", OLD, ConditionExpression=true)
        for false in ("paid < :one", Attr("id").eq("b")):
            self.assertRaisesRegex(Exception, "ConditionalCheckFailed", self.write, "a", NEW, ConditionExpression=false)
        self.assertEqual(self.payments("a"), 3)

    def test_both_parts_of_a_key_count_as_no_content(self):
        key = {"name": "a", "line.number": "1"}  # a reserved word, and a name that looks like a path
        table = aws("resource", "dynamodb", self.client.meta.endpoint_url.rpartition(":")[2]).create_table(
            TableName="lines", BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": name, "KeyType": kind} for name, kind in zip(key, ("HASH", "RANGE"))],
            AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in key])
        table.wait_until_exists(WaiterConfig={"Delay": 1, "MaxAttempts": 120})
        self.assertEqual(fencelock.dynamodb.claim(table, lock(1), key, create=True), key)
        self.assertRaisesRegex(fencelock.FenceError, "does not exist", fencelock.dynamodb.claim, table, lock(2), key)
        fencelock.dynamodb.put(table, lock(2), key, {"cents": 5})
        self.assertEqual(fencelock.dynamodb.claim(table, lock(3), dict(reversed(key.items()))), key | {"cents": 5})

    def test_mistakes_are_named(self):
        target = self.table, lock(1), {"id": "b"}
        self.assertRaisesRegex(ValueError, "key differs", fencelock.dynamodb.put, *target, {"id": "c"})
        self.assertRaisesRegex(ValueError, "only a claim", fencelock.dynamodb.update, *target,
                               UpdateExpression="REMOVE fencelock_token")
        self.assertRaisesRegex(TypeError, "Table", fencelock.dynamodb.claim, self.client, *target[1:])
        self.table.put_item(Item={"id": "b", "fencelock_token": "7"})
        self.assertRaisesRegex(fencelock.FenceError, "as a number", self.claim, "b", 8)
