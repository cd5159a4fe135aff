"""The scenarios for a release by force. scenarios.py runs them."""
from clients.conformance.runner import MINUTE

SCENARIOS = []
scenario = SCENARIOS.append


def operator(s, **options):
    return s.client(name="admin page", credential=(s.service.dir / "ops").read_text().strip(), **options)


def force(s, client, token, **arguments):
    return client("force_release", **{"name": s.name, "token": token, "reason": "hängt"} | arguments)


@scenario
def force_release_tells_the_holder_and_spares_its_successor(s):
    admin, client = operator(s), s.client()
    first = s.acquire(client).ok()
    second = s.acquire(client, wait=MINUTE)
    force(s, admin, first.token).ok(released=1)
    first.next("lost").has(cause="force_release", by="ops (admin page)", reason="hängt")
    for token in first.token, second.token + 2 ** 32:
        force(s, admin, token).ok(released=0)
    force(s, admin, second.token, name=s.name + "/other").ok(released=0)
    second("release").ok()


@scenario
def force_release_ends_a_minimum_hold(s):
    admin, client = operator(s), s.client()
    force(s, admin, s.acquire(client, min_hold=10 * MINUTE).token).ok(released=1)
    lock = s.acquire(client, min_hold=10 * MINUTE).ok()
    lock("release").ok()
    s.acquire(client).fails("LockTimeout")
    force(s, admin, lock.token).ok(released=1)
    s.acquire(client).ok()


@scenario
def force_release_does_not_tell_the_holder_of_a_lease(s):
    lease = s.acquire(s.client(), lease=10 * MINUTE).ok()
    force(s, operator(s), lease.token).ok(released=1)
    s.acquire(s.client()).ok()
    lease("check", need=0).ok()
    lease("extend", lease=20 * MINUTE).fails("LockLost")


@scenario
def force_release_needs_its_right_a_token_and_a_reason(s):
    admin, client = operator(s), s.client()
    lock = s.acquire(client).ok()
    force(s, client, lock.token).fails("PermissionDenied")
    force(s, admin, lock.token, name="").fails("InvalidArgument", field="name")
    for token in 0, -1, 2 ** 53:
        force(s, admin, token).fails("InvalidArgument", field="token")
    for reason in "", "r" * 257:
        force(s, admin, lock.token, reason=reason).fails("InvalidArgument", field="reason")
    admin("close").ok()
    force(s, admin, lock.token).fails("Error", "closed")
    lock("release").ok()


@scenario
def force_release_is_not_repeated_after_a_lost_answer(s):
    proxy = s.proxy()
    admin, lock = operator(s, endpoints=proxy.endpoint), s.acquire(s.client()).ok()
    admin("describe", name=s.name).ok()
    proxy.holds_answers = True
    call = force(s, admin, lock.token)
    lock.next("lost")
    proxy.disconnect()
    proxy.holds_answers = False
    call.fails("Unavailable")
    force(s, admin, lock.token).ok(released=0)


@scenario
def force_release_waits_for_a_connection(s):
    proxy = s.proxy()
    proxy.is_closed = True
    call = force(s, operator(s, endpoints=proxy.endpoint), s.acquire(s.client()).token)
    s.wait_for(lambda: proxy.connections > 1, "a second attempt to connect")
    proxy.is_closed = False
    call.ok(released=1)
