"""The player for Python: see ../play.py."""
import ast
import contextlib
import hashlib
import json
import sys
import threading
import traceback
import types

import drivers
import habits
import interruptions  # noqa: F401 (it registers its habits)
import nesting  # noqa: F401 (likewise)
from drivers import finish
from rig import wait_for

import fencelock

MODES = {"exclusive": {}, "shared": {"shared": True}, "counted": {"permits": 2}, "fast": {"fast": True},
         "plain": {}, "several": {"permits": 4, "take": 2}, "lease": {"lease": 600}}


class Thrown(Exception):
    pass


class Wrapped(Exception):
    pass


def outcome_of(call, *arguments):
    try:
        result = call(*arguments)
        return "ok" if result is None else result
    except Thrown:
        return "thrown"
    except (fencelock.LockLost, Wrapped) as error:
        Player.latest_error = error
        Player.latest_loss = error.__cause__ if isinstance(error, Wrapped) else error
        return "lost"
    except fencelock.InvalidArgument as error:
        return f"invalid {error.field}"
    except fencelock.FenceError as error:
        Player.latest_refusal = error
        return f"fence {error.reason}"
    except Exception:
        return f"error {traceback.format_exc()!r}"


def seconds(wait):
    return float(wait.replace("forever", "inf")) / 1000 if wait else None


class Player:
    def __init__(self):
        self.clients, self.locks, self.driver, self.objects = {}, {}, None, {}
        self.claimed, self.signals = [], {}

    def serve(self):
        for line in sys.stdin:
            command, *fields = line.rstrip("\n").split("\t")
            if command == "return":
                return
            if command == "throw":
                raise Thrown()
            if command == "rethrow" and fields:
                raise Wrapped() from self.latest_loss
            if command == "rethrow":
                raise self.latest_loss
            print(outcome_of(getattr(self, command), *fields), flush=True)

    def open(self, name, *where):
        if self.driver:
            self.driver.close()
        self.name, self.driver = name, drivers.connect(name, *where)
        self.store = where[0]
        self.handles = [self.driver.database]

    def lock(self, key, name, mode):
        if key not in self.clients:
            self.clients[key] = fencelock.Client(ttl=1 if mode == "lease" else 600, timeout=60)
        if mode == "set":
            lock = self.clients[key].lock_all([f"{name}/written", fencelock.Member(f"{name}/read", shared=True)])
        else:
            lock = self.clients[key].lock(name, **MODES[mode])
        self.locks[key] = lock.acquire(wait=60)
        return self.locks[key].token

    def block(self, key, name, _retried=""):
        signal = self.signals[key] = threading.Event()
        with self.clients["a"].lock(name, wait=60, on_lost=lambda _: signal.set()) as self.locks[key]:
            self.work()

    def check(self, key, need=0):
        self.locks[key].check(int(need) / 1000)

    def grant(self, key, name, token):
        self.locks[key] = types.SimpleNamespace(name=name, token=int(token))

    def release(self, key):
        self.locks[key].release()

    def token(self, key):
        return self.locks[key].token

    def await_loss(self, key):
        wait_for(lambda: not self.locks[key].is_valid(), "the loss")

    def await_signal(self, key):
        assert self.signals[key].wait(60)

    def log(self, key):
        lock = self.locks[key]
        repr([lock, lock.token, lock.name, lock.members, lock.slots, lock.remaining, lock.is_valid(), lock.lost_cause])

    def is_valid(self, key):
        return int(self.locks[key].is_valid())

    def last_loss(self):
        return str(self.latest_loss)

    def last_commit(self):
        return self.latest_loss.commit

    def last_retry(self):
        return "".join(f"{fencelock.is_retryable(self.latest_error, after_commit=option):d}" for option in (0, 1))

    def last_refusal(self):
        return str(self.latest_refusal)

    def load(self):
        query = drivers.sqlalchemy.select(self.driver.Invoice).filter_by(id="INV-55102")
        invoice = finish(self.driver.database.execute(query)).scalar_one()
        self.objects = {"invoice": invoice, "new": self.driver.Invoice(id="new", paid=False)}
        return invoice.paid

    def orm(self, code):
        names = {"session": self.driver.database, "fencelock": fencelock, "locks": self.locks}
        finish(eval(code, {**names, **self.objects}))

    def work(self):
        print("working", flush=True)
        self.serve()

    def prepare(self, lock):
        self.locks["held"] = lock
        self.work()

    def is_paid(self, connection):
        return self.driver.execute(connection, "SELECT count(*) FROM payment WHERE amount = 10").fetchall()[0][0]

    def debit(self, connection):
        self.driver.execute(connection, "INSERT INTO payment VALUES (10)")
        self.work()

    def transaction(self):
        self.driver.transact(self.work)

    def release_claimed(self):
        while self.claimed:
            if isinstance(lock := self.claimed.pop(), fencelock.Lock):
                with contextlib.suppress(fencelock.LockLost, RuntimeError):  # lost, or released before
                    lock.release()

    def claim(self, keys, wait):
        self.claimed += [self.locks[key] for key in keys.split(",")]
        self.driver.claim([self.locks[key] for key in keys.split(",")], self.store, wait=seconds(wait))

    def fenced(self, keys, resource, wait=""):
        locks = [self.locks[key] for key in keys.split(",")]
        transaction = fencelock.fenced(self.driver.database, locks if locks[1:] else locks[0], resource or None,
                                       wait=seconds(wait))
        with contextlib.ExitStack() as stack:
            if self.name.endswith("async"):
                self.handles.append(finish(transaction.__aenter__()))
                stack.push(lambda *failure: finish(transaction.__aexit__(*failure)))
            else:
                self.handles.append(stack.enter_context(transaction))
            stack.callback(self.handles.pop)
            self.work()

    def sql(self, text):
        self.driver.execute(self.handles[-1], text)

    def read(self, text):
        return finish(self.driver.execute(self.handles[-1], text).fetchall())[0][0]

    def begin(self):
        self.driver.begin()

    def commit(self):
        self.driver.commit(self.handles[-1])

    def example(self, _number, key, text):
        code = compile(json.loads(text), "README.md", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
        names = {"fencelock": fencelock, "client": self.clients[key], "django": drivers.django,
                 "Invoice": self.driver.Invoice, "connection": self.driver.database, "session": self.driver.database,
                 "prepare": self.prepare, "is_paid": self.is_paid, "debit": self.debit, "notify": self.work,
                 "pay": self.driver.pay}
        try:
            finish(eval(code, names))
        finally:
            self.driver.end_request()

    def kit(self):
        return hashlib.sha256(fencelock.kit(self.store).encode()).hexdigest()

    def habits(self, key):
        habits.check(self.name, self.driver, self.locks[key])


if __name__ == "__main__":
    sys.stdin.reconfigure(encoding="utf-8")
    Player().serve()
