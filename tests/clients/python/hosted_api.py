"""The FastAPI application of hosts.py. A dependency begins on one thread of a pool, its endpoint runs on a second one,
and it ends on a third. All requests share one LockRequest."""
import contextlib
import io
import os
import sqlite3
import time

from fastapi import Depends, FastAPI
from fastapi.concurrency import contextmanager_in_threadpool
from fastapi.responses import StreamingResponse

import fencelock

client = fencelock.Client(ttl=600, timeout=60)
GPU = client.lock(os.environ["LOCK_NAME"], permits=3, wait=60)
app = FastAPI()
slots_in_use = {}


def work(hold):
    """Fails if another request uses this slot, or ends this hold."""
    me = object()
    assert slots_in_use.setdefault(hold.slot, me) is me
    time.sleep(0.005)
    assert (hold.token, hold.slot) in [(holder.token, holder.slot) for holder in client.describe(GPU.name).holders]
    del slots_in_use[hold.slot]
    return hold.token


def dependency():
    with GPU as hold:
        yield hold


def stack():
    with contextlib.ExitStack() as exits:
        yield exits.enter_context(GPU)


def acquired():
    hold = GPU.acquire()
    try:
        yield hold
    finally:
        hold.release()


async def calls():
    async with contextmanager_in_threadpool(contextlib.contextmanager(dependency)()) as hold:
        yield hold


for provide in dependency, stack, acquired, calls:
    @app.get("/" + provide.__name__)
    def with_dependency(hold=Depends(provide)):
        return work(hold)


@app.get("/endpoint")
@GPU
def decorated():
    return work(fencelock.current_lock())


async def task():
    async with GPU as hold:
        yield hold


@app.get("/task")
def under_task(hold=Depends(task)):
    return work(hold)


@app.get("/fence", dependencies=[Depends(dependency)])
def fence():
    try:
        with fencelock.fenced(sqlite3.connect(":memory:"), GPU):
            return "passed"
    except fencelock.InvalidArgument as error:
        return error.field


@app.get("/stream")
def stream(is_lazy: bool):
    @GPU
    def export():
        return StreamingResponse((row for row in "ab") if is_lazy else io.BytesIO(b"ab"))

    try:
        return export()
    except TypeError:
        return "refused"
