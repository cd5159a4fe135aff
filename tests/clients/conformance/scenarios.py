"""What every client library promises (README.md). Each option has an effect here that no other option has.

    scenarios.py COMMAND...
"""
import contextlib
import hashlib
import os
import pathlib
import re
import signal
import time

import closing
import forcing
import kinds
import leaders
import routine
import stalls
from clients.conformance.runner import MINUTE, main
from rig import BUILD, MEMORY, Bed, Daemon, Redis, free_port
from rig.access import OPEN, apply_access

SCENARIOS = []
scenario = SCENARIOS.append
SHORT_TTL = 10_000
A_WHILE = range(0, 5 * MINUTE)  # anything that a scenario measures


# ---- Leases and outages. They come first, because they take longest. ----

@scenario
def a_blocked_process_keeps_its_lock(s):
    s.use_own_interpreter()
    lock = s.acquire(s.client(ttl=SHORT_TTL)).ok()
    s.interpreter("block", **{"for": 2 * SHORT_TTL}).ok()
    lock("check", need=0).ok()
    assert lock.received("lost") == []
    assert [holder["token"] for holder in s.service.operator("describe", s.name)["holders"]] == [lock.token]


@scenario
def a_silent_connection_is_kept_until_another_one_answers(s):
    proxy = s.proxy()
    client = s.client(endpoints=proxy.endpoint, ttl=2 * SHORT_TTL)
    lock, connections = s.acquire(client).ok(), proxy.connections
    proxy.is_closed = proxy.is_cut = True
    s.wait_for(lambda: proxy.connections > connections, "an attempt to replace the connection")
    proxy.is_cut = False
    s.wait_for(lambda: lock("check", need=0).ok().result.number("remaining") > 1.5 * SHORT_TTL, "a renewed lease")
    lock("release").ok()


@contextlib.contextmanager
def stopped_clock(node, directory):
    clock = pathlib.Path(directory, str(node.pid), "ms")
    clock.parent.mkdir(exist_ok=True)
    node.stop()  # or its clock could pass ours meanwhile
    clock.touch()
    os.truncate(clock, int(time.clock_gettime(time.CLOCK_BOOTTIME) * 1000))
    node.cont()
    try:
        yield
    finally:
        clock.unlink()


@scenario
def a_release_returns_before_its_commit(s):
    """Nothing commits while both followers are stopped. A leader promises only for 100 ms after its last commit, which
    a busy machine never meets, so its clock stands still meanwhile (odd_host.c). The first turns may come before the
    followers have announced that they honour promises."""
    bed = Bed(nodes=3, directory=MEMORY, options=["--election-timeout=3s"])
    bed.on_disk = ["sh", "-c", f'ODD_HOST={bed.dir}/$$ LD_PRELOAD={BUILD}/tests/cluster/libodd_host.so exec "$@"', "sh"]
    s.enter_context(bed)

    def returns_without_followers():
        leader = bed.leader()
        followers = [node.process for i, node in bed.nodes.items() if i != leader]
        client = s.client(endpoints=bed.endpoints([leader]), ca=None, server_name=None, credential=None)
        s.acquire(client).ok()("release").ok()  # this opens the session
        with stopped_clock(bed.nodes[leader].process, bed.dir):
            lock = s.acquire(client).ok()
            try:
                for follower in followers:
                    follower.stop()
                release = lock("release")
                has_returned = release.is_answered_within(seconds=2)
            finally:
                for follower in followers:
                    follower.cont()
        release.ok()
        s.acquire(client).ok()("release").ok()
        return has_returned

    s.wait_for(returns_without_followers, "a release that returns without its commit")


@scenario
def a_release_precedes_every_later_acquire(s):
    clients, tokens = [s.client(), s.client()], []
    for turn in range(12):  # each client follows itself and the other
        lock = s.acquire(clients[turn // 2 % 2]).ok()
        tokens.append(lock.token)
        lock("release").ok()
    assert tokens == sorted(set(tokens))


@scenario
def a_stopped_process_knows_of_its_loss_when_it_continues(s):
    other = s.client()
    s.use_own_interpreter(process_group=0)  # under Wine, it has two processes
    lock = s.acquire(s.client(ttl=SHORT_TTL)).ok()
    os.killpg(s.interpreter.process.pid, signal.SIGSTOP)
    try:
        assert s.acquire(other, wait=MINUTE).token > lock.token
        check = lock("check", need=0)
    finally:
        os.killpg(s.interpreter.process.pid, signal.SIGCONT)
    check.fails("LockLost", cause="lease")
    lock.next("lost").has(cause="lease")


@scenario
def waits_and_elections_outlast_an_outage(s):
    proxy, other = s.proxy(), s.client()
    client = s.client(endpoints=proxy.endpoint, ttl=SHORT_TTL, timeout=2000, lock_delay=9 * MINUTE)
    blocker, lock = s.acquire(other).ok(), s.acquire(client, name=f"{s.name}/held", wait=MINUTE).ok()
    waits = [s.acquire(client, wait=wait, shared=1) for wait in ("forever", 10 * MINUTE)]
    election = client("elect", name=s.name, listen=1).ok()
    s.await_waiters(other, 3)
    proxy.is_cut = True
    while client.next("state")["state"] != "disconnected":
        pass
    election.next("failed").has(type="Unavailable")
    lock.next("lost").has(cause="lease")
    s.await_waiters(other, 0)
    s.wait_for(lambda: client("state").ok().result["state"] == "disconnected", "the state")
    other("describe", name=f"{s.name}/held").ok(lock_delay_left=range(5 * MINUTE, 9 * MINUTE + 1))
    proxy.is_cut = False
    s.await_waiters(other, 3)
    election("close").ok()
    blocker("release").ok()
    assert all(wait.token > blocker.token for wait in waits)


@scenario
def a_wait_outlasts_an_outage_of_redis(s):
    redis = s.enter_context(Redis())
    redis.kill()
    s.use_own_interpreter(FENCELOCK_REDIS=redis.address)
    if os.environ.get("GATEWAY_ONLY"):
        s.interpreter("client").fails("InvalidArgument", "FENCELOCK_REDIS", field="redis")
        return
    wait = s.acquire(s.client(timeout=500), fast=1, wait="forever")
    s.wait_for(lambda: any(redis.address in line for line in s.interpreter.log), "the log")
    redis.start()
    wait.ok(fast_token=range(1, 2**63))


@scenario
def progress_keeps_a_lock_and_a_leadership(s):
    s.use_own_interpreter()  # hundreds of calls of other scenarios would delay its reports
    client = s.client()
    lock = s.acquire(client, max_hold=8000).ok()
    election = client("elect", name=f"{s.name}/leader", max_hold=8000).ok()
    token = election.await_term()
    for _ in range(20):
        lock("progress").ok()
        election("progress").ok()
        time.sleep(0.5)
    lock("check", need=0).ok()
    election("leads", need=0).ok(leads=1, token=token)
    lock.next("lost").has(cause="no_progress")
    election.await_term(after=token)
    s.acquire(client, wait=MINUTE).ok()
    listed = s.service.operator("history", "--lost", s.name)["losses"]
    assert [loss["cause"] for loss in listed if loss["name"] == s.name] == ["no_progress"], listed


@scenario
def every_call_has_a_deadline(s):
    proxy = s.proxy()
    proxy.is_cut = True
    client = s.client(endpoints=proxy.endpoint, timeout=300)
    calls = [s.acquire(client, wait=100), client("names", prefix=s.name), client("watch", name=s.name, prefix=1)]
    calls += [client(verb, name=s.name) for verb in ("describe", "history", "watch", "observe")]
    for call in calls:
        call.fails("Unavailable")


@scenario
def a_call_that_runs_out_of_time_names_the_last_connection_error(s):
    faults = {"refused": {"endpoints": s.service.dead_endpoints}, "TLS": {"ca": None, "server_name": None}}
    for cause, options in faults.items():
        client = s.client(timeout=3000, **options)
        calls = [s.acquire(client, wait=100, **kind) for kind in (
            {}, {"fast": 1}, {"newest_only": 1}, {"lease": MINUTE}, {"lease_id": "1" * 32},
            {"lease": MINUTE, "newest_only": 1})]
        calls += [client(verb, name=s.name) for verb in ("describe", "history", "watch", "observe")]
        calls += [client("names", prefix=s.name), client("watch", name=s.name, prefix=1),
                  client("release_lease", name=s.name, lease_id="1" * 32)]
        for call in calls:
            assert cause in call.answer()["message"], (call.text, call.result)


@scenario
def a_repeated_release_reports_only_real_losses(s):
    proxy, other = s.proxy(), s.client()
    client = s.client(endpoints=proxy.endpoint)
    lost = s.acquire(client).ok()
    broken, whole = (kinds.acquire_set(s, client, f"exclusive:/{n}/a", f"exclusive:/{n}/b").ok()
                     for n in ("broken", "whole"))
    more_than_remembered = [{}] * 140 + [{"fast": 1}] * 20 + [{"lease": 9 * MINUTE}]
    locks = [s.acquire(client, name=f"{s.name}/{n}", **kind) for n, kind in enumerate(more_than_remembered)]
    for lock in locks:
        lock.ok()
    connections = proxy.connections

    def await_arrival(has_arrived, what):
        """A client gives a silent connection up in the end. What it has not sent by then goes out later."""
        s.wait_for(lambda: has_arrived() or proxy.connections > connections, what)

    proxy.delay_s = 3600  # requests arrive, and answers do not
    s.force_release(lost.token)
    s.service.operator("force-release", f"{s.name}/broken/b", "--token", broken.token,
                       "--by", "oncall", "--reason", "stuck")
    losses, releases = [lock("release") for lock in (lost, broken)], [whole("release")]
    await_arrival(lambda: not {"/broken/a", "/whole/a"} & set(kinds.names_in_use(s, other)), "the release of the sets")
    releases += [lock("release") for lock in locks]
    for fast in None, 1:
        await_arrival(lambda fast=fast: not other("names", prefix=s.name, fast=fast).ok().received("name"), "releases")
    proxy.delay_s = 0
    proxy.disconnect()
    for release in releases:
        release.ok()
    for release in losses:
        release.fails("LockLost")


@scenario
def a_fast_lock_has_one_timeout_to_find_its_servers_and_to_acquire(s):
    # The search takes half a timeout, so a whole one after it would end at 24 s. The right answer has 6 s to spare.
    client = s.client(endpoints=s.service.dead_endpoints, timeout=16000)
    longer = s.client(endpoints=s.service.dead_endpoints, timeout=22000)
    fast = s.acquire(client, fast=1)
    s.acquire(longer).fails("Unavailable")
    assert not fast.queue("answer").empty()
    fast.fails("Unavailable")


@scenario
def silent_calls_delay_no_others_and_end_with_their_client(s):
    proxy = s.proxy()
    proxy.is_cut = True
    silent = s.client(endpoints=proxy.endpoint, timeout=30 * MINUTE)
    calls = [silent("describe", name=s.name) for _ in range(300)]
    s.client()("describe", name=s.name).ok()
    silent("close").ok()
    for call in calls:
        call.fails("Error", "closed")


# ---- Clients ----

@scenario
def options_reach_the_session(s):
    identities = {"by-text": {}, "by-file": {"credential": None, "credential_file": s.service.dir / "by-file"},
                  "by-cert": {"credential": None, **s.service.certificate}}
    for identity, options in identities.items():
        lock = s.acquire(s.client(name=f"host {identity}", ttl=20 * MINUTE, lock_delay=1500, **options), shared=1).ok()
        session = s.session(f"host {identity}")
        assert (session["identity"], session["ttl_ms"]) == (identity, 20 * MINUTE), session
        lock("check", need=10 * MINUTE).ok(remaining=range(10 * MINUTE, 20 * MINUTE))
        lock("check", need=20 * MINUTE).fails("LockLost")


@scenario
def a_renewed_credential_takes_over_without_a_failure(s):
    secret = s.service.dir / "renewed"
    old, new = (s.service.add_secret("by-file") for _ in range(2))
    with_old, with_new = s.client(credential=old), s.client(credential=new)

    def is_accepted(client):
        return "type" not in client("describe", name=s.name).answer()
    s.wait_for(lambda: is_accepted(with_new), "the node to know both")
    secret.write_text(old)
    client = s.client(credential=None, credential_file=secret)
    lock = s.acquire(client).ok()
    secret.write_text("not-yet-known-to-the-node")
    s.acquire(client, name=f"{s.name}/before").ok()
    secret.write_text(old)
    digest = hashlib.sha256(old.encode()).hexdigest()
    past = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 60))
    s.service.set_secrets(s.service.secrets().replace(digest, f"{digest} expires={past}"))
    s.wait_for(lambda: not is_accepted(with_old), "the expiry")
    for useless in old, "not-yet-known-to-the-node", s.service.credential:  # the last has another identity
        secret.write_text(useless)
        for call in [s.acquire(client, name=f"{s.name}/refused/{i}") for i in range(5)]:
            call.fails("PermissionDenied", "expired")
        # After half a second of silence, as on a busy machine, the client looks for another stream until the old one
        # answers. No new stream accepts these secrets, so "connected" proves that the old one was kept.
        s.wait_for(lambda: client("state").ok().result["state"] == "connected", "the old stream")
    secret.write_text(new)
    for call in [s.acquire(client, name=f"{s.name}/after/{i}") for i in range(5)]:
        call.ok()
    lock("check", need=0).ok()
    lock("release").ok()


@scenario
def each_tls_setting_has_its_own_default(s):
    s.use_own_interpreter(**s.service.trust, FENCELOCK_KEY=os.fspath(s.service.certificate["key"]),
                          FENCELOCK_ENDPOINTS=s.service.endpoints)
    cert = s.service.certificate["cert"]
    s.acquire(s.client(endpoints=None, ca=None, server_name=None, credential=None, cert=cert)).ok()


@scenario
def refusals_say_why(s):
    s.acquire(s.client(), name="other/1").fails("PermissionDenied", "by-text")
    s.acquire(s.client(credential="wrong"), wait="forever").fails("PermissionDenied")
    stranger = s.client(server_name="other.test", timeout=4000)  # time for a handshake on a busy host
    s.acquire(stranger, name="app/stranger", wait="forever")
    s.wait_for(lambda: any("app/stranger" in line and "other.test" in line for line in s.interpreter.log), "the log")
    for call in s.acquire(stranger), stranger("watch", name=s.name), stranger("observe", name=s.name):
        call.fails("PermissionDenied", "other.test")
    s.acquire(s.client(endpoints=s.service.dead_endpoints, timeout=300)).fails("Unavailable")


@scenario
def a_refused_query_fails_before_its_timeout(s):
    for credential, name in ("wrong", s.name), (s.service.credential, "other/1"):
        client = s.client(credential=credential, timeout=5 * MINUTE)
        for call in client("describe", name=name), client("history", name=name), client("watch", name=name):
            call.fails("PermissionDenied")


@scenario
def a_refusal_for_overload_says_when_to_retry(s):
    peer = f"127.0.0.1:{free_port()}"
    node = s.enter_context(Daemon(
        "--node-id=1", "--dir", s.service.dir / "limited", "--disk-reserve=4M", "--bootstrap", "--bootstrap-wait=0",
        "--listen=127.0.0.1:0", f"--peer-listen={peer}", f"--peer=1={peer}")).await_ready()
    apply_access([f"--peer=1={peer}"], *OPEN, "* limit queries=1")
    client = s.client(endpoints=node.grpc, ca=None, server_name=None, credential=None)

    def long_pauses():
        calls = [client("describe", name=s.name) for _ in range(5)]
        return [ms for call in calls if (ms := call.answer().number("retry_after")) > 100]
    assert max(s.wait_for(long_pauses, "a refusal")) <= 1000


@scenario
def an_option_without_effect_warns_once(s):
    s.use_own_interpreter()
    client = s.client(lock_delay=1000)
    for _ in range(2):
        lease = s.acquire(client, lease=MINUTE).ok()
        lease("release").ok()
    lease_id = s.acquire(client, lease=MINUTE).ok().result["lease_id"]
    s.acquire(client, name=f"{s.name}/fast", fast=1).ok()  # the delay has its effect there
    s.acquire(client, lease_id=lease_id, value="new").ok()

    def warnings(option):
        return [line for line in s.interpreter.log if re.search(f"(?i){option}.* no effect", line)]

    s.wait_for(lambda: warnings("value"), "the log")
    [warning] = warnings("lock_?delay")
    assert "a lease" in warning


@scenario
def a_lease_refuses_a_report_of_progress(s):
    client = s.client()
    lease = s.acquire(client, lease=MINUTE).ok()
    for each in lease, s.acquire(client, lease_id=lease.result["lease_id"]).ok():
        if os.environ.get("SIGNAL_SAFE_PROGRESS"):
            each("progress").ok()
        else:
            assert "extend" in each("progress").answer().get("message", "").lower()
    lease("release").ok()


@scenario
def wrong_arguments_are_named(s):
    client = s.client()
    for verb in "acquire", "elect", "describe", "history", "observe":
        for name in "", "app/" + "x" * 600, "app/\x01":
            client(verb, name=name).fails("InvalidArgument", field="name")
    s.acquire(client, fast=1, shared=1).fails("InvalidArgument", field="mode")
    s.acquire(client, min_hold=31 * kinds.DAY).fails("InvalidArgument", field="min_hold_ms")
    s.interpreter("client", endpoints=s.service.endpoints, ttl=5).fails("InvalidArgument", field="ttl_ms")
    s.interpreter("client", endpoints="127.0.0.1:port").fails("InvalidArgument", field="endpoints")


@scenario
def closing_notifies_holders_and_ends_calls(s):
    client, other = s.client(), s.client()
    client("state").ok(state="idle")
    locks = [s.acquire(client).ok(), s.acquire(client, name=f"{s.name}/fast", fast=1).ok()]
    change = client.next("state")
    if change["state"] == "disconnected":  # the first answer of the node was slow
        change = client.next("state")
    change.has(state="connected")
    # After a stall, a resume that the client has given up can still replace its stream for a moment.
    assert client("state").ok().result["state"] in ("connected", "disconnected")
    s.wait_for(lambda: client("state").ok().result["state"] == "connected", "the state")
    election = client("elect", name=f"{s.name}/leader").ok()
    election.await_term()
    wait, watch = s.acquire(client, wait="forever"), client("watch", name=s.name)
    watch.next("event")
    s.await_waiters(other, 1)
    client("close").ok()
    for lock in locks:
        lock("check", need=0).fails("LockLost", cause="client_closed")
        lock.next("lost").has(cause="client_closed")
        assert lock("release").answer().get("type") in (None, "LockLost")
    election("leads", need=0).ok(leads=0)
    election("close").ok()
    for call in wait, watch, s.acquire(client), client("describe", name=s.name):
        call.fails("Error", "closed")
    client("state").ok(state="closed")
    s.acquire(other).ok()
    s.acquire(other, name=f"{s.name}/fast", fast=1).ok()


# ---- Locks ----

@scenario
def one_holder_and_a_timeout_that_names_it(s):
    first, second = s.client(name="first"), s.client()
    lock = s.acquire(first).ok(name=s.name, fast_token=0, token=range(1, 2**53))
    for client, wait in (second, 0), (second, 50), (first, 0):
        s.acquire(client, wait=wait).fails("LockTimeout", "held by first", holder="first", holder_token=lock.token)
    lock("release").ok()
    lock("check", need=0).fails("LockLost")
    assert s.acquire(second).token > lock.token
    assert lock.received("lost") == []


@scenario
def readers_share_and_permits_are_counted(s):
    client = s.client()
    for mode, options, refused in ("shared", {"shared": 1}, {}), ("counted", {"permits": 2}, {"permits": 2}):
        name = f"{s.name}/{mode}"
        tokens = [s.acquire(client, name=name, **options).token for _ in range(2)]
        s.acquire(s.client(), name=name, **refused).fails("LockTimeout")
        holders = client("describe", name=name).ok(limit=options.get("permits", 0)).received("holder")
        assert [holder.has(mode=mode).number("token") for holder in holders] == tokens


@scenario
def a_fast_lock_is_in_redis(s):
    client = s.client(name="quick")
    lock = s.acquire(client, fast=1).ok(token=0, fast_token=range(1, 2**63))
    token = lock.result.number("fast_token")
    assert s.service.redis("EXISTS", f"fencelock:lock:{s.name}") == 1
    s.acquire(s.client(), fast=1).fails("LockTimeout", holder="quick", holder_token=token)
    client("describe", name=s.name, fast=1).ok().next("holder").has(client="quick", token=token)
    client("names", prefix=s.name, fast=1).ok().next("name").has(name=s.name, token=token)
    assert client("names", prefix=s.name).ok().received("name") == []
    successor = s.acquire(client, fast=1, wait="forever")
    lock("release").ok()
    successor.ok(fast_token=range(token + 1, 2**63))


@scenario
def a_minimum_hold_outlasts_the_release(s):
    client = s.client()
    s.acquire(client, min_hold=9 * MINUTE).ok()("release").ok()
    s.acquire(client).fails("LockTimeout", "minimum hold", holder_token=0)
    client("describe", name=s.name).ok(lock_delay_left=range(5 * MINUTE, 9 * MINUTE + 1))


@scenario
def a_refusal_gives_its_durations_in_the_units_of_describe(s):
    client = s.client()
    lock = s.acquire(client, min_hold=210 * MINUTE).ok()
    s.wait_for(lambda: " s (token" in s.acquire(client).fails("LockTimeout")["message"], "a hold of a second")
    lock("release").ok()
    s.acquire(client).fails("LockTimeout", "blocked for another 3 h ")


@scenario
def a_minimum_hold_outlasts_the_closing_of_its_client(s):
    client = s.client()
    s.acquire(client, min_hold=9 * MINUTE).ok()
    client("close").ok()
    s.acquire(s.client()).fails("LockTimeout", "minimum hold", holder_token=0)


@scenario
def a_loss_has_its_cause(s):
    client = s.client(name="to be ended")
    lock = s.acquire(client).ok()
    s.force_release(lock.token)
    assert "oncall" in lock.next("lost").has(cause="force_release", reason="stuck")["by"]
    lock("check", need=0).fails("LockLost", cause="force_release")
    lock("release").fails("LockLost", cause="force_release")
    lock, wait = s.acquire(client).ok(), s.acquire(client, wait="forever")
    s.await_waiters(client, 1)
    s.service.operator("end-session", s.session("to be ended")["session_id"], "--reason", "retired")
    lock.next("lost").has(cause="session_end", reason="retired")
    wait.fails("LockLost")


@scenario
def a_holder_is_notified_of_a_waiter(s):
    client, other = s.client(), s.client()
    first = s.acquire(client).ok()
    s.acquire(other).fails("LockTimeout")
    assert first.received("waiter") == []
    second = s.acquire(other, wait=MINUTE)
    first.next("waiter")
    third = s.acquire(client, wait=MINUTE)
    s.await_waiters(client, 2)
    first("release").ok()
    second.ok().next("waiter")  # it was granted with a queue
    second("release").ok()
    assert third.token > second.token


@scenario
def a_cancelled_call_takes_no_lock(s):
    client = s.client()
    s.acquire(client, name=f"{s.name}/session").ok()
    early = s.acquire(client, cancelled=1, min_hold=9 * MINUTE)
    assert early.answer().get("type") in ("Cancelled", "Unsupported"), early.result
    lock, wait = s.acquire(client).ok(), s.acquire(client, wait="forever")
    s.await_waiters(client, 1)
    if wait("cancel").answer().get("type") == early.result["type"] == "Unsupported":
        return  # a thread of Python cannot be cancelled
    wait.fails("Cancelled")
    s.await_waiters(client, 0)
    lock("release").ok()
    s.acquire(client).ok()


@scenario
def a_dropped_lock_stays_held(s):
    client = s.client()
    lock = s.acquire(client).ok()
    lock("drop").ok()
    s.acquire(client, wait=500).fails("LockTimeout", holder_token=lock.token)


@scenario
def idempotency_keys_are_the_same_everywhere(s):
    s.interpreter("key", name="invoice/1#", item="mail é").ok(key="invoice/1%23#mail%20%C3%A9")


# ---- Queries ----

@scenario
def holders_and_waiters_are_described(s):
    client, waiter = s.client(name="holder", ttl=60 * MINUTE), s.client(name="waiter")
    lock = s.acquire(client).ok()
    for _ in range(2):
        s.acquire(waiter, wait="forever", shared=1)
    s.await_waiters(client, 2)
    found = client("describe", name=s.name).ok(lock_delay_left=0)
    holder = {"client": "holder", "token": lock.token, "mode": "exclusive", "held_for": A_WHILE}
    found.next("holder").has(**holder, lease_left=range(50 * MINUTE, 61 * MINUTE))
    found.next("waiter").has(client="waiter", mode="shared", waiting_for=A_WHILE)
    client("names", prefix=s.name).ok().next("name").has(**holder, name=s.name, holders=1, waiters=2)


@scenario
def names_come_in_pages(s):
    client, names = s.client(), [f"{s.name}/{i:04}" for i in range(1005)]
    for start in range(0, len(names), 50):
        for lock in [s.acquire(client, name=name) for name in names[start:start + 50]]:
            lock.ok()
    assert [item["name"] for item in client("names", prefix=s.name).ok().received("name")] == names


@scenario
def history_says_why_holds_ended(s):
    client = s.client(name="worker")
    released = s.acquire(client, shared=1).ok()
    released("release").ok()
    taken = s.acquire(client).ok()
    s.force_release(taken.token)
    current = s.acquire(client).ok()
    time.sleep(1)
    third, second, first = client("history", name=s.name).ok(more=0).received("hold")
    third.has(token=current.token, client="worker", identity="by-text", cause="", ended_ago=0, held_for=A_WHILE[1:])
    assert "oncall" in second.has(token=taken.token, cause="taken by an operator", reason="stuck")["by"]
    first.has(token=released.token, mode="shared", cause="released", ended_ago=A_WHILE[1:])
    assert len(client("history", name=s.name, max=2).ok(more=1).received("hold")) == 2
    assert client("history", name=s.name, ago=10 * MINUTE).ok().received("hold") == []
    client("history", name=s.name, ago=500).ok().next("hold").has(token=current.token)


@scenario
def a_watch_reports_holds_and_changes(s):
    client = s.client(name="watched")
    lock = s.acquire(client).ok()
    one, many = watches = [client("watch", name=s.name, prefix=flag) for flag in (0, 1)]
    for watch in watches:
        watch.next("event").has(kind="present", name=s.name, client="watched", token=lock.token, mode="exclusive")
        watch.next("event").has(kind="caught_up")
    below = s.acquire(client, name=f"{s.name}/1", shared=1).ok()
    many.next("event").has(kind="granted", name=f"{s.name}/1", token=below.token, mode="shared")
    lock("release").ok()
    for watch in one, many:
        watch.next("event").has(kind="ended", token=lock.token, cause="released")
        watch("cancel").ok()
        watch.fails("Cancelled")


# ---- Elections ----

@scenario
def leaders_follow_each_other_and_are_observed(s):
    outsider = s.client()
    observer = outsider("observe", name=s.name)
    observer.next("leader").has(client="", token=0)

    def next_leader(election, name):
        token = election.await_term()
        election("leads", need=0).ok(leads=1, token=token)
        while not (leader := observer.next("leader")).number("token"):
            pass
        leader.has(client=name, token=token)
        return token

    a = s.client(name="a")("elect", name=s.name).ok()
    next_leader(a, "a")
    a("leads", need=10 * MINUTE).ok(leads=0)
    b = s.client(name="b")("elect", name=s.name).ok()
    s.await_waiters(outsider, 1)
    b("leads", need=0).ok(leads=0, token=0)
    b("resign").ok()
    a("resign").ok()
    token = next_leader(b, "b")
    s.await_waiters(outsider, 1)
    s.force_release(token)
    next_leader(a, "a")
    s.wait_for(lambda: not b("leads", need=0).ok().result.number("leads"), "the loss")
    a("close").ok()
    next_leader(b, "b")
    b("close").ok()
    observer.next("leader").has(client="", token=0)
    observer("cancel").ok()
    observer.fails("Cancelled")


def callbacks_report_each_term_and_its_loss(s):
    client = s.client()
    election = client("elect", name=s.name).ok()
    s.force_release(election.next("elected").number("token"))
    election.next("deposed").has(cause="force_release")
    election.next("elected")
    election("resign").ok()
    election.next("elected")
    client("close").ok()
    election.next("deposed").has(cause="client_closed")
    assert election.received("deposed") == []
    election("close").ok()


@scenario
def an_election_reports_its_errors_and_continues(s):
    secret = s.service.dir / "rotated"
    secret.write_text("wrong")
    election = s.client(credential=None, credential_file=secret, ttl=SHORT_TTL)("elect", name=s.name, listen=1).ok()
    election.next("failed").has(type="PermissionDenied")
    secret.write_text(s.service.credential)
    election.await_term()


@scenario
def an_election_without_a_listener_logs_its_errors(s):
    s.client(ca=None, server_name=None, timeout=500)("elect", name="app/unheard").ok()
    s.wait_for(lambda: any("app/unheard" in line and "TLS" in line for line in s.interpreter.log), "the log")


# ---- Tests of applications ----

@scenario
def a_throw_away_node_makes_locks_busy_and_lost(s):
    node = s.interpreter("node").ok()
    plain = {"endpoints": node.result["endpoints"], "ca": None, "server_name": None, "credential": None}
    client = s.client(**plain)
    node("hold", name=s.name).ok()
    s.acquire(client).fails("LockTimeout", holder="test-node")
    node("free", name=s.name).ok()
    assert "nobody holds" in node("lose", name=s.name).answer()["message"]
    lock = s.acquire(client).ok()
    node("lose", name=s.name).ok()
    lock.next("lost").has(cause="force_release")
    client("close").ok()
    node("close").ok()
    s.acquire(s.client(**plain, timeout=300)).fails("Unavailable")


OF_LEAD = [callbacks_report_each_term_and_its_loss] if os.environ.get("NO_LEAD") else leaders.SCENARIOS
main(stalls.SCENARIOS + routine.SCENARIOS + OF_LEAD + SCENARIOS + closing.SCENARIOS + kinds.SCENARIOS
     + forcing.SCENARIOS)
