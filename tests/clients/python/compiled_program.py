"""The code that compiled.py compiles. Nuitka gives it frames without bytecode, and Cython gives it no frames."""
import asyncio


def token_in_block(lock):
    with lock as hold:
        return hold.token


def on_bare_thread(lock, results):
    try:
        results.put(token_in_block(lock))
    except Exception as error:
        results.put(error)


def token_of_acquire(lock):
    hold = lock.acquire()
    try:
        return hold.token
    finally:
        hold.release()


def enter_below_acquire(lock):
    holds = [lock.acquire()]
    enter_first(holds)


def enter_first(holds):
    with holds[0]:
        pass


async def work_until_stopped(lock, lose):
    async with lock:
        lose()
        await asyncio.Event().wait()


async def rows_until_stopped(lock, lose):
    async with lock:
        yield 1
        lose()
        await asyncio.Event().wait()


async def pass_on(rows):
    async for row in rows:
        yield row


async def read_all(rows):
    async for _ in rows:
        pass


def rows():
    yield 1


async def put_later(results, value):
    results.put(value)
