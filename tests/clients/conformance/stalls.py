"""The scenarios for a link that stalls. scenarios.py runs SCENARIOS, and this program runs the slow ones.

    stalls.py COMMAND...
"""
import time

from clients.conformance.kinds import HOUR
from clients.conformance.runner import MINUTE, main

SCENARIOS, SLOW_SCENARIOS = [], []
scenario, slow_scenario = SCENARIOS.append, SLOW_SCENARIOS.append
SHORT_TTL = 10_000


@scenario
def a_new_request_does_not_fail_with_the_expired_session_of_a_standby(s):
    proxy, other = s.proxy(), s.client()
    patient, hasty = (s.client(endpoints=proxy.endpoint, ttl=SHORT_TTL, timeout=timeout) for timeout in (MINUTE, 500))
    leader = s.acquire(other).ok()
    standbys = [s.acquire(client, wait=HOUR, shared=1) for client in (patient, hasty)]
    s.await_waiters(other, 2)
    proxy.is_cut = True
    s.await_waiters(other, 0)
    requests = [s.acquire(patient, name=f"{s.name}/try"),
                s.acquire(patient, name=f"{s.name}/short", wait=1),
                s.acquire(hasty, name=f"{s.name}/newest", wait=MINUTE, newest_only=1)]
    busy = s.acquire(patient, min_hold=HOUR)
    time.sleep(1.5)  # a newest-only request first waits for the placement table, until its timeout
    proxy.is_cut = False
    for request in requests:
        request.ok()("release").ok()
    busy.fails("LockTimeout", holder_token=leader.token)
    leader("release").ok()
    assert all(standby.token > leader.token for standby in standbys)


@slow_scenario
def a_wait_that_is_not_shorter_than_its_minimum_hold_warns(s):
    s.use_own_interpreter()
    client = s.client()
    for wait in MINUTE - 1, "forever", MINUTE:
        s.acquire(client, name=f"{s.name}/{wait}", wait=wait, min_hold=MINUTE).ok()
    [warning] = s.wait_for(lambda: [line for line in s.interpreter.log if "is at least as long" in line], "the warning")
    assert f"/{MINUTE} " in warning, warning


def grant_while_overdue(s, other, wait):
    """The grant reaches a client whose heartbeats have been held back for half of its TTL."""
    proxy, blocker = s.proxy(), s.acquire(other).ok()
    client = s.client(endpoints=proxy.endpoint, ttl=MINUTE, timeout=1000)
    s.acquire(client, name=f"{s.name}/held", wait=MINUTE).ok()
    request = s.acquire(client, wait=wait, min_hold=HOUR)
    s.await_waiters(other, 1)
    proxy.holds_requests = True
    for _ in range(10):  # without these notices of a waiter, the client would close the connection
        s.acquire(other, name=f"{s.name}/held", wait=3000).fails("LockTimeout")
    blocker("release").ok()
    return proxy, request


@slow_scenario
def a_late_grant_is_handed_over_after_the_next_acknowledgement(s):
    other = s.client()
    proxy, request = grant_while_overdue(s, other, wait=10 * MINUTE)
    s.acquire(other, wait=2000).fails("LockTimeout")
    assert request.received("answer") == []
    proxy.holds_requests = False
    request.ok()("check", need=0).ok()
    request.next("waiter")


@slow_scenario
def a_late_grant_is_withdrawn_when_its_wait_ends(s):
    other = s.client()
    proxy, request = grant_while_overdue(s, other, wait=45_000)
    request.fails("Unavailable")
    proxy.holds_requests = False
    s.acquire(other, wait=MINUTE).ok()


@slow_scenario
def a_client_that_reconnects_to_close_first_withdraws_its_grant(s):
    proxy, other = s.proxy(), s.client()
    client, blocker = s.client(endpoints=proxy.endpoint), s.acquire(other).ok()
    request = s.acquire(client, wait=10 * MINUTE, min_hold=HOUR)
    s.await_waiters(other, 1)
    proxy.is_cut = True
    proxy.disconnect()
    blocker("release").ok()
    s.wait_for(lambda: client("state").ok().result["state"] == "disconnected", "the state")
    closing = client("close")
    request.answer()
    proxy.is_cut = False
    closing.ok()
    s.acquire(other).ok()


@slow_scenario
def only_the_client_whose_grant_expired_unused_reports_unavailable(s):
    proxy, other, requests = s.proxy(), s.client(), {}
    blocker = s.acquire(other).ok()
    for name in "winner", "loser":
        client = s.client(endpoints=proxy.endpoint, ttl=SHORT_TTL, name=name)
        requests[name] = s.acquire(client, wait=40_000, min_hold=HOUR)
        s.await_waiters(other, len(requests))
    proxy.is_cut = True
    blocker("release").ok()
    s.await_waiters(other, 0)
    s.wait_for(lambda: other("describe", name=s.name).ok().received("blocker"), "the minimum hold")
    proxy.is_cut = False
    requests["winner"].fails("Unavailable", "no work has run")
    requests["loser"].fails("LockTimeout", "minimum hold of winner")


def unanswered_lease(s, other, timeout, **options):
    """The cluster has granted the lease, and sent an answer that does not arrive."""
    proxy = s.proxy()
    client = s.client(endpoints=proxy.endpoint, timeout=timeout)
    client("describe", name=s.name).ok()
    proxy.holds_answers = True
    request = s.acquire(client, min_hold=HOUR, wait=1000, **options)  # the gateway itself withdraws a cancelled try
    s.wait_for(lambda: other("history", name=s.name).ok().received("hold"), "the grant")
    return proxy, client, request


@slow_scenario
def a_lease_that_nobody_has_used_leaves_no_minimum_hold(s):
    other = s.client()
    proxy, _, request = unanswered_lease(s, other, 8000, lease=HOUR)
    request.fails("Unavailable")
    proxy.holds_answers = False
    s.acquire(other, wait=MINUTE).ok()


@slow_scenario
def a_lease_that_expires_unused_is_unavailable_and_keeps_its_minimum_hold(s):
    other = s.client()
    proxy, _, request = unanswered_lease(s, other, MINUTE, lease=1000)
    s.wait_for(lambda: other("describe", name=s.name).ok().received("blocker"), "the minimum hold")
    proxy.holds_answers = False
    request.fails("Unavailable", "no work has run")
    s.acquire(other, wait=1000).fails("LockTimeout", "minimum hold")


@slow_scenario
def a_lease_that_another_process_uses_is_not_withdrawn(s):
    other, lease_id = s.client(), s.interpreter("lease_id").ok().result["lease_id"]
    proxy, client, request = unanswered_lease(s, other, MINUTE, lease=HOUR, lease_id=lease_id)
    used = s.acquire(other, lease_id=lease_id).ok()
    request("cancel").ok()
    request.fails("Cancelled")
    proxy.holds_answers = False
    client("close").ok()
    used("release").ok()
    s.acquire(other).fails("LockTimeout", "minimum hold")


if __name__ == "__main__":
    main(SLOW_SCENARIOS)
