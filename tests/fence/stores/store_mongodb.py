"""The suite on MongoDB: one document, and transactions."""
import json
import unittest
from unittest import mock

import bson
import pymongo
from pymongo.read_concern import ReadConcern

import fencelock
from fence import programs
from fence.stores import texts
from fence.stores.record_suite import HelperTests, RecordSuite
from fence.stores.suite import NEW, OLD, Fence, Refused, invoices, lock
from rig import free_port, wait_for

PAY = {"$set": {"state": "paid"}}


class MongoSuite(RecordSuite):
    replication = ["--replSet", "payouts"]

    @classmethod
    def setUpClass(cls):
        port = free_port()
        cls.enterClassContext(programs.serving([
            f"{programs.from_conda('mongodb=8.3')}/mongod", "--bind_ip", "127.0.0.1", "--port", port, "--dbpath", ".",
            "--nounixsocket", "--setParameter", "diagnosticDataCollectionEnabled=false", *cls.replication], port))
        if cls.replication:
            with pymongo.MongoClient("127.0.0.1", port, directConnection=True) as client:
                client.admin.command("replSetInitiate",
                                     {"_id": "payouts", "members": [{"_id": 0, "host": f"127.0.0.1:{port}"}]})
                wait_for(lambda: client.admin.command("hello")["isWritablePrimary"], "a primary")
        cls.db = cls.enterClassContext(pymongo.MongoClient("127.0.0.1", port, directConnection=True)).payouts
        cls.example_names = {"db": cls.db}

    def payments(self, name):
        return self.db.invoices.count_documents({"_id": name, "state": "paid"})

    def create_open(self, name):
        self.db.invoices.update_one({"_id": name}, {"$setOnInsert": {"state": "open"}}, upsert=True)

    def write_unfenced(self, name):
        self.db.invoices.update_one({"_id": name}, PAY, upsert=True)

    def test_tokens_survive_a_dump_and_restore(self):
        def restore():
            for name in self.db.list_collection_names():
                dump = list(self.db[name].find())
                self.db[name].drop()
                for document in dump:
                    self.db[name].insert_one(document)

        self.assert_tokens_survive(restore)


class Recipe(MongoSuite, unittest.TestCase):
    """The commands of docs/reference/stores.md."""

    replication, number_types = [], (int, float)

    def send(self, index, name, token):
        text = texts.examples("MongoDB", "json")[0].replace("417", str(token)).replace("INV-55102", name)
        document = self.db.command(json.loads(text)[index], writeConcern={"w": "majority"})["value"]
        if document is None or document["fencelock_token"] > token:
            raise Refused

    def claim(self, name, token):
        self.create_open(name)
        self.send(0, name, token)

    def write(self, name, token):
        self.send(1, name, token)

    def test_an_unknown_or_deleted_invoice_is_not_claimed(self):
        self.db.invoices.insert_one({"_id": "deleted", "fencelock_token": OLD})
        for name in "unknown", "deleted":
            self.assertRaises(Refused, self.send, 0, name, NEW)
        self.assertIsNone(self.db.invoices.find_one("unknown"))


class Helper(MongoSuite, HelperTests, unittest.TestCase):
    heading = "MongoDB"

    def claim(self, name, token, create=True, **more):
        return fencelock.mongodb.claim(self.db.invoices, lock(token, **more), name, create=create)

    def exists(self, name):
        return self.db.invoices.find_one(name) is not None

    def write(self, name, token, changes=PAY):
        fencelock.mongodb.update(self.db.invoices, lock(token), name, changes)

    def delete(self, name, token):
        fencelock.mongodb.delete(self.db.invoices, lock(token), name)

    def test_it_holds_on_a_connection_that_awaits_no_answers(self):
        self.db = self.db.with_options(write_concern=pymongo.WriteConcern(w=0))
        self.assert_paid_once()

    def test_it_holds_when_the_document_is_replaced(self):
        document = {"state": "paid", "fencelock_token": 1}
        self.write = lambda name, token: fencelock.mongodb.replace(self.db.invoices, lock(token), name, document)
        self.assert_paid_once()

    def test_it_reads_the_number_types_of_other_drivers(self):
        for token in (float(NEW), bson.Int64(NEW), bson.Decimal128(str(NEW))):
            invoice = next(invoices)
            self.db.invoices.insert_one({"_id": invoice, "fencelock_token": token})
            self.assertEqual([self.outcome(invoice, OLD), self.outcome(invoice, NEW)], ["refused", "paid"])

    def test_mistakes_are_named(self):
        self.assertEqual(self.claim("a", 1), {"_id": "a"})
        for changes in ({"state": "paid"}, [PAY], {"$unset": {"fencelock_token": 1}}):
            self.assertRaisesRegex(ValueError, "token", self.write, "a", 1, changes)
        self.assertRaisesRegex(ValueError, "the value of _id", self.claim, {"_id": "a"}, 1)
        with mock.patch.object(pymongo.collection.Collection, "update_one", mock.AsyncMock()):
            self.assertRaisesRegex(TypeError, "synchronous driver", self.write, "a", 1)


class Transactions(MongoSuite, unittest.TestCase):
    level = "local"

    def is_conflict(self, error):
        return isinstance(error, pymongo.errors.PyMongoError) and error.has_error_label("TransientTransactionError")

    def claim(self, name, token):
        with self.db.client.start_session() as session:
            session.with_transaction(lambda _: fencelock.mongodb.claim_resource(self.db, lock(token, name), session))

    def payments(self, name, session=None):
        return self.db.payments.count_documents({"invoice": name}, session=session)

    def test_the_example_outlasts_a_paused_holder(self):
        (example,) = texts.examples("MongoDB", "python")
        name, claim_resource, attempts = next(invoices), fencelock.mongodb.claim_resource, []

        def claim_beside_the_paused_holder(*arguments):
            attempts.append(arguments)
            if len(attempts) == 2:
                paused.commit_transaction()
            claim_resource(*arguments)

        self.claim(name, 1)
        self.create_open("INV-55102")
        self.addCleanup(self.db.payments.delete_many, {"invoice": "INV-55102"})
        with self.db.client.start_session() as paused:
            paused.start_transaction()
            claim_resource(self.db, lock(2, name), paused)
            with mock.patch("fencelock.mongodb.claim_resource", claim_beside_the_paused_holder):
                exec(example, {"fencelock": fencelock, "db": self.db, "lock": lock(3, name)})
        self.assertEqual(self.payments("INV-55102"), 1)

    def pay(self, holder):
        def begin(claims):
            holder.before("claim_resource" if claims else "begin")
            session.start_transaction(ReadConcern(self.level))
            if claims:
                fencelock.mongodb.claim_resource(self.db, lock(holder.token, holder.name), session)

        def commit():
            holder.before("commit")
            session.commit_transaction()

        with self.db.client.start_session() as session:
            begin(holder.fence is Fence.FULL)
            holder.before("read")
            is_open = not self.payments(holder.name, session)
            commit()
            if is_open:
                begin(holder.fence is not Fence.NONE)
                holder.before("write")
                self.db.payments.insert_one({"invoice": holder.name}, session=session)
                commit()
            return is_open

    def test_it_holds_at_each_read_concern(self):
        for self.level in "majority", "snapshot":
            self.assert_paid_once()

    def test_an_equal_claim_must_change_its_document(self):
        with mock.patch.object(fencelock.mongodb, "_CHANGE", {"$inc": {"fencelock_checks": 0}}):
            self.assertRaisesRegex(AssertionError, "paid twice", self.assert_paid_once)

    def test_nothing_commits_after_a_refusal_that_is_caught(self):
        invoice = next(invoices)
        self.claim(invoice, NEW)
        expired = lock(NEW, invoice, check=mock.Mock(side_effect=fencelock.LockLost("expired")))
        for stale in (lock(OLD, invoice), expired):
            with self.db.client.start_session() as session:
                session.start_transaction()
                self.assertRaises(fencelock.LockLost, fencelock.mongodb.claim_resource, self.db, stale, session)
                with self.assertRaisesRegex(pymongo.errors.OperationFailure, "aborted"):
                    self.db.payments.insert_one({"invoice": invoice}, session=session)
                self.assertRaisesRegex(pymongo.errors.OperationFailure, "aborted", session.commit_transaction)
        self.assertEqual(self.outcome(invoice, NEW), "paid")

    def test_a_call_outside_a_transaction_is_refused(self):
        with self.db.client.start_session() as session:
            with self.assertRaisesRegex(fencelock.FenceError, "no open transaction"):
                fencelock.mongodb.claim_resource(self.db, lock(1), session)
