"""The suite on MinIO. A holder pauses before each HTTP request, so also inside a claim and a write."""
import http.client
import tempfile
import threading
import unittest

import fencelock
from fence import programs
from fence.stores.record_suite import KEY_ID, SECRET, HelperTests, RecordSuite, aws
from fence.stores.suite import NEW, OLD, Holder, Refused, invoices, lock
from rig import free_port, wait_for


def pause(step):
    if isinstance(holder := threading.current_thread(), Holder):
        holder.before(step)


class S3Suite(RecordSuite):
    bucket = "invoices"

    @classmethod
    def setUpClass(cls):
        cls.port, home = free_port(), cls.enterClassContext(tempfile.TemporaryDirectory())
        command = [f"{programs.from_conda('minio-server')}/minio", "server", f"--address=127.0.0.1:{cls.port}", "data"]
        cls.enterClassContext(programs.serving(command, cls.port, env={
            "HOME": home, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off",
            "MINIO_ROOT_USER": KEY_ID, "MINIO_ROOT_PASSWORD": SECRET}))
        wait_for(lambda: cls.http("GET", "/minio/health/cluster")[0].status == 200, "MinIO is ready")
        cls.s3 = aws("client", "s3", cls.port)
        cls.s3.create_bucket(Bucket=cls.bucket)
        cls.s3.meta.events.register("before-call.s3", lambda model, **_: pause(model.name))
        cls.example_names = {"s3": cls.s3}
        fencelock.s3.claim(cls.s3, lock(1), cls.bucket, "first", create=True)  # a client's first claim has more steps

    @classmethod
    def http(cls, *request):
        connection = http.client.HTTPConnection("127.0.0.1", cls.port)
        try:
            connection.request(*request)
            response = connection.getresponse()
            return response, response.read()
        finally:
            connection.close()

    def before(self, holder, step):
        """The requests are the steps."""

    def payments(self, name):
        try:
            return int(fencelock.s3.read(self.s3, self.bucket, name) == b"paid")
        except self.s3.exceptions.NoSuchKey:
            return 0

    def write_unfenced(self, name):
        self.s3.put_object(Bucket=self.bucket, Key=name, Body=b"paid")


class Recipe(S3Suite, unittest.TestCase):
    """The steps of docs/reference/stores.md in plain HTTP. boto3 only signs the addresses."""

    def request(self, method, name, *more):
        pause(method)
        url = self.s3.generate_presigned_url(f"{method.lower()}_object", {"Bucket": self.bucket, "Key": name})
        return self.http(method, "/" + url.split("/", 3)[3], *more)

    def claim(self, name, token, new_data=None):
        status = 412
        while status in (409, 412):
            response, content = self.request("GET", name)
            data, condition = b"", {"If-None-Match": "*"}
            if response.status != 404:
                line, _, data = content.partition(b"\n")
                if int(line.removeprefix(b"fencelock_token=")) > token:
                    raise Refused
                condition = {"If-Match": response.headers["ETag"]}
            content = b"fencelock_token=%d\n%s" % (token, new_data or data)
            status = self.request("PUT", name, content, condition)[0].status
        self.assertEqual(status, 200)

    def write(self, name, token):
        self.claim(name, token, b"paid")


class Helper(S3Suite, HelperTests, unittest.TestCase):
    heading = "S3"

    def claim(self, name, token, create=True, **more):
        return fencelock.s3.claim(self.s3, lock(token, **more), self.bucket, name, create=create)

    def exists(self, name):
        return any(found["Key"] == name
                   for found in self.s3.list_objects_v2(Bucket=self.bucket, Prefix=name).get("Contents", []))

    def create_open(self, name):
        self.claim(name, 1)
        fencelock.s3.write(self.s3, lock(1), self.bucket, name, "open")

    def write(self, name, token):
        fencelock.s3.write(self.s3, lock(token), self.bucket, name, "paid")

    def delete(self, name, token):
        fencelock.s3.delete(self.s3, lock(token), self.bucket, name)

    def test_it_holds_in_a_bucket_with_versions(self):
        self.bucket = "versions"
        self.s3.create_bucket(Bucket=self.bucket)
        self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration={"Status": "Enabled"})
        self.assert_paid_once()

    def test_the_token_survives_a_download_and_upload(self):
        self.claim("original", NEW)
        dump = self.s3.get_object(Bucket=self.bucket, Key="original")["Body"].read()
        self.s3.put_object(Bucket=self.bucket, Key="restored", Body=dump)
        self.assertEqual([self.outcome("restored", OLD), self.outcome("restored", NEW)], ["refused", "paid"])

    def test_an_existing_object_is_adopted_only_on_request_and_loses_nothing(self):
        address, data = {"Bucket": self.bucket, "Key": "existing"}, bytes(range(256))
        self.s3.put_object(**address, Body=data, ContentType="a/b", Metadata={"by": "me"}, Tagging="team=a%20b")
        self.assertRaisesRegex(fencelock.FenceError, "adopt=True", self.claim, "existing", 1)
        self.assertEqual(self.s3.get_object(**address)["Body"].read(), data)
        self.assertEqual(fencelock.s3.claim(self.s3, lock(1), self.bucket, "existing", adopt=True), data)
        fencelock.s3.write(self.s3, lock(1), self.bucket, "existing", b"fencelock_token=9\n", CacheControl="no-cache")
        self.assertEqual(self.claim("existing", 2), b"fencelock_token=9\n")
        head = self.s3.head_object(**address)
        self.assertEqual([head["ContentType"], head["CacheControl"], *head["Metadata"].values()],
                         ["a/b", "no-cache", "me"])
        self.assertEqual(self.s3.get_object_tagging(**address)["TagSet"], [{"Key": "team", "Value": "a b"}])

    def test_an_empty_object_without_a_token_is_missing_and_stays_as_it_is(self):
        self.s3.put_object(Bucket=self.bucket, Key="marker", Body=b"")
        self.assert_no_record("marker", 1)
        self.assertEqual(self.s3.get_object(Bucket=self.bucket, Key="marker")["Body"].read(), b"")

    def test_every_put_of_a_claim_has_the_callers_options(self):
        sent, s3 = [], aws("client", "s3", self.port)  # a client's first claim sends three PUTs
        s3.meta.events.register("before-sign.s3.PutObject",
                                lambda request, **_: sent.append(request.headers["Content-Type"]))
        fencelock.s3.claim(s3, lock(1), self.bucket, "typed", create=True, ContentType="a/b")
        fencelock.s3.delete(s3, lock(1), self.bucket, "typed", ContentType="c/d")
        self.assertEqual(sent, ["a/b"] * 3 + ["c/d"])

    def test_the_owner_that_the_caller_expects_is_checked_by_each_request(self):
        sent, s3 = set(), aws("client", "s3", self.port)
        s3.meta.events.register("before-sign.s3", lambda request, **_: sent.add(
            (request.method, request.headers["x-amz-expected-bucket-owner"])))
        fencelock.s3.claim(s3, lock(1), self.bucket, "owned", create=True, ExpectedBucketOwner="7")
        fencelock.s3.read(s3, self.bucket, "owned", ExpectedBucketOwner="7")
        self.assertEqual(sent, {("GET", "7"), ("PUT", "7")})

    def test_a_condition_of_the_caller_is_not_silently_replaced(self):
        self.assertRaisesRegex(ValueError, "IfMatch", fencelock.s3.write, self.s3, lock(1), "a", "b", "", IfMatch="c")

    def test_a_store_that_ignores_a_condition_is_reported(self):
        for header in ("If-Match", "If-None-Match"):
            self.s3 = aws("client", "s3", self.port)
            self.s3.meta.events.register("before-sign.s3", lambda request, **_: request.headers.__delitem__(header))
            self.assertRaisesRegex(fencelock.FenceError, f"ignores {header}", self.claim, next(invoices), 1)
