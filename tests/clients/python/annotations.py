"""What mypy says about a program that uses the installed package."""
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

PROGRAM = """
import contextlib, fencelock

async def use(client: fencelock.Client, aio: fencelock.aio.Client) -> None:
    with client.lock_all(names=["a", fencelock.Member("b")], wait=5) as hold:
        token: int = hold.token
    contextlib.ExitStack().enter_context(client.lock("a")).release()
    async with aio.lock(name="a", permits=2) as task_hold:
        await task_hold.release()
    await (await aio.lock_all(["a"], lease=60).acquire()).extend(120)
    await aio.describe("a", waiters=1), await aio.names(fast=True), await aio.history("a", limit=1)
    await aio.release_lease("a", "b")
    released: bool = client.force_release("a", 1, "b") and await aio.force_release("a", 1, "b")
    client.lead("a", lambda lock, stop: stop.wait(lock.remaining), value="b")
    await aio.lead("a", lambda lock: lock.release(), max_hold=60)
    await aio.election("a").aclose()

    @client.locked("{number}", max_hold=60)
    def pay(number: str) -> int:
        return token

    client.lock("a").release()  # attr-defined
    hold.acquire()  # attr-defined
    client.election("a", on_elected=print)  # arg-type
    pay(7)  # arg-type
    client.lock_all(["a"], wiat=5)  # call-arg
    client.lock_all(["a"], wait="5")  # arg-type
    client.locked("a", wiat=5)  # call-arg
    client.locked("a", shared="no")  # arg-type
    aio.lock("a", wiat=5)  # call-arg
    aio.lock("a", permits=1.5)  # arg-type
    aio.lock_all(["a"], wiat=5)  # call-arg
    aio.locked("a", wiat=5)  # call-arg
    await aio.describe("a", waiter=1)  # call-arg
    await aio.names(fats=True)  # call-arg
    await aio.history("a", max=1)  # call-arg
    task_hold.release()  # unused-coroutine
    task_hold.extend(5)  # unused-coroutine
    aio.lock("a").acquire()  # unused-coroutine
    aio.release_lease("a", "b")  # unused-coroutine
    aio.aclose()  # unused-coroutine
    aio.election("a").aresign()  # unused-coroutine
"""


class Types(unittest.TestCase):
    def test_mypy_finds_each_wrong_option_and_no_other(self):
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, "program.py").write_text(PROGRAM)
            said = subprocess.run([sys.executable, "-m", "mypy", "--strict", "program.py"],
                                  cwd=directory, capture_output=True, text=True)
        expected = [(str(number), line.partition("  # ")[2])
                    for number, line in enumerate(PROGRAM.splitlines(), 1) if "  # " in line]
        self.assertEqual(re.findall(r":(\d+): error: .*\[(.*)\]", said.stdout), expected, said.stdout + said.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
