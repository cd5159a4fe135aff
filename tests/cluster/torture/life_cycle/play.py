"""Plays one program: starts its actors, is its rival and its operator, and waits for all that must happen."""
import contextlib
import itertools
import threading
import time

import grpc

from cluster.torture.life_cycle.programs import ELECTIONS, FAST, LEASE, LED, step
from cluster.torture.life_cycle.story import Story

PATIENCE = 60  # seconds; all steps of a program together take a fraction of it
RIVAL = "rival"
LAST = "last"  # once the watch has reported this name, it has reported all earlier grants
# The more specific ones come first: each can keep the later ones from ending.
ENDLESS = {
    "notice": "a loss is never reported",
    "term": "nothing stops the work of lead",
    "close": "a close waits for nothing",
    **{what: f"{what} never ends" for what in (
        "force", "resign", "leave", "elect", "block", "hold", "lock", "on_lost", "on_error", "on_state", "actor",
        "lead")}}


class Stuck(Exception):
    pass


class Play:
    def __init__(self, prefix, program, player, stub):
        self.prefix, self.program, self.player, self.stub = prefix, program, player, stub
        self.story, self.numbers, self.forced = Story(), itertools.count(1), list(program.forced)
        self.is_over = threading.Event()

    def run(self):
        self.player.send(self.prefix, client=self.program.client)
        for actor in self.program.actors:
            self.act(actor)
        rivals = [self.concurrently(self.compete, rival) for rival in self.program.rivals]
        try:
            if self.program.close_after is None:
                self.settle()
            else:
                # The player may be paused.
                self.wait(lambda: self.story.find("lock", "elect", "lead", "close"), self.endless)
                time.sleep(self.program.close_after / 1000)
            self.act([step("close")])
            self.await_ends()
            self.await_releases("a lock stays held after the close")
        except Stuck as fault:
            self.story.begin("stuck", time.monotonic(), what="stuck", fault=str(fault))
        self.is_over.set()
        for rival in rivals:
            rival.join()

    def on_change(self, name, event):
        token = event["token"]
        key = f"{name}#{token}"
        if event["kind"] == "granted" and name == LAST:
            self.story.begin(key, time.monotonic(), what="mark", token=str(token))
        elif event["kind"] == "granted" and event["client"] != RIVAL:
            self.story.begin(key, time.monotonic(), what="grant", name=name, token=str(token))
            if self.forced and (delay := self.forced.pop(0)) is not None:
                self.concurrently(self.force, name, token, delay)
        elif event["kind"] == "ended" and key in self.story.spans:
            self.story.end(key, time.monotonic(), cause=event["cause"])

    # --- What must happen ---

    def settle(self):
        """Before the close, which would clean up whatever the package has forgotten."""
        self.wait(lambda: not self.open("actor"), self.endless)
        since = time.monotonic()
        for name in ELECTIONS:
            self.wait(lambda name=name: self.has_led(name, since), lambda: "an election never leads again")
        self.wait(lambda: all(call.cancel == "-1" for call in self.open("lead")), lambda: "a cancelled lead never ends")
        self.wait(lambda: not self.open("lead") or self.has_begun("term", LED, since), lambda: "lead never leads again")
        self.await_releases("a lock stays held after its release")

    def has_led(self, name, since):
        find = self.story.find
        if find("close") or find("leave", of=name) or not find("elect", of=name):
            return True
        return any(grant.end > since for grant in find("grant", name=name))

    def has_begun(self, what, name, since):
        find = self.story.find
        return any(grant.end > since and find(what, token=grant.token) for grant in find("grant", name=name))

    def await_ends(self):
        self.wait(lambda: not self.open(*ENDLESS), self.endless)

    def await_releases(self, fault):
        self.await_watch()
        is_closed = any(not close.is_open for close in self.story.find("close"))
        leaderships = (*ELECTIONS, LED) if self.open("lead") else ELECTIONS
        for grant in self.open("grant"):
            if is_closed or grant.name not in leaderships:
                self.wait(lambda grant=grant: not grant.is_open or self.may_stay(grant), lambda: fault)
        deadline = time.monotonic() + PATIENCE
        while self.story.find("lock", fast="1") and self.holds_fast_lock():
            if time.monotonic() > deadline:
                raise Stuck(f"{fault} (fast)")
            time.sleep(.2)

    def holds_fast_lock(self):
        """No watch shows it. A rival's own lock can stay, too, if its gateway was paused."""
        try:
            holders = self.stub.Describe(PATIENCE, name=f"{self.prefix}/{FAST}", tier="FAST").holders
        except grpc.RpcError:  # after a pause, the gateway may have to connect to Redis again
            return True
        return any(holder.client == self.prefix for holder in holders)

    def may_stay(self, grant):
        """A lease stays if the cluster does not answer, or if its client is closed while the program holds it."""
        holders = self.story.find("block", "hold", token=grant.token)
        failures = [call for call in self.story.find("lock") if call.lease != "0" and call.result != "ok"]
        meets_close = (holders or failures) and self.story.find("close")
        return grant.name == LEASE and bool(self.program.is_fragile or meets_close)

    def await_watch(self):
        with self.session() as session:
            token = str(self.acquire(session, LAST, wait_ms=PATIENCE * 1000).token)
            self.wait(lambda: self.story.find("mark", token=token), lambda: "the stage's watch has stopped")

    def wait(self, condition, fault):
        with self.story.changed:
            if not self.story.changed.wait_for(condition, PATIENCE):
                raise Stuck(fault())

    def open(self, *kinds, **fields):
        return [span for span in self.story.find(*kinds, **fields) if span.is_open]

    def endless(self):
        is_closing = bool(self.story.find("close"))
        return next(fault for what, fault in ENDLESS.items()
                    if self.open(what) and (what not in ("work", "term") or is_closing))

    # --- The others ---

    def act(self, steps):
        key = f"actor{next(self.numbers)}"
        self.story.begin(key, time.monotonic(), what="actor")
        self.player.send(self.prefix, actor=key, steps=steps)

    def concurrently(self, function, *arguments):
        thread = threading.Thread(target=function, args=arguments, daemon=True)
        thread.start()
        return thread

    def force(self, name, token, delay):
        if not self.is_over.wait(delay / 1000):
            with contextlib.suppress(grpc.RpcError):  # the hold has ended
                self.stub.ForceRelease(PATIENCE, name=f"{self.prefix}/{name}", token=token, reason="a test")

    def compete(self, rival):
        mode = {"mode": "COUNTED", "limit": 2} if rival.is_counted else {}
        for _ in range(3):
            if self.is_over.wait(rival.pause / 1000):
                return
            with self.session() as session:
                if self.acquire(session, rival.name, wait_ms=2000, **mode):
                    key = f"rival{next(self.numbers)}"
                    self.story.begin(key, time.monotonic(), what="rival", name=rival.name)
                    time.sleep(rival.hold / 1000)
                    self.story.end(key, time.monotonic())

    @contextlib.contextmanager
    def session(self):
        session = self.stub.CreateSession(PATIENCE, options={"client": RIVAL, "ttl_ms": 600_000}).session_id
        try:
            yield session
        finally:
            self.stub.CloseSession(PATIENCE, session_id=session)

    def acquire(self, session, name, **options):
        """None: it was not granted."""
        with contextlib.suppress(grpc.RpcError):  # a conflict of modes
            answer = self.stub.Acquire(2 * PATIENCE, session_id=session, name=f"{self.prefix}/{name}",
                                       tier="FAST" if name == FAST else "STRICT", **options)
            return answer if answer.granted else None
        return None
