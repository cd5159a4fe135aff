"""Leases and sets, where Python has its own ways: exit, garbage collection, `with`, arguments."""
import gc
import pickle
import threading

import fencelock
from case import Case
from rig import PATIENCE
from rig.proxy import Proxy


class Leases(Case):
    def test_a_printed_lease_has_its_name_and_token_but_not_its_id(self):
        lock = self.client.lock("printed", lease=600)
        with lock as hold:
            self.assertEqual(repr(lock), "<LockRequest 'printed'>")
            self.assertEqual(str(hold), f"<Lock 'printed', token {hold.token}>")
        self.assertEqual(repr(hold), "<Lock 'printed'>")

    def test_a_fake_without_our_constructor_can_be_printed(self):
        class Fake(fencelock.Lock):
            def __init__(self):
                self.name = "fake"

        self.assertIn("Fake object", repr(Fake()))

    def test_a_lease_outlasts_its_process_and_ends_with_a_block(self):
        lease_id = self.output("""
            import warnings
            warnings.simplefilter("always")
            sys.stderr = sys.stdout
            client.lock(name + "/dropped", lease=3600).acquire()
            kept = client.lock(name, lease=3600).acquire()
            print(kept.lease_id)""")
        self.assertEqual([found.kind for found in self.client.names(self.name)], ["lease", "lease"])
        with self.client.lock(self.name, lease_id=lease_id) as lock:
            self.assertEqual(self.tokens(), [lock.token])
        self.assertEqual(self.tokens(), [])

    def test_a_failed_release_can_be_repeated_and_hides_no_error(self):
        lock = self.client.lock(self.name, lease=3600).acquire()
        with self.assertLogs("fencelock"), self.assertRaises(KeyError), self.client.lock(self.name + "/b", lease=3600):
            self.client.close()
            raise KeyError
        for _ in range(2):
            self.assertRaises(fencelock.ClientClosed, lock.release)

    def test_a_release_that_failed_at_the_end_of_a_block_can_be_repeated(self):
        with Proxy(self.node.endpoints) as proxy, fencelock.Client(proxy.endpoint, timeout=6) as client:
            lock = client.lock(self.name, lease=3600)
            with self.assertRaises(fencelock.Unavailable), lock as hold:
                proxy.is_closed = True
                proxy.disconnect()
            proxy.is_closed = False
            self.assertRaises(fencelock.LockTimeout, lock.acquire)
            hold.release()
            self.assertEqual(self.tokens(), [])
            self.assertRaisesRegex(RuntimeError, "not acquired", hold.release)

    def test_a_set_takes_any_collection_and_its_mode_from_the_options(self):
        names = [self.name + "/b", fencelock.Member(self.name)]
        with self.client.lock_all(iter(names), shared=True, value="moving") as lock:
            self.assertEqual(lock.members, (names[1], fencelock.Member(names[0], shared=True)))
            with self.assertRaises(fencelock.LockTimeout) as refusal:
                self.client.lock(self.name).acquire()
        self.assertEqual(pickle.loads(pickle.dumps(refusal.exception)).holder.value, "moving")

    def test_garbage_collection_does_not_release_the_rest_of_a_lost_set(self):
        lost = threading.Event()
        lock = self.client.lock_all([self.name, self.name + "/b"], on_lost=lambda _: lost.set()).acquire()
        self.node.lose(self.name + "/b")
        self.assertTrue(lost.wait(PATIENCE))
        del lock
        gc.collect()
        self.assertRaises(fencelock.LockTimeout, self.client.lock(self.name, wait=0.2).acquire)

    def test_a_lease_is_not_a_flag(self):
        self.assertRaisesRegex(TypeError, "lease must be a number", self.client.lock, self.name, lease=True)

    def test_mistakes_are_named(self):
        for field, names, options in [("names", "ab", {}), ("names", {"a": "shared"}, {}), ("names", None, {}),
                                      ("name", ["a", 7], {}), ("name", ["a", ""], {}), ("value", ["a"], {"value": 7}),
                                      ("lease_ms", ["a"], {"lease": 0}), ("newest_only", ["a"], {"newest_only": "no"})]:
            with self.assertRaises(fencelock.InvalidArgument) as refusal:
                self.client.lock_all(names, **options).acquire()
            self.assertEqual(refusal.exception.field, field)
