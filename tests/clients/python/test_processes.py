"""The package in programs that fork, get signals and exit."""
import json

import fencelock
from case import Case

from rig import tool


class Processes(Case):
    def test_pools_lock_and_return_errors(self):
        self.assertEqual(self.output("""
            import concurrent.futures, multiprocessing
            @client.locked("{name}")
            def work(name):
                return name
            fork = multiprocessing.get_context("fork")
            with client.lock(name) as lock:
                for make in fork.Pool, lambda n: concurrent.futures.ProcessPoolExecutor(n, fork):
                    with make(1) as pool:
                        print(*pool.map(work, ["free"]))
                        try:
                            list(pool.map(work, [name]))
                        except fencelock.LockTimeout as error:
                            print(error.holder.token == lock.token)
            """).split(), ["free", "True"] * 2)

    def test_a_release_survives_an_immediate_exit_or_freeze(self):
        self.assertEqual(self.output("""
            import asyncio, itertools, fencelock.aio
            os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])  # so that no thread sends the release by chance
            def blocking(stop):
                with fencelock.Client(ttl=600, timeout=60).lock(name):
                    pass
                stop()
            async def awaiting(stop):
                async with fencelock.aio.Client(ttl=600, timeout=60).lock(name):
                    pass
                stop()
            forms = blocking, lambda stop: asyncio.run(awaiting(stop))
            stops = lambda: os._exit(0), lambda: os.kill(os.getpid(), signal.SIGSTOP)
            for form, stop, _ in itertools.product(forms, stops, range(3)):
                if (child := os.fork()) == 0:
                    form(stop)
                status = os.waitpid(child, os.WUNTRACED)[1]
                try:
                    with client.lock(name, wait=30):
                        print(status == 0 or os.WIFSTOPPED(status))
                finally:
                    if os.WIFSTOPPED(status):
                        os.kill(child, signal.SIGKILL)
            """).split(), ["True"] * 12)

    def test_the_objects_of_the_parent_say_that_they_are(self):
        self.assertEqual(self.output("""
            election, watch = client.election("leader"), client.watch(name)
            lock = client.lock(name).acquire()
            next(watch)  # a fork during the first callback can hang in Python itself: python/cpython#112275
            if os.fork() == 0:
                for use in election.is_leader, election.resign, watch.__next__, lock.check, lock.progress:
                    try:
                        use()
                    except fencelock.Error as error:
                        print("parent" in str(error))
                with client, election, watch, client.lock("child"):
                    sys.exit()
            print(os.wait()[1] == 0 and client.describe(name).holders[0].token == lock.token)
            """).split(), ["True"] * 6)

    def test_a_variable_of_nodes_is_named_once(self):
        first = "import os; os.dup2(1, 2); os.environ['FENCELOCK_TLS_CA'] = 'x'"
        said = self.output("fencelock.Client().close()", first)
        self.assertEqual(said.count("FENCELOCK_TLS_CA is not a client setting: did you mean FENCELOCK_CA?"), 1)

    def test_an_interrupt_cancels_the_wait(self):
        self.node.hold(self.name)
        self.assertEqual(self.output("""
            def interrupt():
                while not client.describe(name).waiters:
                    time.sleep(0.01)
                os.kill(os.getpid(), signal.SIGINT)
            threading.Thread(target=interrupt).start()
            try:
                client.lock(name, wait=None).acquire()
            except KeyboardInterrupt:
                while client.describe(name).waiters:
                    time.sleep(0.01)
                print("left")
            """), "left")

    def test_a_handler_can_raise_or_close_at_each_call_inside_the_package(self):
        """Python runs handlers when a function begins or continues, as it runs this trace function."""
        self.assertEqual(self.output("""
            import itertools
            def time_limit():
                raise TimeoutError
            def trace(*_):
                if next(calls) == moment:
                    handler()
            for handler in time_limit, lambda: worker.close():
                for moment in itertools.count():
                    calls = itertools.count()
                    with fencelock.Client(ttl=600, timeout=60) as worker:
                        try:
                            sys.settrace(trace)
                            with worker.lock(name, wait=60):
                                pass
                        except (TimeoutError, fencelock.ClientClosed, fencelock.LockLost):
                            pass
                        sys.settrace(None)
                        client.lock(name, wait=60).acquire().release()
                    if next(calls) <= moment:
                        break
                print(moment > 20)
            """).split(), ["True"] * 2)

    def test_a_handler_closes_the_client_of_a_waiting_program(self):
        self.assertEqual(self.output("""
            lock = client.lock(name).acquire()
            signal.signal(signal.SIGALRM, lambda *_: client.close())
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            try:
                client.lock(name, wait=None).acquire()
            except fencelock.ClientClosed:
                print(lock.lost_cause.name)
            """), "client_closed")

    def test_the_exit_releases_locks_after_the_last_work(self):
        first = "import atexit; atexit.register(lambda: print(len(client.describe(name).holders)))"
        self.assertEqual(self.output("client.lock(name).acquire()", first), "1")
        self.assertEqual(self.tokens(), [])

    def test_the_releases_of_the_exit_share_log_entries_in_each_cluster(self):
        def log_index(node):
            return json.loads(tool("describe", "a", "--json", "--endpoints", node.endpoints).stdout)["log_index"]

        nodes, count = (self.node, fencelock.testing.Node()), 200
        self.addCleanup(nodes[1].close)
        before = [log_index(node) for node in nodes]
        self.output(f"""
            clients = client, fencelock.Client({nodes[1].endpoints!r}, ttl=600, timeout=60)
            held = [each.lock(f"{{name}}/{{i}}").acquire() for i in range({count}) for each in clients]
            """)
        for node, index in zip(nodes, before):
            with fencelock.Client(node.endpoints) as observer:
                self.assertFalse(any(observer.describe(f"{self.name}/{i}").holders for i in range(count)))
            self.assertLess(log_index(node) - index - count, count / 2)  # each acquire has taken one entry

    def test_a_program_that_clears_its_exit_functions_still_gets_callbacks(self):
        self.assertEqual(self.output("""
            import atexit
            with client.lock(name):
                atexit._clear()
                print(len(client.describe(name).holders))
            """), "1")

    def test_destructors_release_and_close_during_the_exit(self):
        self.output("""
            def rows():
                with client, client.election("exit"), client.lock(name):
                    yield
            unfinished = rows()
            next(unfinished)
            """)
        self.assertEqual(self.tokens(), [])

    def test_an_event_after_the_end_of_the_interpreter_crashes_nothing(self):
        """The process sleeps in a C function for exit(), while it loses its leadership."""
        self.assertEqual(self.output("""
            import ctypes
            libc = ctypes.CDLL(None)
            libc.__cxa_atexit(libc.sleep, 2, None)
            election = client.election(name, max_hold=1)
            while not election.is_leader():
                time.sleep(0.01)
            print("ends")
            """), "ends")
