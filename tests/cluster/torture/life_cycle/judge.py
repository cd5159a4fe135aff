"""Judges the story of one program by the rules of clients/README.md.

No rule measures a duration, so a busy machine can hide a fault, but cannot cause an alarm. Whatever must happen
eventually is awaited by the stage (play.py), which records what it has waited for in vain."""
from cluster.torture.life_cycle.programs import FAST, LONG
from cluster.torture.life_cycle.story import NEVER

FORCED = "taken by an operator"
GO = ("go", "go_pure")
ERRORS = {"lock": {"Own", "LockLost", "LockTimeout", "Closed", "Cancelled"}, "elect": {"Closed"},
          "resign": {"LockLost", "Closed"}, "leave": set(), "close": set(), "force": {"Closed"},
          "lead": {"Own", "Cancelled"}}


class Judge:
    def __init__(self, package, program, story):
        self.package, self.program, self.find = package, program, story.find

    def faults(self):
        """Pairs of a broken rule and the span that shows it."""
        rules = (self.progress, self.results, self.blocks, self.notices, self.two_holders, self.early_releases,
                 self.terms, self.ends_of_lead, self.forces)
        return [fault for rule in rules for fault in rule()]

    def progress(self):
        for span in self.find("stuck"):
            yield span.fault, span

    def results(self):
        for call in self.find(*ERRORS):
            allowed = {"", "ok"} | ERRORS[call.what]
            if self.may_be_unavailable(call):
                allowed.add("Unavailable")
            if self.package == "asyncio" and call.inside:  # a loss or a cancellation ends the task of a block
                allowed.add("Cancelled")
            if self.package in ("python", "asyncio") and call.what == "close" and "lock" in call.inside:
                allowed.add("LockLost")  # so that the block does not continue
            if self.package in GO and call.what == "lead":  # at a close or a cancellation, Lead returns its last error
                allowed |= {"Closed", "LockLost", "ModeConflict", "Unavailable"}
            if call.result not in allowed:
                yield f"{call.what} fails with {call.result}", call
            elif call.result == "Cancelled" and call.what == "lock" and not self.may_be_cancelled(call):
                yield "a cancellation that nobody asked for leaves a block", call

    def blocks(self):
        for block in self.find("block"):
            [call] = self.find("lock", key=block.of)
            if block.is_valid_at_end == "0" and call.result == "ok":
                yield "a block that lost its lock succeeds", block
            if block.result == "Own" and call.result not in ("Own", "Cancelled", ""):
                yield f"the block's own error becomes {call.result}", block

    def notices(self):
        for call in self.find("lock"):
            if len(self.find("on_lost", of=call.key)) > 1:
                yield "a loss is reported twice", call

    def two_holders(self):
        for run in self.find("block", "hold", is_valid_at_end="1"):
            if self.passed_on(run) < float(run.checked):
                yield "a lock is valid although the cluster has passed it on", run

    def early_releases(self):
        if self.program.is_fragile:
            return
        for block in self.find("block", is_valid="1"):
            [call] = self.find("lock", key=block.of)
            has_time_limit = call.max_hold != "0" or 0 < int(call.lease) < LONG
            if self.passed_on(block) < block.end and not has_time_limit and not self.closes(call):
                yield "a lock is passed on while its block runs", block

    def terms(self):
        terms = self.find("term")
        for earlier, later in zip(terms, terms[1:]):
            if later.begin < earlier.end or int(later.token) <= int(earlier.token):
                yield "two terms of lead share a time or a token", later
        for term in terms:
            [call] = self.find("lead")
            if int(term.stops or 0) > 1:
                yield "lead tells its work twice to stop", term
            if call.end < term.end:
                yield "lead ends before its work", term
            if self.passed_on(term) < term.end and call.max_hold == "0" and not self.program.is_fragile:
                yield "lead releases its lock while the work runs", term

    def ends_of_lead(self):
        for call in self.find("lead"):
            is_closed = any(close.begin < call.end for close in self.find("close"))
            has_finished = self.package in GO and call.result == "ok" and self.find("term", stops="0")
            if not (call.is_open or is_closed or has_finished or call.cancel != "-1" or call.result == "Own"):
                yield "lead gives up without a reason", call

    def forces(self):
        for call in self.find("force", result="ok"):
            was_forced = self.find("grant", token=call.token, cause=FORCED)
            if call.released == "1" and (not was_forced or len(self.find("force", token=call.token, released="1")) > 1):
                yield "force_release claims a release that it did not cause", call
            was_kept = not was_forced and self.find("block", "hold", token=call.token, is_valid_at_end="1")
            if call.released == "0" and was_kept:
                yield "force_release misses a lock that is held", call

    def passed_on(self, run):
        """When the cluster had certainly ended the hold. A force release does not wait for the holder."""
        if run.token == "0":
            rivals = self.find("rival", name=FAST)
            return min((rival.begin for rival in rivals if rival.begin > run.begin), default=NEVER)
        grants = self.find("grant", token=run.token)
        if any(grant.cause == FORCED for grant in grants):
            return NEVER
        return min((grant.end for grant in grants), default=NEVER)

    def may_be_unavailable(self, call):
        """A force release is sent only once, so it fails whenever its client leaves a paused node, however long the
        timeout is. A lock passes on the error of a call in its block."""
        if call.what != "lock":
            return call.what == "force" or call.what == "resign" and self.program.is_fragile
        tokens = {run.token for run in self.find("block", "hold", of=call.key)}
        has_failed_inside = any(each.token in tokens if each.what == "force" else call.key in each.inside.split(",")
                                for each in self.find("force", "lock", result="Unavailable"))
        return self.program.is_fragile or call.lease != "0" or has_failed_inside

    def may_be_cancelled(self, call):
        """The loss of an outer lock cancels it too, and the cancellation of an inner lock is its error."""
        inner = [each for each in self.find("lock", result="Cancelled") if call.key in each.inside.split(",")]
        return call.cancel != "-1" or "lock" in call.inside or any(each.cancel != "-1" for each in inner)

    def closes(self, span):
        return any(span.key in close.inside.split(",") for close in self.find("close"))
