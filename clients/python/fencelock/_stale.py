"""Says why a store has refused a token (docs/reference/stores.md#tokens-of-another-cluster)."""
from __future__ import annotations

import re

from ._fence_stores import unwrapped

# Clusters that started ten seconds apart differ by this much. One busy cluster needs many minutes for it.
_OTHER_CLUSTER_GAP = 10_000_000
# SQLite's refusal cannot contain a value, and we cannot read results. The error for this invalid path quotes the token.
SQLITE_SEEN = ("SELECT json_extract('0', max(token) || ' has been seen') FROM fencelock_fence, "
               "(SELECT {resource} AS name) WHERE resource IN (name, CAST(name AS BLOB))")


def seen_in(error: BaseException) -> int:
    """The store's token, from the kit's message. 0: unknown."""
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
