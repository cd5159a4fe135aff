"""Code that is right with redis-py or threading.Lock, and means something else here."""
import asyncio
import contextlib
import threading
import warnings

import fencelock
from case import Case
from rig import PATIENCE


class Habits(Case):
    @contextlib.contextmanager
    def warning(self, pattern):
        with self.assertWarnsRegex(RuntimeWarning, pattern) as caught:
            yield
        self.assertEqual(caught.filename, __file__)

    def test_locked_is_no_question(self):
        for client in self.client, self.connect(fencelock.aio.Client):
            self.assertRaisesRegex(TypeError, r"describe\(name\).holders", bool, client.locked(self.name))

    def test_true_is_no_endless_wait(self):
        async def acquire():
            await self.connect(fencelock.aio.Client).lock(self.name + "/aio", lease=60).acquire(True)

        for attempt in (self.client.lock(self.name, wait=True)(self.fail), lambda: asyncio.run(acquire()),
                        lambda: self.client.lock(self.name).acquire(True)):
            self.assertRaisesRegex(TypeError, "wait must be a number of seconds, or math.inf", attempt)
        self.assertEqual(self.tokens(), [])

    def test_true_is_no_other_time(self):
        for option in "min_hold", "max_hold":
            with self.assertRaisesRegex(TypeError, f"{option} must be a number of seconds"):
                self.client.lock(self.name, **{option: True})

    def test_progress_extends_no_lease(self):
        lease = self.client.lock(self.name, lease=3600).acquire()
        for hold in lease, self.client.lock(self.name, lease_id=lease.lease_id).acquire():
            self.assertRaisesRegex(fencelock.InvalidArgument, r"call extend\(\)", hold.progress)

    def test_an_extension_adds_no_time(self):
        with self.client.lock(self.name, lease=3600) as lease, self.warning("counts from now"):
            lease.extend(600)

    def test_the_right_uses_cause_no_warning(self):
        with warnings.catch_warnings():
            warnings.simplefilter("error", RuntimeWarning)
            self.assertEqual(len(self.client.locked(self.name)(self.tokens)()), 1)
            for wait in 1, False:
                hold = self.client.lock(self.name, max_hold=600).acquire(wait)
                hold.progress()
                hold.release()
            with self.client.lock(self.name, lease=3600) as lease:
                for seconds in 0, 3600, 7200:
                    lease.extend(seconds)

    def test_a_lost_lock_says_so_and_its_request_can_be_used_again(self):
        for lease in None, 3:
            lost = threading.Event()
            request = self.client.lock(self.name, wait=PATIENCE, lease=lease, on_lost=lambda _: lost.set())
            hold = request.acquire()
            if not lease:
                self.node.lose(self.name)
            self.assertTrue(lost.wait(PATIENCE))
            with request as successor:
                self.assertRaises(fencelock.LockLost, hold.release)
                self.assertEqual(self.tokens(), [successor.token])
