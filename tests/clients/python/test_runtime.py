"""What must not depend on the release of Python: dropped blocks, the interpreter's exit, and other processes."""
import asyncio
import contextlib
import copy
import gc
import multiprocessing
import os
import pickle
import tempfile
from unittest import mock

import fencelock
from case import Case


class DroppedBlocks(Case):
    def assert_stays_held(self, enter):
        with self.assertWarnsRegex(ResourceWarning, "stays held"):
            enter(self.client.lock(self.name))
            gc.collect()
        self.assertRaises(fencelock.LockTimeout, self.connect().lock(self.name).acquire)

    def test_an_exit_stack_keeps_its_lock_after_pop_all(self):
        def enter(lock):
            with contextlib.ExitStack() as stack:
                stack.enter_context(lock)
                stack.pop_all()

        self.assert_stays_held(enter)

    def test_so_does_an_asynchronous_one(self):
        async def enter(lock):
            await contextlib.AsyncExitStack().enter_async_context(lock)

        self.assert_stays_held(lambda lock: asyncio.run(enter(lock)))

    def test_so_does_a_wrapper_that_loads_both_methods_as_with_does(self):
        self.assert_stays_held(lambda lock: (lock.__exit__, lock.__enter__()))

    def test_a_statement_of_an_unknown_interpreter_still_releases_its_lock(self):
        with mock.patch("fencelock._request._WITH_OPCODES", set()), self.client.lock(self.name) as hold:
            self.assertEqual(self.tokens(), [hold.token])
        self.assertEqual(self.tokens(), [])


# Errors go to the output, atexit keeps all that it gets, and the process outlives its interpreter.
SLOW_EXIT = """
import atexit, ctypes, os
os.dup2(1, 2)
def register(*arguments, register=atexit.register):
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(arguments))
    register(*arguments)
atexit.register = register
libc = ctypes.CDLL(None)
libc.__cxa_atexit(libc.usleep, 500_000, None)
"""
LAST_WORK = """
def last_work():
    import fencelock
    with fencelock.Client(timeout=60) as closed, closed.lock("closed"):
        print(len(closed.describe("closed").holders))
    kept = globals().get("client") or fencelock.Client(timeout=60)
    kept.election(f"deposed/{os.getpid()}", max_hold=0.1)
    kept.describe("closed")
atexit.register(last_work)
"""


class Exit(Case):
    def test_a_client_that_is_still_closing_crashes_nothing(self):
        self.assertEqual(self.output("""
            import asyncio
            async def main():
                async with fencelock.aio.Client(timeout=60).lock(name):
                    print("works")
            asyncio.run(main())
            """, SLOW_EXIT), "works")

    def test_the_last_exit_function_gets_answers_and_can_leave_events_behind(self):
        self.assertEqual(self.output("", SLOW_EXIT + LAST_WORK), "1")

    def test_an_exit_function_can_be_the_first_to_import_the_package(self):
        self.assertEqual(self.python("-c", "import asyncio" + SLOW_EXIT + LAST_WORK), "1")


class OtherProcesses(Case):
    def test_passing_a_client_says_what_to_do_instead(self):
        with fencelock.Client(self.node.endpoints, credential="top-secret") as client:
            process = multiprocessing.get_context("spawn").Process(target=print, args=[client])
            self.assertRaisesRegex(TypeError, "create a Client in that process", process.start)
            self.assertNotIn("top-secret", repr([client, vars(client), vars(client.lock("a"))]))

    def test_nothing_that_has_a_session_is_pickled(self):
        with self.client.lock("l") as hold, self.client.election("e") as election, self.client.watch("w") as watch:
            for value in self.connect(fencelock.aio.Client), self.client.lock("r"), hold, election, watch:
                for protocol in 0, pickle.HIGHEST_PROTOCOL:
                    self.assertRaisesRegex(ValueError, "in that process", pickle.dumps, value, protocol)
            self.assertEqual(copy.copy(hold).token, hold.token)
            self.assertEqual(copy.copy(self.client).state, "connected")

    def test_the_package_runs_nothing_from_the_temporary_directory(self):
        with tempfile.TemporaryDirectory() as directory:
            mapped = self.output("with client.lock(name): print(open('/proc/self/maps').read())",
                                 first=f"import os; os.environ['TMPDIR'] = {directory!r}")
            self.assertIn(os.path.realpath(fencelock.__path__[0]) + "/libfencelock.so", mapped)
            self.assertNotIn(directory, mapped)
            self.assertEqual(os.listdir(directory), [])


class Results(Case):
    def test_a_release_without_await_warns_and_keeps_the_lock(self):
        async def main():
            async with self.connect(fencelock.aio.Client).lock(self.name) as hold:
                with self.assertWarnsRegex(RuntimeWarning, "release' was never awaited"):
                    hold.release()
                self.assertEqual(self.tokens(), [hold.token])

        asyncio.run(main())

    def test_a_task_that_lost_its_lock_does_not_count_as_cancelled(self):
        @self.client.locked(self.name)
        async def work():
            self.node.lose(self.name)
            await asyncio.Event().wait()

        async def main():
            (task,), _ = await asyncio.wait([asyncio.create_task(work())])
            self.assertFalse(task.cancelled())
            self.assertIsInstance(task.exception(), fencelock.LockLost)

        asyncio.run(main())
