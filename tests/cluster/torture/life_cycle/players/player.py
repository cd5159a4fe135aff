"""player.py threads|asyncio ENDPOINTS: plays programs (../programs.py, ../stage.py) with the Python package.

Both ways share their coroutines. On threads, those run without an event loop, and never suspend."""
import asyncio
import contextlib
import itertools
import json
import logging
import os
import queue
import sys
import threading
import time
import traceback

import fencelock
import fencelock.aio

numbers = itertools.count(1)


class Own(Exception):
    pass


EXPECTED = Own, fencelock.Error, asyncio.CancelledError


def name_of(error):
    name = type(error).__name__
    return {"ClientClosed": "Closed", "CancelledError": "Cancelled"}.get(name, name)


def is_on_loop():
    return asyncio._get_running_loop() is not None


def drive(coroutine):
    with contextlib.suppress(StopIteration):
        coroutine.send(None)
        raise AssertionError("a coroutine is suspended outside an event loop")


async def sleep(ms):
    await asyncio.sleep(ms / 1000) if is_on_loop() else time.sleep(ms / 1000)


async def result_of(call):
    return await call if asyncio.iscoroutine(call) else call


async def run_block(form, lock, body):
    @contextlib.contextmanager
    def wrapped():
        with lock as hold:
            yield hold

    if form == 1:
        lock(lambda: drive(body(fencelock.current_lock())))()
    elif form == 2:
        with contextlib.ExitStack() as stack:
            await body(stack.enter_context(lock))
    else:
        with wrapped() if form == 3 else lock as hold:
            await body(hold)


async def run_async_block(form, lock, body):
    @contextlib.asynccontextmanager
    async def wrapped():
        async with lock as hold:
            yield hold

    async def decorated():
        await body(fencelock.current_lock())

    async def generator():
        async with lock as hold:
            await body(hold)
            yield

    if form == 1:
        await lock(decorated)()
    elif form == 2:
        async with contextlib.AsyncExitStack() as stack:
            await body(await stack.enter_async_context(lock))
    elif form == 4:
        async for _ in generator():
            pass
    else:
        async with wrapped() if form == 3 else lock as hold:
            await body(hold)


class Play:
    def __init__(self, prefix, options):
        self.prefix, self.elections, self.tasks, self.is_aborted = prefix, {}, [], False
        self.client = (fencelock.aio.Client if is_on_loop() else fencelock.Client)(
            sys.argv[2], name=prefix, ttl=options["ttl"] / 1000, timeout=options["timeout"] / 1000,
            on_state=self.listener("on_state", "", options["on_state"], True) if options["on_state"] else None)

    def log(self, edge, key, **fields):
        fields = [f"{name}={int(value) if isinstance(value, bool) else value}" for name, value in fields.items()]
        os.write(1, "\t".join([str(time.monotonic()), self.prefix, edge, key, *fields]).encode() + b"\n")

    @contextlib.contextmanager
    def span(self, what, **fields):
        """Yields its key, and the fields of its end."""
        key, last = f"{what}{next(numbers)}", {"result": "ok"}
        self.log("begin", key, what=what, **fields)
        try:
            yield key, last
        except BaseException as error:
            last.update(result=name_of(error), message=repr(str(error)[:200]))
            raise
        finally:
            self.log("end", key, **last)

    def concurrently(self, coroutine):
        if is_on_loop():
            self.tasks.append(asyncio.ensure_future(coroutine))
        else:
            threading.Thread(target=drive, args=[coroutine], daemon=True).start()

    async def act(self, key, steps):
        with contextlib.suppress(*EXPECTED):
            await self.run(steps, [])
        self.log("end", key)

    def listener(self, what, of, steps, is_async, first=None):
        async def listen(argument):
            with self.span(what, of=of) as (key, _), contextlib.suppress(fencelock.Error):
                if first:
                    await first(argument)
                await self.run(steps, [key])

        return listen if is_async and is_on_loop() else lambda argument: drive(listen(argument))

    async def run(self, steps, inside, hold=None):
        for step in steps:
            await getattr(self, f"do_{step['do']}")(step, inside, hold)

    async def do_sleep(self, step, *_):
        await sleep(step["ms"])

    async def do_busy(self, step, *_):
        time.sleep(step["ms"] / 1000)

    async def do_work(self, step, _inside, hold):
        until = time.monotonic() + step["ms"] / 1000
        hold.check()
        while time.monotonic() < until:
            await sleep(min(step["ms"], 25))
            hold.check()

    async def do_throw(self, *_):
        raise Own

    async def do_abort(self, *_):
        self.is_aborted = True

    async def do_close(self, _step, inside, _hold):
        with self.span("close", inside=",".join(inside)):
            await self.client.aclose() if is_on_loop() else self.client.close()

    async def do_resign(self, step, inside, _hold):
        if election := self.elections.get(step["name"]):
            with self.span(step["do"], of=step["name"], inside=",".join(inside)):
                method = ("a" if is_on_loop() else "") + ("resign" if step["do"] == "resign" else "close")
                await result_of(getattr(election, method)())

    do_leave = do_resign

    async def do_lock(self, step, inside, _hold):
        terms = {name: step[name] for name in ("lease", "fast", "max_hold", "cancel")}
        with contextlib.suppress(*[Own, fencelock.Error] * step["swallows"]), \
                self.span("lock", inside=",".join(inside), **terms) as (key, _), contextlib.ExitStack() as timers:
            if is_on_loop() and step["cancel"] >= 0:
                timer = asyncio.get_running_loop().call_later(step["cancel"] / 1000, asyncio.current_task().cancel)
                timers.callback(timer.cancel)
            await self.use_lock(step, [*inside, key])

    async def use_lock(self, step, inside):
        notices = []

        async def note(cause):
            notices.append(cause)

        async def body(hold):
            await self.under_lock(step, inside, hold, notices)

        names = [f"{self.prefix}/{name}" for name in step["names"]]
        on_lost = self.listener("on_lost", inside[-1], step["on_lost"], step["is_async"], note)
        lock = self.make_lock(names, wait=step["wait"] / 1000, max_hold=step["max_hold"] / 1000, fast=step["fast"],
                              lease=step["lease"] / 1000 or None, on_lost=on_lost if step["listens"] else None)
        if step["is_block"]:
            await (run_async_block if is_on_loop() else run_block)(step["form"], lock, body)
        else:
            hold = await result_of(lock.acquire())
            try:
                await body(hold)
            finally:
                await result_of(hold.release())

    def make_lock(self, names, **options):
        if len(names) > 1:
            return self.client.lock_all(names, **options)
        # A plain listener of an asynchronous client runs on a thread, and takes the lock that blocks.
        return (fencelock.aio.Client if is_on_loop() else fencelock.Client).lock(self.client, names[0], **options)

    async def under_lock(self, step, inside, hold, notices):
        what = "block" if step["is_block"] else "hold"
        with self.span(what, of=inside[-1], token=hold.token, is_valid=hold.is_valid()) as (_, last):
            try:
                await self.run(step["body"], inside, hold)
            finally:
                await sleep(step["cleanup"])
                last.update(checked=time.monotonic(), is_valid_at_end=hold.is_valid())
                if step["listens"] and not last["is_valid_at_end"]:
                    with self.span("notice", of=inside[-1]):
                        while not notices and not self.is_aborted:
                            await sleep(20)

    async def do_force(self, _step, inside, hold):
        kind = fencelock.aio.Client if is_on_loop() else fencelock.Client
        with self.span("force", token=hold.token, inside=",".join(inside)) as (_, last):
            last["released"] = await result_of(kind.force_release(self.client, hold.name, hold.token, "a test"))

    async def do_lead(self, step, *_):
        def work(hold, stop=None):
            return self.term(step, hold, stop) if is_on_loop() else drive(self.term(step, hold, stop))

        async def call():
            with running:
                if cancel >= 0:
                    asyncio.get_running_loop().call_later(cancel / 1000, asyncio.current_task().cancel)
                await result_of(self.client.lead(f"{self.prefix}/{step['name']}", work, max_hold=max_hold / 1000))

        cancel, max_hold = step["cancel"] if is_on_loop() else -1, step["max_hold"]
        running = contextlib.ExitStack()  # the span begins before the actor ends
        running.enter_context(contextlib.suppress(*EXPECTED))
        running.enter_context(self.span("lead", cancel=cancel, max_hold=max_hold))
        self.concurrently(call())

    async def term(self, step, hold, stop):
        until = time.monotonic() + step["ms"] / 1000
        with self.span("term", token=hold.token) as (_, last):
            last["stops"] = 0
            while time.monotonic() < until and not self.is_aborted:
                try:
                    await sleep(20)
                except asyncio.CancelledError:
                    last["stops"] += 1
                if stop and stop.is_set():
                    last["stops"] = 1
                if last["stops"]:
                    until = min(until, time.monotonic() + step["cleanup"] / 1000)
            if step["throws"]:
                raise Own

    async def do_elect(self, step, *_):
        name = step["name"]
        with self.span("elect", of=name, max_hold=step["max_hold"]):
            self.elections[name] = self.client.election(
                f"{self.prefix}/{name}", max_hold=step["max_hold"] / 1000,
                on_error=self.listener("on_error", name, step["on_error"], step["is_async"]))


def play_on_loop(prefix, options, started):
    """Each program has its own loop, so that a busy one delays no other program."""
    async def main():
        play, loop = Play(prefix, options), asyncio.get_running_loop()
        started.put(lambda *actor: loop.call_soon_threadsafe(play.concurrently, play.act(*actor)))
        while not play.is_aborted:
            await asyncio.sleep(1)

    asyncio.run(main())


def start_play(prefix, options):
    """Returns the function that starts an actor."""
    if sys.argv[1] == "threads":
        play = Play(prefix, options)
        return lambda *actor: play.concurrently(play.act(*actor))
    started = queue.SimpleQueue()
    threading.Thread(target=play_on_loop, args=[prefix, options, started], daemon=True).start()
    return started.get()


def crash(*error):
    traceback.print_exception(*error)
    os._exit(1)


def check_record(record):
    if record.exc_info and record.exc_info[0] is not Own:
        crash(*record.exc_info)
    return not record.exc_info


def main():
    logging.getLogger("fencelock").addFilter(check_record)
    threading.excepthook = lambda failure: crash(failure.exc_value)
    print("ready", flush=True)
    starters = {}
    for message in map(json.loads, sys.stdin):
        if "client" in message:
            starters[message["id"]] = start_play(message["id"], message["client"])
        else:
            starters[message["id"]](message["actor"], message["steps"])


main()
