"""The package in real servers and with green threads."""
import gc
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import celery.exceptions
from case import HERE, Case
from frameworks.installing import INSTALL_SECONDS, installed
from rig import PATIENCE, Redis, ask_http, free_ports, is_listening, run, wait_for

import fencelock

UWSGI = "pyuwsgi==2.0.31"  # uWSGI as a module. Debian's plugin embeds Debian's Python


class Hosts(Case):
    def setUp(self):
        super().setUp()
        self.port = free_ports(1)[0]
        self.address = f"127.0.0.1:{self.port}"

    def start(self, *command, **env):
        process = subprocess.Popen(command, cwd=HERE, env=dict(self.env, LOCK_NAME=self.name, **env))
        self.addCleanup(process.wait, PATIENCE)
        self.addCleanup(process.terminate)
        wait_for(lambda: is_listening(self.port), command[0])

    def check_turns(self, start_job):
        """Two jobs wait at once, and each gets its own token. `start_job` returns a function for the result."""
        with self.client.lock(self.name):
            results = []
            for _ in range(2):
                results.append(start_job())
                wait_for(lambda: self.waiters() == len(results), "the job's wait")
        self.assertLess(*(int(result(timeout=PATIENCE)) for result in results))

    def lose(self):
        wait_for(lambda: list(self.client.names(self.name + "/working")), "the job's work")
        self.node.lose(self.name)

    def get(self, path):
        answer = ask_http(self.address, path)
        self.assertEqual(answer.status, 200)
        return answer.body

    def check_server(self, *command):
        self.start(*command)
        with ThreadPoolExecutor(2) as pool:
            self.check_turns(lambda: pool.submit(self.get, "/").result)
            answer = pool.submit(self.get, "/until-lost")
            self.lose()
            self.assertEqual(answer.result(), "force_release")

    def check_gunicorn(self, *options):
        self.check_server(sys.executable, "-m", "gunicorn", "--preload", "--timeout=0", "--bind", self.address,
                          "--no-control-socket", *options, "hosted")

    def test_gunicorn_with_processes(self):
        self.check_gunicorn("--workers=2")

    def test_gunicorn_with_threads(self):
        self.check_gunicorn("--threads=2")

    def test_gunicorn_with_gevent(self):
        self.check_gunicorn("--worker-class=gevent")

    def test_uwsgi(self):
        def install(directory):
            run(sys.executable, "-m", "venv", directory, timeout=INSTALL_SECONDS)
            run(directory / "bin/python", "-Im", "pip", "install", UWSGI, timeout=INSTALL_SECONDS)

        program = installed(f"{UWSGI.replace('==', '-')}-{sys.implementation.cache_tag}", [], install) / "bin/pyuwsgi"
        self.check_server(program, "--master", "--processes=2", "--enable-threads", "--die-on-term",
                          "--http-socket", self.address, "--wsgi-file=hosted.py")

    def test_a_decorated_view_that_streams_from_a_generator_is_refused(self):
        self.assertEqual(self.output("""
            import django.conf, django.http, starlette.responses
            django.conf.settings.configure()
            for kind in (django.http.HttpResponse, django.http.StreamingHttpResponse,
                         starlette.responses.StreamingResponse):
                for body in (part for part in [b"a"]), [b"a"]:
                    try:
                        client.locked(name)(lambda: kind(body))()
                        print("sent")
                    except TypeError:
                        print("refused")
            """).split(), ["sent", "sent", "refused", "sent", "refused", "sent"])

    def test_fastapi(self):
        self.start(sys.executable, "-m", "uvicorn", "--log-level=warning", "--port", str(self.port), "hosted_api:app")
        with ThreadPoolExecutor(12) as pool:
            for path in "/dependency", "/stack", "/acquired", "/calls", "/endpoint", "/task":
                with self.subTest(path):
                    self.assertEqual(len(set(pool.map(self.get, [path] * 48))), 48)
                    wait_for(lambda: not self.tokens(), "the releases")
        self.assertEqual(self.get("/fence"), "lock")
        self.assertEqual([self.get(f"/stream?is_lazy={flag}") for flag in (1, 0)], ["refused", "ab"])

    def test_celery(self):
        url = f"redis://{self.enterContext(Redis(self.port)).address}"
        self.start(sys.executable, "-m", "celery", "--app=hosted", "worker", "--concurrency=2", "--without-mingle",
                   "--without-gossip", CELERY_BROKER_URL=url, CELERY_RESULT_BACKEND=url)
        self.addCleanup(gc.collect)  # results unsubscribe, which needs Redis
        with celery.Celery(broker=url, backend=url) as app:
            self.assertRaisesRegex(TypeError, "below the task", self.client.locked(self.name), app.task(is_listening))
            self.check_turns(lambda: app.send_task("work", [False]).get)
            job = app.send_task("work", [True], soft_time_limit=1)
            self.assertRaises(celery.exceptions.SoftTimeLimitExceeded, job.get, PATIENCE)
            wait_for(lambda: not list(self.client.names(self.name)), "the release")
            job = app.send_task("work", [True])
            self.lose()
            self.assertRaisesRegex(fencelock.LockLost, "operator", job.get, PATIENCE)

    def check_green_script(self, patch):
        self.assertEqual(self.output("""
            import queue
            lock, tokens, told = client.lock(name, wait=60), set(), queue.Queue()
            with lock:
                note_token = lock(lambda: tokens.add(fencelock.current_lock().token))
                threads = [threading.Thread(target=note_token) for _ in range(50)]
                for thread in threads:
                    thread.start()
                while client.describe(name).waiter_count < 50:
                    time.sleep(0.01)
                print(len(os.listdir("/proc/self/task")) < 10)
            for thread in threads:
                thread.join()
            print(len(tokens))
            kept = client.lock(name + "/kept", on_lost=told.put).acquire()
            lost = client.lock(name, max_hold=0.1, on_lost=lambda _: told.put(next(client.watch(kept.name)))).acquire()
            print(told.get(timeout=60).kind)
            signal.signal(signal.SIGALRM, lambda *_: client.close())
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            print(told.get(timeout=60).name)
            """, patch).split(), ["True", "50", "present", "client_closed"])

    def test_the_main_greenlet_yields_where_its_thread_lacks_the_id_of_the_process(self):
        as_on_windows = "import os; os.getpid = lambda: 1\n"
        for patch in "from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()":
            self.assertEqual(self.output("""
                threading.Timer(0.2, client.lock(name).acquire().release).start()
                with fencelock.Client().lock(name, wait=20):
                    print("granted")
                """, as_on_windows + patch), "granted")

    def test_gevent(self):
        self.check_green_script("from gevent import monkey; monkey.patch_all()")

    def test_eventlet(self):
        self.check_green_script("import eventlet; eventlet.monkey_patch()")


if __name__ == "__main__":
    unittest.main(verbosity=2)
