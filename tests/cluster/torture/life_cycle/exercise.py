"""Runs random programs through the public interface of the packages, and judges their life cycle.

A seed repeats a program, but not its timing, so replay an alarm with `--first SEED --programs 1 --repeat 20`. The exit
code is 1 if a rule was broken.
"""
import argparse
import collections
import concurrent.futures
import json
import random
import sys
import threading
import time

from cluster.torture.life_cycle import programs
from cluster.torture.life_cycle.judge import Judge
from cluster.torture.life_cycle.stage import COMMANDS, Stage

CONCURRENT_PLAYS = 48  # they mostly sleep
STORIES_PER_RULE = 2
COUNTED = {"block": "blocks", "hold": "holds", "on_lost": "lost locks", "elect": "elections",
           "on_error": "errors of candidates", "term": "terms of lead",
           "force": "releases by force"}


class Results:
    def __init__(self, packages):
        self.counts = {package: collections.Counter() for package in packages}
        self.seeds = collections.defaultdict(list)  # by package and rule

    def add(self, package, program, story):
        self.counts[package].update({"programs": 1} | {words: len(story.find(what)) for what, words in COUNTED.items()})
        for rule, span in dict(Judge(package, program, story).faults()).items():
            self.seeds[package, rule].append(program.seed)
            if len(self.seeds[package, rule]) <= STORIES_PER_RULE:
                print(f"{package}, seed {program.seed}: {rule}: {span.key}", json.dumps(program.client),
                      *map(json.dumps, program.actors), story, "", sep="\n", flush=True)

    def report(self):
        """Returns the exit code."""
        for package, counts in self.counts.items():
            print(f"{package}: " + ", ".join(f"{count} {what}" for what, count in counts.items()))
        for (package, rule), seeds in sorted(self.seeds.items()):
            print(f"life cycle: {package}: {len(seeds)} times {rule}: seeds {' '.join(map(str, sorted(seeds)[:8]))}")
        if not self.seeds:
            print("life cycle: no rule was broken")
        return 1 if self.seeds else 0


def exercise(packages, seeds):
    results, is_over = Results(packages), threading.Event()
    wanted = [(package, programs.make(seed)) for seed in seeds for package in packages]
    with Stage(packages) as stage, concurrent.futures.ThreadPoolExecutor(CONCURRENT_PLAYS + 1) as pool:
        pauses = pool.submit(stage.pause_at_random, random.Random(seeds[0]), is_over)
        plays = {pool.submit(stage.play, *pair, number): pair for number, pair in enumerate(wanted)}
        try:
            for play in concurrent.futures.as_completed(plays):
                results.add(*plays.pop(play), play.result())
        finally:
            is_over.set()
            pool.shutdown(cancel_futures=True)
        pauses.result()
    return results.report()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", nargs="*", metavar="PACKAGE", help=f"default: {' '.join(COMMANDS)}")
    parser.add_argument("--first", type=int, default=int(time.time()), help="the first seed")
    parser.add_argument("--programs", type=int, default=100, help="for each package")
    parser.add_argument("--repeat", type=int, default=1)
    given = parser.parse_args()
    if unknown := set(given.packages) - set(COMMANDS):
        parser.error(f"there is no player for {', '.join(unknown)}")
    if given.programs < 1 or given.repeat < 1:
        parser.error("--programs and --repeat must be at least 1")
    seeds = list(range(given.first, given.first + given.programs))
    return exercise(given.packages or list(COMMANDS), seeds * given.repeat)


if __name__ == "__main__":
    sys.exit(main())
