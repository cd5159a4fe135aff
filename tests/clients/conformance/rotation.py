"""The scenarios for a credential file that changes while the client's old secret still works.

    rotation.py COMMAND...
"""
import hashlib
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

from clients.conformance.kinds import HOUR
from clients.conformance.runner import MINUTE, Service, main
from rig import replace_file
from rig.calls import lock_pb2

SCENARIOS = []
scenario = SCENARIOS.append
# A gateway reports a secret that is in use every 10 s.
UNUSED_MS = 15_000
# A client notices a change of its file within 5 s.
NOTICE_SECONDS = 7


def digest(secret):
    return hashlib.sha256(secret.encode()).hexdigest()


def use_of(s, secret):
    """The secret's entry in `fencelock team ls`."""
    time.sleep(0.5)  # each look starts a process
    [found] = [entry for team in s.service.operator("team", "ls")["teams"] for entry in team["secrets"]
               if digest(secret).startswith(entry["id"])]
    return found


def await_takeover(s, old, new):
    s.wait_for(lambda: use_of(s, new)["was_used"], "a use of the new secret")
    s.wait_for(lambda: use_of(s, old)["unused_for_ms"] > UNUSED_MS, "the last use of the old secret")


def client_with_file(s, **options):
    """Returns a client of a new service, its file, and its secret."""
    s.service = Service(s, "--audit-log", "audit.log")
    proxy, file = s.proxy(), s.service.dir / "by-file"
    client = s.client(endpoints=proxy.endpoint, credential=None, credential_file=file, **options)
    return client, proxy, file, file.read_text().strip()


def caught_up_watch(s, client):
    watch = client("watch", name=s.name, prefix=1)
    while watch.next("event")["kind"] != "caught_up":
        pass
    return watch


def check_hand_over(watch):
    """No event is lost or repeated. libfencelock reports that it has caught up after each new call."""
    kinds = []
    while "granted" not in kinds:
        kinds.append(watch.next("event")["kind"])
    assert [kind for kind in kinds if kind != "caught_up"] == ["ended", "granted"], kinds


def refusals(s):
    return (s.service.dir / "audit.log").read_text().count("CREDENTIAL_UNKNOWN")


@scenario
def a_new_secret_takes_over_with_all_locks_waits_and_watches(s):
    client, proxy, file, old = client_with_file(s)
    other = s.client()
    locks = [s.acquire(client, name=f"{s.name}/{i}", **kind).ok() for i, kind in enumerate([{}, {"fast": 1}])]
    blocker = s.acquire(other).ok()
    first = s.acquire(client, wait=10 * MINUTE)
    s.await_waiters(other, 1)
    s.acquire(other, wait=10 * MINUTE)
    s.await_waiters(other, 2)
    watch = caught_up_watch(s, client)
    client.received("state")
    connections, new = proxy.connections, s.service.add_secret("by-file")
    replace_file(file, new)
    await_takeover(s, old, new)
    # A busy machine can make the client look for another connection, and it reports that.
    states = [event["state"] for event in client.received("state")]
    assert proxy.connections == connections or "disconnected" in states, "a new connection"
    assert proxy.connections != connections or not states, states
    blocker("release").ok()
    first.ok()
    check_hand_over(watch)
    for lock in locks:
        lock("check", need=0).ok()
        lock("release").ok()


@scenario
def a_client_without_a_session_takes_only_its_own_teams_secret(s):
    client, _, file, old = client_with_file(s)
    lease = s.acquire(client, lease=HOUR).ok()
    watch = caught_up_watch(s, client)
    replace_file(file, s.service.credential)
    s.wait_for(lambda: use_of(s, s.service.credential)["was_used"], "a trial of the other team's secret")
    time.sleep(1)
    lease("release").ok()  # only its own team may do that
    new = s.service.add_secret("by-file")
    replace_file(file, new)
    await_takeover(s, old, new)
    s.acquire(client, lease=HOUR).ok()
    check_hand_over(watch)


@scenario
def watches_that_exceed_the_rate_of_queries_together_survive_a_new_secret(s):
    client, _, file, old = client_with_file(s, timeout=5000)
    watches = [caught_up_watch(s, client) for _ in range(50)]
    new = s.service.add_secret("by-file")
    s.service.operator("team", "limit", "by-file", "queries=5")  # after a burst of 10, the others need 8 s
    replace_file(file, new)
    await_takeover(s, old, new)
    s.acquire(s.client()).ok()
    for watch in watches:
        while (event := watch.next("event"))["kind"] == "caught_up":
            pass
        assert event["kind"] == "granted", event


@scenario
def a_useless_file_costs_no_lock_even_at_a_reconnect(s):
    client, proxy, file, old = client_with_file(s)
    lock, expired = s.acquire(client).ok(), s.service.add_secret("by-file")
    s.service.set_secrets(s.service.secrets().replace(digest(expired), f"{digest(expired)} expires=2020-01-01"))
    for i, useless in enumerate(["", old[:20], s.service.credential, expired]):
        file.write_text(useless)
        time.sleep(NOTICE_SECONDS)
        proxy.disconnect()
        s.acquire(client, name=f"{s.name}/{i}").ok()
        client("describe", name=s.name).ok()
    lock("release").ok()


@scenario
def an_unknown_secret_is_tried_seldom_until_the_cluster_knows_it(s):
    client, _, file, old = client_with_file(s)
    lock = s.acquire(client).ok()
    new = s.service.tool("credential", "by-file", "--add", "credentials").strip()
    replace_file(file, new)
    s.wait_for(lambda: refusals(s), "a trial")
    time.sleep(14)  # the second trial comes after 5 s, and the third 10 s later
    assert refusals(s) <= 3, refusals(s)
    s.service.set_secrets(s.service.secrets())
    await_takeover(s, old, new)
    lock("release").ok()


def start_fake_gateway(s, **methods):
    """Returns its endpoint."""
    gateway, certs = grpc.server(ThreadPoolExecutor(2)), s.service.dir / "certs"
    gateway.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("fencelock.v1.LockService", methods)])
    port = gateway.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials(
        [((certs / "node.key").read_bytes(), (certs / "node.crt").read_bytes())]))
    gateway.start()
    s.callback(gateway.stop, 0)
    return f"127.0.0.1:{port}"


@scenario
def a_restarted_watch_outlasts_the_rate_of_queries(s):
    """The gateway is a fake, because a real one continues most interrupted watches by itself."""
    calls = [("CAUGHT_UP", grpc.StatusCode.UNAVAILABLE, "WATCH_INTERRUPTED"),
             (None, grpc.StatusCode.RESOURCE_EXHAUSTED, "RATE_LIMITED"),
             ("PRESENT", grpc.StatusCode.PERMISSION_DENIED, "DENIED")]

    def watch(_, context):
        kind, code, reason = calls.pop(0)
        if kind:
            yield lock_pb2.WatchResponse(kind=kind, name=s.name, token=1, index=1).SerializeToString()
        context.set_trailing_metadata([("fencelock-reason", reason)])
        context.abort(code, reason)

    client = s.client(endpoints=start_fake_gateway(s, Watch=grpc.unary_stream_rpc_method_handler(watch)))
    events = client("watch", name=s.name)
    while events.next("event")["kind"] != "present":
        pass


@scenario
def a_trial_that_gets_no_answer_is_repeated_soon(s):
    """The gateway is a fake, because a real one cannot be made to fail only the trials."""
    trials, used = [], []

    def secret_of(context):
        return dict(context.invocation_metadata())["authorization"].removeprefix("Bearer ")

    def get_features(_, context):
        if secret_of(context) == "new":
            trials.append(time.monotonic())
            if len(trials) < 5:
                context.abort(grpc.StatusCode.UNAVAILABLE, "no leader")
        return lock_pb2.GetFeaturesResponse(identity="by-file").SerializeToString()

    def describe(_, context):
        used.append(secret_of(context))
        return b""

    endpoint = start_fake_gateway(s, GetFeatures=grpc.unary_unary_rpc_method_handler(get_features),
                                  Describe=grpc.unary_unary_rpc_method_handler(describe))
    file = s.service.dir / "for-fake"
    file.write_text("old")
    client = s.client(endpoints=endpoint, credential=None, credential_file=file)
    client("describe", name=s.name).ok()
    replace_file(file, "new")
    started = time.monotonic()
    while used[-1] != "new":
        assert time.monotonic() < started + 70, trials  # after four refusals, it would take 75 s
        time.sleep(0.5)
        client("describe", name=s.name).ok()
    assert len(trials) == 5, trials


if __name__ == "__main__":
    main(SCENARIOS)
