"""The scenarios for routine events around a client: a new secret, a proxy's outage, a frozen process. scenarios.py runs
SCENARIOS, and this program runs the slow ones.

    routine.py COMMAND...
"""
import hashlib
import os
import signal
import time

from clients.conformance.kinds import HOUR
from clients.conformance.runner import Service, main
from rig import Proxy, replace_file

SCENARIOS, SLOW_SCENARIOS = [], []
scenario, slow_scenario = SCENARIOS.append, SLOW_SCENARIOS.append
SHORT_TTL = 6000


def await_secret(s, secret, is_valid):
    client = s.client(credential=secret)
    s.wait_for(lambda: ("type" not in client("describe", name=s.name).answer()) == is_valid, "the new document")


def replace_secret(s):
    """The steps of docs/operations/security.md. The scenario needs a service of its own."""
    file = s.service.dir / "by-file"
    old, new = file.read_text().strip(), s.service.add_secret("by-file")
    await_secret(s, new, True)
    replace_file(file, new)
    digest = hashlib.sha256(old.encode()).hexdigest()
    s.service.set_secrets("".join(line for line in s.service.secrets().splitlines(True) if digest not in line))
    await_secret(s, old, False)


@scenario
def a_new_secret_fails_no_concurrent_call_and_ends_no_observer(s):
    s.service = Service(s)
    proxy = s.proxy()
    holder, watcher = (s.client(endpoints=proxy.endpoint, credential=None, credential_file=s.service.dir / "by-file")
                       for _ in range(2))
    leases = [s.acquire(holder, name=f"{s.name}/{i}", lease=HOUR).ok() for i in range(10)]
    observers = [watcher("observe", name=s.name) for _ in range(3)]
    for observer in observers:
        observer.next("leader")
    replace_secret(s)
    proxy.delay_s = 0.1  # so all releases use the old secret
    for release in [lease("release") for lease in leases]:
        release.ok()
    token = s.acquire(s.client()).token
    for observer in observers:
        while observer.next("leader").number("token") != token:
            pass


@scenario
def a_proxy_that_closes_during_the_handshake_is_an_outage(s):
    proxy = s.proxy()
    proxy.is_closed = True
    client = s.client(endpoints=proxy.endpoint, timeout=300)
    for lease in None, HOUR:
        s.wait_for(lambda: "a TLS port?" in s.acquire(client, lease=lease).fails("Unavailable")["message"], "the hint")
    client("describe", name=s.name).fails("Unavailable")


@scenario
def a_request_outlasts_a_session_that_had_ended_unnoticed(s):
    """That is what a process finds after a freeze in which its clock stood still."""
    busy = f"{s.name}/busy"
    s.acquire(s.client(ttl=HOUR), name=busy).ok()
    for wait in 0, 1:
        proxy, name = s.proxy(), f"thawed-{wait}"
        client = s.client(endpoints=proxy.endpoint, ttl=HOUR, name=name)
        # A refusal opens the session. A release would still await its commit, and so make the client notice the freeze.
        s.acquire(client, name=busy).fails("LockTimeout")
        proxy.is_cut = True  # after a slow answer, the client may be opening another connection
        proxy.freeze()
        s.service.operator("end-session", s.session(name)["session_id"], "--reason", "frozen")
        proxy.is_cut = False
        s.acquire(client, wait=wait).ok()("release").ok()


@slow_scenario
def a_process_that_was_frozen_beyond_its_ttl_does_not_trust_its_connection(s):
    s.use_own_interpreter(process_group=0)
    proxy = s.proxy()
    client = s.client(endpoints=proxy.endpoint, ttl=SHORT_TTL)
    s.acquire(client).ok()("release").ok()
    os.killpg(s.interpreter.process.pid, signal.SIGSTOP)
    proxy.holds_answers = True
    time.sleep(SHORT_TTL / 1000)
    os.killpg(s.interpreter.process.pid, signal.SIGCONT)
    s.wait_for(lambda: not proxy.is_in_use(), "the client to close its connection")
    proxy.holds_answers = False
    s.acquire(client).ok()


@slow_scenario
def a_fast_lock_outlasts_a_forgotten_connection_whatever_its_ttl(s):
    if os.environ.get("GATEWAY_ONLY"):
        return
    proxy = s.enter_context(Proxy(s.service.redis.address))
    s.use_own_interpreter(FENCELOCK_REDIS=proxy.endpoint)
    client = s.client(endpoints=s.service.dead_endpoints, timeout=None)
    s.acquire(client, fast=1).ok()("release").ok()
    proxy.freeze()
    s.acquire(client, fast=1).ok()


@slow_scenario
def many_calls_share_the_successor_of_an_idle_connection(s):
    proxy = s.proxy()
    client = s.client(endpoints=proxy.endpoint)
    client("describe", name=s.name).ok()
    proxy.disconnect()
    time.sleep(1)  # the client must see the end while it is idle
    proxy.delay_s, before = 0.1, proxy.connections
    for call in [client("describe", name=s.name) for _ in range(100)]:
        call.ok()
    assert proxy.connections - before < 10, f"{proxy.connections - before} connections"


@slow_scenario
def a_new_secret_takes_over_on_a_link_that_has_become_slow(s):
    """The client has left its stream by the time that the gateway accepts the new secret."""
    s.service = Service(s)
    proxy, file = s.proxy(), s.service.dir / "by-file"
    old, new = file.read_text().strip(), s.service.add_secret("by-file")
    client = s.client(endpoints=proxy.endpoint, credential=None, credential_file=file)
    lock = s.acquire(client).ok()
    digest = hashlib.sha256(old.encode()).hexdigest()
    past = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 60))
    s.service.set_secrets(s.service.secrets().replace(digest, f"{digest} expires={past}"))
    await_secret(s, old, False)
    replace_file(file, new)
    delays = iter([0, 1, 1, 1])  # only the refusal is prompt
    proxy.hold_back = lambda _data, is_answer: time.sleep(next(delays, 0) if is_answer else 0)
    s.acquire(client, name=f"{s.name}/after").ok()
    lock("check", need=0).ok()


if __name__ == "__main__":
    main(SLOW_SCENARIOS)
