"""The scenarios for sets, leases, values, permits and newest-only (docs/guide/locks.md). scenarios.py runs them."""
import time

from clients.conformance.runner import MINUTE
from rig import Bed

SCENARIOS = []
scenario = SCENARIOS.append
HOUR = 60 * MINUTE
DAY = 24 * HOUR
NO_SLOT = -1
VALUE = ("größe 🔒 '\"<b>%s\\=" + "x" * 1024).encode()[:1024].decode()


def acquire_set(s, client, *members, **options):
    """A member is MODE:SUFFIX, for a name that begins with that of the scene."""
    return s.acquire(client, name=None, names=",".join(m.replace(":", f":{s.name}") for m in members), **options)


def names_in_use(s, client):
    return [found["name"][len(s.name):] for found in client("names", prefix=s.name).ok().received("name")]


def members_of(s, lock):
    return [(m["name"][len(s.name):], m["mode"], m.number("slot")) for m in lock.ok().received("member")]


def await_waiter(s, client, suffix):
    s.wait_for(lambda: client("describe", name=s.name + suffix).ok().result.number("waiter_count"), "the waiter")


# ---- One client in both modes ----

@scenario
def readers_and_writers_of_one_client_take_turns(s):
    client = s.client()
    turns = [s.acquire(client, shared=1).ok()]
    s.acquire(client).fails("LockTimeout", holder_token=turns[0].token)
    s.acquire(client, permits=2, wait=MINUTE).fails("Error", "mode")
    for count, members in enumerate((["exclusive:"], ["shared:", "exclusive:/b"], ["exclusive:"]), 1):
        turns.append(acquire_set(s, client, *members, wait=MINUTE))
        s.await_waiters(client, count)
    for turn in turns:
        turn.ok()("release").ok()
    assert [turn.token for turn in turns] == sorted(turn.token for turn in turns)


# ---- Leases ----

@scenario
def a_lease_is_lost_for_its_holder_before_another_client_gets_it(s):
    watch = s.client()("watch", name=s.name)
    watch.next("event").has(kind="caught_up")
    lease = s.acquire(s.client(), lease=8000).ok()
    watch.next("event").has(kind="granted")
    assert s.acquire(s.client(), wait=MINUTE).token > lease.token
    watch.next("event").has(kind="ended", cause="lease expired", value="")
    lease("check", need=0).fails("LockLost", cause="lease_ended")
    lease.next("lost").has(cause="lease_ended")
    lease("extend", lease=HOUR).fails("LockLost")
    lease("release").fails("LockLost")


@scenario
def a_lease_starts_at_its_grant(s):
    other = s.client()
    blocker, lease = s.acquire(other).ok(), s.acquire(s.client(), lease=30_000, wait="forever")
    s.await_waiters(other, 1)
    time.sleep(1)
    meanwhile = s.acquire(other, name=s.name + "/meanwhile", lease=30_000).ok()
    time.sleep(3)
    blocker("release").ok()
    remaining = [each("check", need=0).ok().result.number("remaining") for each in (lease.ok(), meanwhile)]
    assert 30_000 > remaining[0] > remaining[1], remaining


@scenario
def a_lease_outlasts_its_client_and_another_one_continues_it(s):
    first, second = s.client(name="job-1"), s.client()
    lease = acquire_set(s, first, "exclusive:", "2:/b", lease=HOUR).ok()
    lease_id = lease.result["lease_id"]
    first("state").ok(state="idle")
    first("close").ok()
    lease("check", need=0).ok(remaining=range(50 * MINUTE, 59 * MINUTE))
    lease("drop").ok()
    second("describe", name=s.name).ok().next("holder").has(client="job-1", kind="lease", token=lease.token)
    stranger = s.client(credential=None, **s.service.certificate)
    assert s.acquire(stranger, lease_id=lease_id).answer()["type"] in ("PermissionDenied", "LockLost")
    s.acquire(second, name=f"{s.name}/other", lease_id=lease_id).fails("InvalidArgument", field="lease_id")
    found = s.acquire(second, lease_id=lease_id).ok(token=lease.token, lease_id=lease_id)
    assert members_of(s, found) == [("", "exclusive", NO_SLOT), ("/b", "counted", 0)]
    for length in 30 * DAY, 1000:
        found("extend", lease=length).ok()
        found("check", need=0).ok(remaining=range(29 * DAY, 30 * DAY))
    found("release").ok()
    assert names_in_use(s, second) == [] and lease.received("lost") == []
    s.acquire(second, lease_id=lease_id).fails("LockLost")


@scenario
def a_lease_with_a_given_id_is_granted_once(s):
    client, lease_id = s.client(), s.interpreter("lease_id").ok().result["lease_id"]
    s.acquire(client, lease_id=lease_id).fails("LockLost")
    lease = s.acquire(client, lease=HOUR, lease_id=lease_id).ok(lease_id=lease_id)
    s.acquire(client, lease=HOUR, lease_id=lease_id).ok(token=lease.token)
    s.acquire(client, lease=HOUR).fails("LockTimeout", holder_token=lease.token)
    lease("release").ok()
    s.acquire(client, lease=HOUR, lease_id=lease_id).fails("LockLost")


@scenario
def an_extension_or_a_release_notices_the_loss_of_a_lease(s):
    for verb, arguments in ("extend", {"lease": HOUR}), ("release", {}):
        lease = s.acquire(s.client(), lease=HOUR).ok()
        s.force_release(lease.token)
        lease(verb, **arguments).fails("LockLost", cause="lease_ended")
        lease("check", need=0).fails("LockLost")


@scenario
def a_lease_is_found_only_in_its_own_mode(s):
    client, modes = s.client(), [{}, {"shared": 1}, {"permits": 2}, {"permits": 3}]
    for mode in modes:
        lease_id = s.acquire(client, lease=HOUR, **mode).ok().result["lease_id"]
        for other in modes:
            if other != mode:
                s.acquire(client, lease_id=lease_id, **other).fails("InvalidArgument", field="lease_id")
        s.acquire(client, lease_id=lease_id, **mode).ok()
        client("release_lease", name=s.name, lease_id=lease_id).ok()


@scenario
def another_client_releases_the_rest_of_a_lost_lease(s):
    lease = acquire_set(s, s.client(), "exclusive:", "exclusive:/b", lease=HOUR).ok()
    later, lease_id = s.client(), lease.result["lease_id"]
    s.force_release(lease.token)
    s.acquire(later, lease_id=lease_id).fails("LockLost")
    assert names_in_use(s, later) == ["/b"]
    later("release_lease", name=s.name, lease_id=lease_id).fails("LockLost")
    assert names_in_use(s, later) == []


@scenario
def the_rest_of_a_lost_set_is_released_without_progress(s):
    client = s.client()
    lock = acquire_set(s, client, "exclusive:", "exclusive:/b", max_hold=6000).ok()
    s.force_release(lock.token)
    lock.next("lost").has(cause="force_release")
    s.acquire(client, name=f"{s.name}/b", wait=MINUTE).ok()


@scenario
def a_waiting_lease_ends_with_its_client(s):
    client, other = s.client(), s.client()
    s.acquire(other).ok()
    wait = s.acquire(client, lease=HOUR, wait=HOUR)
    s.await_waiters(other, 1)
    client("close").ok()
    assert "type" in wait.answer()
    s.await_waiters(other, 0)


@scenario
def a_cancel_keeps_no_place_for_a_lease_with_a_given_id(s):
    other = s.client()
    holder = s.acquire(other).ok()
    for way in "cancel", "close":
        client, lease_id = s.client(), s.interpreter("lease_id").ok().result["lease_id"]
        wait = s.acquire(client, lease=HOUR, wait=HOUR, lease_id=lease_id)
        s.await_waiters(other, 1)
        behind = s.acquire(other, wait=9900)  # it would give up before a kept place ends
        s.await_waiters(other, 2)
        if way == "close" or wait("cancel").answer().get("type") == "Unsupported":
            client("close").ok()
        s.await_waiters(other, 1)
        holder("release").ok()
        holder = behind.ok()


@scenario
def waiting_leases_keep_their_places_when_their_calls_break(s):
    proxy, other = s.proxy(), s.client()
    client, turns = s.client(endpoints=proxy.endpoint), [s.acquire(other).ok()]
    for count, (who, flag) in enumerate(((client, 1), (client, None), (other, None)), 1):
        turns.append(s.acquire(who, lease=HOUR, wait=30 * DAY, newest_only=flag))
        s.await_waiters(other, count)
    proxy.disconnect()
    for turn in turns:
        turn.ok()("release").ok()
    assert [turn.token for turn in turns] == sorted(turn.token for turn in turns)


@scenario
def the_id_of_a_lease_releases_no_other_name(s):
    client = s.client()
    lease_id = s.acquire(client, lease=HOUR).ok().result["lease_id"]
    client("release_lease", name=f"{s.name}/b", lease_id=lease_id).fails("InvalidArgument", f"on {s.name}, not on",
                                                                         field="lease_id")
    assert names_in_use(s, client) == [""]


@scenario
def a_lease_that_was_not_released_says_so(s):
    client = s.client()
    lease = s.acquire(client, lease=HOUR).ok()
    client("close").ok()
    assert lease("release").answer().get("type") == "Error"
    assert names_in_use(s, s.client()) == [""]


# ---- Sets ----

@scenario
def a_set_has_one_token_and_a_mode_for_each_name(s):
    client = s.client()
    s.acquire(client, name=f"{s.name}/b", permits=4).ok(slot=0)
    lock = acquire_set(s, client, "shared:/c", "4:/b", "exclusive:/a").ok(name=f"{s.name}/c", slot=1, lease_id="")
    assert members_of(s, lock) == [("/a", "exclusive", NO_SLOT), ("/b", "counted", 1), ("/c", "shared", NO_SLOT)]
    for suffix, mode in ("/a", "exclusive"), ("/c", "shared"):
        client("describe", name=s.name + suffix).ok().next("holder").has(token=lock.token, mode=mode)
    lock("release").ok()
    assert names_in_use(s, client) == ["/b"]


@scenario
def a_set_gets_all_names_or_none(s):
    client, other = s.client(name="mover"), s.client(name="blocker")
    blocker = s.acquire(other, name=f"{s.name}/b").ok()
    for wait in 0, 200:
        refused = acquire_set(s, client, "exclusive:/a", "exclusive:/b", wait=wait)
        refused.fails("LockTimeout", f"{s.name}/b", holder="blocker")
        assert names_in_use(s, other) == ["/b"]
    first = acquire_set(s, client, "exclusive:/b", "exclusive:/a", wait=MINUTE)
    await_waiter(s, other, "/b")
    reserved = other("describe", name=f"{s.name}/a").ok()
    reserved.next("blocker").has(kind="reserved", client="mover", token=0, waits_for=f"{s.name}/b")
    assert reserved.received("holder") == []
    s.acquire(other, name=f"{s.name}/a").fails("LockTimeout", "reserved by mover")
    second = acquire_set(s, other, "exclusive:/a", "exclusive:/b", wait=MINUTE)
    blocker("release").ok()
    first.ok()("release").ok()
    assert second.token > first.token > blocker.token


@scenario
def a_lost_set_keeps_its_other_names_until_its_release(s):
    client = s.client()
    lock = acquire_set(s, client, "exclusive:", "exclusive:/b").ok()
    s.force_release(lock.token)
    lock.next("lost").has(cause="force_release", reason="stuck")
    lock("check", need=0).fails("LockLost")
    s.acquire(client).ok()
    s.acquire(client, name=f"{s.name}/b").fails("LockTimeout", holder_token=lock.token)
    lock("release").fails("LockLost", cause="force_release")
    s.wait_for(lambda: names_in_use(s, client) == [""], "the release")


# ---- Values, slots, newest only ----

@scenario
def others_see_the_value_of_a_hold(s):
    client = s.client()
    watch = client("watch", name=s.name)
    watch.next("event").has(kind="caught_up")
    lock = s.acquire(client, value=VALUE).ok()
    watch.next("event").has(kind="granted", value=VALUE)
    for lease in None, HOUR:
        s.acquire(client, lease=lease).fails("LockTimeout", holder_value=VALUE)
    client("describe", name=s.name).ok().next("holder").has(value=VALUE, kind="session", slot=NO_SLOT)
    client("names", prefix=s.name).ok().next("name").has(value=VALUE, kind="session")
    lock("release").ok()
    s.acquire(client).ok(slot=NO_SLOT)
    assert [hold.get("value", "") for hold in client("history", name=s.name).ok().received("hold")] == ["", VALUE]


@scenario
def observers_get_the_value_of_each_leader(s):
    client = s.client()
    election = client("elect", name=s.name, value="10.0.0.1:80").ok()
    first = election.await_term()
    observer = client("observe", name=s.name)
    observer.next("leader").has(value="10.0.0.1:80")
    election("resign").ok()
    token = election.await_term(after=first)
    while not (leader := observer.next("leader")).number("token"):
        pass
    leader.has(token=token, value="10.0.0.1:80")


@scenario
def a_permit_gets_the_lowest_slot_that_is_free(s):
    client = s.client(name="trainer")
    locks = [s.acquire(client, permits=3, min_hold=DAY if slot == 0 else 0).ok(slot=slot) for slot in range(3)]
    for lock in locks[:2]:
        lock("release").ok()
    s.acquire(client, permits=3, lease=HOUR).ok(slot=1)
    found = client("describe", name=s.name).ok()
    assert [holder.number("slot") for holder in found.received("holder")] == [2, 1]
    found.next("blocker").has(kind="min_hold", client="trainer", slot=0, token=locks[0].token,
                              lease_left=range(23 * HOUR, 25 * HOUR))


@scenario
def several_permits_are_granted_all_or_none_in_the_order_of_arrival(s):
    client = s.client()
    first = s.acquire(client, permits=8, take=2).ok(slot=0, slots="0 1")
    second = s.acquire(client, permits=8).ok(slot=2, slots="2")
    s.acquire(client, permits=8, take=6).fails("LockTimeout")
    many = s.acquire(s.client(), permits=8, take=7, wait=HOUR)
    s.await_waiters(client, 1)
    few = s.acquire(s.client(), permits=8, take=1, wait=HOUR)
    s.await_waiters(client, 2)
    first("release").ok()
    assert many.ok(slot=0, slots="0 1 3 4 5 6 7").token > second.token
    s.await_waiters(client, 1)
    second("release").ok()
    few.ok(slots="2")


@scenario
def a_description_has_all_slots_of_holders_and_blockers(s):
    client = s.client()
    first, _ = s.acquire(client, permits=8, take=2).ok(), s.acquire(client, permits=8).ok()
    first("release").ok()
    s.acquire(client, permits=8, take=3, lease=HOUR).ok()
    blockers = [s.acquire(client, permits=8, take=2, min_hold=DAY).ok() for _ in range(2)]
    found = client("describe", name=s.name).ok()
    assert [holder["slots"] for holder in found.received("holder")] == ["2", "0 1 3", "4 5", "6 7"]
    for lock in blockers:
        lock("release").ok()
    found = client("describe", name=s.name).ok()
    assert [blocker["slots"] for blocker in found.received("blocker")] == ["4 5", "6 7"]


@scenario
def a_description_has_the_holders_and_blockers_of_all_pages(s):
    client = s.client()
    blocker = s.acquire(client, permits=102, min_hold=DAY).ok()
    blocker("release").ok()
    tokens = sorted(lock.token for lock in [s.acquire(client, permits=102) for _ in range(101)])
    found = client("describe", name=s.name).ok()
    assert [holder.number("token") for holder in found.received("holder")] == tokens
    assert [one.number("token") for one in found.received("blocker")] == [blocker.token]


@scenario
def a_lease_can_take_the_whole_pool(s):
    client, slots = s.client(), " ".join(map(str, range(5000)))
    lease_id = s.acquire(client, permits=5000, take=5000, lease=HOUR).ok(slots=slots).result["lease_id"]
    s.acquire(client, permits=5000).fails("LockTimeout")
    s.acquire(client, lease_id=lease_id, permits=5000, take=2).fails("InvalidArgument", field="take")
    s.acquire(s.client(), lease_id=lease_id, permits=5000).ok(slots=slots)("release").ok()
    s.acquire(client, permits=5000).ok(slots="0")


@scenario
def a_set_takes_several_permits_of_each_counted_name(s):
    client = s.client()
    s.acquire(client, name=s.name + "/b", permits=4).ok()
    lock = acquire_set(s, client, "4:/b", "exclusive:/c", "2:/a", take=2).ok(slots="1 2")
    assert [member["slots"] for member in lock.received("member")] == ["0 1", "1 2", ""]


@scenario
def a_number_of_permits_without_a_meaning_is_refused(s):
    client = s.client()
    for options in {}, {"shared": 1}, {"permits": 1}, {"fast": 1}:
        s.acquire(client, take=2, **options).fails("InvalidArgument", field="take")
    acquire_set(s, client, "exclusive:/a", "shared:/b", take=2).fails("InvalidArgument", field="take")
    acquire_set(s, client, "9000:/a", "9000:/b", take=2001).fails("InvalidArgument", field="take")
    assert s.acquire(client, permits=2, take=0).answer()["type"] in ("InvalidArgument", "Unsupported")
    assert names_in_use(s, client) == []


@scenario
def only_the_newest_waiter_stays(s):
    client = s.client()
    holder = s.acquire(client, newest_only=1).ok()
    old = s.acquire(client, newest_only=1, wait=HOUR)
    s.await_waiters(client, 1)
    plain = s.acquire(client, wait=HOUR)
    s.await_waiters(client, 2)
    for lease in HOUR, None:
        new = s.acquire(client, newest_only=1, wait=HOUR, lease=lease)
        old.fails("Superseded")
        old = new
    s.acquire(client, newest_only=1).fails("LockTimeout")
    holder("release").ok()
    new.ok()("release").ok()
    assert plain.token > new.token


@scenario
def a_wait_for_the_newest_only_is_not_sent_in_another_session(s):
    proxy, other = s.proxy(), s.client()
    s.acquire(other).ok()
    wait = s.acquire(s.client(endpoints=proxy.endpoint, ttl=10_000), newest_only=1, wait=HOUR)
    s.await_waiters(other, 1)
    proxy.is_cut = True
    s.await_waiters(other, 0)
    proxy.is_cut = False
    wait.fails("LockLost")


@scenario
def waiters_keep_their_places_while_the_cluster_is_down_beyond_their_ttl(s):
    def client(**options):
        return s.client(endpoints=bed.endpoints(), ca=None, server_name=None, credential=None, **options)

    bed = s.enter_context(Bed(nodes=1))
    s.wait_for(lambda: bed.lock(1).GetFeatures().features, "the format level")
    other, waits = client(), []
    lease = s.acquire(other, lease=HOUR).ok()
    for options in {"wait": "forever"}, {"wait": HOUR, "newest_only": 1}, {"wait": 3 * DAY}, {"wait": HOUR}:
        waits.append(s.acquire(client(ttl=10_000), **options))
        s.await_waiters(other, len(waits))
    bed.kill(1)
    time.sleep(10)
    bed.start(1)
    lease("release").ok()
    for wait in waits:
        wait.ok()("check", need=0).ok()
        wait("release").ok()
    assert [wait.token for wait in waits] == list(range(lease.token + 1, lease.token + 5))


@scenario
def a_pool_changes_its_size_while_it_is_in_use(s):
    client = s.client()
    old = [s.acquire(client, permits=2).ok(slot=slot) for slot in (0, 1)]
    s.acquire(client, permits=4).fails("Error", "limit 2")
    s.acquire(client, permits=2).fails("LockTimeout")
    waits = []
    for options in {"permits": 4}, {"permits": 4, "take": 2, "lease": HOUR}, {"permits": 1}, {"permits": 4}:
        waits.append(s.acquire(client, wait=MINUTE, **options))
        s.await_waiters(client, len(waits))
    grown, lease, alone, last = waits
    old[0]("release").ok()
    grown.ok(slot=0)
    client("describe", name=s.name).ok(limit=2, waiter_count=3)
    old[1]("release").ok()
    lease.ok(slots="1 2")
    client("describe", name=s.name).ok(limit=4, waiter_count=2)
    for lock in grown, lease:
        lock("release").ok()
    alone.ok(slot=0)
    client("describe", name=s.name).ok(limit=1, waiter_count=1)
    alone("release").ok()
    last.ok(slot=0)


@scenario
def a_request_without_a_meaning_is_refused_and_holds_nothing(s):
    client = s.client()
    many = [f"exclusive:/{i}" for i in range(65)]
    for members in [], ["exclusive:/a", "shared:/a"], many:
        acquire_set(s, client, *members).fails("InvalidArgument", field="names")
    acquire_set(s, client, *many[:2], fast=1).fails("InvalidArgument", field="names")
    acquire_set(s, client, *many[:2], newest_only=1).fails("InvalidArgument", field="newest_only")
    for field, options in [("value", {"value": VALUE + "x"}), ("value", {"value": "x", "fast": 1}),
                           ("lease_ms", {"lease": 999}), ("lease_ms", {"lease": 31 * DAY}),
                           ("lease_ms", {"lease": HOUR, "fast": 1}), ("max_hold_ms", {"lease": HOUR, "max_hold": 5}),
                           ("lease_id", {"lease": HOUR, "lease_id": "mine"}), ("lease_id", {"lease_id": ""}),
                           ("wait_ms", {"newest_only": 1, "wait": "forever"})]:
        s.acquire(client, **options).fails("InvalidArgument", field=field)
    assert names_in_use(s, client) == []
    acquire_set(s, client, *many[:64]).ok()("extend", lease=HOUR).fails("InvalidArgument", field="lock")
