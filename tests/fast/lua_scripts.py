"""The scripts in src/fast/lua, called directly: only the owner of a lock or of a place in a queue can change it."""
import pathlib
import re
import unittest

from rig import ROOT, Dated
from rig.near_misses import near_misses

LOCK, COUNTER, STRICT, LIST = "lock:pay/1", "token", "strict", "list"
OWNER, REQUEST, TTL_MS = "a1b2c3", "345", 60000
NOT_LOCKED, HELD, RESERVED = 0, 2, 3
# A dot would match any character in a pattern of Lua.
OTHER_OWNERS = [*near_misses(OWNER), OWNER[:-1] + ".", "other"]
OTHER_REQUESTS = [(owner, REQUEST) for owner in OTHER_OWNERS] + [(OWNER, request) for request in near_misses(REQUEST)]


def source(name):
    text = pathlib.Path(ROOT, "src/fast/lua", name).read_text()
    return re.sub(r"(?m)^ *--include (\S+)$", lambda line: source(line[1]), text)


class Scripts(unittest.TestCase):
    def setUp(self):
        self.redis = self.enterContext(Dated())
        self.redis.step_clock()

    def call(self, script, keys, *arguments):
        return self.redis("EVAL", source(f"{script}.lua"), len(keys), *keys, *arguments)

    def acquire(self, owner=OWNER, request=REQUEST, ttl_ms=TTL_MS, client="client", names=("pay/1",),
                ticket=0, waited="-"):
        arguments = [word for name in names for word in (owner, request, ttl_ms, client, name, ticket, waited)]
        return self.call("acquire", [COUNTER, STRICT, *(f"lock:{name}" for name in names)], "PUBLISH", "ab", *arguments)

    def release(self, owner, request, token):
        return self.call("release", [LOCK], "PUBLISH", owner, request, token, "free")

    def renew(self, owner, token):
        return self.call("renew", [LOCK], 1, owner, 2 * TTL_MS, f" {token} ")

    def state(self, key=LOCK):
        return self.redis("GET", key), self.redis("PTTL", key)

    def hold(self):
        """The client's name looks like the start of another owner's lock."""
        token = self.acquire(client=f"1 other {REQUEST} 99 ")
        self.redis.step_clock(1000)
        self.assertEqual(self.state()[1], TTL_MS - 1000)
        strangers = [(owner, token) for owner in OTHER_OWNERS] + [("other", 99)]
        return token, strangers + [(OWNER, other) for other in (*near_misses(str(token)), 0, 99, REQUEST, TTL_MS)]

    def test_only_the_same_request_gets_its_grant_again(self):
        token, before = self.hold()[0], self.state()
        for owner, request in OTHER_REQUESTS:
            self.assertEqual((self.acquire(owner, request, ttl_ms=5)[0], self.state()), (HELD, before),
                             (owner, request))
        self.assertEqual((self.acquire(), self.state()), (token, (before[0], TTL_MS)))

    def test_a_renewal_needs_the_owner_and_the_token(self):
        (token, strangers), before = self.hold(), self.state()
        for stranger in strangers:
            self.assertEqual((self.renew(*stranger), self.state()), ([HELD], before), stranger)
        self.assertEqual((self.renew(OWNER, token), self.state()), (0, (before[0], 2 * TTL_MS)))
        self.redis.step_clock(2 * TTL_MS + 1)
        self.assertEqual((self.renew(OWNER, token), self.state()[0]), ([NOT_LOCKED], None))

    def test_a_release_needs_the_owner_and_either_the_request_or_the_token(self):
        (token, strangers), before = self.hold(), self.state()
        for stranger in [(owner, 0, other) for owner, other in strangers] + [(*other, 0) for other in OTHER_REQUESTS]:
            self.assertEqual((self.release(*stranger), self.state()), ([HELD], before), stranger)
        self.assertEqual((self.release(OWNER, 0, token), self.state()[0]), (0, None))
        self.acquire()
        self.assertEqual((self.release(OWNER, REQUEST, 0), self.state()[0]), (0, None))
        self.assertEqual(self.release(OWNER, REQUEST, 0), [NOT_LOCKED])

    def test_each_lock_of_a_batch_is_checked_by_itself(self):
        keys, own, other = [LOCK, "lock:b"], self.acquire(), self.acquire("other", names=["b"])
        self.assertEqual(self.call("renew", keys, 2, OWNER, TTL_MS, f" {own} ", f" {other} "), [0, [HELD]])
        self.assertEqual(self.call("release", keys, "PUBLISH", OWNER, REQUEST, own, "free", OWNER, REQUEST,
                                   other, "free"),
                         [0, [HELD]])

    def test_only_its_waiter_takes_or_leaves_a_place_in_the_queue(self):
        self.acquire("holder")
        self.acquire("first", waited=0)
        ticket = self.acquire(waited=0)[6]
        place = f"{LOCK}\x1fqueue:{ticket}"
        before = self.state(place)
        self.assertGreater(before[1], 0)
        for owner, request in OTHER_REQUESTS:
            self.call("leave", [LOCK], "PUBLISH", owner, request, ticket, "free")
            self.acquire(owner, request, ticket=ticket)
            self.assertGreater(self.acquire(owner, request, ticket=ticket, waited=0)[6], ticket)
            self.assertEqual(self.state(place), before, (owner, request))
        self.call("leave", [LOCK], "PUBLISH", OWNER, REQUEST, ticket, "free")
        self.assertIsNone(self.state(place)[0])

    def test_a_free_lock_is_kept_for_the_first_waiter(self):
        token = self.acquire("holder")
        self.acquire(waited=0)
        self.release("holder", REQUEST, token)
        for owner, request in OTHER_REQUESTS:
            self.assertEqual(self.acquire(owner, request)[0], HELD)
        self.assertGreater(self.acquire(), token)

    def test_tokens_rise_while_the_clock_stands_still_or_goes_back(self):
        tokens = []
        for step, ms in enumerate((0, 0, 1, -5000, 0, 9000)):
            self.redis.step_clock(ms)
            tokens += [self.acquire(names=[f"{step}/{name}"]) for name in "ab"]
            self.redis.step_clock(ms)
            tokens += self.acquire(names=[f"{step}/{name}" for name in "cde"])
        self.assertEqual(tokens, sorted(set(tokens)))

    def test_strict_prefixes_are_plain_text_in_short_and_long_lists(self):
        for others in 0, 30, 31, 40:
            self.redis("FLUSHALL")
            self.call("guard", [STRICT], ",".join(["p-y./", *(f"a{number}/" for number in range(others))]))
            self.redis.step_clock(59000)
            self.assertEqual(self.acquire(names=["p-y./", "p-y./1"]), [[RESERVED]] * 2, others)
            for answer in self.acquire(names=["p-y.", "pyx/1", "x/p-y./"]):
                self.assertIsInstance(answer, int)

    def on_list(self, operation, number=0, text=""):
        return self.call("list", [LIST], operation, number, text, TTL_MS)

    def test_an_entry_of_a_list_is_removed_only_by_its_token_and_name_and_never_returns(self):
        entry = "123 1 1 pay/1"
        self.on_list("open")
        self.assertEqual(self.on_list("add", 1, entry), 1)
        for other in [(123, name) for name in near_misses("pay/1")] + [(token, "pay/1") for token in (122, 124)]:
            self.assertEqual([self.on_list(operation, *other) for operation in ("find", "remove")], [0, 0], other)
        self.assertEqual([self.on_list(operation, 5) for operation in ("seal", "expire")], [0, 0])
        self.assertEqual([self.on_list(operation, 123, "pay/1") for operation in ("find", "remove", "find")], [1, 1, 0])
        self.assertEqual(self.on_list("add", 1, entry), 0)

    def test_a_seal_keeps_out_older_marks_and_never_goes_back(self):
        self.assertEqual([self.on_list("check"), self.on_list("check")], [0, 0])
        self.assertEqual([self.on_list("seal", 5), self.on_list("seal", 3), self.on_list("open")], [1, 1, 1])
        self.assertEqual([self.on_list("add", mark, "123 1 1 a") for mark in (4, 5, 6)], [2, 2, 1])


if __name__ == "__main__":
    unittest.main()
