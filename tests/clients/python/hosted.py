"""The application of hosts.py. It uses its client on import, before the host forks or patches."""
import os
import time

import fencelock

client = fencelock.Client(ttl=600, timeout=60)
causes = []
LOCK = client.lock(os.environ["LOCK_NAME"], wait=60, on_lost=causes.append)
with client.lock(f"import/{os.getpid()}"):
    pass


@LOCK
def work(until_lost):
    token = fencelock.current_lock().token
    assert [holder.token for holder in client.describe(LOCK.name).holders] == [token]
    with client.lock(LOCK.name + "/working"):
        while until_lost and not causes:
            time.sleep(0.01)
    return token


def application(request, start):
    try:
        answer = work(request["PATH_INFO"] == "/until-lost")
    except fencelock.LockLost:
        answer = causes.pop().name
    start("200 OK", [])
    return [str(answer).encode()]


if "CELERY_BROKER_URL" in os.environ:
    import celery

    app = celery.Celery()
    app.task(name="work")(work)
