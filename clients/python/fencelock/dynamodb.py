"""Fences writes to a DynamoDB item through a boto3 Table. The token is stored in the attribute fencelock_token.

    invoice = fencelock.dynamodb.claim(table, lock, {"id": "INV-55102"})
    fencelock.dynamodb.put(table, lock, {"id": "INV-55102"}, {**invoice, "state": "paid"})

All holders must write in one region, because a global table checks conditions only against its local copy.
"""
from collections.abc import Callable, Mapping
from typing import Any

from ._errors import InvalidArgument
from ._fence import Grant
from ._fence_sending import Claim
from ._missing_record import missing_record
from ._records import (TOKEN, aws_code, completed, confirm_claim, note_write, reporting, require_highest, token_of,
                       writer_claim)

__all__ = ["claim", "put", "update", "delete"]

_CONDITION_FAILED = "ConditionalCheckFailedException"


def claim(table: Any, lock: Grant, key: Mapping[str, Any], *, create: bool = False) -> dict[str, Any]:
    """Records the lock's token in the DynamoDB item with this key. Returns the item's other attributes. Raises
    LockLost if the item already has a higher token.

    If the item is missing or empty, as after delete(), the claim fails with FenceError (NO_RECORD). With create=True,
    it succeeds, and the item has only its key."""
    own = _item_claim(table, lock, key)
    with reporting(lock):
        stored = _claim(table, own, key, create)
    confirm_claim(lock, own)
    item = {name: value for name, value in stored.items() if name != TOKEN}
    if not create and item.keys() <= key.keys():
        raise missing_record(own)
    return item


def put(table: Any, lock: Grant, key: Mapping[str, Any], item: Mapping[str, Any], **options: Any) -> Any:
    """Replaces an item that you have claimed, or raises LockLost if your token is stale. The options and the result
    are the same as for boto3's put_item()."""
    own = _item_claim(table, lock, key)
    if any(item.get(name, value) != value for name, value in key.items()):
        raise InvalidArgument(f"the item's key differs from {key}", field="item")
    note_write(lock)
    return _send(table, lock, own, key,
                 lambda: table.put_item(Item={**item, **key, TOKEN: own.token}, **_with_check(own, options)))


def update(table: Any, lock: Grant, key: Mapping[str, Any], **options: Any) -> Any:
    """Updates an item that you have claimed, or raises LockLost if your token is stale. The options and the result
    are the same as for boto3's update_item()."""
    own = _item_claim(table, lock, key)
    if TOKEN in options.get("UpdateExpression", "") or TOKEN in options.get("ExpressionAttributeNames", {}).values():
        raise InvalidArgument(f"only a claim may change {TOKEN}", field="UpdateExpression")
    note_write(lock)
    return _send(table, lock, own, key, lambda: table.update_item(Key=key, **_with_check(own, options)))


def delete(table: Any, lock: Grant, key: Mapping[str, Any], **options: Any) -> Any:
    """Empties an item that you have claimed, or raises LockLost if your token is stale. The key and the token are
    kept, so that former holders are still rejected. The options and the result are the same as for boto3's
    put_item()."""
    return put(table, lock, key, {}, **options)


def _item_claim(table: Any, lock: Grant, key: Mapping[str, Any]) -> Claim:
    if not hasattr(table, "batch_writer"):
        raise TypeError(f'table must be boto3.resource("dynamodb").Table(...), not a {type(table).__name__}')
    return writer_claim(lock, f"{table.name}{key}")


def _claim(table: Any, own: Claim, key: Mapping[str, Any], create: bool) -> Mapping[str, Any]:
    """Returns the claimed item, or no attributes if it does not exist."""
    condition = f"attribute_not_exists({TOKEN}) OR {TOKEN} <= :token"
    options: dict[str, Any] = {"ConditionExpression": condition} if create else {
        "ConditionExpression": f"attribute_exists(#key) AND ({condition})",
        "ExpressionAttributeNames": {"#key": next(iter(key))}}
    try:
        response = completed(table.update_item(
            Key=key, UpdateExpression=f"SET {TOKEN} = :token", ExpressionAttributeValues={":token": own.token},
            ReturnValues="ALL_NEW", **options))
    except Exception as error:
        if aws_code(error) != _CONDITION_FAILED:
            raise
        seen = _stored_token(table, key)
        if not create and seen <= own.token:
            return {}
        require_highest(own, seen)
        raise
    return dict(response["Attributes"])


def _stored_token(table: Any, key: Mapping[str, Any]) -> int:
    return token_of(table.get_item(Key=key, ConsistentRead=True).get("Item", {}))


def _with_check(own: Claim, options: dict[str, Any]) -> dict[str, Any]:
    """Adds the token to the caller's condition, which is text or one of boto3's objects."""
    from boto3.dynamodb.conditions import Attr

    condition = options.get("ConditionExpression")
    if condition is not None and not isinstance(condition, str):
        return {**options, "ConditionExpression": Attr(TOKEN).eq(own.token) & condition}
    check = f"{TOKEN} = :{TOKEN}"
    # The check is repeated inside the parentheses. The caller's condition may have its own, and DynamoDB rejects
    # double parentheses.
    if condition:
        check = f"{check} AND ({check} AND {condition})"
    values = {**options.get("ExpressionAttributeValues", {}), f":{TOKEN}": own.token}
    return {**options, "ConditionExpression": check, "ExpressionAttributeValues": values}


def _send(table: Any, lock: Grant, own: Claim, key: Mapping[str, Any], request: Callable[[], Any]) -> Any:
    """Sends a request, and converts a failed token check into our own error. If only the caller's condition fails,
    boto3's error is passed on.
    """
    try:
        return completed(request())
    except Exception as error:
        if aws_code(error) == _CONDITION_FAILED:
            with reporting(lock):
                require_highest(own, _stored_token(table, key))
        raise
