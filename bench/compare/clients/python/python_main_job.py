"""python_main_job.py FENCELOCK ETCD PREVIOUS. bench/compare/main_job.py describes it."""
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, partial
from importlib import import_module
from typing import Any

import grpc
import psycopg
import pymysql
from aetcd import rpc  # only its gRPC stubs, which also work with threads
from python_load import Guard, serve_threads

FENCELOCK, ETCD, PREVIOUS = sys.argv[1:]
LEASE_S, WAIT_S = 3600, 60

fencelock = import_module("fencelock")
CLIENT, PREVIOUS_CLIENT = fencelock.Client(FENCELOCK), fencelock.Client(PREVIOUS)
CHANNEL = grpc.insecure_channel(ETCD)
KV, LEASE = rpc.KVStub(CHANNEL), rpc.LeaseStub(CHANNEL).LeaseGrant(rpc.LeaseGrantRequest(TTL=LEASE_S)).ID


@cache
def connect(database: str, port: int, _account: str) -> Any:
    if database == "postgresql":
        return psycopg.connect(host="127.0.0.1", port=port, user="fencelock", dbname="postgres", autocommit=True)
    return pymysql.connect(host="127.0.0.1", port=port, user="root", database="payouts", ssl_disabled=True)


@contextmanager
def committing(connection: Any) -> Iterator[None]:
    yield
    connection.commit()


class Worker:
    """Each way is a method."""

    def __init__(self, database: str, port: int, names: list[str], turn: str) -> None:
        self.database, self.names, self.stems = database, names, names
        self.turn, self.jobs = turn, 0
        self.connection = connect(database, port, names[0])
        self.cursor = self.connection.cursor()
        self.sql = {purpose: os.environ[f"{database}_{purpose}_{len(names)}"]
                    for purpose in ("read", "write", "advisory", "fence")}

    @contextmanager
    def after_job(self, way: str) -> Iterator[None]:
        self.jobs += 1
        if self.turn:
            suffix = f"/{self.turn}/{self.jobs}"
            self.names = [stem + suffix for stem in self.stems]
        getattr(self, way)()
        yield

    def transaction(self) -> Any:
        return self.connection.transaction() if self.database == "postgresql" else committing(self.connection)

    def work(self) -> None:
        self.cursor.execute(self.sql["read"], self.stems[:1])
        self.cursor.execute(self.sql["write"], [self.cursor.fetchone()[0] + 1, self.stems[0]])

    def bare(self) -> None:
        with self.transaction():
            self.work()

    def advisory(self) -> None:
        with self.transaction():
            self.cursor.execute(self.sql["advisory"], self.names)
            self.work()
        if self.database == "mariadb":
            self.cursor.execute("DO RELEASE_ALL_LOCKS()")

    def etcd(self) -> None:
        keys = [name.encode() for name in self.names]
        granted = KV.Txn(rpc.TxnRequest(
            compare=[rpc.Compare(key=key, target=rpc.Compare.CREATE, create_revision=0) for key in keys],
            success=[rpc.RequestOp(request_put=rpc.PutRequest(key=key, lease=LEASE)) for key in keys]))
        if not granted.succeeded:
            raise RuntimeError("etcd's lock is held")
        token = granted.header.revision
        with self.transaction():
            self.cursor.execute(self.sql["fence"], [value for name in self.names for value in (name, token)])
            self.work()
        deletes = [rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=key)) for key in keys]
        KV.Txn(rpc.TxnRequest(success=deletes))

    def lock(self, client: Any) -> Any:
        if len(self.names) == 1:
            return client.lock(self.names[0], wait=WAIT_S)
        return client.lock_all(self.names, wait=WAIT_S)

    def fenced(self, client: Any = CLIENT) -> None:
        with self.lock(client) as lock, fencelock.fenced(self.connection, lock):
            self.work()

    def previous(self) -> None:
        self.fenced(PREVIOUS_CLIENT)

    def claim(self) -> None:
        with self.lock(CLIENT) as lock, self.transaction():
            fencelock.claim(self.connection, lock)
            self.work()


def new_guard(worker: str) -> Guard:
    database, port, way, names, turn = worker.split(":")
    return partial(Worker(database, int(port), names.split(","), turn).after_job, way)


serve_threads(lambda: new_guard, None)
