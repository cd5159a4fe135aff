"""The suite that every store passes: two holders pay one invoice, and pause at every pair of steps."""
import enum
import itertools
import math
import threading
import time
import types

from fence.sql_fence import PATIENCE_S

OLD, NEW = 9, 10  # as text, they have the opposite order
invoices = (f"reçu-{n}" for n in itertools.count())


class Fence(enum.Enum):
    FULL = "claim, read, check, write"
    NO_CLAIM = "the store sees the token only with the write"
    NONE = "read, write"


class Refused(Exception):
    """The store says that the token is stale."""


def lock(token, name="invoice/INV-55102", **more):
    """A real lock in place of the token stays as it is."""
    return token if hasattr(token, "token") else types.SimpleNamespace(name=name, token=token, **more)


class Holder(threading.Thread):
    """Pays like an application: begins again after a conflict, and gives up when it is stale."""

    def __init__(self, store, invoice, token, fence):
        super().__init__(daemon=True)
        self.store, self.name, self.token, self.fence = store, invoice, token, fence
        self.side = int(token == NEW)  # which connection and server it uses
        self.outcome, self.steps = None, []
        self._turn, self._allowed, self._is_paused = threading.Condition(), 0, False
        self.start()

    def run(self):
        outcome = None
        while outcome is None:
            try:
                outcome = "paid" if self.store.pay(self) else "saw the payment"
            except Exception as error:
                if self.store.is_conflict(error):
                    self._allowed = 0  # the other holder's turn
                else:
                    outcome = "refused" if isinstance(error, Refused) or self.store.is_stale(error) else error
        with self._turn:
            self.outcome = outcome
            self._turn.notify_all()

    def before(self, step):
        """pay() calls it before each request to the store."""
        with self._turn:
            self._is_paused = True
            self._turn.notify_all()
            self._turn.wait_for(lambda: self._allowed > 0)
            self._allowed, self._is_paused = self._allowed - 1, False
            self.steps.append(step)

    def advance(self, steps=math.inf):
        """Returns when the holder has done the steps, has ended, has a conflict, or waits for a lock of the store."""
        with self._turn:
            self._allowed = steps
            self._turn.notify_all()
            while not self._turn.wait_for(lambda: self.outcome or self._is_paused and not self._allowed, 0.01):
                if self.store.has_waiter():
                    break
        if isinstance(self.outcome, Exception):
            raise self.outcome


class Suite:
    """A store's test case adds claim(name, token) and payments(name). For a store without transactions it adds
    write(name, token) and write_unfenced(name); else it replaces pay()."""

    def before(self, holder, step):
        holder.before(step)

    def pay(self, holder):
        """Pays the invoice holder.name unless it is paid. Returns whether it did."""
        if holder.fence is Fence.FULL:
            self.before(holder, "claim")
            self.claim(holder.name, holder.token)
        self.before(holder, "read")
        if self.payments(holder.name):
            return False
        self.before(holder, "write")
        if holder.fence is Fence.NO_CLAIM:
            self.claim(holder.name, holder.token)
        if holder.fence is Fence.NONE:
            self.write_unfenced(holder.name)
        else:
            self.write(holder.name, holder.token)
        return True

    def is_stale(self, error):
        return False

    def is_conflict(self, error):
        return False

    def has_waiter(self):
        return False

    def finish(self, *holders):
        end = time.monotonic() + PATIENCE_S
        while not all(holder.outcome for holder in holders):
            self.assertLess(time.monotonic(), end, "the holders do not end")
            for holder in holders:
                holder.advance()
        for holder in holders:
            if isinstance(holder.outcome, Exception):
                raise holder.outcome
        return [holder.outcome for holder in holders]

    def outcome(self, invoice, token):
        return self.finish(Holder(self, invoice, token, Fence.FULL))[0]

    def plays(self, fence):
        """The old holder does some steps, the new one some or all. Then the old one wakes up."""
        alone = Holder(self, next(invoices), OLD, fence)
        self.assertEqual(self.finish(alone), ["paid"])
        pauses = range(len(alone.steps) + 1)
        for was_claimed, old_steps, new_steps in itertools.product((False, True), pauses, pauses[1:]):
            invoice = next(invoices)
            if was_claimed:
                self.claim(invoice, 1)
            old, new = Holder(self, invoice, OLD, fence), Holder(self, invoice, NEW, fence)
            old.advance(old_steps)
            new.advance(new_steps)
            story = f"the old holder pauses after {old.steps}, the new one after {new.steps}"
            yield invoice, self.finish(old, new), story

    def assert_paid_once(self, fence=Fence.FULL):
        seen = set()
        for invoice, outcomes, story in self.plays(fence):
            self.assertNotEqual(outcomes, ["paid", "paid"], f"paid twice: {story}")
            self.assertEqual(self.payments(invoice), 1, story)
            seen.add(tuple(outcomes))
        self.assertEqual(seen - {("saw the payment", "paid")}, {("refused", "paid"), ("paid", "saw the payment")})

    def assert_tokens_survive(self, event):
        invoice = next(invoices)
        self.claim(invoice, NEW)
        event()
        self.assertEqual([self.outcome(invoice, OLD), self.outcome(invoice, NEW)], ["refused", "paid"])

    def test_an_invoice_is_paid_once_wherever_the_holders_pause(self):
        self.assert_paid_once()

    def test_the_suite_fails_without_the_fence(self):
        self.assertRaisesRegex(AssertionError, "paid twice", self.assert_paid_once, Fence.NONE)

    def test_the_suite_fails_without_the_claim(self):
        self.assertRaisesRegex(AssertionError, "paid twice", self.assert_paid_once, Fence.NO_CLAIM)

    number_types = (int,)

    def test_the_largest_tokens_are_distinguished_in_each_number_type(self):
        for first, second in itertools.product(self.number_types, repeat=2):
            invoice = next(invoices)
            self.claim(invoice, first(2**53 - 1))
            outcomes = [self.outcome(invoice, second(token)) for token in (2**53 - 2, 2**53 - 1)]
            self.assertEqual(outcomes, ["refused", "paid"], (first, second))
