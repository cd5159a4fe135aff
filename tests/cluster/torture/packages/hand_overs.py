"""Clients of each package hand names back and forth without waiting, while the leader fails (N14, N15).

A secured cluster starts with the last release, is upgraded, loses its leader again and again, and is rolled back.
An answer is wrong if it reflects a hold whose release had returned before the call was made.
"""
import argparse
import asyncio
import collections
import contextlib
import dataclasses
import datetime
import itertools
import math
import pathlib
import random
import re
import sys
import tempfile
import time

from cluster.torture import history, linear
from cluster.torture.packages.interpreters import COMMANDS, Interpreters
from releases import released
from rig import DAEMON, PATIENCE, ROOT, Bed, Certs, Server, can_part_networks, now, wait_for
from rig.access import secret_lines
from rig.conditions import ENDS_WITH_US, Conditions

# Every commit takes this long, so a release that returns sooner was promised. Load can hide a promise, but cannot
# feign one. Slow commits also keep many promises open at the moment of a fault.
SYNC_S = 0.02
GRACE_S = 1  # of src/node/promises.c
PING_S = 0.1  # a process that takes longer to answer a local call counts as stalled
ELECTION_TIMEOUT_S = 0.5
CLIENT_MS = 30_000  # the TTL and the timeout
CLIENT_HOST, BALANCER_HOST = 4, 5
DNS_NAME, BALANCER = "locks.test", f"10.99.0.{BALANCER_HOST}"
RACE = "race/all"
FAULTS = ["kill", "cut-from-peers", "cut-from-all", "transfer"]


class Cluster(Bed):
    def __init__(self, certs, old, packages):
        """`old` is the last release's daemon."""
        teams = ["race", *(f"{package}-{kind}" for package in packages for kind in ("plain", "quota"))]
        disks = Conditions(sync_us=(round(SYNC_S * 1e6),) * 2)
        super().__init__(nodes=3, netbox=True, client_hosts=2, certs=certs, directory=disks.directory, access=[
            "tester all *", *secret_lines(*teams), *(f"{team} acquire,read {team}/" for team in teams),
            *(f"{package}-quota limit holds=1" for package in packages)])
        self.on_disk = disks.on_disk
        self.http = {i: f"{host}:3364" for i, host in self.hosts.items()}
        self.old = old
        self.programs = dict.fromkeys(self.nodes, self.old)

    def make_cert(self, name):
        self.certs.make(name, hosts=[DNS_NAME, BALANCER, *self.hosts.values()])

    def on_client_host(self):
        hosts = pathlib.Path(self.dir, "hosts")
        hosts.write_text("".join(f"{host} {DNS_NAME}\n" for host in self.hosts.values()))
        return [*self.box.enter(CLIENT_HOST), "env", "RESOLV_MULTI=on",
                "unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts)]

    def start_balancer(self, is_as_in_chart):
        """With the manual's configuration, or with the chart's readiness probe and no fallback to unready nodes."""
        page = pathlib.Path(ROOT, "docs/operations/proxies.md").read_text()
        config = re.search(r"```haproxy\n(.*?)```", page, re.S)[1].replace("10.0.0.", "10.99.0.")
        config = config.replace("check port 3364", f"check port 3364 check-ssl ca-file {self.certs.ca}")
        if is_as_in_chart:
            config = re.sub(r".*(backup|redispatch).*\n", "", config).replace("inter 500ms fall 1", "inter 2s fall 3")
        file = pathlib.Path(self.dir, "haproxy.cfg")
        file.write_text(f"global\n    maxconn 200\n{config}")
        return Server(*self.box.enter(BALANCER_HOST), *ENDS_WITH_US, "/usr/sbin/haproxy", "-db", "-f", file)

    def settled_leader(self):
        """Waits until all nodes follow it."""
        def look():
            leader = self.leader()
            statuses = self.statuses(leader)
            is_settled = len(statuses) == len(self.nodes) and len({s["term"] for s in statuses.values()}) == 1
            return is_settled and statuses[leader]["role"] == "leader" and leader
        return wait_for(look, "all nodes to follow one leader")

    def transfer(self, to):
        def attempt():
            self.tool("transfer-leader", "--to", to, check=False)  # fails if the leader has not reached the node yet
            return self.settled_leader() == to
        wait_for(attempt, f"node {to} to lead")

    def log_between(self, begin, end):
        """The lines of all nodes, with their times in seconds after `begin`."""
        began_at = time.time() - (now() - begin)
        lines = (re.match(r"(\S+Z) (.*)", line) for i in self.nodes for line in self.log(i).splitlines())
        timed = sorted((datetime.datetime.fromisoformat(line[1]).timestamp() - began_at, line[2])
                       for line in lines if line)
        return [f"    {at:.3f} {text}" for at, text in timed if 0 <= at <= end - begin]

    def cut_from_peers(self, i):
        for peer in self.nodes.keys() - {i}:
            self.cut(i, peer)


@dataclasses.dataclass
class Call:
    package: str
    client: str
    verb: str
    name: str
    phase: str
    sent: float
    returned: float = math.inf
    token: int = 0  # of the hold that it got, released, or was told of
    is_held: bool = False  # a refusal, or a description with a holder
    contradicts: Call | None = None  # a release

    @property
    def is_promised(self):
        return self.verb == "release" and self.returned - self.sent < 0.9 * SYNC_S


class Clients:
    """Runs the clients, and records their calls."""

    def __init__(self, endpoints, ca):
        self.endpoints, self.ca = endpoints, ca
        self.phase = "start"
        self.calls, self.releases = [], {}  # the latter by token
        self.hand_overs = {}  # their number, by name
        self.promised_at = 0  # when the last promised release was sent
        self.stalls = collections.defaultdict(list)  # intervals, by package
        self.lag_s = 0  # a moving average of the time that a local call takes
        self.is_ending = False

    async def answer(self, command):
        answer = await asyncio.wait_for(asyncio.shield(command.answer), PATIENCE)
        is_refusal = answer.get("type") == "LockTimeout" or "its team's limit on holds" in answer.get("message", "")
        assert "type" not in answer or is_refusal and command.verb == "acquire", \
            f"`{command.verb}` in {command.interpreter.package}, during {self.phase}: {answer}"
        return answer

    async def connect(self, interpreter, team):
        client = interpreter("client", endpoints=self.endpoints, ca=self.ca, credential=team, ttl=CLIENT_MS,
                             timeout=CLIENT_MS)
        await self.answer(client)
        return client

    async def call(self, client, command, name, previous=None):
        """Awaits and records a command. `previous` is the name's last release, if nobody else can have the name."""
        package = client.interpreter.package
        call = Call(package, f"{package}-{client.number}", command.verb, name, self.phase, command.sent)
        answer = await self.answer(command)
        call.returned = now()
        holders = command.events["holder"]
        call.is_held = "type" in answer or bool(holders)
        call.token = int(holders[0]["token"] if holders else answer.get("holder_token") or answer.get("token") or 0)
        release = previous or self.releases.get(call.token)
        if call.is_held and release and release.returned < call.sent:
            call.contradicts = release
        self.calls.append(call)
        return call

    async def try_and_release(self, client, name, previous=None):
        """Returns the release, or None after a refusal."""
        if random.random() < 0.3:
            await self.call(client, client("describe", name=name), name, previous)
        lock = client("acquire", name=name, wait=0)
        grant = await self.call(client, lock, name, previous)
        if grant.is_held:
            await asyncio.sleep(2 * SYNC_S)
            return None
        # On a busy machine, the clients must slow down, or their own load would hide all promises.
        await asyncio.sleep(random.uniform(0, 30 * self.lag_s))
        release = self.releases[grant.token] = await self.call(client, lock("release"), name)
        release.token = grant.token
        assert not lock.events["lost"], f"{release.client} has lost {name}: {lock.events['lost']}"
        if release.is_promised:
            self.promised_at = release.sent
        return release

    async def hand_over(self, interpreter, team):
        name, release = f"{team}/name", None
        self.hand_overs[name] = 0
        pair = collections.deque([await self.connect(interpreter, team) for _ in range(2)])
        while not self.is_ending:
            if done := await self.try_and_release(pair[0], name, release):
                release = done
                pair.rotate()
                self.hand_overs[name] += 1

    async def race(self, interpreter):
        """Competes with all other packages, so that calls overlap. It also keeps one lock from beginning to end."""
        client, name = await self.connect(interpreter, "race"), f"race/{interpreter.package}"
        kept = client("acquire", name=name, wait=0)
        assert "token" in await self.answer(kept)
        while not self.is_ending:
            await self.try_and_release(client, RACE)
        await self.answer(kept("check"))
        await self.answer(kept("release"))

    async def measure_stalls(self, interpreter):
        client, due = await self.connect(interpreter, "race"), now()
        while not self.is_ending:
            ping = client("state")
            await self.answer(ping)
            self.lag_s += (min(now() - ping.sent, 2 * SYNC_S) - self.lag_s) / 50
            if now() - due > PING_S:
                self.stalls[interpreter.package].append((due, now()))
            due = now() + PING_S
            await asyncio.sleep(PING_S)

    def stalled_s(self, package, begin, end):
        return sum(max(min(end, until) - max(begin, since), 0) for since, until in self.stalls[package])


class Operator:
    """Causes the faults, in a thread of its own. Each one lasts until all pairs have moved on."""

    def __init__(self, cluster, clients, packages):
        self.cluster, self.clients, self.packages = cluster, clients, packages
        self.faults = collections.Counter()
        self.upgraded_at = self.rolled_back_at = math.inf  # a voter runs the last release before and after these

    def await_hand_overs(self, count=3):
        goals = {name: done + count for name, done in self.clients.hand_overs.items()}
        wait_for(lambda: all(self.clients.hand_overs[name] >= goal for name, goal in goals.items()),
                 f"hand-overs of all pairs during {self.clients.phase}")

    def await_promises(self):
        since = now()
        wait_for(lambda: self.clients.promised_at > since, "a promised release")

    def begin(self, kind):
        self.faults[kind] += 1
        self.clients.phase = f"{kind} #{self.faults[kind]}"

    def fail_leader(self, kind, leader):
        cluster = self.cluster
        fault, repair = {
            "kill": (cluster.kill, cluster.start),
            "cut-from-peers": (cluster.cut_from_peers, lambda _: cluster.heal()),
            "cut-from-all": (lambda i: cluster.cut(i, "*"), lambda _: cluster.heal()),
            "transfer": (lambda i: cluster.transfer(i % len(cluster.nodes) + 1), lambda _: None)}[kind]
        self.begin(kind)
        fault(leader)
        self.await_hand_overs()
        repair(leader)

    def replace_program(self, kind, i, program):
        """The node then leads, so that each release has followers of the other one."""
        cluster = self.cluster
        self.begin(kind)
        assert cluster.terminate(i) == 0
        cluster.programs[i] = program
        if cluster.old not in cluster.programs.values():
            self.upgraded_at = now()
        cluster.start(i)
        if program == cluster.old:
            self.rolled_back_at = min(self.rolled_back_at, now())
        time.sleep(ELECTION_TIMEOUT_S)  # a node grants no vote for this long
        cluster.settled_leader()
        self.await_hand_overs(10)
        cluster.transfer(i)
        self.await_hand_overs(10)

    def run(self, kinds, seconds):
        cluster = self.cluster
        self.await_hand_overs()
        for i in cluster.nodes:
            self.replace_program("upgrade", i, DAEMON)
        end = now() + seconds
        while now() < end:
            for kind in random.sample(kinds, len(kinds)):
                leader = cluster.settled_leader()
                self.await_promises()
                self.fail_leader(kind, leader)
        leader = cluster.settled_leader()
        self.await_promises()
        for i in sorted(cluster.nodes, key=lambda i: i != leader):
            self.replace_program("roll-back", i, cluster.old)


async def play(cluster, clients, operator, options):
    async with asyncio.TaskGroup() as readers:
        interpreters = Interpreters(readers, cluster.on_client_host())
        try:
            for package in operator.packages:
                await interpreters.start(package)
            async with asyncio.TaskGroup() as tasks:
                for package, interpreter in interpreters.current.items():
                    tasks.create_task(clients.hand_over(interpreter, f"{package}-plain"))
                    tasks.create_task(clients.hand_over(interpreter, f"{package}-quota"))
                    tasks.create_task(clients.race(interpreter))
                    tasks.create_task(clients.measure_stalls(interpreter))
                await asyncio.sleep(0)  # each pair enters its name
                await asyncio.to_thread(operator.run, options.faults, options.seconds)
                clients.is_ending = True
        finally:
            interpreters.close()


def history_lines(calls):
    """In the format of history.py. A grant's token serves as the ID of its acquire."""
    for number, call in enumerate(calls):
        op, arguments, result = f"call-{number}", "", "ok"
        if call.verb == "release":
            arguments = call.token
        elif call.verb == "describe":
            result = f"ok 0 holders={call.token or ''} waiters"
        else:
            op, arguments = op if call.is_held else call.token, "exclusive 0 0"
            result = f"{'no' if call.is_held else 'ok'} {call.token}"
        yield f"i {round(call.sent * 1e9)} {op} {call.client} {call.verb} {call.name} {arguments}"
        yield f"r {round(call.returned * 1e9)} {op} {result}"


def excuse_for(call, clients, operator):
    """Prints the facts of a wrong answer. Returns the documented limit that covers it, if any."""
    release, excuse = call.contradicts, ""
    stalled_s = clients.stalled_s(release.package, release.sent, call.returned)
    if stalled_s > GRACE_S:
        excuse = "the holder was stalled for longer than the leader waits"
    elif release.sent < operator.rolled_back_at < call.returned:
        excuse = "the promise was open when the last release returned"
    print(f"{call.phase}: `{call.verb}` of {call.client} found {call.name} held {call.returned - release.sent:.3f} s "
          f"after {release.client} began a release that took {release.returned - release.sent:.3f} s. "
          f"The holder was stalled for {stalled_s:.3f} s. {excuse and 'Accepted: ' + excuse}",
          *operator.cluster.log_between(release.sent, call.returned), sep="\n")
    return excuse


def judge(clients, operator, allows_wrong_answers):
    """Prints the counts, and returns the problems."""
    calls = clients.calls
    releases = [call for call in calls if call.verb == "release"]
    first_wrong = {}  # by the token of the release, because a rival repeats its try
    for call in filter(lambda call: call.contradicts, calls):
        first_wrong.setdefault(call.contradicts.token, call)
    accepted = {token for token, call in first_wrong.items()
                if excuse_for(call, clients, operator) or allows_wrong_answers}
    for package in operator.packages:
        own = [release for release in releases if release.package == package]
        print(f"{package}: {len(own)} hand-overs, {sum(release.is_promised for release in own)} seen to be promised, "
              f"{sum(release.token in first_wrong for release in own)} with a wrong answer")
    for kind, count in operator.faults.items():
        wrong_phases = {call.phase for call in first_wrong.values() if call.phase.startswith(kind)}
        print(f"{kind}: {count} times, {len(wrong_phases)} with a wrong answer")
    mixed = [release for release in releases
             if release.returned < operator.upgraded_at or release.sent > operator.rolled_back_at]
    print(f"in all: {len(first_wrong)} of {len(releases)} hand-overs with a wrong answer "
          f"({len(first_wrong) / len(releases):.3%}); {len(mixed)} while a voter ran the last release; "
          f"{len(calls)} calls")

    names = history.read(history_lines(
        call for call in calls if not (call.contradicts and call.contradicts.token in accepted)))
    problems = list(itertools.chain.from_iterable(map(linear.search, names.values())))
    if lacking := set(operator.packages) - {release.package for release in releases if release.is_promised}:
        problems.append(f"no release was promised in {', '.join(sorted(lacking))}")
    if count := len(first_wrong) - len(accepted):
        problems.append(f"{count} hand-overs had a wrong answer that no documented limit covers")
    if early := [release for release in mixed if release.is_promised]:
        problems.append(f"{len(early)} releases were promised while a voter ran the last release, such as {early[0]}")
    return problems


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", nargs="+", choices=COMMANDS, default=list(COMMANDS))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    parser.add_argument("--seconds", type=float, default=90, help="between the upgrade and the roll-back")
    parser.add_argument("--address", choices=["all", "name", "haproxy", "chart"], default="all",
                        help="what the clients know: all nodes, one DNS name, or one balancer as in the manual or in "
                             "the chart. Except with `all`, wrong answers are only counted")
    options = parser.parse_args()
    if not can_part_networks():
        return 77
    old = f"{released.build(released.last())}/bin/fencelockd"
    with contextlib.ExitStack() as stack:
        certs = Certs(stack.enter_context(tempfile.TemporaryDirectory()))
        cluster = stack.enter_context(Cluster(certs, old, options.packages))
        endpoints = {"all": cluster.endpoints(), "name": f"{DNS_NAME}:3362"}.get(options.address)
        if not endpoints:
            stack.enter_context(cluster.start_balancer(options.address == "chart"))
            endpoints = f"{BALANCER}:4362"
        clients = Clients(endpoints, certs.ca)
        operator = Operator(cluster, clients, options.packages)
        asyncio.run(play(cluster, clients, operator, options))
        problems = judge(clients, operator, allows_wrong_answers=options.address != "all")
        assert not problems, "\n".join(problems)
    print("no lock was lost, and the history is linearizable")
    return 0


if __name__ == "__main__":
    sys.exit(main())
