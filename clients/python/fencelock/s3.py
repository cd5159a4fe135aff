"""Fences writes to an S3 object through a boto3 client.

    state = fencelock.s3.claim(s3, lock, "invoices", "INV-55102")
    fencelock.s3.write(s3, lock, "invoices", "INV-55102", b"paid")

The token is stored in the object's first line, as in "fencelock_token=417", followed by your data. It cannot be stored
as metadata, because a conditional write compares the ETag, which depends only on the content.

Use this module's delete() instead of boto3's delete_object(), which would remove the token too. Without the
permission s3:ListBucket, AWS reports a missing object as AccessDenied, so a claim cannot create it.
"""
import re
import weakref
from contextlib import closing
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlencode

from ._errors import FenceError, InvalidArgument, Unavailable
from ._fence import Grant
from ._missing_record import missing_record
from ._records import TOKEN, aws_code, completed, confirm_claim, note_write, reporting, require_highest, writer_claim

__all__ = ["claim", "write", "delete", "read"]

_FIRST_LINE = re.compile(TOKEN.encode() + rb"=([1-9][0-9]{0,18})\n")
# The limit on attempts to write an object. A retry is needed only if another write came between our GET and our PUT.
_ATTEMPTS_MAX = 100
# The properties of an object that we copy into each PUT, because S3 resets any that a PUT omits.
_PROPERTIES = ("BucketKeyEnabled", "CacheControl", "ContentDisposition", "ContentEncoding", "ContentLanguage",
               "ContentType", "Expires", "Metadata", "SSEKMSKeyId", "ServerSideEncryption", "StorageClass")
# The options of a PUT that our GET needs too.
_OPTIONS_OF_GET = "ExpectedBucketOwner", "RequestPayer", "SSECustomerAlgorithm", "SSECustomerKey", "SSECustomerKeyMD5"
_CONDITION = "FencelockCondition"
_verified_clients: weakref.WeakSet[Any] = weakref.WeakSet()


def claim(client: Any, lock: Grant, bucket: str, key: str, *, create: bool = False, adopt: bool = False,
          **options: Any) -> bytes:
    """Records the lock's token in the object's first line, and returns the object's data. Raises LockLost if the
    object already has a higher token.

    If the object is missing or empty, as after delete(), the claim fails with FenceError (NO_RECORD). With
    create=True, it succeeds, and the data is empty.

    If an existing object has no token line yet, pass adopt=True to add one. Every program that reads the object must
    then expect that line. `options` are passed to boto3's put_object(), for example ServerSideEncryption."""
    target = _Object(client, bucket, key, options)
    own = writer_claim(lock, str(target))
    for _ in range(_ATTEMPTS_MAX):
        version = target.get()
        if version.token > own.token:
            with reporting(lock):
                raise own.lost(version.token)
        is_missing = not version.data and not create
        if is_missing and not version.token:
            confirm_claim(lock, own)
            raise missing_record(own)
        if version.data and not version.token and not adopt:
            raise FenceError(f"{target} has no token yet. A claim would insert the token as the object's first line: "
                             "pass adopt=True if every program that reads the object expects that "
                             "line", reason="NOT_FENCED")
        properties = target.properties(version)
        if target.put(own.token, version.data, version.condition(), properties):
            _verify_conditions(target, own.token, version.data, properties)
            confirm_claim(lock, own)
            if is_missing:  # Our token now keeps a former holder from filling the object.
                raise missing_record(own)
            return version.data
    raise target.contended()


def write(client: Any, lock: Grant, bucket: str, key: str, data: bytes | str, **options: Any) -> None:
    """Replaces the object's data, or raises LockLost if your token is stale. Metadata, tags and encryption are kept,
    but the ACL is not. `options` are passed to boto3's put_object()."""
    target = _Object(client, bucket, key, options)
    own = writer_claim(lock, str(target))
    content = data.encode() if isinstance(data, str) else data
    for _ in range(_ATTEMPTS_MAX):
        version = target.get(Range="bytes=0-63")  # This range is long enough for the first line, which has the token.
        with reporting(lock):
            require_highest(own, version.token)
        note_write(lock)
        if target.put(own.token, content, version.condition(), target.properties(version)):
            return
    raise target.contended()


def delete(client: Any, lock: Grant, bucket: str, key: str, **options: Any) -> None:
    """Removes the data and metadata of an object that you have claimed, or raises LockLost if your token is stale.
    The token is kept, so that former holders are still rejected."""
    write(client, lock, bucket, key, b"", **{"Metadata": {}, **options})


def read(client: Any, bucket: str, key: str, **options: Any) -> bytes:
    """Returns the object's data, without the first line, in which the fence stores the token.

    You do not need a lock. `options` are passed to boto3's get_object(), and its errors are passed on."""
    return _Version.of(client.get_object(Bucket=bucket, Key=key, **options)).data


@dataclass(frozen=True)
class _Version:
    token: int
    data: bytes
    response: dict[str, Any]  # The response of get_object(), or empty if the object does not exist.

    @staticmethod
    def of(response: Any) -> _Version:
        with closing(completed(response)["Body"]) as body:
            content = body.read()
        line = _FIRST_LINE.match(content)
        return _Version(int(line[1]), content[line.end():], response) if line else _Version(0, content, response)

    def condition(self) -> dict[str, str]:
        return {"If-Match": self.response["ETag"]} if self.response else {"If-None-Match": "*"}


class _Object:
    def __init__(self, client: Any, bucket: str, key: str, options: dict[str, Any]):
        for name in options.keys() & {"IfMatch", "IfNoneMatch", "Body"}:
            raise InvalidArgument(f"do not pass {name}, because the fence sets it itself", field="options")
        self.client, self.address, self._options = client, {"Bucket": bucket, "Key": key}, options
        # Add the conditions of a PUT through event hooks, because older releases of boto3 have no parameters for them.
        for event, handler in ("before-parameter-build", _take_condition), ("before-call", _send_condition):
            client.meta.events.register(f"{event}.s3.PutObject", handler, unique_id=f"fencelock-{event}")

    def __str__(self) -> str:
        return "s3://{Bucket}/{Key}".format(**self.address)

    def get(self, **options: str) -> _Version:
        options.update({name: self._options[name] for name in _OPTIONS_OF_GET if name in self._options})
        try:
            return _Version.of(self.client.get_object(**self.address, **options))
        except Exception as error:
            # S3 reports InvalidRange for a range request on an empty object.
            if aws_code(error) in ("NoSuchKey", "InvalidRange"):
                return _Version(0, b"", {})
            raise

    def properties(self, version: _Version) -> dict[str, Any]:
        """Returns the options of a PUT: the caller's, and the object's properties that they do not replace."""
        kept = {name: version.response[name] for name in _PROPERTIES if name in version.response}
        if not self._options.get("ServerSideEncryption", "aws:kms").startswith("aws:kms"):
            kept = {name: value for name, value in kept.items() if name not in ("SSEKMSKeyId", "BucketKeyEnabled")}
        if version.response.get("TagCount"):
            tags = self.client.get_object_tagging(**self.address)["TagSet"]
            kept["Tagging"] = urlencode({tag["Key"]: tag["Value"] for tag in tags}, quote_via=quote)
        return {**kept, **self._options}

    def put(self, token: int, data: bytes, condition: dict[str, str], options: dict[str, Any]) -> bool:
        """Writes the token and the data if `condition` holds. Returns False, and writes nothing, if it does not."""
        try:
            self.client.put_object(Body=f"{TOKEN}={token}\n".encode() + data, **self.address, **options,
                                   **{_CONDITION: condition})
        except Exception as error:
            if aws_code(error) in ("PreconditionFailed", "ConditionalRequestConflict", "NoSuchKey"):
                return False
            raise
        return True

    def contended(self) -> Unavailable:
        return Unavailable(f"{self}: the object changed during each of {_ATTEMPTS_MAX} attempts to write it")


def _verify_conditions(target: _Object, token: int, data: bytes, properties: dict[str, Any]) -> None:
    """Raises FenceError if the store ignores the conditions of a PUT, as some S3-compatible stores do.

    To find out, it repeats the claim's PUT with conditions that must fail. This is done once per client.
    """
    if target.client in _verified_clients:
        return
    for header, value in ("If-Match", f'"{0:032}"'), ("If-None-Match", "*"):
        if target.put(token, data, {header: value}, properties):
            raise FenceError(f"{target} cannot be fenced: the store ignores {header} on a PUT", reason="NO_CONDITIONS")
    _verified_clients.add(target.client)


def _take_condition(params: dict[str, Any], context: dict[str, Any], **_: Any) -> None:
    context[_CONDITION] = params.pop(_CONDITION, {})


def _send_condition(params: dict[str, Any], context: dict[str, Any], **_: Any) -> None:
    params["headers"].update(context.get(_CONDITION, {}))
