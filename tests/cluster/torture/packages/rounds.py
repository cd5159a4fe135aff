"""One round: new names pass from a predecessor to a victim and then to a rival, while a fault hits the victim."""
import asyncio
import contextlib
import dataclasses
from time import monotonic

from cluster.torture.packages.applications import TIMEOUT_MS, Application
from cluster.torture.packages.beliefs import KINDS, LEADERSHIP, LEASE, LOCK
from cluster.torture.packages.splitting_proxy import SplittingProxy
from rig import TOOL, Proxy, environment

# The moments at which a fault is aimed.
FREE_GRANT, HANDOVER, RELEASE, HOLD = "the grant of a free lock", "a handover", "the release", "the hold"
FAULTS = {  # each is a method of Round
    "cancel": [FREE_GRANT, HANDOVER],
    "cancel_in_pause": [HANDOVER],
    "cancel_in_answer": [HANDOVER],
    "deadline": [HANDOVER],
    "deadline_in_pause": [HANDOVER],
    "close": [FREE_GRANT, HANDOVER, RELEASE],
    "cut": [FREE_GRANT, HANDOVER, RELEASE],
    "cancel_in_cut": [FREE_GRANT, HANDOVER],
    "pause": [FREE_GRANT, HANDOVER, RELEASE, HOLD],
    "lose": [HOLD],
}
PROXIES = {"cut": Proxy, "cancel_in_cut": Proxy, "cancel_in_answer": SplittingProxy}
# These begin before the grant, and let the client read it together with a cancel or a deadline.
RACES = {"cancel_in_pause", "deadline_in_pause", "cancel_in_answer"}
QUEUE_MS = 300  # from the victim's request to the handover
DETACHED_MS = 12_000  # the cluster ends a lease 10 s after it has concluded that no client has the grant
WAIT_MS = 5000
SHORT_MS = 1500  # a TTL or a lease that a fault outlasts
TTL_MS = 5000
LEASE_MS = 600_000  # must not expire before the round has found it left behind
# Some races inside a client need many calls that end together.
VOLLEY = 24


@dataclasses.dataclass
class Plan:
    package: str
    kind: str
    fault: str


class Round:
    def __init__(self, cluster, number, plan, chance):
        self.cluster, self.plan, self.chance = cluster, plan, chance
        self.moment = chance.choice(FAULTS[plan.fault])
        self.is_volley = plan.kind == LEASE and plan.fault in RACES
        self.names = [f"packages/{number}/{i}" for i in range(VOLLEY if self.is_volley else 2)]
        self.permits = 1 if plan.kind == LEADERSHIP or self.is_volley else chance.choice([1, 1, 1, 2])
        # Long enough for the rival to get a lock that the cluster has taken from the victim.
        self.hold_ms = DETACHED_MS if plan.kind == LEASE and self.moment in (FREE_GRANT, HANDOVER) else 500
        self.applications, self.proxies = [], []
        self.victim = None

    def __str__(self):
        return f"{self.plan.fault.replace('_', ' ')} at {self.moment}"

    def requests(self, name):
        return [use.request for application in self.applications for use in application.uses if use.name == name]

    async def play(self, interpreters, packages):
        async with contextlib.AsyncExitStack() as stack:
            async def join(role, package, endpoints=self.cluster.endpoints, ttl=TTL_MS, **options):
                interpreter = await stack.enter_async_context(interpreters.for_one_client(package))
                endpoints = self.chance.sample(endpoints, len(endpoints))
                self.applications.append(Application(self.cluster, interpreter, role, endpoints, ttl, **options))
                return self.applications[-1]

            if new_proxy := PROXIES.get(self.plan.fault):
                self.proxies = [stack.enter_context(new_proxy(endpoint)) for endpoint in self.cluster.endpoints]
            self.victim = await join("victim", self.plan.package,
                                     [proxy.endpoint for proxy in self.proxies] or self.cluster.endpoints,
                                     ttl=SHORT_MS if self.plan.fault == "pause" else TTL_MS,
                                     timeout=QUEUE_MS if self.plan.fault == "deadline_in_pause" else TIMEOUT_MS)
            rival = await join("rival", self.chance.choice(packages))
            # They fill the lock before a handover, and otherwise leave one permit.
            predecessors = [await join(f"predecessor{i}", self.chance.choice(packages))
                            for i in range(self.permits if self.moment == HANDOVER else self.permits - 1)]
            await asyncio.gather(*(application.connect() for application in self.applications))
            await self.contend(predecessors, rival)
            await asyncio.gather(*(self.find_leftovers(name, rival) for name in self.names))
            await asyncio.gather(*(application.close() for application in self.applications))

    async def contend(self, predecessors, rival):
        for predecessor in predecessors:
            self.ask(predecessor, LOCK if self.is_volley else None)
            await predecessor.answered()
        if self.moment == FREE_GRANT:
            fault = await self.aim_at(self.ask_as_victim)
            self.ask(rival, wait=self.hold_ms + WAIT_MS)
        elif self.moment == HANDOVER:
            self.ask_as_victim()
            await asyncio.sleep(QUEUE_MS / 2000)
            self.ask(rival, wait=self.hold_ms + WAIT_MS)
            await asyncio.sleep(QUEUE_MS / 2000)
            # The end of a session grants all its names at once.
            fault = await self.aim_at(predecessors[0].close if self.is_volley else predecessors[0].release)
        else:
            self.ask_as_victim()
            await self.victim.answered()
            self.ask(rival, wait=self.hold_ms + WAIT_MS)
            await asyncio.sleep(QUEUE_MS / 1000)
            fault = await self.aim_at(self.victim.release if self.moment == RELEASE else lambda: None)
        await fault
        await self.victim.answered()
        if any(use.request.token for use in self.victim.uses):
            await asyncio.sleep(self.hold_ms / 1000)
        for application in self.victim, rival, *predecessors:
            application.release()
            await application.finished()

    def ask(self, application, kind=None, wait=WAIT_MS, lease=LEASE_MS):
        may_elect = self.permits == 1 and not self.is_volley
        kind = kind or self.chance.choice(KINDS if may_elect else [LOCK, LEASE])
        options = {}
        if self.permits > 1:
            options["permits"] = self.permits
        elif kind != LEADERSHIP and self.chance.random() < 0.2:
            options["shared"] = 1
        if kind == LEASE:  # each of these has its own way to return a grant
            shortest = 1000 if application.interpreter.package == "node" else 1
            options |= {"lease": lease} | self.chance.choice([{}, {"min_hold": shortest}, {"has_application_id": True}])
        application.ask(self.names, kind, wait=wait, **options)

    def ask_as_victim(self):
        waits = {"deadline": QUEUE_MS + self.chance.randrange(20), "deadline_in_pause": 2 * QUEUE_MS}
        wait = self.chance.choice([0, WAIT_MS]) if self.moment == FREE_GRANT else waits.get(self.plan.fault, WAIT_MS)
        self.ask(self.victim, self.plan.kind, wait, SHORT_MS if self.plan.fault in ("pause", "lose") else LEASE_MS)

    async def aim_at(self, action):
        """Returns the task of the fault, which begins between 2 ms before the action and 13 ms after it."""
        async def strike(delay):
            await asyncio.sleep(delay)
            await getattr(self, self.plan.fault)()

        delay = 0 if self.plan.fault in RACES else 2 ** self.chance.uniform(0, 4) / 1000
        fault = asyncio.create_task(strike(delay))
        await asyncio.sleep(0.003)
        action()
        return fault

    async def find_leftovers(self, name, witness):
        """Runs while the clients are open, because a close would remove what a session has left behind."""
        began = monotonic()
        while True:
            is_last_look = self.cluster.is_overdue(began)
            description = witness.client("describe", name=name)
            answer = await self.cluster.answer(description)
            if "type" in answer:
                assert not is_last_look, f"cannot describe {name}: {answer}"
            else:
                holders = {fields["client"] for fields in description.events["holder"]}
                for request in self.requests(name):
                    request.is_left = request.client in holders
                is_settled = all(request.may_be_left for request in self.requests(name) if request.is_left)
                if is_last_look or is_settled and (holders or answer["waiter_count"] == "0"):
                    return
            await asyncio.sleep(1)

    # --- The faults ---

    async def cancel(self):
        self.victim.cancel()

    async def cancel_in_pause(self):
        with self.victim.interpreter.paused():
            await asyncio.sleep(0.2)
            self.victim.cancel()

    async def cancel_in_answer(self):
        join = self.chance.choice([SplittingProxy.join, SplittingProxy.join_at_next_request])
        for proxy in self.proxies:
            proxy.split()
        await asyncio.sleep(0.2)
        with self.victim.interpreter.paused():  # so that it reads all cancels at once
            self.victim.cancel()
            for proxy in self.proxies:
                join(proxy)
        await asyncio.sleep(0.2)
        for proxy in self.proxies:
            proxy.join()

    async def deadline(self):
        """The victim's wait ends now by itself."""

    async def deadline_in_pause(self):
        """Outlasts the rest of the victim's wait, and its client's timeout."""
        with self.victim.interpreter.paused():
            await asyncio.sleep(3 * QUEUE_MS / 1000)

    async def close(self):
        await self.victim.close()

    async def cut(self, meanwhile=lambda: None):
        """Holds back one direction, and then ends the connections or leaves them silent."""
        direction = self.chance.choice(["holds_answers", "holds_answers", "holds_requests"])
        end = self.chance.choice([Proxy.disconnect, Proxy.disconnect, Proxy.freeze])
        for proxy in self.proxies:
            setattr(proxy, direction, True)
        await asyncio.sleep(0.05)
        meanwhile()
        await asyncio.sleep(self.chance.uniform(0, 0.05))
        for proxy in self.proxies:
            end(proxy)
            setattr(proxy, direction, False)

    async def cancel_in_cut(self):
        await self.cut(self.victim.cancel)

    async def pause(self):
        with self.victim.interpreter.paused():
            await asyncio.sleep(self.chance.uniform(0.3, 1.5) * SHORT_MS / 1000)

    async def lose(self):
        """A lease runs out, and an operator ends any other hold."""
        async def lose_one(use):
            if self.plan.kind == LEASE or await self.force_release(use):
                await use.await_notice()

        await asyncio.gather(*(lose_one(use) for use in self.victim.uses if use.request.token))

    async def force_release(self, use):
        use.give_up()
        tool = await asyncio.create_subprocess_exec(
            TOOL, "force-release", use.name, "--token", str(use.request.token), "--reason", "torture",
            env=environment(ENDPOINTS=",".join(self.cluster.endpoints)), stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.DEVNULL)
        return await tool.wait() == 0
