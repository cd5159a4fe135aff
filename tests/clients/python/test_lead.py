"""What only Python's lead() can meet: signal handlers, and the end of asyncio.run()."""
import asyncio

import fencelock.aio
from case import Case

SIGNALLED = """
import fencelock
observer = fencelock.Client(timeout=60)
is_held = lambda: bool(observer.describe(name).holders)
signal_caller = lambda: os.kill(os.getpid(), signal.SIGTERM)
def work(lock, stop):
    signal_caller(), stop.wait(), time.sleep(0.3)
    print("held at the end:", is_held())
"""


class Lead(Case):
    def test_a_signal_handler_that_closes_the_client_waits_for_the_work(self):
        self.assertEqual(self.output("""
            signal.signal(signal.SIGTERM, lambda *_: client.close())
            print(client.lead(name, work), is_held())
        """, first=SIGNALLED), "held at the end: True\nNone False")

    def test_an_error_of_a_signal_handler_is_raised_even_after_a_loss(self):
        self.assertEqual(self.output("""
            def lose(lock, stop):
                observer.force_release(name, lock.token, "a test"), stop.wait(), work(lock, stop)
            signal.signal(signal.SIGTERM, lambda *_: 1 / 0)
            try:
                client.lead(name, lose)
            except ZeroDivisionError:
                print("raised")
        """, first=SIGNALLED), "held at the end: False\nraised")

    def test_a_second_signal_ends_lead_but_leaves_the_lock_to_the_work(self):
        self.assertEqual(self.output("""
            may_end = threading.Event()
            def slow(lock, stop):
                work(lock, stop), signal_caller(), may_end.wait()
            signal.signal(signal.SIGTERM, lambda *_: sys.exit())
            try:
                client.lead(name, slow)
            except SystemExit:
                print(is_held())
            may_end.set()
            observer.lock(name, wait=60).acquire().release()
        """, first=SIGNALLED), "held at the end: True\nTrue")

    def test_the_warnings_name_another_leader_only_after_a_loss(self):
        first, later = self.output("""
            import logging.handlers, queue
            fencelock._lead._PATIENCE = fencelock._lead._REMINDER = 0
            logging.getLogger("fencelock").addHandler(logging.handlers.QueueHandler(records := queue.Queue()))
            def stubborn(lock, _stop):
                signal_caller()
                print(first := records.get(timeout=60).message)
                observer.force_release(name, lock.token, "a test")
                while (later := records.get(timeout=60).message) == first:
                    pass
                print(later)
            signal.signal(signal.SIGTERM, lambda *_: sys.exit())
            client.lead(name, stubborn)
        """, first=SIGNALLED).splitlines()
        self.assertEqual(first, f"the leader of {self.name} must stop, but its work still runs")
        self.assertIn(first + ". Its lock is lost, so another replica may be leading", later)

    def test_the_end_of_asyncio_run_does_not_cut_the_clean_up(self):
        client, seen = self.connect(fencelock.aio.Client), []

        async def work(lock):
            try:
                seen.append([lock.token])
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(0.1)
                seen.append(self.tokens())

        async def main():
            leader = asyncio.create_task(client.lead(self.name, work))
            while not (seen or leader.done()):
                await asyncio.sleep(0.01)

        asyncio.run(main())
        self.assertEqual((seen[1], self.tokens()), (seen[0], []))

    def test_a_cancellation_after_a_loss_ends_lead(self):
        client = self.connect(fencelock.aio.Client)

        async def main():
            async def work(_lock):
                self.node.lose(self.name)
                try:
                    await asyncio.Event().wait()
                finally:
                    leader.cancel()
                    await asyncio.sleep(0.1)
                    raise OSError("the clean-up has failed")

            leader = asyncio.create_task(client.lead(self.name, work))
            await asyncio.wait([leader])
            return leader.cancelled()

        with self.assertLogs("fencelock") as logs:
            self.assertTrue(asyncio.run(main()))
        self.assertIn("the clean-up has failed", str(logs.output))

    def test_the_cancellation_of_a_child_is_an_error_of_the_work(self):
        async def work(_lock):
            child = asyncio.create_task(asyncio.sleep(600))
            child.cancel()
            await child

        with self.assertRaisesRegex(RuntimeError, "was not told to stop"):
            asyncio.run(self.connect(fencelock.aio.Client).lead(self.name, work))
        self.assertEqual(self.tokens(), [])

    def test_annotations_are_not_evaluated(self):
        def work(lock: OnlyForTypeCheckers, _stop=None):  # noqa: F821
            raise KeyError

        self.assertRaises(KeyError, self.client.lead, self.name, work)
        self.assertRaises(KeyError, self.client.locked("{lock}")(work), self.name)
        self.assertRaises(KeyError, self.client.lock("{braces}")(work), self.name)

    def test_a_standby_refuses_work_that_could_never_run(self):
        async def coroutine(_lock, _stop):
            pass

        self.node.hold(self.name)
        for work in None, coroutine, lambda _lock: None, lambda _lock, _stop: (yield):
            self.assertRaisesRegex(fencelock.InvalidArgument, "^work ", self.client.lead, self.name, work)
        with self.assertRaisesRegex(fencelock.InvalidArgument, r"takes \(lock\)"):
            asyncio.run(self.connect(fencelock.aio.Client).lead(self.name, coroutine))
