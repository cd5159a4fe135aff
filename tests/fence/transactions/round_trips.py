"""Pins the round trips that a fence adds to a transaction. A proxy counts them, so no clock is needed.

ROUND_TRIPS in the language's plan has what `fenced` and `claim` add, for each driver and database.
"""
import copy

from rig import Proxy

NAMES = 64
RUNS = 7  # psycopg prepares a statement at its sixth run


class CountingProxy(Proxy):
    """A round trip begins when the client sends after it has received. Requests in a pipeline can count separately."""

    trips, has_answered = 0, True

    def hold_back(self, data, is_answer):
        if data:
            self.trips += self.has_answered and not is_answer
            self.has_answered = is_answer


class RoundTrips:
    """play.py adds `added`, the plan's pair for this driver and database."""

    def setUp(self):
        super().setUp()
        self.proxy = self.enterContext(CountingProxy(f"127.0.0.1:{self.database.address}"))
        proxied = copy.copy(self.database)
        proxied.address = self.proxy.endpoint.rpartition(":")[2]
        self.player.open(self.driver, proxied)
        self.addCleanup(self.player.open, self.driver, self.database)

    def trips_of(self, names, *commands):
        """Plays a transaction with one read and one write. Only the last run counts, because the earlier ones also
        connect and prepare statements. Each run has new tokens, as a new lock would."""
        for _ in range(RUNS):
            self.token += 1
            for number in range(names):
                self.player.ask("grant", f"name{number}", f"{self.name}/{number}", self.token)
            before = self.proxy.trips
            for command in commands:
                self.expect("ok|working", *command)
            self.expect("[0-9]+", "read", "SELECT count(*) FROM payment")
            self.insert(1)
            self.expect("ok", "return")
        return self.proxy.trips - before

    def assert_adds(self, expected, commands_for):
        if expected is None:
            self.skipTest("the driver has no such call")
        bare = self.trips_of(0, ["transaction"])
        added = [self.trips_of(count, *commands_for(",".join(f"name{number}" for number in range(count)))) - bare
                 for count in (1, NAMES)]
        self.assertEqual(added, [expected] * 2, f"for one name and for {NAMES}, beside {bare} without a fence")

    def test_round_trips_of_a_fenced_call(self):
        self.assert_adds(self.added[0], lambda keys: [["fenced", keys, ""]])

    def test_round_trips_of_a_claim(self):
        self.assert_adds(self.added[1], lambda keys: [["transaction"], ["claim", keys, ""]])
