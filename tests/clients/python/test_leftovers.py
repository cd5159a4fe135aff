"""However a call ends, nothing of it stays in a process that runs for months."""
import asyncio
import collections
import contextlib
import gc
import os
import queue
import sys
from unittest import mock

import fencelock
from case import Case
from fencelock._native import lib

from rig import PATIENCE, wait_for

CYCLES = 5
HOUR = 3600


def census():
    """Counts the package's objects by class, the entries of its tables, and what the process has open."""
    gc.collect()
    counts = collections.Counter(threads=len(sys._current_frames()))
    if os.path.isdir("/dev/fd"):
        counts["descriptors"] = len(os.listdir("/dev/fd"))
    objects = gc.get_objects()
    classes = {kind for kind in set(map(type, objects)) if str(kind.__module__).startswith("fencelock")}
    owners = [(type(each).__name__, each) for each in objects if type(each) in classes]
    owners += [(name, module) for name, module in sys.modules.copy().items() if name.startswith("fencelock")]
    for name, owner in owners:
        counts[name] += 1
        for field, value in getattr(owner, "__dict__", {}).copy().items():
            if isinstance(value, (dict, list, set, collections.deque)):
                counts[f"{name}.{field}"] += len(value)
    return counts


class Leftovers(Case):
    def assert_nothing_grows(self, cycle):
        def grown():
            return {name: count for name, count in (census() - before).items() if count >= CYCLES - 1}

        cycle()
        before = census()
        for _ in range(CYCLES):
            cycle()
        try:
            wait_for(lambda: not grown(), "the clean-up")
        except AssertionError:
            self.fail(f"{CYCLES} cycles have left {grown()}")

    def test_released_refused_and_lost_locks(self):
        losses = queue.Queue()
        lock = self.client.lock(self.name, on_lost=losses.put)
        kinds = [lock, self.client.lock(self.name, lease=HOUR), self.client.lock_all([self.name, "second"])]
        decorated = self.client.locked("job/{job}")(lambda job: None)

        def cycle():
            for each in kinds:
                each.acquire().release()
                with contextlib.ExitStack() as stack:
                    stack.enter_context(each)
                with self.assertRaises(KeyError), each:
                    raise KeyError
            self.node.hold(self.name)
            for each in kinds:
                self.assertRaises(fencelock.LockTimeout, each.acquire)
            self.node.free(self.name)
            with self.assertRaises(fencelock.LockLost), lock:
                self.node.lose(self.name)
                losses.get(timeout=PATIENCE)
            with self.client.lock(self.name, wait=PATIENCE, lease=HOUR, lease_id=fencelock.new_lease_id()) as lease:
                lease.extend(2 * HOUR)
            self.assertRaises(fencelock.InvalidArgument, self.client.lock("").acquire)
            decorated(fencelock.new_lease_id())

        self.assert_nothing_grows(cycle)

    def test_queries_watches_and_elections(self):
        def cycle():
            with self.client.election(self.name, on_error=str) as election:
                token = wait_for(lambda: election.token, "the leadership")
                election.resign()
                wait_for(lambda: election.token > token, "the next leadership")
            self.assertRaises(fencelock.InvalidArgument, self.client.election, "")
            self.assertRaises(fencelock.InvalidArgument, self.client.describe, "")
            self.client.history(self.name)
            with self.client.observe(self.name) as leaders:
                next(leaders)
            next(self.client.watch(self.name))  # dropped without a close

        self.assert_nothing_grows(cycle)

    def test_clients_that_are_closed_while_in_use(self):
        def cycle():
            with fencelock.Client(self.node.endpoints, ttl=600, timeout=PATIENCE, on_state=str) as client:
                hold = client.lock(self.name, wait=PATIENCE, on_lost=str).acquire()
                client.election(self.name)
                watch = client.watch(self.name)
                next(watch)
            hold.release()

        self.assert_nothing_grows(cycle)

    def test_cancelled_tasks_and_closed_loops(self):
        client = self.connect(fencelock.aio.Client)

        async def cycle():
            noticed = asyncio.Event()

            async def on_waiter():
                noticed.set()

            async with client.lock(self.name, wait=PATIENCE, on_waiter=on_waiter):
                waits = [asyncio.ensure_future(client.lock(self.name, lease=lease).acquire(HOUR))
                         for lease in (None, HOUR)]
                await asyncio.wait_for(noticed.wait(), PATIENCE)
                for wait in waits:
                    wait.cancel()
                await asyncio.wait(waits)

        self.assert_nothing_grows(lambda: asyncio.run(cycle()))

    def test_each_native_object_is_freed(self):
        uses = {
            "fl_lock_free": lambda: self.client.lock(self.name).acquire().release(),
            "fl_description_free": lambda: self.client.describe(self.name),
            "fl_listing_free": lambda: list(self.client.names()),
            "fl_history_free": lambda: self.client.history(self.name),
            "fl_election_free": lambda: self.client.election(self.name).close(),
            "fl_client_free": lambda: fencelock.Client(self.node.endpoints).close(),
        }

        def is_freed():
            gc.collect()
            return free.called

        for name, use in uses.items():
            with mock.patch.object(lib, name, wraps=getattr(lib, name)) as free:
                use()
                wait_for(is_freed, name)

    def test_a_thread_remembers_a_limited_number_of_dropped_leases(self):
        def drop_leases(count):
            for _ in range(count):
                self.client.lock(self.name, shared=True, lease=HOUR).acquire()

        drop_leases(40)
        self.assert_nothing_grows(lambda: drop_leases(1))
