"""The package in the kind of subinterpreter that mod_wsgi creates."""
import textwrap

from case import Case

SETTING = "WSGIApplicationGroup %{GLOBAL}"
HOST = """
import _interpreters as interpreters, os, sys
for program, interpreter in [(program, interpreters.create("legacy")) for program in sys.argv[1:]]:
    failure = interpreters.run_string(interpreter, program)
    assert failure is None, failure
os._exit(0)
"""
START = """
import asyncio, logging, sys, threading, time, warnings
logging.basicConfig(stream=sys.stdout), warnings.simplefilter("error")
import fencelock
client = fencelock.Client(timeout=60)
"""


class Subinterpreter(Case):
    def lines(self, program, interpreters=1):
        program = f"{START}name = {self.name!r}\n{textwrap.dedent(program)}"
        return self.python("-uc", HOST, *[program] * interpreters).splitlines()

    def test_each_one_logs_one_warning(self):
        lines = self.lines("other = fencelock.Client(); print(other.state)", interpreters=2)
        self.assertRegex(lines[0], "^WARNING:fencelock:.*" + SETTING)
        self.assertEqual(lines, [lines[0], "idle"] * 2)

    def test_a_plain_lock_works(self):
        self.assertEqual(self.lines("""
            with client.lock(name) as lock:
                print(lock.is_valid())
            print(len(client.describe(name).holders))
        """)[-2:], ["True", "0"])

    def test_the_main_interpreter_logs_nothing(self):
        self.assertEqual(self.python("-c", START), "")

    def test_work_that_needs_a_stop_signal_is_refused_from_3_12(self):
        _, *lines = self.lines("""
            def work(*_):
                raise fencelock.Error("accepted")
            for call in (lambda: client.lead(name, work),
                         lambda: asyncio.new_event_loop().run_until_complete(fencelock.aio.Client().lead(name, work)),
                         lambda: (client.lock(name, on_lost=id), work())):
                try:
                    call()
                except fencelock.Error as error:
                    print(error)
        """)
        self.assertEqual(len(lines), 3, lines)
        for line in lines:
            self.assertIn(SETTING, line)

    def test_a_polled_election_sees_its_loss(self):
        self.assertEqual(self.lines("""
            with client.election(name) as election:
                while not election.is_leader():
                    time.sleep(0.01)
                token = election.token
                print(client.force_release(name, token, "a test"))
                while election.token == token:
                    time.sleep(0.01)
        """)[-1], "True")
