"""Random transactions that are correct without their claims end the same with them, or with a retryable error.

Each redeems a voucher that may be paid once: it does some other work and claims, locks the voucher, counts its
payments, and pays. A rival may redeem the voucher at any moment before that lock. SEED and ROUNDS select the programs.
"""
import dataclasses
import itertools
import os
import random
import unittest
from collections.abc import Iterator

from fence.stores import mysql_servers, store_mysql
from fence.stores.store_postgresql import PostgresSuite

SEED, ROUNDS = int(os.environ.get("SEED", "1")), int(os.environ.get("ROUNDS", "40"))
WORK = {"write": "INSERT INTO request VALUES (%s)", "lock": "SELECT id FROM cart WHERE id = %s FOR UPDATE",
        "read": "SELECT id FROM cart WHERE id = %s"}
RETRY = "a retryable error"
vouchers = itertools.count()


@dataclasses.dataclass(frozen=True)
class Claim:
    kinds: tuple[str, ...]  # For each name: exclusive, shared or permit.
    are_known: tuple[bool, ...]  # Whether the name has had a holder before.
    is_plain_sql: bool  # If not, it is the call that the packages send.


@dataclasses.dataclass(frozen=True)
class Program:
    steps: tuple[str | Claim, ...]
    # A customer has other locks, and relies on the voucher's row. A holder had the lock of the last step, and relies
    # on that alone. So with a holder, the program is correct only with its claims.
    rival: str | None
    rival_before: int  # The number of a step, or one more.


def random_programs() -> Iterator[Program]:
    chance = random.Random(SEED)

    def claim(*first: str) -> Claim:
        kinds = [*first, *chance.choices(("exclusive", "shared", "permit"), (4, 1, 1), k=chance.choice((1, 1, 2, 3)))]
        kinds = kinds[:len(kinds) - len(first)]
        return Claim(tuple(kinds), tuple(chance.random() < 0.7 for _ in kinds),
                     len(kinds) == 1 and chance.random() < 0.4)

    for _ in range(ROUNDS):
        rival = chance.choice((None, "customer", "customer", "holder"))
        work = ["write", "lock"] if rival == "customer" else list(WORK)
        steps = [chance.choice((claim(), chance.choice(work))) for _ in range(chance.randrange(3))]
        steps.append(claim("exclusive") if rival == "holder" else claim())
        last = len(steps) - (rival == "holder")
        yield Program(tuple(steps), rival, chance.choice((last, chance.randint(0, last))))


class EveryServer:
    """A server adds `levels`, `lock_voucher`, begin_at(level, side) and send(entries, is_plain_sql, side)."""

    def setUp(self) -> None:
        super().setUp()
        for table in "voucher (id INT PRIMARY KEY, uses INT)", "cart (id INT PRIMARY KEY)", "request (id INT)":
            self.sql(f"CREATE TABLE {table}")

    def is_beyond_limit(self, program: Program, level: str) -> bool:
        return False

    def send_claim(self, claim: Claim, prefix: str, token: int, side: object) -> None:
        self.send([(kind, f"{prefix}/{n}", token) for n, kind in enumerate(claim.kinds)], claim.is_plain_sql, side)

    def pay_unless_paid(self, voucher: int, side: int) -> None:
        if not self.payments(str(voucher), on=self.sides[side]):
            self.sql("INSERT INTO payment VALUES (%s, %s)", str(voucher), side, on=self.sides[side])
        self.sql("COMMIT", on=self.sides[side])

    def prepare(self, program: Program, voucher: int) -> None:
        self.sql("BEGIN")
        self.sql("INSERT INTO voucher VALUES (%s, 0)", voucher)
        self.sql("INSERT INTO cart VALUES (%s)", voucher)
        for number, step in enumerate(program.steps):
            for n, is_known in enumerate(step.are_known if isinstance(step, Claim) else ()):
                # In MySQL, a reader of a new name can block the first claims of others, and the rival must not wait.
                if is_known or program.rival == "holder" and step.kinds[n] != "exclusive":
                    self.send([("exclusive", f"{voucher}/{number}/{n}", 1)], False, self.observer)
        self.sql("COMMIT")

    def play_rival(self, program: Program, level: str, voucher: int) -> None:
        self.begin_at(level, self.sides[1])
        if program.rival == "holder":
            self.send([("exclusive", f"{voucher}/{len(program.steps) - 1}/0", 2)], False, self.sides[1])
        else:
            self.sql(self.lock_voucher, voucher, on=self.sides[1])
        self.pay_unless_paid(voucher, 1)

    def play(self, program: Program, level: str, has_claims: bool) -> str | tuple[int, int]:
        """Returns the numbers of payments and of other writes, or RETRY."""
        voucher, side = next(vouchers), self.sides[0]
        self.prepare(program, voucher)
        self.begin_at(level, side)
        for number, step in enumerate((*program.steps, "redeem")):
            if program.rival and number == program.rival_before:
                self.play_rival(program, level, voucher)
            try:
                if step == "redeem":
                    self.sql(self.lock_voucher, voucher, on=side)
                    self.pay_unless_paid(voucher, 0)
                elif step in WORK:
                    self.sql(WORK[step], voucher, on=side)
                elif has_claims:
                    self.send_claim(step, f"{voucher}/{number}", 3, side)
            except Exception as error:
                if not self.is_conflict(error):
                    raise
                self.roll_back(side)
                return RETRY
        return self.payments(str(voucher)), self.sql("SELECT COUNT(*) FROM request WHERE id = %s", voucher)[0]

    def assert_claims_change_nothing(self) -> None:
        for level, program in itertools.product(self.levels, random_programs()):
            right, story = (1, program.steps.count("write")), f"SEED={SEED}, {level}: {program}"
            allowed = (right, RETRY) if program.rival else (right,)
            if program.rival != "holder":
                self.assertIn(self.play(program, level, has_claims=False), allowed, f"incorrect by itself: {story}")
            outcome = self.play(program, level, has_claims=True)
            if not self.is_beyond_limit(program, level):
                self.assertIn(outcome, allowed, f"wrong with its claims: {story}")

    def test_claims_make_no_correct_program_wrong(self) -> None:
        self.assert_claims_change_nothing()


def listed(entries: list[tuple[str, str, int]]) -> list[tuple[bool, str, int]]:
    """The packages' list, in which a permit is a shared check of its name and a claim of its slot."""
    return [each for kind, name, token in entries
            for each in [(kind != "exclusive", name, token), (False, f"{name}\x1f0", token)][:1 + (kind == "permit")]]


PLAIN_SQL = {"exclusive": "claim(%s, %s)", "shared": "check_shared(%s, %s)", "permit": "claim_slot(%s, 0, %s)"}


class PostgreSQL(EveryServer, PostgresSuite, unittest.TestCase):
    levels = "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"
    # Above READ COMMITTED, any first statement takes the snapshot, so a correct program changes the row.
    lock_voucher = "UPDATE voucher SET uses = uses + 1 WHERE id = %s"

    def begin_at(self, level: str, side: object) -> None:
        self.sql(f"BEGIN ISOLATION LEVEL {level}", on=side)

    def send(self, entries: list[tuple[str, str, int]], is_plain_sql: bool, side: object) -> None:
        if is_plain_sql:
            self.sql("SELECT fencelock." + PLAIN_SQL[entries[0][0]], *entries[0][1:], on=side)
        else:
            are_shared, names, tokens = map(list, zip(*listed(entries)))
            self.sql("SELECT fencelock.claim_all(%s, %s::bigint[], %s, 9000)", names, tokens,
                     are_shared if any(are_shared) else None, on=side)


class WithInnoDB(EveryServer, store_mysql.MysqlSuite):
    levels = store_mysql.LEVELS
    lock_voucher = "SELECT id FROM voucher WHERE id = %s FOR UPDATE"
    procedure = "fencelock_claim_locks"

    def begin_at(self, level: str, side: object) -> None:
        self.sql(f"SET TRANSACTION ISOLATION LEVEL {level}", on=side)
        self.sql("BEGIN", on=side)

    def send(self, entries: list[tuple[str, str, int]], is_plain_sql: bool, side: object) -> None:
        if is_plain_sql:
            self.sql("CALL fencelock_" + PLAIN_SQL[entries[0][0]], *entries[0][1:], on=side)
        else:
            claims = "".join(f"{'xs'[is_shared]} {token} {name.encode().hex()},"
                             for is_shared, name, token in listed(entries))
            self.sql(f"CALL {self.procedure}(%s, 9000, 'join')", claims, on=side)


class MariaDB(WithInnoDB, unittest.TestCase):
    def test_control_a_claim_that_reads_pays_twice(self) -> None:
        self.procedure, self.levels = "fencelock_claim_all", ["REPEATABLE READ"]
        self.assertRaisesRegex(AssertionError, "wrong with its claims", self.assert_claims_change_nothing)


class CurrentMariaDB(WithInnoDB, unittest.TestCase):
    make_server = mysql_servers.CurrentMariaDB


class MySQL(WithInnoDB, unittest.TestCase):
    make_server = mysql_servers.MySQL

    def is_beyond_limit(self, program: Program, level: str) -> bool:
        """The manual says: claim first and once, or use READ COMMITTED."""
        return level == "REPEATABLE READ" and program.rival == "customer" and len(program.steps) > 1

    def test_control_the_limit_is_real(self) -> None:
        self.is_beyond_limit, self.levels = lambda *_: False, ["REPEATABLE READ"]
        self.assertRaisesRegex(AssertionError, "wrong with its claims", self.assert_claims_change_nothing)
