"""Pays out through a provider, once, wherever this process is killed or paused. docs/guide/payouts.md explains it.

    DATABASE_URL=postgresql://payouts@localhost/shop PROVIDER_URL=https://provider.example/transfers \\
        python3 payout.py PO-7

It needs the package fencelock, psycopg 2, the fence, and this table, which the migration role creates:

    DO $$ BEGIN
        CREATE TABLE payout (id text PRIMARY KEY, account text NOT NULL, cents bigint NOT NULL,
                             state text NOT NULL DEFAULT 'open', attempt integer NOT NULL DEFAULT 0,
                             reference text NOT NULL UNIQUE DEFAULT gen_random_uuid());
        PERFORM fencelock.add_guard('payout', 'UPDATE OF state, attempt', 'payout/', 'id');
        GRANT SELECT, UPDATE ON payout TO payouts;
    END $$;

If your table has no `reference`, do not simply add one. Follow "If your keys contain the ID" in CHANGELOG.md.

It prints the payout's state. Run it again for each payout that is open or sending, also after a crash.
"""
import contextlib
import json
import os
import sys
import urllib.request
from http.client import HTTPResponse

import fencelock
import psycopg2
from psycopg2.extensions import connection as Connection

# The provider's final answers, by HTTP status and the body's field "status". A proxy can send any HTTP status too.
IS_PAID = {(200, "paid"): True, (201, "paid"): True, (402, "declined"): False}
PROVIDER_TIMEOUT = 30


class NoRedirects(urllib.request.HTTPErrorProcessor):
    """Returns every response as it is. A page that a redirect leads to says nothing about the transfer."""

    def http_response(self, request: urllib.request.Request, response: HTTPResponse) -> HTTPResponse:
        return response

    https_response = http_response


def transfer(key: str, account: str, cents: int) -> bool:
    """True if the provider has paid, and False if it has declined. For a repeated key, it only repeats its answer.

    Any other answer raises an error: the money may have been sent, so the next run must use the same key."""
    request = urllib.request.Request(
        os.environ["PROVIDER_URL"], json.dumps({"account": account, "cents": cents}).encode(),
        {"Content-Type": "application/json", "Idempotency-Key": key})
    with urllib.request.build_opener(NoRedirects).open(request, timeout=PROVIDER_TIMEOUT) as response:
        body = response.read()
    try:
        return IS_PAID[response.status, json.loads(body)["status"]]
    except (ValueError, KeyError, TypeError):
        raise OSError(f"the provider did not confirm or decline {key}: HTTP {response.status} {body[:200]}") from None


def pay_out(lock: fencelock.Lock, database: Connection, payout: str) -> str:
    cursor = database.cursor()
    with fencelock.fenced(database, lock):  # 1. Record the attempt, or find one that was cut short.
        cursor.execute("UPDATE payout SET state = 'sending', attempt = attempt + 1"
                       " WHERE id = %s AND state = 'open'", [payout])
        cursor.execute("SELECT id, reference, state, attempt, account, cents FROM payout"
                       " WHERE id = %s", [payout])
        if (row := cursor.fetchone()) is None or str(row[0]) != payout:  # another spelling has another lock
            raise LookupError(f"no payout has exactly the ID {payout}")
    _, reference, state, attempt, account, cents = row
    if state != "sending":  # paid, or cancelled
        return str(state)

    key = fencelock.idempotency_key(f"payout/{reference}", f"attempt-{attempt}")  # only from the row
    result = "paid" if transfer(key, account, cents) else "open"  # 2. No transaction is open.

    with fencelock.fenced(database, lock):  # 3. A stale holder cannot record its result.
        cursor.execute("UPDATE payout SET state = %s WHERE reference = %s", [result, reference])
        if cursor.rowcount == 0:  # after a failover, the ID may belong to another payout
            raise LookupError(f"the database has lost the payout {reference}, which is {result}")
    return result


def run(client: fencelock.Client, database_url: str, payout: str) -> str:
    """Repeats after a lost lock or transaction, also after a commit: step 1 finds out what is already done."""
    repeats_left = 4
    while True:
        try:
            with client.lock(f"payout/{payout}", wait=60) as lock:
                with contextlib.closing(psycopg2.connect(database_url)) as database:
                    return pay_out(lock, database, payout)
        except Exception as error:
            if repeats_left == 0 or not fencelock.is_retryable(error, after_commit=True):
                raise
            repeats_left -= 1


def main() -> None:
    if len(sys.argv) != 2 or not {"DATABASE_URL", "PROVIDER_URL"} <= os.environ.keys():
        sys.exit("usage: DATABASE_URL=URL PROVIDER_URL=URL payout.py PAYOUT")
    with fencelock.Client() as client:
        print(run(client, os.environ["DATABASE_URL"], sys.argv[1]))


if __name__ == "__main__":
    main()
