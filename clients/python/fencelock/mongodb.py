"""Fences writes to MongoDB through PyMongo. For a single document, the token is stored in its field fencelock_token:

    invoice = fencelock.mongodb.claim(db.invoices, lock, "INV-55102")
    fencelock.mongodb.update(db.invoices, lock, "INV-55102", {"$set": {"state": "paid"}})

For several documents, begin each transaction with claim_resource(), and pass its session to every read and write.
Those tokens are in the collection fencelock_fence.
"""
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from ._errors import Error, FenceError, InvalidArgument
from ._fence import Grant
from ._fence_sending import Claim
from ._missing_record import missing_record
from ._records import (TOKEN, completed, confirm_claim, note_write, reporting, require_highest, token_of, unclaimed,
                       writer_claim, writer_claims)

__all__ = ["claim", "update", "replace", "delete", "claim_resource"]

# Each claim increments this counter, so that it always changes the document. MongoDB detects a conflict only
# if both transactions change the document, and a read or a write of the same value does not count.
_CHECKS = "fencelock_checks"
_CHANGE = {"$inc": {_CHECKS: 1}}


def claim(collection: Any, lock: Grant, document_id: Any, *, create: bool = False) -> dict[str, Any]:
    """Records the lock's token in the document. Returns the document without Fencelock's own fields. Raises LockLost
    if the document already has a higher token.

    If the document is missing or empty, as after delete(), the claim fails with FenceError (NO_RECORD). With
    create=True, it succeeds, and the document has only its _id."""
    own = _document_claim(collection, lock, document_id)
    with reporting(lock):
        stored = _claim(collection, own, document_id, create=create)
    confirm_claim(lock, own)
    document = {name: value for name, value in (stored or {}).items() if name not in (TOKEN, _CHECKS)}
    if not create and document.keys() <= {"_id"}:
        raise missing_record(own)
    return document


def update(collection: Any, lock: Grant, document_id: Any, changes: Mapping[str, Mapping[str, Any]]) -> None:
    """Applies update operators such as $set to a document that you have claimed. Raises LockLost if your token is
    stale."""
    if not isinstance(changes, Mapping) or not all(operator.startswith("$") for operator in changes):
        raise InvalidArgument("changes must be update operators such as $set, so that the token is kept: to replace "
                              "the document, use replace()",
                              field="changes")
    if any(TOKEN in fields for fields in changes.values()) or TOKEN in changes.get("$rename", {}).values():
        raise InvalidArgument(f"only a claim may change {TOKEN}", field="changes")
    _update(collection, lock, _document_claim(collection, lock, document_id), document_id, changes)


def replace(collection: Any, lock: Grant, document_id: Any, document: Mapping[str, Any]) -> None:
    """Replaces a document that you have claimed, and keeps its token. Raises LockLost if your token is stale."""
    own = _document_claim(collection, lock, document_id)
    _update(collection, lock, own, document_id, {**document, TOKEN: own.token}, replaces=True)


def delete(collection: Any, lock: Grant, document_id: Any) -> None:
    """Empties a document that you have claimed, or raises LockLost if your token is stale. The _id and the token are
    kept, so that former holders are still rejected."""
    replace(collection, lock, document_id, {})


def claim_resource(database: Any, lock: Grant, session: Any, *, resource: str | None = None) -> None:
    """Fences the session's transaction by recording the lock's token. Call it before the first read.

    If the token is stale, it raises LockLost, and the transaction cannot commit. The token is recorded under
    `resource`, or by default under each of the lock's names."""
    with _fences(database, session) as fences, reporting(lock):
        for own in writer_claims(lock, resource):
            _claim(fences, own, own.resource, create=True, session=session)
    note_write(lock)  # The application commits this transaction.


def _document_claim(collection: Any, lock: Grant, document_id: Any) -> Claim:
    if document_id is None or isinstance(document_id, Mapping) and "_id" in document_id:
        raise InvalidArgument(f"document_id must be the value of _id, not {document_id}", field="document_id")
    return writer_claim(lock, f"{collection.full_name}[{document_id!r}]")


@contextmanager
def _fences(database: Any, session: Any) -> Iterator[Any]:
    """Yields the collection that stores the tokens. If a claim is refused, the transaction is aborted, even if the
    caller catches the error.
    """
    from pymongo.errors import OperationFailure

    if session is None or not session.in_transaction:
        raise FenceError("the session has no open transaction, so its writes would not be protected",
                         reason="NO_TRANSACTION")
    fences = database["fencelock_fence"]
    try:
        yield fences
    except Error:
        # Abort the transaction on the server by inserting a duplicate key. abort_transaction() is not safe, because
        # each later write would then commit by itself.
        with suppress(OperationFailure):
            completed(fences.insert_many([{"_id": None}, {"_id": None}], session=session))
        raise


def _on_majority(collection: Any) -> Any:
    """Returns the collection with majority writes and reads from the primary.

    A failover must not undo a claim, and a secondary may not have the claim yet.
    """
    from pymongo import ReadPreference, WriteConcern

    concern = WriteConcern(**{**collection.write_concern.document, "w": "majority"})
    return collection.with_options(write_concern=concern, read_preference=ReadPreference.PRIMARY)


def _claim(collection: Any, own: Claim, document_id: Any, *, create: bool, session: Any = None) -> Any:
    """Returns the claimed document, or None if it does not exist."""
    document = completed(_on_majority(collection).find_one_and_update(
        {"_id": {"$eq": document_id}}, {"$max": {TOKEN: own.token}, **_CHANGE},
        upsert=create, return_document=True, session=session))
    if document is not None:
        require_highest(own, token_of(document))
    return document


def _update(collection: Any, lock: Grant, own: Claim, document_id: Any, changes: Mapping[str, Any], *,
            replaces: bool = False) -> None:
    collection = _on_majority(collection)
    write = collection.replace_one if replaces else collection.update_one
    by_id: dict[str, Any] = {"_id": {"$eq": document_id}}
    note_write(lock)
    if not completed(write({**by_id, TOKEN: own.token}, changes)).matched_count:
        seen = token_of(collection.find_one(by_id, {TOKEN: True}) or {})
        with reporting(lock):
            raise own.lost(seen) if seen > own.token else unclaimed(own)
