"""A worker of bank.py. It reads balances and writes them back, so the database alone would lose updates."""
import contextlib
import random
import signal
import sys
import time

import fencelock
import psycopg2


def transfer(cursor, worker, source, target):
    amount = random.randint(1, 50)
    cursor.execute("SELECT id, balance FROM account")
    balances = dict(cursor.fetchall())
    time.sleep(0.02)
    for account, change in (source, -amount), (target, amount):
        cursor.execute("UPDATE account SET balance = %s WHERE id = %s", (balances[account] + change, account))
    cursor.execute("INSERT INTO transfer VALUES (%s, %s, %s, %s)", (worker, source, target, amount))


def work(worker, n_accounts, database):
    """After SIGUSR1, it stops with its next set, and prints whether its transfer was refused."""
    pauses = []
    signal.signal(signal.SIGUSR1, lambda *_: pauses.append(True))
    connection, client = psycopg2.connect(database), fencelock.Client(ttl=5)
    while True:
        accounts, was_paused, result = random.sample(range(n_accounts), 2), False, "refused"
        with contextlib.suppress(fencelock.LockLost, fencelock.Unavailable):
            with client.lock_all([f"account/{i}" for i in accounts], wait=3600) as lock:
                if was_paused := bool(pauses and pauses.pop()):
                    signal.raise_signal(signal.SIGSTOP)
                with fencelock.fenced(connection, lock):
                    transfer(connection.cursor(), worker, *accounts)
                result = "committed"
        if was_paused:
            print(result, flush=True)


if __name__ == "__main__":
    work(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3])
