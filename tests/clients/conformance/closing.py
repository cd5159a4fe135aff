"""The scenarios for a close that meets other calls. scenarios.py runs them."""
from clients.conformance.kinds import HOUR

SCENARIOS = []
scenario = SCENARIOS.append


def begin_close(s, client):
    closing = client("close")
    s.wait_for(lambda: client("state").ok().result["state"] == "closed", "the start of the close")
    return closing


def release_during_outage(s, by_id, **options):
    """The release has begun, and has not reached the cluster."""
    proxy = s.proxy()
    lease_id = s.acquire(s.client(), lease=HOUR).ok().result["lease_id"]
    client = s.client(endpoints=proxy.endpoint, **options)
    lease = None if by_id else s.acquire(client, lease_id=lease_id).ok()
    proxy.is_closed = True
    proxy.disconnect()
    connections = proxy.connections
    release = client("release_lease", name=s.name, lease_id=lease_id) if by_id else lease("release")
    s.wait_for(lambda: proxy.connections > connections, "an attempt to release")
    return proxy, client, release


@scenario
def a_close_completes_the_release_of_a_lease(s):
    for by_id in False, True:
        proxy, client, release = release_during_outage(s, by_id)
        closing = begin_close(s, client)
        proxy.is_closed = False
        closing.ok()
        assert s.client()("describe", name=s.name).ok().received("holder") == []
        release.ok()


@scenario
def a_close_ends_when_a_release_has_used_up_its_timeout(s):
    _, client, release = release_during_outage(s, by_id=True, timeout=1500)
    client("close").ok()
    release.fails("Unavailable")


@scenario
def a_close_starts_no_release(s):
    client = s.client()
    lease = s.acquire(client, lease=HOUR).ok()
    client("close").ok()
    for call in lease("release"), client("release_lease", name=s.name, lease_id=lease.result["lease_id"]):
        call.fails("Error")
    s.acquire(s.client()).fails("LockTimeout", holder_token=lease.token)


@scenario
def a_close_reconnects_to_end_a_lease_whose_answer_was_lost(s):
    proxy, other = s.proxy(), s.client()
    client = s.client(endpoints=proxy.endpoint)
    client("describe", name=s.name).ok()
    proxy.holds_answers = proxy.is_closed = True
    request = s.acquire(client, lease=HOUR, min_hold=HOUR)
    s.wait_for(lambda: other("history", name=s.name).ok().received("hold"), "the grant")
    connections = proxy.connections
    proxy.disconnect()
    s.wait_for(lambda: proxy.connections > connections, "an attempt to reconnect")
    closing = begin_close(s, client)
    request.fails("Error", "closed")
    proxy.holds_answers = proxy.is_closed = False
    closing.ok()
    s.acquire(other).ok()


@scenario
def a_close_does_not_wait_for_a_cluster_that_never_had_the_request(s):
    proxy = s.proxy()
    proxy.is_closed = True
    client = s.client(endpoints=proxy.endpoint, timeout=HOUR)
    request = s.acquire(client, lease=HOUR)
    s.wait_for(lambda: proxy.connections > 3, "several attempts to connect")
    client("close").ok()
    request.fails("Error", "closed")


@scenario
def a_close_that_waits_still_reports_the_deadline_of_a_lease(s):
    proxy = s.proxy()
    client = s.client(endpoints=proxy.endpoint)
    s.acquire(client, name=f"{s.name}/session").ok()
    lease = s.acquire(client, lease=6000).ok()
    proxy.holds_answers = True
    closing = begin_close(s, client)
    try:
        s.acquire(s.client(), wait="forever").ok()
        s.wait_for(lease.queue("lost").qsize, "the notice", 20)
        lease.next("lost").has(cause="lease_ended")
        assert closing.queue("answer").empty()
    finally:
        proxy.holds_answers = False
    closing.ok()


@scenario
def a_close_is_repeated_if_its_connection_breaks(s):
    proxy, other = s.proxy(), s.client()
    client = s.client(endpoints=proxy.endpoint)
    lock = s.acquire(client).ok()
    proxy.freeze()
    closing = client("close")
    lock.next("lost")
    s.acquire(other, wait=100).fails("LockTimeout")  # gives the client time to send the close
    proxy.disconnect()
    closing.ok()
    s.acquire(other).ok()


@scenario
def a_close_during_a_stall_releases_the_locks_afterwards(s):
    """After the stall, a client acts on late answers in the same moment in which it sends the close."""
    proxy, other = s.proxy(), s.client()
    clients = {f"{s.name}/{i}": s.client(endpoints=proxy.endpoint) for i in range(4)}
    for name, client in clients.items():
        s.acquire(client, name=name).ok()
    proxy.is_cut = True
    for name, client in clients.items():
        s.acquire(client, name=f"{name}/unanswered", wait="forever")
    s.wait_for(lambda: all(client("state").ok().result["state"] == "disconnected" for client in clients.values()),
               "the search for another stream")
    closes = [begin_close(s, client) for client in clients.values()]
    proxy.is_cut = False
    for name, closing in zip(clients, closes):
        closing.ok()
        s.acquire(other, name=name).ok()
