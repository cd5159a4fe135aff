"""Usage: tests/python tests/releases/make_stored.py COMMIT [BUILD_DIRECTORY]

Lets the programs of a release write its stored data (stored.py). Run it once for each release, and commit the result.
"""
import glob
import hashlib
import json
import os
import queue
import shutil
import signal
import subprocess
import sys
import time

import released
import stored
from stored import HOUR_MS

from rig import Dev, wait_for
from rig.calls import Stub, error_of, lock_pb2

RULES = """serial {serial}
anonymous admin,read,force *
anonymous acquire snapshot/
payments acquire snapshot/
"""
TAIL_RULES = "anonymous acquire tail/\npayments acquire tail/\n"


class Story:
    """Leaves every kind of state under one prefix."""

    def __init__(self, address, prefix):
        self.stub, self.payments = Stub(address), Stub(address, stored.SECRET)
        self.prefix, self.names, self.open_calls = prefix, set(), []
        self.a, self.b = self.session("a"), self.session("b")
        self.hold_and_wait()
        self.end_holds()
        self.repeat_requests()
        owned = self.payments.create_session(HOUR_MS, prefix + "owned")
        assert self.payments.Acquire(session_id=owned, name=self.name("owned")).granted

    def detach(self):
        """Breaks the call of a waiting lease, if the story has one."""

    def reattach(self):
        """Repeats that call."""

    def name(self, name):
        self.names.add(self.prefix + name)
        return self.prefix + name

    def session(self, client, ttl_ms=HOUR_MS, lock_delay_ms=600000):
        return self.stub.create_session(ttl_ms, self.prefix + client, lock_delay_ms=lock_delay_ms)

    def acquire(self, session, name, **more):
        return self.stub.Acquire(session_id=session, name=self.name(name), **more).token

    def release(self, name, token):
        self.stub.Release(session_id=self.a, name=self.name(name), token=token)

    def wait(self, session, name, wait_ms=HOUR_MS, **more):
        self.open_calls.append(self.stub.future("Acquire", None, session_id=session, name=self.name(name),
                                                wait_ms=wait_ms, **more))
        time.sleep(0.3)  # nothing shows that a repeated request has arrived
        return self.open_calls[-1]

    def wait_in_stream(self, client, name, **more):
        """Unlike the wait of a single call, it stays when its gateway is lost."""
        request, requests = lock_pb2.OpenSessionRequest, queue.Queue()
        stream = self.stub.channel.stream_stream("/fencelock.v1.LockService/OpenSession", request.SerializeToString)
        self.open_calls.append(stream(iter(requests.get, None)))
        requests.put(request(open={"options": {"client": self.prefix + client, "ttl_ms": HOUR_MS}}))
        next(self.open_calls[-1])
        target = {} if "locks" in more else {"name": self.name(name)}
        requests.put(request(acquire={"request_id": 1, "wait_ms": HOUR_MS, **target, **more}))
        wait_for(lambda: any(waiter.client == self.prefix + client
                             for waiter in self.stub.Describe(name=self.name(name)).waiters), "the wait")

    def hold_and_wait(self):
        self.acquire(self.a, "exclusive", request_id=1)
        self.wait_in_stream("writer", "exclusive")
        self.wait_in_stream("reader", "exclusive", mode="SHARED")
        for session in self.a, self.b:
            self.acquire(session, "shared", mode="SHARED")
            self.acquire(session, "counted", mode="COUNTED", limit=2)
        self.wait_in_stream("third", "counted", mode="COUNTED", limit=2)

    def end_holds(self):
        self.release("released", self.acquire(self.a, "released", request_id=2))
        self.stub.ForceRelease(name=self.name("forced"), token=self.acquire(self.a, "forced"), reason="stuck")
        closed, ended, expired = self.session("closed"), self.session("ended"), self.session("expired", 2000)
        for session, name in (expired, "delayed"), (closed, "closed"), (ended, "ended"):
            self.acquire(session, name)
        self.stub.CloseSession(session_id=closed)
        self.stub.EndSession(session_id=ended, reason="stuck")
        wait_for(lambda: self.stub.Describe(name=self.name("delayed")).lock_delay_left_ms, "the lock delay")

    def repeat_requests(self):
        """Releases differ in these results, and a log must keep the meaning that it had."""
        tokens = {name: self.acquire(self.a, name) for name in ("shortened", "cancelled-0", "cancelled-1", "refused")}
        for i in 0, 1:
            calls = [self.wait(self.b, f"cancelled-{i}", request_id=10 + i) for _ in range(2)]
            calls[i].cancel()
        self.acquire(self.b, "refused", request_id=12)
        self.wait(self.b, "shortened", request_id=13)
        self.wait(self.b, "shortened", request_id=13, wait_ms=100)
        for name, token in tokens.items():
            self.release(name, token)
        self.acquire(self.b, "refused", request_id=12)


class KindsStory(Story):
    """Also the state of format level 2."""

    def __init__(self, address, prefix):
        super().__init__(address, prefix)
        self.hold_sets()
        self.hold_leases()
        permits = [self.acquire(self.a, "slots", mode="COUNTED", limit=4, value=f"worker {i}") for i in range(3)]
        self.release("slots", permits[0])
        self.release("min-hold", self.acquire(self.a, "min-hold", min_hold_ms=HOUR_MS))
        self.acquire(self.a, "newest")
        self.wait_in_stream("superseded", "newest", newest_only=True)
        self.wait_in_stream("patient", "newest")
        self.wait_in_stream("newest", "newest", newest_only=True)

    def hold_sets(self):
        self.stub.Acquire(session_id=self.a, locks=[{"name": self.name("set/b")},
                                                    {"name": self.name("set/c"), "mode": "SHARED"}])
        self.wait_in_stream("set", "set/b", locks=[{"name": self.name("set/a")}, {"name": self.name("set/b")}])

    def hold_leases(self):
        def lease(client, **more):
            return self.stub.Acquire(lease_id=stored.lease_id(self.prefix + client), client=self.prefix + client,
                                     lease_ms=HOUR_MS, **more).lease_id

        self.stub.ExtendLease(lease_id=lease("lease", name=self.name("lease"), value="frozen"), lease_ms=3 * HOUR_MS)
        lease("leased-set", locks=[{"name": self.name("leased-set/a")}, {"name": self.name("leased-set/b")}])
        self.stub.ReleaseLease(lease_id=lease("ended-lease", name=self.name("ended-lease")))


class PermitsStory(KindsStory):
    """Also the state of format level 3."""

    def __init__(self, address, prefix):
        super().__init__(address, prefix)
        self.patient = Stub(address, user_agent="keeps-places")
        self.take_permits()
        self.acquire(self.a, "queue")
        self.queue_lease("attached")
        self.detachable = self.queue_lease("detached")
        self.wait_in_stream("last", "queue")
        self.fast_token = self.stub.Acquire(session_id=self.session("fast"), name=self.name("fast"), request_id=1,
                                            tier="FAST").fast_token

    def take_permits(self):
        """Leaves b with the slots 0, 2 and 3, a minimum hold with 4 and 5, and a lease with 6 and 7."""
        pool = {"mode": "COUNTED", "limit": 9}
        first, _ = (self.acquire(self.a, "permits", **pool) for _ in range(2))
        self.release("permits", first)
        self.acquire(self.b, "permits", take=3, **pool)
        self.release("permits", self.acquire(self.a, "permits", take=2, min_hold_ms=HOUR_MS, **pool))
        client = self.prefix + "leased-permits"
        self.stub.Acquire(lease_id=stored.lease_id(client), client=client, lease_ms=HOUR_MS,
                          locks=[{"name": self.name("permits"), "take": 2, **pool}, {"name": self.name("permits-too")}])
        self.wait_in_stream("greedy", "permits", take=4, **pool)

    def queue_lease(self, client, **more):
        request = stored.waiting_lease(self.prefix.rstrip("/"), client)
        self.open_calls.append(self.patient.future("Acquire", None, **request, **more))
        time.sleep(0.3)  # as in wait()
        return self.open_calls[-1]

    def detach(self):
        """The lease keeps its place for 10 s."""
        self.detachable.cancel()
        time.sleep(0.3)

    def reattach(self):
        self.queue_lease("detached", resume=True)


class LimitsStory(PermitsStory):
    """Also the state of format level 4."""

    def __init__(self, address, prefix):
        super().__init__(address, prefix)
        self.mix_limits()
        self.release_by_token()

    def mix_limits(self):
        """Each holder, minimum hold and waiter of the pool has a limit of its own."""
        self.acquire(self.a, "resized", mode="COUNTED", limit=4)
        client = self.prefix + "leased-limit"
        self.stub.Acquire(lease_id=stored.lease_id(client), client=client, lease_ms=HOUR_MS, name=self.name("resized"),
                          mode="COUNTED", limit=6)
        self.release("resized", self.acquire(self.a, "resized", mode="COUNTED", limit=5, min_hold_ms=HOUR_MS))
        self.wait_in_stream("smaller", "resized", mode="COUNTED", limit=3)
        self.wait_in_stream("larger", "resized", mode="COUNTED", limit=8, take=3)

    def release_by_token(self):
        """Two releases succeed. The third is refused, because it comes from another identity than the holder's."""
        token = self.acquire(self.a, "by-token")
        self.wait_in_stream("heir", "by-token")
        self.stub.Release(name=self.name("by-token"), token=token)
        session = self.payments.create_session(HOUR_MS, self.prefix + "payer")
        freed, kept = (self.payments.Acquire(session_id=session, name=self.name(name)).token
                       for name in ("by-owner", "by-stranger"))
        self.payments.Release(name=self.name("by-owner"), token=freed)
        assert error_of(lambda: self.stub.Release(name=self.name("by-stranger"), token=kept))[1]


class ReturnsStory(LimitsStory):
    """Also the state of format level 5: of two leases with a minimum hold, only the used one leaves it."""

    def __init__(self, address, prefix):
        super().__init__(address, prefix)
        for kind in "used", "unused":
            name = self.name(f"{kind}-lease")
            lease = stored.lease_id(name)
            assert self.stub.Acquire(lease_id=lease, name=name, lease_ms=HOUR_MS, min_hold_ms=HOUR_MS).granted
            self.stub.ReleaseLease(lease_id=lease, unused=kind == "unused")


class LossesStory(ReturnsStory):
    """Also the lost locks that a client gave up. Story.end_holds() has lost three more."""

    def __init__(self, address, prefix):
        super().__init__(address, prefix)
        request, requests = lock_pb2.OpenSessionRequest, queue.Queue()
        answers = self.stub.open_session(iter(requests.get, None))
        self.open_calls.append(answers)

        def ask(kind, **message):
            requests.put(request(**message))
            return next(getattr(answer, kind) for answer in answers if answer.HasField(kind))

        ask("opened", open={"options": {"client": prefix + "quitter", "ttl_ms": HOUR_MS}})
        for number, why in enumerate(["UNANSWERED", "NO_PROGRESS"], 1):
            lock = {"name": self.name(why.lower()), "request_id": number}
            token = ask("acquired", acquire=lock).response.token
            ask("released", release={**lock, "token": token}, give_up=why)


def tell_story(commit, address, prefix):
    if stored.has_losses(commit):
        return LossesStory(address, prefix)
    if stored.has_returns(commit):
        return ReturnsStory(address, prefix)
    if stored.has_limits(commit):
        return LimitsStory(address, prefix)
    kind = PermitsStory if stored.has_permits(commit) else KindsStory if stored.has_kinds(commit) else Story
    return kind(address, prefix)


def facts_of(commit, stub, names):
    facts = {"token": stored.next_token(stub), "state": stored.observe(stub, sorted(names))}
    if stored.has_kinds(commit):
        facts["kinds"] = stored.observe_kinds(stub, names)
    if stored.has_permits(commit):
        facts["permits"] = stored.observe_permits(stub, names)
    if stored.has_limits(commit):
        facts["limits"] = stored.observe_limits(stub, names)
    if stored.has_returns(commit):
        facts["has_returns"] = True
    if stored.has_losses(commit):
        facts["losses"] = stored.observe_losses(stub)
    return facts


def files_of(bed):
    return ["--rules", f"{bed.dir}/rules", "--credentials", f"{bed.dir}/credentials"]


def write_rules(bed, text):
    with open(f"{bed.dir}/rules", "w") as file:
        file.write(text)


def run_cluster(bed, commit, programs, redis):
    def tool(*args):
        subprocess.run([f"{programs}/fencelock", *args], env=bed.environment([3]), check=True)

    def snapshots():
        return [glob.glob(f"{stored.data(bed, i)}/snapshot-*[0-9]") for i in (2, 3)]

    def may_acquire(name):
        return error_of(lambda: stub.Acquire(session_id=first.a, name=name))[1] is None

    write_rules(bed, RULES.format(serial=1))
    bed.options += [*files_of(bed), "--snapshot-every", "400"]
    bed.programs = {i: f"{programs}/fencelockd" for i in (1, 2, 3, 4)}
    stored.use_stored_addresses(bed, commit)
    for i in bed.nodes:
        bed.start(i, "--bootstrap")
    stub = bed.lock(3)
    wait_for(lambda: error_of(stub.ListSessions)[0].name == "OK", "a leader with rules")
    tool("transfer-leader", "--to", "3")
    first = tell_story(commit, bed.endpoints([3]), "snapshot/")
    bed.kill(1)
    assert not any(snapshots()), "the first story must be whole in the snapshot"
    first.detach()
    while not all(snapshots()):
        stored.next_token(stub, "snapshot/next")
    tool("backup", f"{bed.dir}/backup.flb")
    first.reattach()

    bed.new_node()
    stored.use_stored_addresses(bed, commit)
    bed.start(4, *(["--join"] if commit == stored.CONVERTED else []))
    tool("node", "replace", "1", f"4={bed.hosts[4]}:{bed.peer_ports[4]}")
    bed.terminate(2)
    before = snapshots()
    write_rules(bed, RULES.format(serial=2) + TAIL_RULES)
    bed.nodes[3].process.send_signal(signal.SIGHUP)
    wait_for(lambda: may_acquire("tail/allowed"), "the new rules")
    second = tell_story(commit, bed.endpoints([3]), "tail/")
    facts = facts_of(commit, stub, first.names | second.names)
    second.detach()
    stored.kill_together(bed)
    if redis:
        facts["redis"] = stored.dump_keys(redis)
        facts["fast_tokens"] = {"snapshot": first.fast_token, "tail": second.fast_token}
    assert snapshots() == before, "the second story must be only in the log"
    return facts


def run_without_snapshot(commit, programs, directory):
    with stored.stopped_bed(1) as bed:
        write_rules(bed, RULES.format(serial=1) + TAIL_RULES)
        bed.programs = {1: f"{programs}/fencelockd"}
        stored.use_stored_addresses(bed, commit)
        bed.start(1, "--bootstrap", *files_of(bed))
        wait_for(lambda: error_of(bed.lock(1).ListSessions)[0].name == "OK", "a leader with rules")
        stories = [tell_story(commit, bed.endpoints(), prefix) for prefix in ("snapshot/", "tail/")]
        facts = facts_of(commit, bed.lock(1), stories[0].names | stories[1].names)
        stories[1].detach()
        stored.kill_together(bed)
        assert not glob.glob(f"{stored.data(bed, 1)}/snapshot-*"), "all state must be only in the log"
        shutil.move(stored.data(bed, 1), directory)
    return facts


def secret_line(team, kind="current", more=""):
    return f"{team} sha256:{hashlib.sha256(stored.secret_of(team, kind).encode()).hexdigest()} {more}\n"


def team_lines(team):
    """A team with each kind of secret and limit."""
    return (f"{team} acquire,read {team}/\n"
            f"{team} limit sessions=20 holds=2 waits=30 watches=40 acquires=5000 queries=6000\n"
            + secret_line(team) + secret_line(team, "expiring", "expires=2099-01-01")
            + secret_line(team, "expired", "expires=2001-01-01"))


def run_with_document(commit, programs, directory):
    """The node imports its files. The snapshot adds "snapshot-team", and the rest of the log adds "tail-team" and
    removes a secret."""
    def tool(*args, **more):
        variables = bed.environment() | {"FENCELOCK_CREDENTIAL": stored.secret_of("ops")}
        return stored.run(f"{programs}/fencelock", *args, env=variables, check=True, **more).stdout

    def apply(text):
        tool("access", "apply", "-", "--replaces=any", input=text)
        return stored.show_document(bed, f"{programs}/fencelock")

    def snapshots():
        return glob.glob(f"{stored.data(bed, 1)}/snapshot-*[0-9]")

    with stored.stopped_bed(1) as bed:
        write_rules(bed, RULES.format(serial=1) + TAIL_RULES + "ops all *\n")
        with open(f"{bed.dir}/credentials", "a") as file:
            file.write(secret_line("ops"))
        bed.programs = {1: f"{programs}/fencelockd"}
        stored.use_stored_addresses(bed, commit)
        bed.start(1, "--bootstrap", *files_of(bed), "--client-sessions=500")
        stub = bed.lock(1)
        wait_for(lambda: error_of(stub.ListSessions)[0].name == "OK", "a leader with rules")
        tool("access", "import")
        wait_for(snapshots, "the snapshot of the first document")  # for the next minute, no change causes another
        # A snapshot stores the secrets and limits in parts of 4,096 bytes.
        many = "".join(f"filler-{i:060} read filler/\nfiller-{i:060} limit holds={i + 1}\n" for i in range(70))
        kept = tool("access", "show") + many + team_lines("snapshot-team")
        in_backup = apply(kept + secret_line("snapshot-team", "removed"))
        first = tell_story(commit, bed.endpoints(), "snapshot/")
        first.detach()
        tool("backup", f"{directory}.flb")  # takes a snapshot
        first.reattach()

        before, text = snapshots(), apply(kept + team_lines("tail-team"))
        second = tell_story(commit, bed.endpoints(), "tail/")
        facts = facts_of(commit, stub, first.names | second.names)
        second.detach()
        stored.kill_together(bed)
        assert snapshots() == before, "the second story must be only in the log"
        shutil.move(stored.data(bed, 1), directory)
    return facts | {"text": text, "text_in_backup": in_backup}


def run_dev(directory, programs, port):
    """Returns the last token."""
    with Dev(3, directory, program=f"{programs}/fencelock", port=port) as dev:
        return stored.next_token(Stub(dev.nodes[1]["grpc"]))


def pack(directory, archive, more):
    """Without logs of processes, and without the files that only reserve space."""
    for segment in glob.glob(f"{directory}/**/log-*", recursive=True):
        subprocess.run(["fallocate", "--dig-holes", segment], check=True)
    subprocess.run(["tar", "-cJf", archive, "--sparse", "--sort=name", "--owner=0", "--group=0", "-C", directory,
                    *(f"--exclude={name}" for name in ("log", "pid", "reserve", "spare.tmp")),
                    "1", "2", "3", "4", "dev", "no-snapshot", "backup.flb", *more], check=True)


def main(commit, build=None):
    programs = os.path.join(build or released.build(commit), "bin")
    os.makedirs(stored.path(commit, ""), exist_ok=True)
    with stored.stopped_bed(3) as bed, stored.redis_of(commit, bed) as redis:
        facts = run_cluster(bed, commit, programs, redis)
        facts["no_snapshot"] = run_without_snapshot(commit, programs, f"{bed.dir}/no-snapshot")
        facts["dev_token"] = run_dev(f"{bed.dir}/dev", programs, 23462 + 30 * released.commits().index(commit))
        if stored.has_document(commit):
            facts["document"] = run_with_document(commit, programs, f"{bed.dir}/document")
        pack(bed.dir, stored.path(commit, "data.tar.xz"), ["document", "document.flb"] if "document" in facts else [])
    with open(stored.path(commit, "data.json"), "w") as file:
        print(json.dumps(facts, indent=1, sort_keys=True), file=file)


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])
