"""Shared code for the fences that store the token in the protected record: an S3 object, a MongoDB document or a
DynamoDB item.
"""
from collections.abc import Mapping
from typing import Any

from . import _fence
from ._errors import FenceError, InvalidArgument
from ._fence import Grant, claims_of, holds_of
from ._fence_sending import Claim
from ._work_record import with_enclosing

TOKEN = "fencelock_token"
_NEEDS_THREAD = "this fence needs a synchronous driver: in asynchronous code, use one inside asyncio.to_thread()"


def writer_claim(lock: Grant, resource: str) -> Claim:
    (claim,) = writer_claims(lock, resource)
    return claim


def writer_claims(lock: Grant, resource: str | None) -> list[Claim]:
    """Returns the claims of `lock`. Rejects shared claims, because these stores cannot check a token without recording
    it.
    """
    claims = claims_of(lock, resource)
    for claim in claims:
        if claim.is_shared and getattr(lock, "mode", "") == "counted":
            raise InvalidArgument(f"{claim.resource}: holders of a counted lock would invalidate each other's tokens; "
                                  "pass a resource with lock.slot in its name", field="resource")
        if claim.is_shared:
            raise InvalidArgument(f"{claim.resource}: holders of a shared lock would invalidate each other's tokens; "
                                  "use an exclusive lock", field="lock")
    return claims


def reporting(lock: Grant) -> _fence.reporting:
    return _fence.reporting(holds_of(lock))


def note_write(lock: Grant) -> None:
    """Call it before a write is sent. Even a refused write may have been applied, because drivers repeat a request
    whose answer is lost. A claim alone changes none of the program's data.
    """
    for record in with_enclosing([hold.record for hold in holds_of(lock)]):
        record.note("unknown")


def confirm_claim(lock: Grant, claim: Claim) -> None:
    """Raises LockLost if the lock was lost while the claim was in progress.

    The store accepts a delayed claim if the next holder has deleted the record, so only the lock can reveal the loss.
    """
    claims_of(lock, claim.resource)


def token_of(record: Mapping[str, Any]) -> int:
    """Returns the record's token as an int, or 0 if it has none.

    Other drivers may have stored it as a double or as MongoDB's Decimal128. Text is rejected, because the stores do not
    compare it as a number.
    """
    token = record.get(TOKEN, 0)
    if isinstance(token, str):
        raise FenceError(f"{TOKEN} is the text {token!r}: store it as a number", reason="NOT_FENCED")
    return int(token.to_decimal() if hasattr(token, "to_decimal") else token)


def require_highest(claim: Claim, seen: int) -> None:
    """Raises an error unless the record's token, `seen`, equals the claim's token. `seen` is 0 if the record has no
    token.
    """
    if seen > claim.token:
        raise claim.lost(seen)
    if seen < claim.token:
        raise unclaimed(claim)


def unclaimed(claim: Claim) -> FenceError:
    return FenceError(f"{claim.resource}: token {claim.token} was not claimed; claim it before the first read. If "
                      "you did claim it, code that bypasses the fence has since deleted or replaced the record: "
                      "acquire the lock again",
                      reason="NOT_CLAIMED")


def completed(result: Any) -> Any:
    return _fence.completed(result, _NEEDS_THREAD)


def aws_code(error: Exception) -> str:
    """Returns the error code of a botocore ClientError, or an empty string for any other error."""
    response = getattr(error, "response", None)
    return str(response.get("Error", {}).get("Code", "")) if isinstance(response, dict) else ""
