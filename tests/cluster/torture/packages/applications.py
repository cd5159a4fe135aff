"""Uses a package as an application does, and records what the package says (beliefs.py)."""
import asyncio
import math
import secrets
from time import monotonic

from cluster.torture.packages.beliefs import LEADERSHIP, LEASE, Request
from rig import PATIENCE

TIMEOUT_MS = 30_000  # of a client that has enough time to clean up
LEADS_NEED_MS = 500
CHECK_INTERVAL = 0.5
POLL_INTERVAL = 0.05  # of a candidate that does not lead yet


class Cluster:
    """Until the faults of the nodes and the network have ended, nothing has to happen within a time limit."""

    def __init__(self, endpoints):
        self.endpoints, self.healthy_since = endpoints, math.inf

    def is_overdue(self, began):
        return monotonic() > max(began, self.healthy_since) + PATIENCE

    async def arrives(self, future):
        began = monotonic()
        while not future.done() and not self.is_overdue(began):
            await asyncio.wait([future], timeout=1)
        return future.done()

    async def answer(self, command):
        """The answer's fields. An error has the field `type`."""
        what = f"`{command.verb}` in {command.interpreter.package}"
        assert await self.arrives(command.answer), f"{what} does not return"
        answer = command.answer.result()
        assert answer.get("type") not in ("InvalidArgument", "PermissionDenied"), f"{what}: {answer}"
        return answer


class Application:
    """One client, with a request for each name of a round."""

    def __init__(self, cluster, interpreter, role, endpoints, ttl, timeout=TIMEOUT_MS):
        self.cluster, self.interpreter, self.ttl = cluster, interpreter, ttl
        self.name = f"{interpreter.package}-{role}"
        self.client = interpreter("client", endpoints=",".join(endpoints), name=self.name, ttl=ttl, timeout=timeout)
        self.can_clean_up = timeout == TIMEOUT_MS and cluster.healthy_since < monotonic()
        self.uses, self.closing = [], None

    async def connect(self):
        answer = await self.cluster.answer(self.client)
        assert "type" not in answer, f"{self.name}: {answer}"
        await self.cluster.answer(self.client("describe", name="packages"))

    def ask(self, names, kind, **options):
        if self.closing is None:
            self.uses = [(Candidacy if kind == LEADERSHIP else Acquire)(self, name, kind, **options) for name in names]

    def cancel(self):
        for use in self.uses:
            use.cancel()

    def release(self):
        for use in self.uses:
            use.may_release.set()

    async def answered(self):
        for use in self.uses:
            await asyncio.wait([use.answered, use.task], return_when=asyncio.FIRST_COMPLETED)

    async def finished(self):
        await asyncio.gather(*(use.task for use in self.uses))

    def close(self):
        """Returns the task that closes the client."""
        self.closing = self.closing or asyncio.create_task(self.run_close())
        return self.closing

    async def run_close(self):
        for use in self.uses:
            if use.request.kind != LEASE:  # a lease outlives its client
                use.give_up()
        began = monotonic()
        await self.cluster.answer(self.client("close"))
        if monotonic() - began > 0.9 * self.ttl / 1000:  # the close may have reached its time limit
            for use in self.uses:
                use.request.could_clean_up = False


class Use:
    """Waits for a grant, checks the hold until `may_release` is set, and releases it."""

    def __init__(self, application, name, request, command):
        self.application, self.cluster, self.name = application, application.cluster, name
        self.request, self.command = request, command
        self.ending = None  # the command that releases the hold
        self.answered, self.may_release = asyncio.Future(), asyncio.Event()
        self.task = asyncio.create_task(self.run())

    async def run(self):
        self.request.token = await self.await_token()
        self.answered.set_result(None)
        if self.request.token:
            self.request.granted_at = monotonic()
            await self.hold()
        self.give_up()
        await self.end()

    async def hold(self):
        release, interval = asyncio.create_task(self.may_release.wait()), CHECK_INTERVAL
        while (is_valid := await self.check()) and not release.done():
            await asyncio.wait([release], timeout=interval)
            interval *= 1.5
            if release.done():
                break  # at once, since a fault may be aimed at the release
        release.cancel()
        if not is_valid:
            await self.await_notice()

    async def await_notice(self):
        """An election is polled, and gets no notice of a loss."""

    def give_up(self):
        self.request.given_up_at = min(self.request.given_up_at, monotonic())

    def note_error(self, answer):
        if "type" in answer:
            self.request.error = f"{answer['type']}: {answer['message']}"


class Acquire(Use):
    def __init__(self, application, name, kind, has_application_id=False, **options):
        self.lease_id = secrets.token_hex(16) if has_application_id else None
        request = Request(application.name, kind, bool(options.get("shared")), has_application_id,
                          could_clean_up=application.can_clean_up)
        command = application.client("acquire", name=name, lease_id=self.lease_id, **options)
        super().__init__(application, name, request, command)
        self.notice = command.first["lost"]
        self.notice.add_done_callback(self.note_loss)

    async def await_notice(self):
        """A listener need not run once the application itself has ended the hold or the client."""
        began = monotonic()
        while not self.notice.done() and not self.cluster.is_overdue(began):
            if self.has_left():
                return
            await asyncio.wait([self.notice], timeout=CHECK_INTERVAL)
        self.request.is_notice_due = True
        if not self.has_left():
            await self.check()

    def has_left(self):
        return self.application.closing is not None or self.ending is not None

    def note_loss(self, _):
        self.request.notified_at = monotonic()

    async def await_token(self):
        answer = await self.cluster.answer(self.command)
        self.note_error(answer)
        return int(answer.get("token", 0))

    async def check(self):
        asked_at = monotonic()
        answer = await self.cluster.answer(self.command("check"))
        if "remaining" in answer:
            self.request.note_valid(asked_at, max(float(answer["remaining"]) - 2, 0) / 1000)  # clients round the time
        return "remaining" in answer

    def cancel(self):
        self.command("cancel")

    async def end(self):
        if self.request.token:
            self.ending = self.command("release")
            answer = await self.cluster.answer(self.ending)
            self.note_error(answer)
            self.request.is_released = "type" not in answer
        elif self.lease_id:  # the clean-up of clients/README.md
            await self.cluster.answer(self.application.client("release_lease", name=self.name, lease_id=self.lease_id))


class Candidacy(Use):
    """Follows the first term of an election."""

    def __init__(self, application, name, kind, wait):
        self.wait_ms = wait
        command = application.client("elect", name=name, listen=1)
        super().__init__(application, name, Request(application.name, kind), command)

    async def await_token(self):
        self.note_error(await self.cluster.answer(self.command))
        deadline = monotonic() + self.wait_ms / 1000
        while not self.request.error and self.ending is None:
            answer = await self.cluster.answer(self.command("leads", need=0))
            if answer.get("leads") == "1" and int(answer["token"]):
                return int(answer["token"])
            if monotonic() > deadline:
                break
            await asyncio.sleep(POLL_INTERVAL)
        return 0

    async def check(self):
        for need_ms in LEADS_NEED_MS, 0:
            asked_at = monotonic()
            answer = await self.cluster.answer(self.command("leads", need=need_ms))
            if answer.get("leads") == "1" and int(answer["token"]) == self.request.token:
                self.request.note_valid(asked_at, max(need_ms - 2, 0) / 1000)
                return True
        return False

    def cancel(self):
        exists = self.command.answer.done() and "type" not in self.command.answer.result()
        if exists and self.ending is None:
            self.give_up()
            self.ending = self.command("close")

    async def end(self):
        self.cancel()
        if self.ending is not None:
            await self.cluster.answer(self.ending)
