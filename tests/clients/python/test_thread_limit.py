"""A process that cannot start another thread."""
from case import Case

LIMIT = """
import resource
def reach_limit():
    if os.geteuid() == 0:  # root ignores the limit
        os.setuid(65534)
    resource.setrlimit(resource.RLIMIT_NPROC, (1, 1))
"""


class ThreadLimit(Case):
    def test_each_loss_is_reported_and_its_listener_can_use_the_client(self):
        self.assertEqual(self.output("""
            lost, later = threading.Event(), threading.Semaphore(0)
            client.lock(name, on_lost=print).acquire().release()
            reach_limit()
            hold = client.lock(name, max_hold=1, on_lost=lambda _: (client.describe(name), lost.set())).acquire()
            other = client.lock(name + "/other", max_hold=1, on_lost=lambda _: later.release()).acquire()
            print(lost.wait(30) and later.acquire(timeout=30))
            """, first=LIMIT), "True")

    def test_a_loss_listener_that_could_never_run_is_refused(self):
        self.assertIn("cannot start a thread for the loss listener", self.output("""
            client.describe(name)
            reach_limit()
            try:
                client.lock(name, on_lost=print).acquire()
            except fencelock.Error as error:
                print(error)
            """, first=LIMIT))
