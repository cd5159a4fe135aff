"""The stored data of a release: COMMIT/data.tar.xz, and in COMMIT/data.json what that release said about it.

The archive has `backup.flb`, a directory `dev` of `fencelock dev`, and the directories `N/data` of a killed cluster:
node 1 was replaced by node 4, node 2 missed the end of the log, and nodes 3 and 4 have all of it. From 0.2.0 on,
`no-snapshot` is the directory of a single node that never took a snapshot. From 0.3.0 on, the cluster has a Redis,
whose keys are in data.json. All of these have rules from a file, which were never imported.

From 0.13.0 on, `document` is the directory of a single node with an access document, which changed after the node's
snapshot and its backup `document.flb`. make_stored.py writes both files.
"""
import contextlib
import hashlib
import json
import os
import pathlib
import subprocess

import released
import rig
from rig import PATIENCE, Bed, Redis
from rig.calls import lock_pb2

CONVERTED = "a5448a7"  # the directories of this release need `fencelock convert`
SECRET = "secret-of-the-payments-team"
HOUR_MS = 3600000
REDIS_PORT = 23379  # a log names its Redis, too


def path(commit, name):
    return os.path.join(released.HERE, commit, name)


def run(*command, check=False, **more):
    return rig.run(*command, code=0 if check else None, **more)


def data(bed, node_id):
    return os.path.join(bed.dir, str(node_id), "data")


@contextlib.contextmanager
def stopped_bed(nodes):
    """A Bed whose nodes are not started. The file `credentials` in its folder knows the identity "payments"."""
    with contextlib.ExitStack() as stack:
        bed = stack.push(Bed(nodes))
        with open(os.path.join(bed.dir, "credentials"), "w") as file:
            file.write(f"payments sha256:{hashlib.sha256(SECRET.encode()).hexdigest()}\n")
        yield bed


def give_document(bed):
    """Runs the manual's commands for data with rules from a file, on a bed whose nodes run."""
    page = pathlib.Path(rig.ROOT, "docs/operations/teams.md").read_text()
    commands = page.partition("### Data with rules from a file")[2].split("```")[1].removeprefix("sh")
    rig.replace_file(f"{bed.dir}/fencelockd.conf", "cluster = bed", *(f"peer = {i}={bed.peer(i)}" for i in bed.alive()))
    environment = rig.environment() | {"PATH": f"{rig.BIN}:{os.defpath}"}
    run("sh", "-ec", commands.replace("/etc/fencelock", bed.dir), cwd=bed.dir, env=environment, check=True)
    bed.await_document()


def use_stored_addresses(bed, commit):
    """A log names its members' addresses for good. So each release has loopback addresses of its own, with a port
    below those that the kernel hands out."""
    for i in bed.nodes:
        bed.hosts[i] = f"127.{int(commit[:2], 16)}.{int(commit[2:4], 16)}.{i}"
        bed.peer_ports[i] = 23363


def unpack(commit, directory):
    """Returns the content of data.json."""
    if not os.path.exists(path(commit, "data.tar.xz")):
        raise AssertionError(f"release {commit} has no stored data: run make_stored.py {commit}")
    os.makedirs(directory, exist_ok=True)
    subprocess.run(["tar", "-xf", path(commit, "data.tar.xz"), "-C", directory], check=True)
    with open(path(commit, "data.json")) as file:
        return json.load(file)


def as_first_node(bed):
    """The options with which `fencelock convert` and `restore` write node 1 of the bed."""
    return ["--cluster", "bed", "--node-id", "1", "--dir", data(bed, 1), "--peer", f"1=127.0.0.1:{bed.peer_ports[1]}"]


def observe(stub, names):
    """The sessions and these locks, without what depends on the time."""
    def describe(name):
        lock = stub.Describe(name=name, timeout=PATIENCE)
        return {"limit": lock.limit, "is_delayed": lock.lock_delay_left_ms > 0,
                "holders": [f"{h.client} {lock_pb2.Mode.Name(h.mode)} {h.token}" for h in lock.holders],
                "waiters": [f"{w.client} {lock_pb2.Mode.Name(w.mode)}" for w in lock.waiters]}

    return {"locks": {name: describe(name) for name in names},
            "sessions": {s.client: {"id": s.session_id, "identity": s.identity, "ttl_ms": s.ttl_ms, "holds": s.holds,
                                    "waits": s.waits} for s in stub.ListSessions(timeout=PATIENCE).sessions}}


def has_kinds(commit):
    return commit in released.commits(since=released.KINDS_SINCE)


def lease_id(name):
    return hashlib.sha256(name.encode()).hexdigest()[:32]


def observe_kinds(stub, names):
    """What format level 2 adds to observe()."""
    def slot(item):
        return f" slot {item.slot}" if item.HasField("slot") else ""

    def describe(name):
        lock = stub.Describe(name=name, timeout=PATIENCE)
        return [*(f"{'lease' if h.is_lease else 'hold'} {h.token}{slot(h)} '{h.value}'" for h in lock.holders),
                *(f"{b.Kind.Name(b.kind)} {b.token}{slot(b)} {b.client} '{b.waits_for}'" for b in lock.blocks)]

    return {name: describe(name) for name in names}


def has_permits(commit):
    return commit in released.commits(since=released.PERMITS_SINCE)


def slots_of(item):
    return [slot for slots in item.slots for slot in range(slots.first, slots.last + 1)]


def observe_permits(stub, names):
    """What format level 3 adds to observe()."""
    def describe(name):
        lock = stub.Describe(name=name, timeout=PATIENCE)
        return [*(f"{item.client} has {item.take}: {slots_of(item)}" for item in (*lock.holders, *lock.blocks)),
                *(f"{waiter.client} waits for {waiter.take}" for waiter in lock.waiters)] if lock.limit else []

    return {name: lines for name in names if (lines := describe(name))}


def has_limits(commit):
    return commit in released.commits(since=released.LIMITS_SINCE)


def observe_limits(stub, names):
    """What format level 4 adds to observe()."""
    def describe(name):
        lock = stub.Describe(name=name, timeout=PATIENCE)
        return [f"{item.client} of {item.limit}" for item in (*lock.holders, *lock.blocks, *lock.waiters) if item.limit]

    return {name: lines for name in names if (lines := describe(name))}


def has_returns(commit):
    return commit in released.commits(since=released.RETURNS_SINCE)


def has_losses(commit):
    return commit in released.commits(since=released.LOSSES_SINCE)


def observe_losses(stub):
    """The list of lost locks, without the sentences for people."""
    fields = "name", "token", "at_unix_ms", "client", "identity", "cause", "ttl_ms", "outage_ms", "by", "reason"
    return [{field: getattr(loss, field) for field in fields} for loss in stub.ListLosses(timeout=PATIENCE).losses]


def has_document(commit):
    return commit in released.commits(since=released.DOCUMENT_SINCE)


def secret_of(team, kind="current"):
    return f"{kind}-secret-of-{team}"


def show_document(bed, tool=rig.TOOL):
    return run(tool, "access", "show", env=bed.environment(), check=True).stdout


def await_saved_loss(bed, name, nodes=None):
    """Nodes write the file in the background, so a kill could lose the line. `nodes`: by default, all that run."""
    def has_saved(i):
        files = [pathlib.Path(data(bed, i), file) for file in ("record", "lost-locks")]  # the second until 0.13.0
        return any(file.exists() and name.encode() in file.read_bytes() for file in files)

    rig.wait_for(lambda: all(map(has_saved, nodes or bed.alive())), f"the saved loss of {name}")


def waiting_lease(part, client):
    """The request of a lease that waits for PART/queue."""
    return {"lease_id": lease_id(f"{part}/{client}"), "client": f"{part}/{client}", "name": f"{part}/queue",
            "lease_ms": HOUR_MS, "wait_ms": 48 * HOUR_MS}


@contextlib.contextmanager
def redis_of(commit, bed, keys=()):
    """The Redis of the stored cluster, if it has one, with keys from dump_keys(). Nodes that start later use it."""
    if not has_permits(commit):
        yield None
        return
    with Redis(port=REDIS_PORT) as redis:
        for ttl_ms, command, key, *values in keys:
            redis(command, key, *values)
            if ttl_ms > 0:
                redis("PEXPIRE", key, ttl_ms)
        bed.options += ["--redis", redis.address]
        yield redis


def dump_keys(redis):
    """The TTL of each key, and the command that writes it. In a file of Redis, the keys would expire by the date."""
    def command(key):
        if redis("TYPE", key) == "string":
            return ["SET", key, redis("GET", key)]
        return ["ZADD", key, *reversed(redis("ZRANGE", key, 0, -1, "WITHSCORES"))]

    return [[redis("PTTL", key), *command(key)] for key in sorted(redis("KEYS", "*"))]


def next_token(stub, name="tail/next"):
    session = stub.create_session(HOUR_MS)
    token = stub.Acquire(session_id=session, name=name, timeout=PATIENCE).token
    stub.CloseSession(session_id=session, timeout=PATIENCE)
    return token


def kill_together(bed):
    """No node sees another one end, which would cancel the waits of its gateway."""
    for i in bed.alive():
        bed.stop(i)
    bed.kill(*bed.alive())
