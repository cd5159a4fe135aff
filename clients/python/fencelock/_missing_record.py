"""The refusal of a claim whose S3 object, MongoDB document or DynamoDB item does not exist."""
from ._errors import FenceError
from ._fence_sending import Claim


def missing_record(claim: Claim) -> FenceError:
    return FenceError(f"{claim.resource} does not exist, or is empty except for its key and token: to create it, pass "
                      "create=True to claim()", reason="NO_RECORD")
