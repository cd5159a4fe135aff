"""Clients on plain gRPC, whose beliefs about their locks are recorded and checked afterwards."""
import concurrent.futures
import contextlib
import os
import threading
import time

import grpc

from .waiting import check_daemons, now, wait_for

RHO = 0.01  # clocks may run so much faster or slower


class Grant:
    def __init__(self, name, token, session):
        self.name, self.token, self.session = name, token, session
        self.since = now()
        self.until = None  # released, or told that it is lost


class History:
    """Beliefs of all clients. A client believes in a grant from its reply until it releases it, is told that it is
    lost, or its session's lease ends by its own clock (T1)."""

    def __init__(self):
        self.guard = threading.Lock()
        self.grants = []

    def granted(self, name, token, session):
        grant = Grant(name, token, session)
        with self.guard:
            self.grants.append(grant)
        return grant

    def check(self):
        """Tokens rise with real time, none is given twice, and no two clients ever believe at once."""
        by_name = {}
        for grant in self.grants:
            by_name.setdefault(grant.name, []).append(grant)
        for name, grants in by_name.items():
            tokens = [g.token for g in grants]
            assert len(set(tokens)) == len(tokens), f"{name}: a token was given twice: {sorted(tokens)}"
            for earlier, later in zip(sorted(grants, key=lambda g: g.token), sorted(grants, key=lambda g: g.token)[1:]):
                end = min(earlier.until or float("inf"), earlier.session.believes_until(earlier))
                assert end <= later.since, f"{name}: tokens {earlier.token} and {later.token} overlap by " \
                                           f"{end - later.since:.3f} s"
        return len(self.grants)


class Session:
    """A session kept by unary heartbeats from a thread, at whatever endpoint answers."""

    def __init__(self, bed, ids=None, ttl_ms=10000, client="bed"):
        self.bed, self.ttl_ms = bed, ttl_ms
        self.ids = list(ids or bed.nodes)
        self.at = 0
        self.lost_at = None
        self.leases = []  # (acknowledged at, believed until)
        self.stopping = threading.Event()
        sent = now()
        self.id = self.retry(lambda stub: stub.create_session(ttl_ms=ttl_ms, client=client))
        self.renewed(sent)
        self.thread = threading.Thread(target=self.keep, daemon=True)
        self.thread.start()

    def renewed(self, sent):
        lease = self.ttl_ms / 1000 * (1 - RHO) / (1 + RHO) - max(0.05, self.ttl_ms / 100000)
        self.leases.append((now(), sent + lease))

    def believes_until(self, grant):
        """When the belief in that grant ends by itself: the first gap between leases after it."""
        until = None
        for told, lease in self.leases:
            if until is not None and told > until and until > grant.since:
                break
            until = lease if until is None else max(until, lease)
        return min(until, self.lost_at or float("inf"))

    def is_lost(self):
        return self.lost_at is not None

    def stub(self):
        return self.bed.lock(self.ids[self.at % len(self.ids)])

    def retry(self, call, patience=60):
        """The call's result from the first endpoint that has one; UNAVAILABLE moves on."""
        end = time.monotonic() + patience
        while True:
            check_daemons()
            try:
                return call(self.stub())
            except grpc.RpcError as error:
                if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED) or \
                        time.monotonic() > end:
                    raise
                self.at += 1
                time.sleep(0.02)

    def keep(self):
        pause = period = self.ttl_ms / 3000
        while not self.stopping.wait(pause):
            sent, pause = now(), period
            try:
                self.stub().KeepAlive(session_id=self.id, timeout=self.ttl_ms / 6000)
                self.renewed(sent)
            except ValueError:
                return  # the bed is gone
            except grpc.RpcError as error:
                if error.code() == grpc.StatusCode.NOT_FOUND:
                    self.lost_at = now()
                    return
                self.at += 1
                pause = period / 10  # after whole periods, two silent endpoints in a row would cost the session

    def acquire(self, name, wait_ms=0, request_id=None, **more):
        request_id = request_id or int.from_bytes(os.urandom(6), "big") + 1
        return self.retry(lambda stub: stub.Acquire(session_id=self.id, name=name, wait_ms=wait_ms,
                                                    request_id=request_id, timeout=wait_ms / 1000 + 5, **more))

    def release(self, name, token):
        return self.retry(lambda stub: stub.Release(session_id=self.id, name=name, token=token))

    def crash(self):
        """No more heartbeats."""
        self.stopping.set()
        self.thread.join()

    def close(self):
        self.crash()
        self.retry(lambda stub: stub.CloseSession(session_id=self.id))


@contextlib.contextmanager
def contending_clients(bed, ids=None, clients=6, ttl_ms=60000):
    """They take turns at two locks while the block runs, which gets their history. At its end, none may have failed or
    lost its session, and no grants may overlap."""
    history, stopping = History(), threading.Event()
    sessions = [Session(bed, ids, ttl_ms) for _ in range(clients)]

    def work(session, name):
        while not stopping.is_set():
            answer = session.acquire(name, wait_ms=120000)
            assert answer.granted
            grant = history.granted(name, answer.token, session)
            stopping.wait(0.002)
            grant.until = now()
            session.release(name, answer.token)

    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        workers = [pool.submit(work, session, f"load/{i % 2}") for i, session in enumerate(sessions)]
        try:
            wait_for(lambda: history.grants, "the first grant")
            yield history
        finally:
            stopping.set()
    for worker, session in zip(workers, sessions):
        worker.result()
        assert not session.is_lost()
        session.close()
    history.check()
