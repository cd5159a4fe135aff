"""What only Python has, with threads: shared requests, the decorator, arguments and errors."""
import contextlib
import dataclasses
import copy
import gc
import math
import pickle
import queue
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import timedelta
from types import SimpleNamespace

from case import Case
from rig import PATIENCE, wait_for

import fencelock
from fencelock._values import lost_cause


class SharedRequest(Case):
    def test_a_second_thread_waits_and_gets_its_own_token(self):
        lock, other = self.client.lock(self.name, wait=math.inf), self.thread()
        with lock as entered:
            first, second = entered.token, other(lock(lambda: fencelock.current_lock().token))
            wait_for(self.waiters, "the second thread")
            self.assertFalse(second.done())
        self.assertGreater(second.result(PATIENCE), first)

    def test_a_refused_thread_neither_enters_nor_releases(self):
        request, other = self.client.lock(self.name), self.thread()
        lock = request.acquire()
        self.assertIsInstance(other(request(self.fail)).exception(), fencelock.LockTimeout)
        self.assertIsInstance(other(lambda: request.release()).exception(), TypeError)
        self.assertEqual(self.tokens(), [lock.token])
        lock.release()

    def test_a_hold_still_excludes_after_its_thread_has_ended(self):
        request = self.client.lock(self.name)
        with ThreadPoolExecutor(1) as pool:
            lock = pool.submit(request.acquire).result()
        self.assertIsInstance(self.thread()(request(self.fail)).exception(), fencelock.LockTimeout)
        lock.release()

    def test_a_loser_never_sees_the_token_of_its_successor(self):
        request = self.client.lock(self.name)
        with self.assertRaises(fencelock.LockLost), request as lock:
            first = lock.token
            self.node.lose(self.name)
            second = self.thread()(request.acquire).result()
            wait_for(lambda: lock.lost_cause, "the loss")
            self.assertEqual((lock.token, self.thread()(lambda: lock.token).result()), (first, first))
        self.assertEqual(self.tokens(), [second.token])
        second.release()

    def test_a_helper_that_outlives_a_lost_hold_fails(self):
        request, helper = self.client.lock(self.name), self.thread()
        with self.assertRaises(fencelock.LockLost), request as lock:
            helper(lock.check).result()
            self.node.lose(self.name)
        with request:
            self.assertRaises(fencelock.LockLost, helper(lock.check).result)

    def test_each_acquire_takes_one_permit(self):
        request = self.client.lock(self.name, permits=2)
        kept = request.acquire()
        with request:
            self.assertIsInstance(self.thread()(request.acquire).exception(), fencelock.LockTimeout)
        self.assertEqual(self.tokens(), [kept.token])
        kept.release()

    def test_entering_again_is_an_error_and_keeps_the_lock(self):
        request = self.client.lock(self.name, wait=None)
        with request as lock:
            for again in request(self.fail), request.acquire:
                self.assertRaisesRegex(fencelock.LockTimeout, "not reentrant", again)
            self.assertEqual(self.tokens(), [lock.token])
        self.assertEqual(self.tokens(), [])

    def test_a_function_under_acquire_cannot_enter(self):
        lock = self.client.lock(self.name).acquire()

        def helper():
            with lock:
                pass

        for again in helper, lambda: lock.acquire(), lambda: contextlib.ExitStack().enter_context(lock):
            self.assertRaisesRegex(TypeError, "cannot be entered", again)
        self.assertEqual(self.tokens(), [lock.token])

    def test_another_thread_can_finish_the_work(self):
        lock, other = self.client.lock(self.name), self.thread()
        for _ in range(2):
            other(lock.acquire().release).result()
            other(lock.acquire).result().release()
            with contextlib.ExitStack() as stack:
                other(stack.enter_context, lock).result()
        self.assertEqual(self.tokens(), [])

    def test_an_early_release_hides_no_error_and_ends_no_other_hold(self):
        request = self.client.lock(self.name)
        with self.assertRaises(KeyError), request as lock:
            lock.release()
            other = self.thread()(request.acquire).result()
            raise KeyError
        self.assertEqual(self.tokens(), [other.token])
        other.release()

    def test_a_pause_inside_with(self):
        request = self.client.lock(self.name)
        with request as lock:
            lock.release()
            with request as again:
                self.assertEqual([again.token], self.tokens())
        self.assertEqual(self.tokens(), [])


class Lifetime(Case):
    def test_a_dropped_lock_of_a_dropped_client_is_kept_and_its_loss_logged(self):
        for take in fencelock.LockRequest.acquire, lambda lock: contextlib.ExitStack().enter_context(lock):
            with self.assertWarnsRegex(ResourceWarning, "stays held"):
                take(fencelock.Client(self.node.endpoints, ttl=600, timeout=PATIENCE).lock(self.name))
                gc.collect()
            self.assertRaises(fencelock.LockTimeout, self.client.lock(self.name, wait=0.1).acquire)
            with self.assertLogs("fencelock") as logs:
                self.node.lose(self.name)
                wait_for(lambda: logs.output, "the warning")

    def test_a_dropped_client_closes(self):
        states = []
        with fencelock.Client(self.node.endpoints, timeout=PATIENCE, on_state=states.append).lock(self.name):
            pass
        wait_for(lambda: "closed" in states, "the end of the session")

    def test_a_holder_can_release_after_its_own_close(self):
        lock = self.client.lock(self.name).acquire()
        with self.assertRaises(fencelock.LockLost) as caught, self.client.lock("work"):
            self.client.close()
        self.assertEqual(caught.exception.cause.name, "client_closed")
        lock.release()
        self.assertRaisesRegex(ValueError, "closed", self.client.lock(self.name).acquire)

    def test_closing_waits_for_the_block_of_another_thread(self):
        rival = self.connect().lock(self.name, wait=0.3)
        with ThreadPoolExecutor(1) as pool, self.assertRaises(fencelock.LockLost), self.client.lock(self.name) as lock:
            pool.submit(self.client.close)
            wait_for(lambda: lock.lost_cause, "the loss")
            self.assertRaises(fencelock.LockTimeout, rival.acquire)
        rival.acquire().release()

    def test_a_listener_of_a_closing_client_can_close_it_too(self):
        client, events = fencelock.Client(self.node.endpoints, ttl=3600, timeout=3600), queue.Queue()

        def close(cause):
            client.close()
            events.put(cause.name)

        lock = client.lock(self.name + "/lock", on_lost=close).acquire()
        second = client.lock(self.name, on_lost=close).acquire()
        threading.Thread(target=client.close, daemon=True).start()
        self.assertEqual([events.get(timeout=PATIENCE) for _ in range(2)], ["client_closed"] * 2)
        for each in lock, second:
            self.assertRaises(fencelock.LockLost, each.release)

    def test_a_running_listener_learns_of_a_loss_and_closes_the_client(self):
        causes, has_ended = queue.Queue(), threading.Event()

        def on_lost(_):
            with contextlib.suppress(fencelock.LockLost), self.client.lock(self.name, on_lost=causes.put):
                self.node.lose(self.name)
                causes.get(timeout=PATIENCE)
            self.client.close()
            has_ended.set()

        outer = self.client.lock("outer", on_lost=on_lost).acquire()
        self.node.lose(outer.name)
        self.assertTrue(has_ended.wait(PATIENCE))

    def test_a_slow_reader_of_a_watch_gets_every_event(self):
        with self.client.watch("slow/", prefix=True) as watch:
            self.assertEqual(next(watch).kind, "caught_up")
            locks = [self.client.lock(f"slow/{i:04}").acquire() for i in range(1100)]
            names = [lock.name for lock in locks]
            self.assertEqual([next(watch).name for _ in locks], names)
        self.assertEqual([found.name for found in self.client.names("slow/")], names)
        self.client.close()


class Cost(Case):
    def test_a_plain_with_makes_few_python_calls(self):
        """Release 0.2.0 made 114. The wait for a slow answer does not count."""
        calls = self.output("""
            import traceback
            def note(frame, event, _):
                if event == "call" and all(outer.f_code.co_name != "wait" for outer, _ in traceback.walk_stack(frame)):
                    frames.add(frame)
            frames = set()
            client.lock(name).acquire().release()
            sys.setprofile(note)
            with client.lock(name):
                pass
            sys.setprofile(None)
            print(*(frame.f_code.co_name for frame in frames))
            """).split()
        self.assertIn("__exit__", calls)
        self.assertLessEqual(len(calls), 74, sorted(calls))

    def test_fenced_transactions_share_one_timer(self):
        self.assertEqual(self.output("""
            import sqlite3, unittest.mock
            database = sqlite3.connect(":memory:")
            database.executescript(fencelock.kit("sqlite"))
            with unittest.mock.patch("threading.Timer") as timer, client.lock(name) as lock:
                for _ in range(3):
                    with fencelock.fenced(database, lock):
                        pass
            print(timer.call_count)
            """), "1")


class Decorator(Case):
    def test_the_name_comes_from_the_arguments(self):
        @self.client.locked("{kind}/{number.real}")
        def pay(number, kind="invoice", then=None):
            return [found.name for found in self.client.names(kind)], then and pay(then), fencelock.current_lock().name

        self.assertEqual(pay(1, then=2), (["invoice/1"], (["invoice/1", "invoice/2"], None, "invoice/2"), "invoice/1"))
        self.assertRaisesRegex(fencelock.LockTimeout, "not reentrant", pay, 1, then=1)
        self.assertRaises(RuntimeError, fencelock.current_lock)
        self.assertEqual((pay.__name__, list(self.client.names("invoice"))), ("pay", []))
        self.assertRaisesRegex(fencelock.InvalidArgument, "{nubmer}", self.client.locked("{nubmer}"), pay)

    def test_a_name_that_other_clients_would_not_use_is_refused(self):
        def pay(invoice):
            return fencelock.current_lock().name

        self.assertRaisesRegex(fencelock.InvalidArgument, "use locked", self.client.lock("a/{invoice}"), pay)
        as_on_windows = type("Invoice", (), {"__repr__": lambda _: "<Invoice object at 0x000001C719CF4BD0>"})
        for template in "a/{invoice}", "a/{invoice!r}":
            for value in object(), [object()], as_on_windows():
                self.assertRaisesRegex(fencelock.InvalidArgument, "address", self.client.locked(template)(pay), value)
        self.assertEqual(self.client.locked("{invoice}")(pay)("<a at 0x1>"), "<a at 0x1>")

    def test_a_set_in_a_name_is_refused(self):
        name_for = self.client.locked("a/{ids}")(lambda ids: fencelock.current_lock().name)
        batch, ids = dataclasses.make_dataclass("Batch", ["ids"]), {"x", "y"}
        for value in ids, frozenset(ids), [(1, ids)], {"k": ids}, {frozenset(ids): 1}, batch(ids):
            self.assertRaisesRegex(fencelock.InvalidArgument, "contain a set", name_for, value)
        batch.__str__ = lambda self: "+".join(sorted(self.ids))
        self.assertEqual([name_for(batch(ids)), name_for((1,)), name_for("{1}")], ["a/x+y", "a/(1,)", "a/{1}"])

    def test_work_that_would_run_after_the_release_is_refused(self):
        def rows():
            yield

        async def later():
            pass

        locked = self.client.locked(self.name)
        for attempt in (lambda: locked(rows), locked(lambda: rows()), locked(lambda: later()),
                        locked(contextlib.contextmanager(rows))):
            self.assertRaisesRegex(TypeError, "after the release", attempt)

    def test_a_response_that_streams_from_a_generator_is_refused(self):
        async def iterate_in_threadpool(iterator):  # as in Starlette
            yield next(iterator)

        view = self.client.locked(self.name)(lambda response: response)
        for respond in (lambda body: (body, 200), lambda body: SimpleNamespace(response=body),
                        lambda body: SimpleNamespace(body_iterator=iterate_in_threadpool(body))):
            self.assertRaisesRegex(TypeError, "after the release.*`with client.lock", view, respond(c for c in "ab"))
            self.assertIs(view(finished := respond(["a", "b"])), finished)

    def test_a_future_of_a_pool_is_refused_unless_it_is_done_and_never_cancelled(self):
        pending, done, view = Future(), Future(), self.client.locked(self.name)(lambda future: future)
        self.assertRaisesRegex(TypeError, "after the release", view, pending)
        self.assertFalse(pending.cancelled())
        done.set_result(None)
        self.assertIs(view(done), done)


class Values(Case):
    def test_usual_forms(self):
        minute = timedelta(minutes=1)
        with fencelock.Client([self.node.endpoints] * 2, ttl=10 * minute, timeout="60") as client:
            with client.lock(self.name, wait=minute, max_hold=minute) as lock:
                lock.check(minute)
                self.assertRaises(fencelock.LockLost, lock.check, 10 * minute)

    def test_wrong_arguments_are_named(self):
        def acquire(name="a", **options):
            self.client.lock(name, **options).acquire()

        client, names = self.client, [None, 1, b"a", "a\0b", "\ud800"]
        cases = [(call, "name", names)
                 for call in (acquire, client.election, client.describe, client.history, client.watch, client.observe)]
        cases += [(acquire, "wait", [-1, math.nan, "soon", 2 ** 32, 10 ** 400]), (acquire, "shared", ["false"]),
                  (acquire, "permits", ["4", 1.5, 0, -1, 2 ** 32 + 1]), (acquire, "on_lost", [1]),
                  (fencelock.Client, "endpoints", [3362, [], [None]]), (fencelock.Client, "ttl", [None, math.inf]),
                  (acquire, "fast", ["false"]), (acquire, "max_hold", [None, -1]), (acquire, "newest_only", ["false"])]
        for call, field, values in cases:
            for value in values:
                with self.subTest(call=call, value=value):
                    with self.assertRaisesRegex(fencelock.InvalidArgument, field) as caught:
                        call(**{field: value})
                    self.assertEqual(caught.exception.field, field)
        self.assertRaisesRegex(TypeError, "wiat", acquire, wiat=1)

    def test_errors_can_be_made_copied_and_pickled(self):
        with self.assertRaises(fencelock.LockLost) as lost, self.client.lock(self.name) as lock:
            with self.assertRaises(fencelock.LockTimeout) as busy:
                self.client.lock(self.name).acquire()
            self.node.lose(self.name)
            wait_for(lambda: lock.lost_cause, "the loss")
        made = [kind("text") for kind in fencelock.Error.__subclasses__()]
        for clone in copy.copy, copy.deepcopy, lambda error: pickle.loads(pickle.dumps(error)):
            for error in [lost.exception, busy.exception, *made]:
                self.assertEqual((repr(clone(error)), vars(clone(error))), (repr(error), vars(error)))
            self.assertEqual(clone(lost.exception).cause.name, "force_release")

    def test_a_loss_tells_its_reason_without_an_operator(self):
        expired = 2
        self.assertEqual(lost_cause(expired, reason="why"), "the session expired (why)")
        self.assertEqual(lost_cause(expired, "ops", "why"), "the session expired (ops: why)")
        self.assertEqual(lost_cause(expired), "the session expired")
