"""client.py NAME TTL: lives as long as the cluster. It keeps one lock, waits for another, takes turns with the other
clients at a third, takes leases, and watches. judge.py reads the lines that it prints."""
import os
import sys
import threading
import time
import uuid

import fencelock

WHO = sys.argv[1]
client = fencelock.Client(name=WHO, ttl=int(sys.argv[2]), timeout=60)


def report(event, detail):
    os.write(1, f"{WHO} {event} {detail!r}\n".encode())


def keep(name):
    with client.lock(name, wait=None) as lock:
        while lock.is_valid():
            time.sleep(0.2)
        report("lost", name)


def take_turn():
    with client.lock("app/turns", wait=None) as lock:
        report("enter", int(lock.token))
        time.sleep(0.05)
        report("leave", lock.is_valid())


def take_lease():
    with client.lock(f"app/{uuid.uuid4()}", lease=90) as lock:
        lock.extend(100)


def watch():
    for event in client.watch("app/turns"):
        if event.kind == "granted":
            report("saw", int(event.token))


def repeat(job, *arguments):
    while True:
        try:
            job(*arguments)
        except Exception as error:
            report("failed", (job.__name__, error))
        time.sleep(0.5)


for work in (keep, f"app/kept/{WHO}"), (keep, "app/gate"), (take_turn,), (take_lease,), (watch,):
    threading.Thread(target=repeat, args=work).start()
