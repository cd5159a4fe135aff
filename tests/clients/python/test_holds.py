"""Each grant is a Lock of its own. A request holds nothing, and the package never guesses which grant is meant."""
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


REQUESTS = by_statement, by_stack, by_acquire


class Strict(Case):
    def setUp(self):
        super().setUp()
        catcher = warnings.catch_warnings()
        catcher.__enter__()
        self.addCleanup(catcher.__exit__, None, None, None)
        warnings.simplefilter("error", RuntimeWarning)

    def holds_nothing(self):
        return self.assertRaisesRegex(TypeError, r"holds nothing.*`lock = request.acquire\(\)`")

    def one_grant(self):
        return self.assertRaisesRegex(TypeError, "cannot be entered or acquired again")

    def fence(self, lock):
        """The database has no fence, so a token that was accepted gives NO_KIT."""
        with contextlib.closing(sqlite3.connect(":memory:")) as database:
            try:
                with fencelock.fenced(database, lock):
                    self.fail("a transaction without a fence")
            except fencelock.FenceError as error:
                return error.reason


class Threads(Strict):
    def test_hasattr_tells_a_grant_from_a_request(self):
        with self.client.lock(self.name) as lock:
            self.assertFalse(hasattr(lock, "acquire"))

    def test_a_request_ends_its_own_hold_on_the_thread_of_another(self):
        one, two, three = self.thread(), self.thread(), self.thread()
        for lock in (self.client.lock(self.name, permits=2), self.client.lock(self.name, shared=True),
                     self.client.lock(self.name, permits=2, lease=600),
                     self.client.lock_all([self.name, self.name + "/b"], permits=2)):
            for request in REQUESTS:
                with self.subTest(request.__name__, members=lock._wanted()):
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

    def test_a_request_has_nothing_of_a_lock_even_while_it_is_granted(self):
        request = self.client.lock(self.name)
        with request as lock:
            for name in "token release check is_valid slot lease_id extend progress lost_cause members".split():
                with self.holds_nothing():
                    getattr(request, name)
            for each in request, [request]:
                with self.holds_nothing():
                    self.fence(each)
            self.assertEqual((self.tokens(), self.fence(lock)), ([lock.token], "NO_KIT"))
        self.assertRaisesRegex(AttributeError, "no attribute 'locked'", getattr, request, "locked")

    def test_with_on_the_request_ends_no_lock_from_acquire(self):
        request = self.client.lock(self.name)
        lock = request.acquire()
        with self.assertRaises(fencelock.LockTimeout), request:
            self.fail("two workers under one lock")
        self.assertEqual(self.tokens(), [lock.token])
        lock.release()

    def test_a_job_of_a_pool_ends_no_hold_of_an_earlier_job(self):
        lock, pool = self.client.lock(self.name), self.thread()

        def deploy():
            with lock:
                self.fail("two workers under one hold")

        hold = pool(lock.acquire).result()
        for job in deploy, lock(self.fail):
            self.assertRaises(fencelock.LockTimeout, pool(job).result)
        self.assertEqual(self.tokens(), [hold.token])
        pool(hold.release).result()

    def test_with_on_a_lock_is_refused_on_every_thread(self):
        def helper():
            with self.one_grant(), hold:
                self.fail("the block runs")

        hold = self.client.lock(self.name, permits=2).acquire()
        helper()
        self.thread()(helper).result()
        self.assertEqual(self.tokens(), [hold.token])
        hold.release()

    def test_each_concurrent_acquire_of_a_task_gets_its_own_lock(self):
        async def main():
            async with fencelock.aio.Client(self.node.endpoints) as client:
                lock = client.lock(self.name, permits=2)
                holds = await asyncio.gather(lock.acquire(), lock.acquire())
                older, newer = sorted(holds, key=lambda hold: hold.token)
                with self.one_grant():
                    async with newer:
                        self.fail("the block runs")
                await newer.release()
                self.assertEqual(self.tokens(), [older.token])
                await older.release()

        asyncio.run(main())

    def test_a_generator_releases_its_block_early_on_another_thread(self):
        def releasing_early():
            with lock as hold:
                yield hold
                hold.release()
                yield self.tokens()

        lock, request = self.client.lock(self.name), releasing_early()
        hold = self.thread()(next, request).result()
        with self.holds_nothing():
            lock.release()
        self.assertEqual(self.tokens(), [hold.token])
        self.assertEqual(list(request), [[]])

    def test_a_generator_releases_its_own_lock_on_any_thread_and_in_any_context(self):
        def in_new_context(pool):
            return lambda *call: pool(contextvars.Context().run, *call)

        threads = [self.thread() for _ in range(3)]
        pools = threads, [in_new_context(thread) for thread in threads]
        for request, (one, two, three) in itertools.product(REQUESTS, pools):
            lock = self.client.lock(self.name, permits=2)
            first, second = request(lock), request(lock)
            kept = one(next, first).result().token
            two(next, second).result()
            self.assertIsInstance(three(next, request(lock)).exception(), fencelock.LockTimeout)
            self.assertEqual(len(self.tokens()), 2)
            one(list, second).result()
            self.assertEqual(self.tokens(), [kept])
            three(list, first).result()
            self.assertEqual(self.tokens(), [])

    def test_a_generator_around_an_event_loop_does_not_make_its_tasks_one_request(self):
        async def request(lock, may_end):
            hold = await lock.acquire()
            await may_end.wait()
            await hold.release()

        async def main():
            async with fencelock.aio.Client(self.node.endpoints) as client:
                lock, ends, tasks = client.lock(self.name, permits=2), [asyncio.Event(), asyncio.Event()], []
                for may_end in ends:
                    tasks.append(asyncio.create_task(request(lock, may_end)))
                    await asyncio.to_thread(wait_for, lambda: len(self.tokens()) == len(tasks), "the grant")
                tokens = self.tokens()
                with self.assertRaises(fencelock.LockTimeout):
                    await asyncio.create_task(request(lock, None))
                for may_end, task in zip(ends, tasks):
                    self.assertEqual(self.tokens(), tokens)
                    may_end.set()
                    await task
                    del tokens[0]
                return self.tokens()

        self.assertEqual(next(asyncio.run(main()) for _ in range(1)), [])

    def test_a_lock_that_another_thread_has_released_never_means_its_successor(self):
        request = self.client.lock(self.name)
        lock = request.acquire()
        self.thread()(lock.release).result()
        with request as successor:
            self.assertRaises(fencelock.LockLost, lock.check)
            self.assertRaises(fencelock.LockLost, self.fence, lock)
            self.assertRaisesRegex(RuntimeError, "not acquired", lock.release)
            self.assertEqual((lock.is_valid(), self.tokens()), (False, [successor.token]))

    def test_a_closing_hook_releases_nothing_through_the_request(self):
        def in_new_context(pool):
            return lambda call: pool(contextvars.Context().run, call)

        one, two, three = self.thread(), self.thread(), self.thread()
        for holder, rival, releaser in map(in_new_context, (one, two, one)), (one, two, three), (one, two, two):
            lock = self.client.lock(self.name)
            hold = holder(lock.acquire).result()
            self.assertIsInstance(rival(lock.acquire).exception(), fencelock.LockTimeout)
            with self.holds_nothing():
                releaser(lambda: lock.release()).result()
            self.assertEqual(self.tokens(), [hold.token])
            releaser(hold.release).result()

    def test_only_the_listener_of_the_lost_grant_runs(self):
        told = queue.Queue()

        def give_up(_cause):
            token = younger.token
            with contextlib.suppress(fencelock.LockLost):
                younger.release()
            told.put(token)

        async def give_up_later(cause):
            give_up(cause)

        for listener in give_up, give_up_later:
            lock = self.client.lock(self.name, permits=2, on_lost=listener)
            older, younger = (self.thread()(lock.acquire).result() for _ in range(2))
            token = younger.token
            output(TOOL, "force-release", self.name, f"--token={token}", "--by=ops", "--reason=test", env=self.env)
            self.assertEqual(told.get(timeout=PATIENCE), token)
            self.assertEqual((self.tokens(), told.qsize()), ([older.token], 0))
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
                hold.release()
            told.put(None)

        lock, told = self.client.lock(self.name, on_lost=give_up), queue.Queue()
        with self.assertRaisesRegex(fencelock.LockLost, "operator"), lock as hold:
            self.node.lose(self.name)
            told.get(timeout=PATIENCE)

    def test_the_listener_of_a_request_runs_for_each_of_its_grants(self):
        told = queue.Queue()
        request = self.client.lock(self.name, on_lost=told.put)
        for _ in range(2):
            lock = request.acquire()
            self.node.lose(self.name)
            self.assertEqual(told.get(timeout=PATIENCE), lock.lost_cause)
            self.assertRaises(fencelock.LockLost, lock.release)

    def test_a_release_by_the_listener_does_not_make_committed_work_repeat(self):
        def give_up(_cause):
            with contextlib.suppress(fencelock.LockLost):
                hold.release()
            told.put(None)

        lock, told = self.client.lock(self.name, on_lost=give_up), queue.Queue()
        database = sqlite3.connect(":memory:")
        self.addCleanup(database.close)
        database.executescript(output(TOOL, "fence", "sqlite"))
        with self.assertRaises(fencelock.LockLost), lock as hold:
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
                    commits.append(other(hold.record.note, "committed"))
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
                        hold.record.note(own)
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
            answers.put(first.is_valid())

        lock = self.client.lock(self.name, wait=PATIENCE, on_waiter=on_waiter)
        with lock as first:
            waiter = self.thread()(lambda: self.connect().lock(self.name, wait=PATIENCE).acquire().release())
            self.assertTrue(called.wait(PATIENCE))
        waiter.result()
        with lock:
            may_continue.set()
            self.assertFalse(answers.get(timeout=PATIENCE))

    def test_a_request_can_be_acquired_again_and_a_lock_cannot(self):
        request = self.client.lock(self.name)
        earlier = request.acquire()
        self.assertEqual((type(request), type(earlier)), (fencelock.LockRequest, fencelock.Lock))
        earlier.release()
        with self.one_grant():
            earlier.acquire()
        with request as lock:
            self.assertEqual((earlier.is_valid(), self.tokens()), (False, [lock.token]))

    def test_a_decorator_gives_each_call_its_hold(self):
        other, third = self.thread(), self.thread()
        for decorator in self.client.lock(self.name, permits=2), self.client.locked(self.name, permits=2):
            @decorator
            def slots(outer=None):
                hold = fencelock.current_lock()
                return third(lambda: (outer.slot, hold.slot)).result() if outer else other(slots, hold).result()

            self.assertEqual(slots(), (0, 1))

    def test_any_thread_can_fence_with_a_lock_after_several_grants(self):
        request, stranger = self.client.lock(self.name), self.thread()
        for _ in range(2):
            self.thread()(lambda: request.acquire().release()).result()
            with request as lock:
                self.assertEqual(stranger(self.fence, lock).result(), "NO_KIT")

    def test_direct_calls_of_enter_and_exit_are_refused_and_end_no_lock(self):
        request = self.client.lock(self.name, permits=4)
        with request as own:
            for call in lambda: request.__enter__(), lambda: request.__exit__(None, None, None):
                self.assertRaisesRegex(TypeError, r"call acquire\(\), and release\(\) on its result", call)
                self.assertIsInstance(self.thread()(call).exception(), TypeError)
            self.assertEqual(self.tokens(), [own.token])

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
                    second = other(lock(lambda: fencelock.current_lock().token))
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
            self.assertFalse(self.client.lock(self.name, lease=600).acquire().has_waiter)

    def test_zero_permits_are_refused_and_none_is_an_ordinary_lock(self):
        for request in self.client.lock, lambda name, **options: self.client.lock_all([name], **options):
            self.assertRaisesRegex(fencelock.InvalidArgument, "at least 1.*pass None", request, self.name, permits=0)
            with request(self.name, permits=None) as lock:
                self.assertEqual(lock.mode, "exclusive")
                members = lock.members
            self.client.lock_all(members).acquire().release()
        empty_pool = self.client.lock_all([fencelock.Member(self.name, permits=0)])
        self.assertRaisesRegex(fencelock.InvalidArgument, "at least 1", empty_pool.acquire)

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
            async with lock as mine:
                self.assertIsInstance(mine, fencelock.aio.Lock)
                self.assertEqual((theirs.slot, mine.slot), (0, 1))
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
                await request.acquire()
            finally:
                await request.release()

        request = self.aio.lock(self.name)
        lock = await request.acquire()
        with self.holds_nothing():
            await asyncio.create_task(rival())
        self.assertEqual(self.tokens(), [lock.token])

    async def test_a_task_that_a_block_started_can_release_it(self):
        async def work(hold=None):
            await asyncio.create_task((hold or fencelock.current_lock()).release())
            self.assertEqual(self.tokens(), [])

        @contextlib.asynccontextmanager
        async def wrapped():
            async with lock as hold:
                yield hold

        lock = self.aio.lock(self.name)
        await lock(work)()
        for manager in lock, wrapped():
            async with manager as hold:
                await work(hold)

    async def test_a_thread_that_a_block_started_can_release_it(self):
        lock = self.client.lock(self.name)
        async with lock as hold:
            await asyncio.to_thread(hold.release)
            self.assertEqual(self.tokens(), [])

    async def test_holds_from_a_pool_are_released_in_it(self):
        lock = self.client.lock(self.name, permits=8)
        holds = [await asyncio.to_thread(lock.acquire) for _ in range(8)]
        self.assertEqual([await asyncio.to_thread(getattr, hold, "slot") for hold in holds], list(range(8)))
        while holds:
            await asyncio.to_thread(holds.pop().release)
            self.assertEqual(self.tokens(), [hold.token for hold in holds])

    async def test_any_task_can_fence_with_a_lock(self):
        stranger = contextvars.copy_context()
        async with self.aio.lock(self.name) as lock:
            self.assertEqual(await stranger.run(asyncio.create_task, asyncio.to_thread(self.fence, lock)), "NO_KIT")

    async def test_only_one_task_works_under_a_lease_id(self):
        work = self.aio.locked(self.name, lease=600, lease_id=fencelock.new_lease_id(), wait=PATIENCE)(asyncio.sleep)
        results = await asyncio.gather(work(0.1, "done"), work(0, "done"), return_exceptions=True)
        self.assertEqual([type(result) for result in results], [str, fencelock.LockTimeout])
