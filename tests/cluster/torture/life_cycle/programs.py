"""Makes a small random program from a seed. All players interpret the same programs. Times are in milliseconds.

A program has one client, and actors that run concurrently. An actor, a block and a listener are lists of steps:

    sleep    waits                                      busy     the same, but blocks an event loop
    work     checks the innermost lock again and again  throw    raises the program's own error
    lock     acquires, runs `body`, and releases        close    closes the client
    elect    becomes a candidate                        resign   gives up the leadership
    abort    ends the work of a program that is stuck   leave    closes the election
    lead     calls lead() in the background             force    releases the innermost lock by force
"""
import dataclasses
import random

ELECTIONS = ("e", "f")
LED = "g"  # by lead()
LEASE, FAST, OF_LISTENERS = "lease", "fast", "z"
PLAIN = ("a", "b", "c")
NAMES = (*PLAIN, LEASE, FAST)  # in the order in which blocks nest
FEATURES = "close throw slow busy nest cancel max_hold set plain give_up lease fast lead force".split()
# Longer than the stage waits for anything, so neither an expiry nor the limit of a close can hide a fault.
LONG = 180_000
SHORT_TTL, SHORT_TIMEOUT, SHORT_LEASE = 1500, 2500, 1000


@dataclasses.dataclass
class Rival:
    name: str
    pause: int
    hold: int
    is_counted: bool  # the conflict of modes is an error for a candidate


@dataclasses.dataclass
class Program:
    seed: int
    client: dict
    actors: list
    rivals: list
    forced: list  # for the first grants: after how long the operator releases each; None: never
    # From the first call. None: once all actors have ended, all locks are free, and each election has led.
    close_after: int | None

    @property
    def is_fragile(self):
        """Whether a pause, or a busy machine, can end its session and its calls."""
        return self.client["ttl"] < LONG


def step(verb, **arguments):
    return {"do": verb, **arguments}


class Maker:
    def __init__(self, seed):
        self.seed, self.chance = seed, random.Random(seed)
        # Each program uses only some features, so that the others do not drown a rare combination.
        self.features = {feature for feature in FEATURES if self.often(.5)}

    def often(self, probability):
        return self.chance.random() < probability

    def uses(self, feature, probability):
        return feature in self.features and self.often(probability)

    def pick(self, *choices):
        return self.chance.choice(choices)

    def moment(self):
        return self.pick(0, 0, 1, 3, 10, 30, 100, 200, 400, 700)

    def extras(self, names, election=None):
        """What a listener or a block does besides its work. It may lock `names`."""
        steps = []
        if self.uses("slow", .5):
            steps.append(step("sleep", ms=self.pick(10, 100, 300, 700, 1100)))
        if self.uses("busy", .15):
            steps.append(step("busy", ms=self.pick(20, 100, 300)))
        if names and self.uses("nest", .5):
            steps.append(self.lock(names))
        if self.uses("close", .25):
            steps.append(step("close"))
        if election and self.uses("give_up", .15):
            steps.append(step(self.pick("resign", "leave"), name=election))
        self.chance.shuffle(steps)
        return steps + [step("throw")] * self.uses("throw", .3)

    def lock(self, names):
        first = self.chance.randrange(len(names))
        is_set = names[first] in PLAIN[:-1] and self.uses("set", .5)
        taken, inner = names[first:first + 1 + is_set], names[first + 1 + is_set:]
        body = self.extras(inner)
        body.insert(self.chance.randint(0, len(body)), step("work", ms=self.pick(0, 5, 50, 400, 1500)))
        if taken != [FAST] and self.uses("force", .4):
            for _ in range(self.pick(1, 2)):
                body.insert(self.chance.randint(0, len(body)), step("force"))
        return step(
            "lock", names=taken, wait=self.pick(0, 300, 1500, 1500), fast=taken == [FAST],
            lease=self.pick(SHORT_LEASE, LONG) if taken == [LEASE] else 0,
            max_hold=self.pick(50, 250) if taken != [LEASE] and self.uses("max_hold", .4) else 0,
            is_block=not self.uses("plain", .4), form=self.chance.randrange(6),  # of the language's ways to write it
            cancel=self.moment() if self.uses("cancel", .5) else -1, body=body, cleanup=self.moment(),
            swallows=self.often(.5), listens=self.often(.6), is_async=self.often(.6),
            on_lost=self.extras([OF_LISTENERS] if taken != [OF_LISTENERS] else []))

    def election(self, name):
        return step("elect", name=name, is_async=self.often(.7), on_error=self.extras([OF_LISTENERS], name),
                    max_hold=self.pick(250, 900) if self.uses("max_hold", .4) else 0)

    def candidate(self, name):
        steps = [step("sleep", ms=self.moment()), self.election(name)]
        while len(steps) < 8 and self.uses("give_up", .6):
            steps += [step("sleep", ms=self.moment()), step(self.pick("resign", "resign", "leave"), name=name)]
        return steps

    def leader(self):
        """The work of each term lasts for `ms`, or until `cleanup` after it is told to stop."""
        return [step("sleep", ms=self.moment()), step(
            "lead", name=LED, ms=self.pick(0, 300, LONG, LONG, LONG), cleanup=self.moment(),
            throws=self.uses("throw", .5), max_hold=self.pick(250, 900) if self.uses("max_hold", .4) else 0,
            cancel=self.pick(self.moment(), self.chance.randrange(3000)) if self.uses("cancel", .6) else -1)]

    def worker(self):
        names = [name for name in NAMES if name in PLAIN or name in self.features]
        return [each for _ in range(self.pick(1, 2)) for each in (step("sleep", ms=self.moment()), self.lock(names))]

    def client(self):
        is_fragile = self.often(.3)
        return {"ttl": SHORT_TTL if is_fragile else LONG, "timeout": SHORT_TIMEOUT if is_fragile else LONG,
                "on_state": self.extras([]) if self.often(.2) else []}

    def program(self):
        actors = [self.candidate(name) for name in ELECTIONS[:self.pick(0, 1, 1, 1, 2)]]
        actors += [self.leader()] * ("lead" in self.features)
        actors += [self.worker() for _ in range(self.chance.randint(0 if actors else 1, 3))]
        led = (*ELECTIONS, LED)
        rivals = [Rival(name, self.moment(), self.moment(), False) for name in NAMES + led if self.often(.3)]
        rivals += [Rival(name, 0, 500, True) for name in led if self.often(.2)]
        forced = [self.moment() if self.often(.6) else None for _ in range(self.pick(0, 1, 3, 6))]
        close_after = self.pick(self.moment(), self.chance.randrange(3000), self.chance.randrange(3000), None, None)
        return Program(self.seed, self.client(), actors, rivals, forced, close_after)


def make(seed):
    return Maker(seed).program()
