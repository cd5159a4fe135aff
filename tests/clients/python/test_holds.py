"""Each hold is an object, and the lock object says when it cannot know which hold its caller means."""
import asyncio
import contextlib
import contextvars
import itertools
import logging.handlers
import queue
import sqlite3
import sys
import threading
import unittest
import warnings
from concurrent import futures

from case import Case
from rig import PATIENCE, TOOL, output, wait_for

import fencelock
from fencelock._fence import holds_of


def by_statement(lock):
    with lock as hold:
        yield hold


def by_stack(lock):
    with contextlib.ExitStack() as stack:
        yield stack.enter_context(lock)


def by_acquire(lock):
    hold = lock.acquire()
    yield hold
    hold.release()


def by_entered_hold(lock):
    with lock.acquire() as hold:
        yield hold


REQUESTS = by_statement, by_stack, by_acquire, by_entered_hold


class Strict(Case):
    def setUp(self):
        super().setUp()
        catcher = warnings.catch_warnings()
        catcher.__enter__()
        self.addCleanup(catcher.__exit__, None, None, None)
        warnings.simplefilter("error", RuntimeWarning)

    def fence(self, lock):
        """The database has no fence, so a token that was accepted gives NO_KIT."""
        with contextlib.closing(sqlite3.connect(":memory:")) as database:
            try:
                with fencelock.fenced(database, lock):
                    self.fail("a transaction without a fence")
            except fencelock.FenceError as error:
                return error.reason


class Threads(Strict):
    def test_a_request_ends_its_own_hold_on_the_thread_of_another(self):
        one, two, three = self.thread(), self.thread(), self.thread()
        for lock in (self.client.lock(self.name, permits=2), self.client.lock(self.name, shared=True),
                     self.client.lock(self.name, permits=2, lease=600),
                     self.client.lock_all([self.name, self.name + "/b"], permits=2)):
            for request in REQUESTS:
                with self.subTest(request.__name__, members=lock.members):
                    first, second = request(lock), request(lock)
                    holds = one(next, first).result(), two(next, second).result()
                    seen = three(lambda: [(hold.token, hold.slot) for hold in holds]).result()
                    holders = self.client.describe(self.name).holders
                    self.assertEqual(seen, [(holder.token, holder.slot) for holder in holders])
                    one(list, second).result()
                    self.assertEqual(self.tokens(), [two(lambda: holds[0].token).result()])
                    self.assertRaises(fencelock.LockLost, one(holds[1].check).result)
                    two(list, first).result()
                    self.assertEqual(self.tokens(), [])

    def test_a_lost_hold_stays_lost_on_the_thread_of_its_successor(self):
        lock, other = self.client.lock(self.name), self.thread()
        for request in REQUESTS:
            stale = request(lock)
            lost = other(next, stale).result()
            self.node.lose(self.name)
            with lock as hold:
                wait_for(lambda: lost.lost_cause, "the loss")
                self.assertRaises(fencelock.LockLost, self.fence, lost)
                self.assertRaises(fencelock.LockLost, next, stale)
                self.assertEqual(self.tokens(), [hold.token])

    def test_calls_with_contexts_of_their_own_share_a_thread(self):
        lock = self.client.lock(self.name, permits=2)
        requests = by_statement(lock), by_statement(lock)
        holds = [contextvars.Context().run(next, request) for request in requests]
        self.assertEqual([hold.slot for hold in holds], [0, 1])
        contextvars.Context().run(list, requests[0])
        self.assertEqual(self.tokens(), [holds[1].token])
        list(requests[1])

    def test_any_thread_can_release_a_hold_once(self):
        with self.client.lock(self.name) as hold:
            self.thread()(hold.release).result()
            self.assertEqual(self.tokens(), [])
            self.assertRaisesRegex(RuntimeError, "not acquired", hold.release)

    def test_with_below_acquire_is_refused_and_beside_it_takes_over(self):
        lock = self.client.lock(self.name)

        def helper():
            with lock:
                pass

        token = lock.acquire().token
        self.assertRaisesRegex(RuntimeError, "not reentrant", helper)
        with self.assertWarnsRegex(RuntimeWarning, "takes over"), lock:
            self.assertEqual(self.tokens(), [token])
        self.assertEqual(self.tokens(), [])

    def test_with_on_the_lock_object_ends_no_hold_that_the_program_has(self):
        lock = self.client.lock(self.name)
        jobs = [lock.acquire()]
        with self.assertRaisesRegex(RuntimeError, "already acquired"), lock:
            self.fail("two workers under one hold")
        self.assertEqual(self.tokens(), [jobs[0].token])
        with jobs.pop():
            pass
        self.assertEqual(self.tokens(), [])

    def test_a_job_of_a_pool_ends_no_hold_of_an_earlier_job(self):
        lock, pool = self.client.lock(self.name), self.thread()

        def deploy():
            with lock:
                self.fail("two workers under one hold")

        token = pool(lambda: lock.acquire().token).result()
        for job in deploy, lock(self.fail):
            self.assertRaisesRegex(RuntimeError, "already acquired", pool(job).result)
        self.assertEqual(self.tokens(), [token])
        pool(lock.release).result()

    def test_with_on_a_hold_of_another_thread_warns_of_the_second_request(self):
        hold = self.client.lock(self.name, permits=2).acquire()
        self.assertRaisesRegex(RuntimeWarning, "a new request", self.thread()(hold.__enter__).result)
        self.assertEqual(self.tokens(), [hold.token])
        hold.release()

    def test_with_ends_the_hold_that_it_enters(self):
        async def main():
            async with fencelock.aio.Client(self.node.endpoints) as client:
                lock = client.lock(self.name, permits=2)
                holds = await asyncio.gather(lock.acquire(), lock.acquire())
                older, newer = sorted(holds, key=lambda hold: hold.token)
                async with newer:
                    pass
                self.assertEqual(self.tokens(), [older.token])
                await older.release()

        asyncio.run(main())

    def test_only_a_generator_itself_releases_its_block_on_another_thread(self):
        def releasing_early():
            with lock as hold:
                yield hold
                lock.release()
                yield self.tokens()

        lock, request = self.client.lock(self.name), releasing_early()
        hold = self.thread()(next, request).result()
        self.assertRaisesRegex(RuntimeError, "inside its `with` block", lock.release)
        self.assertEqual(self.tokens(), [hold.token])
        self.assertEqual(list(request), [[]])

    def test_a_generator_releases_its_own_hold_through_the_lock_object_on_any_thread(self):
        def before_try():
            hold = lock.acquire()
            try:
                yield hold
                self.assertEqual((lock.token, self.fence(lock)), (hold.token, "NO_KIT"))
            finally:
                lock.release()

        def inside_try():
            try:
                yield lock.acquire()
            finally:
                lock.release()

        def in_new_context(pool):
            return lambda *call: pool(contextvars.Context().run, *call)

        threads = [self.thread() for _ in range(3)]
        pools = threads, [in_new_context(thread) for thread in threads]
        for request, (one, two, three) in itertools.product((before_try, inside_try), pools):
            lock = self.client.lock(self.name, permits=2)
            first, second = request(), request()
            kept = one(next, first).result().token
            two(next, second).result()
            self.assertIsInstance(three(next, request()).exception(), (fencelock.LockTimeout, RuntimeError))
            self.assertEqual(len(self.tokens()), 2)
            one(list, second).result()
            self.assertEqual(self.tokens(), [kept])
            three(list, first).result()
            self.assertEqual(self.tokens(), [])

    def test_a_generator_around_an_event_loop_does_not_make_its_tasks_one_request(self):
        async def request(lock, may_end):
            try:
                hold = await lock.acquire()
                await may_end.wait()
                self.assertEqual(lock.token, hold.token)
            finally:
                await lock.release()

        async def main():
            async with fencelock.aio.Client(self.node.endpoints) as client:
                lock, ends, tasks = client.lock(self.name, permits=2), [asyncio.Event(), asyncio.Event()], []
                for may_end in ends:
                    tasks.append(asyncio.create_task(request(lock, may_end)))
                    await asyncio.to_thread(wait_for, lambda: len(self.tokens()) == len(tasks), "the grant")
                tokens = self.tokens()
                with self.assertRaisesRegex(RuntimeError, "not acquired"):
                    await asyncio.create_task(request(lock, None))
                for may_end, task in zip(ends, tasks):
                    self.assertEqual(self.tokens(), tokens)
                    may_end.set()
                    await task
                    del tokens[0]
                return self.tokens()

        self.assertEqual(next(asyncio.run(main()) for _ in range(1)), [])

    def test_another_context_on_the_thread_of_a_block_cannot_release_it(self):
        lock = self.client.lock(self.name)
        with lock as hold:
            self.assertRaisesRegex(RuntimeError, "inside its `with` block", contextvars.Context().run, lock.release)
            self.assertEqual(self.tokens(), [hold.token])

    def test_a_stranger_that_ends_a_hold_of_acquire_is_warned_and_the_holder_learns_of_it(self):
        for end in lambda: lock.release(), lambda: lock.__exit__(None, None, None):
            lock = self.client.lock(self.name)
            hold = lock.acquire()
            with self.assertWarnsRegex(RuntimeWarning, "did not acquire") as caught:
                self.thread()(end).result()
            self.assertEqual(caught.filename, __file__)
            successor = self.thread()(lock.acquire).result()
            for own in lock, hold:
                self.assertRaises(fencelock.LockLost, own.check)
                self.assertFalse(own.is_valid())
            successor.release()
            with lock:
                lock.check()

    def test_a_refused_thread_releases_nothing_in_its_next_context(self):
        lock, other = self.client.lock(self.name), self.thread()
        hold = lock.acquire()
        self.assertIsInstance(other(contextvars.Context().run, lock.acquire).exception(), fencelock.LockTimeout)
        self.assertIsInstance(other(contextvars.Context().run, lock.release).exception(), RuntimeError)
        self.assertEqual(self.tokens(), [other(lambda: hold.token).result()])
        hold.release()

    def test_a_release_from_a_pool_warns_after_a_refused_request(self):
        def in_new_context(pool):
            return lambda call: pool(contextvars.Context().run, call)

        one, two, three = self.thread(), self.thread(), self.thread()
        for holder, rival, releaser in map(in_new_context, (one, two, one)), (one, two, three):
            lock = self.client.lock(self.name)
            hold = holder(lock.acquire).result()
            self.assertIsInstance(rival(lock.acquire).exception(), fencelock.LockTimeout)
            self.assertRaisesRegex(RuntimeWarning, "use the object", releaser(lock.release).result)
            self.assertEqual(self.tokens(), [hold.token])
            releaser(hold.release).result()

    def test_the_holder_releases_without_a_warning_after_a_refused_request(self):
        lock, rival = self.client.lock(self.name), self.thread()

        def job():
            lock.acquire()
            self.assertIsInstance(rival(lock.acquire).exception(), fencelock.LockTimeout)
            self.assertRaisesRegex(RuntimeError, "not acquired.*use the object", rival(lock.release).result)
            lock.release()

        job()
        self.thread()(job).result()
        self.assertEqual(self.tokens(), [])

    def test_a_listener_means_the_hold_that_it_is_about(self):
        told = queue.Queue()

        def give_up(_cause):
            token = lock.token
            with contextlib.suppress(fencelock.LockLost):
                lock.release()
            told.put(token)

        async def give_up_later(cause):
            give_up(cause)

        for listener in give_up, give_up_later:
            lock = self.client.lock(self.name, permits=2, on_lost=listener)
            older, younger = (self.thread()(lock.acquire).result() for _ in range(2))
            token = younger.token
            output(TOOL, "force-release", self.name, f"--token={token}", "--by=ops", "--reason=test", env=self.env)
            self.assertEqual(told.get(timeout=PATIENCE), token)
            self.assertEqual(self.tokens(), [older.token])
            older.release()

    def test_a_listener_that_calls_exit_is_logged(self):
        records = queue.Queue()
        with self.assertLogs("fencelock"), self.assertRaises(fencelock.LockLost):
            logging.getLogger("fencelock").addHandler(logging.handlers.QueueHandler(records))
            with self.client.lock(self.name, on_lost=sys.exit):
                self.node.lose(self.name)
                self.assertIn("called sys.exit()", records.get(timeout=PATIENCE).getMessage())

    def test_a_release_by_the_listener_hides_no_loss_from_the_block(self):
        def give_up(_cause):
            with contextlib.suppress(fencelock.LockLost):
                released.release()
            told.put(None)

        lock, told = self.client.lock(self.name, on_lost=give_up), queue.Queue()
        for uses_hold in False, True:
            with self.assertRaisesRegex(fencelock.LockLost, "operator"), lock as hold:
                released = hold if uses_hold else lock
                self.node.lose(self.name)
                told.get(timeout=PATIENCE)

    def test_a_listener_knows_a_hold_that_was_acquired_again_inside_the_block(self):
        told = queue.Queue()
        lock = self.client.lock(self.name, on_lost=lambda _: told.put(lock.token))
        with lock:
            for _ in range(2):
                token = lock.token
                self.node.lose(self.name)
                self.assertEqual(told.get(timeout=PATIENCE), token)
                self.assertRaises(fencelock.LockLost, lock.release)
                lock.acquire()

    def test_a_release_by_the_listener_does_not_make_committed_work_repeat(self):
        def give_up(_cause):
            with contextlib.suppress(fencelock.LockLost):
                lock.release()
            told.put(None)

        lock, told = self.client.lock(self.name, on_lost=give_up), queue.Queue()
        database = sqlite3.connect(":memory:")
        self.addCleanup(database.close)
        database.executescript(output(TOOL, "fence", "sqlite"))
        with self.assertRaises(fencelock.LostAfterCommit), lock as hold:
            with fencelock.fenced(database, hold):
                database.execute("SELECT 1")
            self.node.lose(self.name)
            told.get(timeout=PATIENCE)

    def test_a_commit_is_not_forgotten_when_another_thread_notes_its_own_transaction(self):
        """The other thread's commit comes before each instruction of note() in turn."""
        def trace(frame, event, _):
            nonlocal n_instructions
            frame.f_trace_opcodes = True
            if event == "opcode":
                if n_instructions == position:
                    commits.append(other(hold.note, "committed"))
                    futures.wait(commits, 0.1)  # note() may use a mutex
                n_instructions += 1
            return trace

        other, tracer = self.thread(), sys.gettrace()
        sys._getframe().f_trace_opcodes = True  # or Python 3.12 reports no instructions
        for own in "not_committed", "unknown":
            for position in itertools.count():
                n_instructions, commits = 0, []
                with self.client.lock(self.name) as lock:
                    hold, = holds_of(lock)
                    sys.settrace(trace)
                    try:
                        hold.note(own)
                    finally:
                        sys.settrace(tracer)
                    if not commits:
                        break
                    commits[0].result(PATIENCE)
                    self.assertEqual(hold.lost().commit, "committed", f"before instruction {position}")
            self.assertGreater(position, 0)

    def test_a_slow_listener_does_not_mean_the_next_hold_of_its_thread(self):
        called, may_continue, answers = threading.Event(), threading.Event(), queue.Queue()

        def on_waiter():
            called.set()
            may_continue.wait(PATIENCE)
            answers.put(lock.is_valid())

        lock = self.client.lock(self.name, wait=PATIENCE, on_waiter=on_waiter)
        with lock:
            waiter = self.thread()(lambda: self.connect().lock(self.name, wait=PATIENCE).acquire().release())
            self.assertTrue(called.wait(PATIENCE))
        waiter.result()
        with lock:
            may_continue.set()
            self.assertFalse(answers.get(timeout=PATIENCE))

    def test_a_hold_is_a_lock_that_can_be_acquired_again(self):
        lock, other = self.client.lock(self.name), self.thread()
        earlier = lock.acquire()
        self.assertIsInstance(earlier, fencelock.Lock)
        earlier.release()
        with lock as hold:
            self.assertFalse(earlier.is_valid())
        for _ in range(2):
            again = hold.acquire()
            self.assertEqual([[each.token] for each in (lock, hold, again)], [self.tokens()] * 3)
            hold.release()
        with hold:
            self.assertEqual([other(lambda: hold.token).result()], self.tokens())
        self.assertEqual(self.tokens(), [])

    def test_a_decorator_gives_each_call_its_hold(self):
        other, third = self.thread(), self.thread()
        for decorator in self.client.lock(self.name, permits=2), self.client.locked(self.name, permits=2):
            @decorator
            def slots(outer=None):
                hold = fencelock.current_lock()
                return third(lambda: (outer.slot, hold.slot)).result() if outer else other(slots, hold).result()

            self.assertEqual(slots(), (0, 1))

    def test_the_lock_object_warns_strangers_after_several_holders(self):
        lock, stranger = self.client.lock(self.name), self.thread()
        for _ in range(2):
            with lock:
                self.assertEqual(stranger(lambda: (lock.token, self.fence(lock))).result(), (lock.token, "NO_KIT"))
        self.thread()(lambda: lock.acquire().release()).result()
        with lock as hold:
            self.assertEqual((self.fence(lock), stranger(self.fence, hold).result()), ("NO_KIT", "NO_KIT"))
            for several in lock, [lock]:
                self.assertEqual(stranger(self.fence, several).result(), "NOT_A_HOLD")
            self.assertEqual(stranger(fencelock.postgresql.claim, None, lock).exception().reason, "NOT_A_HOLD")
            with self.assertWarnsRegex(RuntimeWarning, "several holders") as caught:
                self.assertEqual(stranger(lambda: lock.token).result(), hold.token)
            self.assertEqual(caught.filename, __file__)

    def test_a_stranger_that_calls_exit_ends_no_hold_that_may_be_in_use(self):
        lock, one, two = self.client.lock(self.name, permits=4), self.thread(), self.thread()
        with lock as own:
            holds = [thread(lock.__enter__).result() for thread in (one, two, self.thread())]
            lock.__exit__(None, None, None)
            self.assertEqual(len(self.tokens()), 4)
            one(lock.__exit__, None, None, None).result()
            self.assertEqual(self.tokens(), [own.token, holds[1].token, holds[2].token])
            lock.__exit__(None, None, None)
            wait_for(lambda: self.tokens() == [own.token], "the releases")

    def test_threads_wait_for_each_other_with_every_option(self):
        other = self.thread()
        for options in ({"lease": 600}, {"fast": True}, {"permits": 1}, {"newest_only": True},
                        {"max_hold": 600, "value": "v"}):
            with self.subTest(options):
                lock = self.client.lock(self.name, wait=PATIENCE, **options)
                with lock as first:
                    token = first.token
                    for wait in 0, 0.05:
                        self.assertIsInstance(other(lock.acquire, wait).exception(), fencelock.LockTimeout)
                    second = other(lock(lambda: lock.token))
                self.assertGreater(second.result(), token)

    def test_only_one_thread_works_under_a_lease_id(self):
        other, found = self.thread(), self.connect().lock(self.name, lease=600).acquire().lease_id
        for options in {"lease_id": found}, {"lease": 600, "lease_id": fencelock.new_lease_id()}:
            lock = self.client.lock(self.name, **options)
            with lock:
                for _ in range(2):
                    self.assertIsInstance(other(lock.acquire).exception(), fencelock.LockTimeout)
            self.assertIsInstance(other(lock.acquire).exception(), fencelock.LockLost)

    def test_a_lease_id_is_free_again_after_a_refusal(self):
        lock = self.client.lock(self.name, lease=600, lease_id=fencelock.new_lease_id())
        with self.client.lock(self.name):
            self.assertRaises(fencelock.LockTimeout, lock.acquire)
        self.assertEqual([self.thread()(lock.acquire).result().token], self.tokens())

    def test_an_option_without_effect_warns(self):
        with self.assertWarnsRegex(RuntimeWarning, "`shared` has no effect"):
            self.client.lock_all([fencelock.Member(self.name, shared=True, permits=2)]).acquire().release()
        with self.assertWarnsRegex(RuntimeWarning, "has_waiter has no effect"):
            self.assertFalse(self.client.lock(self.name, lease=600).has_waiter)

    def test_zero_permits_warn_unless_they_are_the_default(self):
        for request in self.client.lock, lambda name, **options: self.client.lock_all([name], **options):
            with self.assertWarnsRegex(RuntimeWarning, "permits=0 requests an ordinary lock"):
                request(self.name, permits=0)
            with warnings.catch_warnings():
                warnings.simplefilter("error")
                request(self.name)

    def test_a_fast_lock_without_redis_notices_a_waiter(self):
        with self.client.lock(self.name, fast=True) as hold:
            self.assertRaises(fencelock.LockTimeout, self.client.lock(self.name, wait=0.2).acquire)
            wait_for(lambda: hold.has_waiter, "the notice")

    def test_the_other_mode_is_refused_inside_a_block_and_waits_outside(self):
        reader, writer = self.client.lock(self.name, shared=True), self.client.lock(self.name)
        for held, wanted in (reader, writer), (writer, reader):
            with held:
                with self.assertRaisesRegex(fencelock.Error, "would wait for itself") as caught:
                    wanted.acquire(wait=PATIENCE)
                self.assertEqual(caught.exception.reason, "MODE_CONFLICT")
                other = self.thread()(wanted.acquire, PATIENCE)
                wait_for(lambda: self.waiters() == 1, "the other thread")
            other.result(PATIENCE).release()


class Tasks(Strict, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.aio = self.connect(fencelock.aio.Client)

    async def test_a_request_ends_its_own_hold_in_the_task_of_another(self):
        async def by_async_statement():
            async with lock as hold:
                yield hold

        async def by_async_stack():
            async with contextlib.AsyncExitStack() as stack:
                yield await stack.enter_async_context(lock)

        lock = self.aio.lock(self.name, permits=2)
        for request in by_async_statement(), by_async_stack():
            theirs = await asyncio.ensure_future(request.__anext__())
            async with await lock.acquire() as mine:
                self.assertIsInstance(mine, fencelock.aio.Lock)
                self.assertEqual((theirs.slot, mine.slot, lock.slot), (0, 1, 1))
                self.assertEqual([hold async for hold in request], [])
                self.assertEqual(self.tokens(), [mine.token])

    async def test_the_other_mode_is_refused_inside_a_block_and_waits_in_another_task(self):
        async def write():
            async with self.aio.lock(self.name, wait=PATIENCE):
                pass

        async with self.aio.lock(self.name, shared=True):
            with self.assertRaisesRegex(fencelock.Error, "would wait for itself"):
                await self.aio.lock(self.name).acquire(wait=PATIENCE)
            writer = asyncio.create_task(write())
            await asyncio.to_thread(wait_for, lambda: self.waiters() == 1, "the other task")
        await writer

    async def test_a_task_that_was_cancelled_before_its_request_releases_nothing(self):
        async def rival():
            asyncio.current_task().cancel()
            try:
                await lock.acquire()
            finally:
                await lock.release()

        before = contextvars.copy_context()
        lock = await self.aio.lock(self.name).acquire()
        with self.assertRaisesRegex(RuntimeError, "not acquired"):
            await before.run(asyncio.create_task, rival())
        self.assertEqual(self.tokens(), [lock.token])

    async def test_only_a_block_and_what_it_started_release_its_hold_through_the_lock_object(self):
        async def never_acquiring():
            try:
                await asyncio.sleep(PATIENCE)
                await lock.acquire()
            finally:
                await lock.release()

        async def work():
            for stranger in strangers:
                stranger.cancel()
                with self.assertRaisesRegex(RuntimeError, "inside its `with` block"):
                    await stranger
            self.assertEqual(self.tokens(), [lock.token])
            await asyncio.create_task(lock.release())
            self.assertEqual(self.tokens(), [])

        async def by_block():
            async with lock:
                await work()

        @contextlib.asynccontextmanager
        async def wrapped():
            async with lock:
                yield

        async def by_wrapper():
            async with wrapped():
                await work()

        lock = self.aio.lock(self.name)
        for request in by_block, by_wrapper, lock(work):
            strangers = [asyncio.create_task(never_acquiring())]
            await lock.acquire()
            strangers.append(asyncio.create_task(never_acquiring()))  # of an earlier hold
            await asyncio.create_task(lock.release())
            await request()

    async def test_a_thread_that_a_block_started_can_release_it(self):
        lock = self.client.lock(self.name)
        async with lock:
            await asyncio.to_thread(lock.release)
            self.assertEqual(self.tokens(), [])

    async def test_holds_from_a_pool_are_released_in_it(self):
        lock = self.client.lock(self.name, permits=8)
        holds = [await asyncio.to_thread(lock.acquire) for _ in range(8)]
        self.assertEqual([await asyncio.to_thread(getattr, hold, "slot") for hold in holds], list(range(8)))
        while holds:
            await asyncio.to_thread(holds.pop().release)
            self.assertEqual(self.tokens(), [hold.token for hold in holds])

    async def test_only_a_task_that_the_holder_started_can_fence_with_the_lock_object(self):
        lock = self.aio.lock(self.name)
        await asyncio.create_task(lock(asyncio.sleep)(0))
        stranger = contextvars.copy_context()
        async with lock:
            self.assertEqual(await asyncio.to_thread(self.fence, lock), "NO_KIT")
            self.assertEqual(await stranger.run(asyncio.create_task, asyncio.to_thread(self.fence, lock)), "NOT_A_HOLD")

    async def test_only_one_task_works_under_a_lease_id(self):
        work = self.aio.locked(self.name, lease=600, lease_id=fencelock.new_lease_id(), wait=PATIENCE)(asyncio.sleep)
        results = await asyncio.gather(work(0.1, "done"), work(0, "done"), return_exceptions=True)
        self.assertEqual([type(result) for result in results], [str, fencelock.LockTimeout])
