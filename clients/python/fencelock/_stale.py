"""Explains why a store has refused a token (see docs/reference/stores.md#tokens-of-another-cluster)."""
import re

from ._errors import unwrapped

# A stored token that is this much higher than ours probably comes from another cluster. The tokens of clusters that
# started ten seconds apart differ by this much, whereas one busy cluster needs many minutes to advance so far.
_OTHER_CLUSTER_GAP = 10_000_000
# A query that reveals the stored token in SQLite. SQLite's refusal cannot include a value, and we cannot read query
# results. The query therefore uses the token in an invalid JSON path, which the error message quotes.
SQLITE_SEEN = ("SELECT json_extract('0', max(token) || ' has been seen') FROM fencelock_fence, "
               "(SELECT {resource} AS name) WHERE resource IN (name, CAST(name AS BLOB))")


def seen_in(error: BaseException) -> int:
    """Returns the token that the store has recorded, as quoted in the error's message, or 0 if the message has none."""
    found = re.findall(r"(\d+) has been seen", " ".join(map(str, unwrapped(error))))
    return int(found[-1]) if found else 0


def explain(resource: str, token: int, seen: int, place: str) -> str:
    text = f"{resource}: the database has seen a higher token than {token}"
    if seen > token:
        text += f", namely {seen}"
    if seen - token >= _OTHER_CLUSTER_GAP:
        text += (f". The token in {place} is probably from another cluster, for example because a test wrote it or the "
                 "database is a copy of production: see docs/reference/stores.md#tokens-of-another-cluster")
    return text
