"""The fence for MongoDB, over PyMongo. One document keeps its token in the field fencelock_token:

    invoice = fencelock.mongodb.claim(db.invoices, lock, "INV-55102")
    fencelock.mongodb.update(db.invoices, lock, "INV-55102", {"$set": {"state": "paid"}})

For several documents, begin each transaction with claim_resource() or check_resource(), and pass its session to every
read and write. Those tokens are in the collection fencelock_fence.
"""
from __future__ import annotations

from typing import Any, Dict, Mapping, Optional

from ._errors import InvalidArgument
from ._fence import Claim, FenceError, Grant
from ._records import TOKEN, completed, require_highest, token_of, unclaimed, writer_claim

__all__ = ["claim", "update", "claim_resource", "check_resource"]

# Transactions conflict only if both change a document. A read, or a write of the same value, changes nothing.
_CHECKS = "fencelock_checks"
_CHANGE = {"$inc": {_CHECKS: 1}}


def claim(collection: Any, lock: Grant, document_id: Any) -> Dict[str, Any]:
    """Stores the token in the document, which it creates if necessary. Returns the document without the fields of the
    fence. Raises LockLost if the document has a higher token."""
    document = _claim(collection, _document_claim(collection, lock, document_id), document_id)
    return {name: value for name, value in document.items() if name not in (TOKEN, _CHECKS)}


def update(collection: Any, lock: Grant, document_id: Any, changes: Mapping[str, Mapping[str, Any]]) -> None:
    """Applies update operators such as $set to a claimed document, or raises LockLost."""
    if not isinstance(changes, Mapping) or not all(operator.startswith("$") for operator in changes):
        raise InvalidArgument("changes must be update operators: a pipeline or a replacement could drop the token",
                              field="changes")
    if any(TOKEN in fields for fields in changes.values()) or TOKEN in changes.get("$rename", {}).values():
        raise InvalidArgument(f"only a claim may change {TOKEN}", field="changes")
    _update(collection, _document_claim(collection, lock, document_id), document_id, changes)


def claim_resource(database: Any, lock: Grant, session: Any, *, resource: Optional[str] = None) -> None:
    """Call it in the session's transaction, before the first read. Raises LockLost, which must abort the transaction.
    `resource` is the lock's name by default."""
    own = writer_claim(lock, resource)
    _claim(_fences(database, session), own, own.resource, session)


def check_resource(database: Any, lock: Grant, session: Any, *, resource: Optional[str] = None) -> None:
    """For later transactions of the same holder."""
    own = writer_claim(lock, resource)
    _update(_fences(database, session), own, own.resource, _CHANGE, session)


def _document_claim(collection: Any, lock: Grant, document_id: Any) -> Claim:
    if document_id is None or isinstance(document_id, Mapping) and "_id" in document_id:
        raise InvalidArgument(f"document_id must be the value of _id, not {document_id}", field="document_id")
    return writer_claim(lock, f"{collection.full_name}[{document_id!r}]")


def _fences(database: Any, session: Any) -> Any:
    if session is None or not session.in_transaction:
        raise FenceError("the session has no open transaction, so its writes would not be protected",
                         reason="NO_TRANSACTION")
    return database["fencelock_fence"]


def _on_majority(collection: Any) -> Any:
    """A failover must not undo a claim, and a secondary may not know it yet."""
    from pymongo import ReadPreference, WriteConcern

    concern = WriteConcern(**{**collection.write_concern.document, "w": "majority"})
    return collection.with_options(write_concern=concern, read_preference=ReadPreference.PRIMARY)


def _claim(collection: Any, own: Claim, document_id: Any, session: Any = None) -> Any:
    document = completed(_on_majority(collection).find_one_and_update(
        {"_id": {"$eq": document_id}}, {"$max": {TOKEN: own.token}, **_CHANGE},
        upsert=True, return_document=True, session=session))
    require_highest(own, token_of(document))
    return document


def _update(collection: Any, own: Claim, document_id: Any, changes: Mapping[str, Any], session: Any = None) -> None:
    collection = _on_majority(collection)
    by_id: Dict[str, Any] = {"_id": {"$eq": document_id}}
    if not completed(collection.update_one({**by_id, TOKEN: own.token}, changes, session=session)).matched_count:
        seen = token_of(collection.find_one(by_id, {TOKEN: True}, session=session) or {})
        raise own.lost() if seen > own.token else unclaimed(own)
