"""Programs that Nuitka or Cython has compiled are as safe as interpreted ones.

    compiled.py nuitka|cython    compiles compiled_program.py, and runs the tests
"""
import _thread
import asyncio
import importlib
import os
import queue
import shutil
import sys
import tempfile

import fencelock
from case import HERE, Case
from frameworks.installing import INSTALL_SECONDS, installed
from rig import PATIENCE, run

COMPILERS = {"nuitka": ("nuitka==4.5.3", ["-m", "nuitka", "--module", "--lto=no", "--no-pyi-file"]),
             "cython": ("cython==3.3.2", ["-m", "Cython.Build.Cythonize", "--inplace"])}


async def interpreted_rows(lock, lose):
    async with lock:
        yield 1
        lose()
        await asyncio.Event().wait()


class Compiled(Case):
    def setUp(self):
        super().setUp()
        self.program, self.lock = importlib.import_module("program"), self.client.lock(self.name)

    def lose(self):
        self.node.lose(self.name)

    def assert_stopped_by_its_loss(self, work):
        async def main():
            task = asyncio.ensure_future(work)
            await asyncio.wait([task], timeout=PATIENCE / 4)
            self.assertTrue(task.done(), "the work continues without its lock")
            self.assertIsInstance(task.exception(), fencelock.LockLost)

        asyncio.run(main())

    def test_a_block_takes_and_releases_its_lock(self):
        self.assertGreater(self.program.token_in_block(self.lock), 0)
        self.assertEqual(self.tokens(), [])

    def test_a_block_needs_no_interpreted_caller(self):
        results = queue.Queue()
        _thread.start_new_thread(self.program.on_bare_thread, (self.lock, results))
        self.assertIsInstance(results.get(timeout=PATIENCE), int)

    def test_release_ends_the_hold_of_acquire(self):
        self.assertGreater(self.program.token_of_acquire(self.lock), 0)
        self.assertEqual(self.tokens(), [])

    def test_an_inner_block_does_not_silently_release_the_hold_of_its_caller(self):
        self.assertRaisesRegex(TypeError, "cannot be entered", self.program.enter_below_acquire, self.lock)
        self.assertEqual(len(self.tokens()), 1)

    def test_a_loss_stops_a_coroutine(self):
        self.assert_stopped_by_its_loss(self.program.work_until_stopped(self.lock, self.lose))

    def test_a_loss_stops_a_generator(self):
        self.assert_stopped_by_its_loss(self.program.read_all(self.program.rows_until_stopped(self.lock, self.lose)))

    def test_a_loss_stops_an_interpreted_generator_that_compiled_code_reads(self):
        rows = self.program.pass_on(interpreted_rows(self.lock, self.lose))
        self.assert_stopped_by_its_loss(self.program.read_all(rows))

    def test_a_decorator_refuses_work_that_would_run_after_the_release(self):
        for later in self.program.rows(), self.program.pass_on(None), self.program.read_all(None):
            with self.subTest(later), self.assertRaisesRegex(TypeError, "after the release"):
                self.lock(lambda: later)()

    def test_a_coroutine_is_told_of_a_loss(self):
        causes = queue.Queue()
        hold = self.client.lock(self.name, on_lost=lambda cause: self.program.put_later(causes, cause)).acquire()
        self.lose()
        self.assertEqual(causes.get(timeout=PATIENCE / 4).name, hold.lost_cause.name)


def main(compiler):
    pin, arguments = COMPILERS[compiler]

    def install(directory):
        python = directory / "bin/python"
        run(sys.executable, "-m", "venv", directory, timeout=INSTALL_SECONDS)
        run(python, "-Im", "pip", "install", "--no-compile", pin, "setuptools==84.2.1", timeout=INSTALL_SECONDS)

    python = installed(f"{pin.replace('==', '-')}-{sys.implementation.cache_tag}", [], install) / "bin/python"
    with tempfile.TemporaryDirectory() as directory:
        source = shutil.copy(f"{HERE}/compiled_program.py", f"{directory}/program.py")
        run(python, *arguments, source, cwd=directory, env=os.environ | {"CC": "gcc", "CFLAGS": "-O0"},
            timeout=INSTALL_SECONDS)
        os.remove(source)
        print(run(python, "-m", "unittest", "compiled", cwd=directory, timeout=INSTALL_SECONDS).stderr)


if __name__ == "__main__":
    main(*sys.argv[1:])
