"""How answers reach their callers: through the pipe of an event loop, or through the callback thread."""
import asyncio
import contextlib
import contextvars
import gc
import itertools
import os
import sys
import threading
import weakref
from unittest import mock

import fencelock
from case import Case
from fencelock import _call, _offers
from rig import PATIENCE
from test_tasks import until


def are_freed(*references):
    gc.collect()
    return all(reference() is None for reference in references)


def run(coroutine):
    return asyncio.run(asyncio.wait_for(coroutine, PATIENCE))


@contextlib.contextmanager
def at_each_callback(note):
    """Collects what `note` returns on the callback thread."""
    def on_done(*arguments, original=_call.Call.on_done):
        notes.append(note())
        original(*arguments)

    notes = []
    with mock.patch.object(_call.Call, "on_done", on_done):
        yield notes


class Answers(Case):
    def setUp(self):
        super().setUp()
        self.aio = self.connect(fencelock.aio.Client)

    async def take_turn(self):
        async with self.aio.lock(self.name, wait=PATIENCE) as hold:
            return hold.token

    def stopped_loop_with_a_grant(self):
        loop = asyncio.new_event_loop()
        self.addCleanup(loop.close)
        with self.client.lock(self.name):
            task = loop.create_task(self.take_turn())
            loop.run_until_complete(until(self.waiters))
        return loop, task

    def test_a_loop_takes_grants_refusals_and_releases_itself(self):
        async def main(client):
            for number in range(20):
                async with client.lock(f"{self.name}/{number}", value="mine") as hold:
                    with self.assertRaises(fencelock.LockTimeout) as refusal:
                        await rival.lock(hold.name).acquire()
                    self.assertEqual(refusal.exception.holder.value, "mine")

        rival = self.connect(fencelock.aio.Client)
        with at_each_callback(object) as callbacks:
            run(main(self.aio))
        self.assertLess(len(callbacks), 20)  # on a busy machine, a loop can miss some offers

    def test_loops_on_several_threads_share_a_client(self):
        async def main():
            return await asyncio.gather(*(self.take_turn() for _ in range(10)))

        results = [self.thread()(run, main()) for _ in range(3)]
        self.assertEqual(len({token for result in results for token in result.result()}), 30)

    def test_a_stopped_loop_delays_no_other_and_gets_its_answer_later(self):
        loop, task = self.stopped_loop_with_a_grant()
        run(self.aio.lock("other", wait=PATIENCE)(asyncio.sleep)(0))
        self.assertEqual(self.tokens(), [loop.run_until_complete(asyncio.wait_for(task, PATIENCE))])

    def test_a_grant_for_a_cancelled_task_of_a_closed_loop_is_released(self):
        with mock.patch.object(_call.Call, "take_answer"):
            loop, task = self.stopped_loop_with_a_grant()
            task.cancel()
            self.assertRaises(asyncio.CancelledError, loop.run_until_complete, task)
            loop.close()
        self.assertGreater(run(self.take_turn()), 0)

    def test_a_grant_for_a_task_that_still_waited_when_its_loop_closed_is_released(self):
        loop = asyncio.new_event_loop()
        loop.set_exception_handler(lambda *_: None)  # asyncio reports the pending task
        with self.client.lock(self.name):
            task = loop.create_task(self.take_turn())
            loop.run_until_complete(until(self.waiters))
            loop.close()
        self.assertGreater(run(self.take_turn()), 0)
        task.get_coro().close()

    def test_a_loop_without_a_pipe_gets_its_answers(self):
        with mock.patch("posix.pipe", side_effect=OSError) as pipe:
            self.assertGreater(run(self.take_turn()), 0)
        pipe.assert_called()

    def test_a_signal_handler_that_raises_while_the_loop_takes_an_answer_loses_none(self):
        def trace(frame, *_):
            """asyncio itself loses the wake-up of a task if its own code is interrupted."""
            if frame.f_globals.get("__package__") == "fencelock" and next(calls) == moment:
                raise TimeoutError

        def interrupted(call, original=_call.Call.take_answer):
            with contextlib.suppress(TimeoutError):
                sys.settrace(trace)
                original(call)
            sys.settrace(None)

        with mock.patch.object(_call.Call, "take_answer", interrupted):
            for moment in range(8):
                calls = itertools.count()
                run(self.take_turn())
                self.assertEqual(self.tokens(), [], moment)

    def test_a_closed_loop_leaves_no_pipe_even_if_its_lock_is_held(self):
        async def main():
            return await self.aio.lock(self.name).acquire(), os.dup(_offers.pipe_of_running_loop().writable)

        hold, writable = run(main())
        self.addCleanup(os.close, writable)
        gc.collect()
        self.assertRaises(BrokenPipeError, os.write, writable, b"\0")
        run(hold.release())

    def test_a_pipe_keeps_no_context_variable_alive(self):
        async def request():
            contextvars.ContextVar("request").set(value := threading.Event())
            await self.take_turn()
            return weakref.ref(value)

        async def main():
            value = await asyncio.create_task(request())
            await until(lambda: are_freed(value))

        run(main())

    def test_the_callback_thread_keeps_one_state_until_its_client_closes(self):
        local = threading.local()
        election = self.client.election(self.name)
        with at_each_callback(lambda: weakref.ref(vars(local).setdefault("mark", threading.Event()))) as marks:
            self.tokens()
            self.tokens()
            self.assertIsNotNone(marks[0]())
            self.client.close()
            election.close()
        run(until(lambda: are_freed(*marks)))
