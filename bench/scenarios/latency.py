"""Measures Fencelock on this machine, with five nodes of its own. Nothing else should run."""
import argparse
import os
import resource
import signal
import statistics
import subprocess
import sys
from argparse import Namespace
from pathlib import Path

from releases import released
from rig import ROOT, stolen_seconds
from testbed import BUILD, Figures, Load, Nodes, Redis, Run, Testbed, run_together

STRICT_RATE, FAST_RATE = 5400, 12600  # operations a second: half acquires, half releases
COLUMNS = {"operations/s": ",.0f", "p50 ms": ".2f", "p99 ms": ".2f", "server cores": ".2f", "generator cores": ".2f",
           "disk writes/s": ",.0f"}
SPARE_DESCRIPTORS = 200
WARM_UP_IN_FLIGHT = 16


def print_row(title: str, cells: list[str]) -> None:
    print(f"{title:32}", *(cell.rjust(len(column) + 2) for cell, column in zip(cells, COLUMNS)), flush=True)


def measure(options: Namespace, *turns: dict[str, Run]) -> list[Figures]:
    """Prints medians. The runs of a turn are simultaneous. Turns alternate, so that a busy minute harms all."""
    results: dict[str, list[Figures]] = {title: [] for turn in turns for title in turn}
    for turn in turns * options.rounds:
        for title, figures in zip(turn, run_together(*turn.values())):
            results[title].append(figures)
    return print_medians(results)


def print_medians(results: dict[str, list[Figures]]) -> list[Figures]:
    medians = [{column: statistics.median(figures[column] for figures in rounds) for column in COLUMNS}
               for rounds in results.values()]
    print_row("", list(COLUMNS))
    for title, figures in zip(results, medians):
        print_row(title, [format(figures[column], spec) for column, spec in COLUMNS.items()])
    return medians


def print_ratio(first: Figures, second: Figures) -> None:
    print_row("ratio", [f"{first[column] / second[column]:.2f}" if second[column] else "-" for column in COLUMNS])


def compare(options: Namespace, runs: dict[str, Run]) -> None:
    print_ratio(*measure(options, *({title: run} for title, run in runs.items())))


def compare_apart(options: Namespace, rate: int, clusters: dict[str, tuple[Path, int]]) -> None:
    """Starts each cluster (its build and connections) anew for each run: its heartbeats would slow the other one."""
    results: dict[str, list[Figures]] = {title: [] for title in clusters}
    for title, (build, instances) in [*clusters.items()] * options.rounds:
        with Testbed(tls=False) as bed:
            load = Load(Nodes(bed, build), instances)
            load.begin("closed", options.instances, WARM_UP_IN_FLIGHT)
            load.end()
            results[title] += run_together(open_loop(options, load, rate))
    print_ratio(*print_medians(results))


def open_loop(options: Namespace, load: Load, rate: int) -> Run:
    return load, "open", max(1, round(rate / 2 * options.seconds)), rate // 2


def closed_loop(options: Namespace, load: Load, in_flight: int, kind: str = "closed") -> Run:
    load.begin(kind, 100 + 10 * in_flight, in_flight)  # finds the number of locks that fills the time
    return load, kind, max(1, round(load.end()["operations/s"] / 2 * options.seconds)), in_flight


def play_region(options: Namespace, instances: int, round_trip_us: int = 0) -> None:
    if resource.getrlimit(resource.RLIMIT_NOFILE)[0] < instances + SPARE_DESCRIPTORS:
        sys.exit(f"{instances:,} connections need more file descriptors: raise `ulimit -Hn`")
    print(f"{instances:,} connections to each tier, {options.held:,} held locks, "
          f"{'no TLS' if options.plain else 'TLS, 150 identities with rules'}", flush=True)
    with Testbed(tls=not options.plain) as bed:
        fast = open_loop(options, Load(Redis(bed, instances), instances), FAST_RATE)
        measure(options, {"fast alone": fast})  # first, since sessions are never idle
        sessions = Load(Nodes(bed, round_trip_us=round_trip_us), instances)
        if options.held:
            run_together((sessions, "hold", options.held, 4096))
        strict = open_loop(options, sessions, STRICT_RATE)
        measure(options, {"strict alone": strict}, {"together: strict": strict, "together: fast": fast})


def region(options: Namespace) -> None:
    """the load of a region, in an open loop"""
    play_region(options, options.instances)


def distance(options: Namespace) -> None:
    """the region with a round trip of 1 ms between the nodes"""
    play_region(options, options.instances, round_trip_us=1000)


def crowd(options: Namespace) -> None:
    """the region with ten times the connections"""
    play_region(options, 10 * options.instances)


def saturation(options: Namespace) -> None:
    """closed loops over four connections; no TLS"""
    with Testbed(tls=False) as bed:
        load = Load(Nodes(bed), 4)
        measure(options, *({f"{n:,} in flight": closed_loop(options, load, n)} for n in (1, 8, 64, 1024)))


def connections(options: Namespace) -> None:
    """18,000 strict operations a second, over many connections and over four; no TLS"""
    compare_apart(options, STRICT_RATE + FAST_RATE, {f"{n:,} connections": (BUILD, n) for n in (options.instances, 4)})


def sets(options: Namespace) -> None:
    """a set of 8 names against one lock, one at a time; no TLS"""
    with Testbed(tls=False) as bed:
        load = Load(Nodes(bed), 50)
        compare(options, {"set of 8": closed_loop(options, load, 1, "sets"), "one lock": closed_loop(options, load, 1)})


def release(options: Namespace) -> None:
    """these nodes against those of a release: a lone acquire, saturation, and the region's strict load; no TLS"""
    theirs = Path(options.against if os.path.isdir(options.against) else released.build(options.against)).resolve()
    builds = {"this tree": BUILD, "release": theirs}
    with Testbed(tls=False) as bed:
        clusters = {name: Nodes(bed, build) for name, build in builds.items()}
        # Over many connections, since an acquire is faster at the leader's gateway than at the others.
        compare(options, {f"1 in flight, {name}": closed_loop(options, Load(nodes, 50), 1)
                          for name, nodes in clusters.items()})
        compare(options, {f"1,024 in flight, {name}": closed_loop(options, Load(nodes, 50), 1024)
                          for name, nodes in clusters.items()})
    compare_apart(options, STRICT_RATE, {f"{options.instances:,} connections, {name}": (build, options.instances)
                                         for name, build in builds.items()})


def python(options: Namespace) -> None:
    """a fast lock and its release from Python, against redis-py's Lock"""
    with Testbed(tls=False) as bed:
        subprocess.run([sys.executable, Path(__file__).with_name("python_lock.py"), Redis(bed, 2).address,
                        str(options.seconds * options.rounds)],
                       env={**bed.env, "PYTHONPATH": f"{ROOT}/clients/python",
                            "LD_LIBRARY_PATH": f"{BUILD}/src/client"}, check=True)


SCENARIOS = {run.__name__: run for run in (saturation, region, distance, crowd, connections, sets, python, release)}


def read_options() -> Namespace:
    parser = argparse.ArgumentParser(
        prog="bench/run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="scenarios:\n" + "\n".join(f"  {name:13}{run.__doc__}" for name, run in SCENARIOS.items()))
    parser.add_argument("scenario", nargs="*", default=[name for name in SCENARIOS if name != "release"],
                        help="default: all except release")
    parser.add_argument("--seconds", type=float, default=os.environ.get("SECONDS_EACH", "5"), help="of each run (5)")
    parser.add_argument("--rounds", type=int, default=3, help="the figures are medians of this many runs (3)")
    parser.add_argument("--instances", type=int, default=1200, help="sessions, each with its connection (1200)")
    parser.add_argument("--held", type=int, default=2000000, help="locks that the region's sessions hold (2000000)")
    parser.add_argument("--plain", action="store_true", help="the region without TLS and access rules")
    parser.add_argument("--against", default=released.commits()[-1], help="a commit or a build directory (%(default)s)")
    options = parser.parse_intermixed_args()
    if unknown := [name for name in options.scenario if name not in SCENARIOS]:
        parser.error(f"unknown scenario {unknown[0]}: choose from {', '.join(SCENARIOS)}")
    if not 0 < options.seconds <= 86400 or options.rounds < 1 or options.instances < 5 or options.held < 0:
        parser.error("--seconds must be above 0 and at most a day, --rounds at least 1, --instances at least 5, "
                     "--held at least 0")
    if os.path.isdir(options.against) and not Path(options.against, "bin/fencelockd").exists():
        parser.error(f"--against: {options.against} is not a build directory: it has no bin/fencelockd")
    return options


def main() -> None:
    options = read_options()
    for stop in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        if signal.getsignal(stop) != signal.SIG_IGN:  # as under nohup
            signal.signal(stop, lambda number, _: sys.exit(128 + number))  # stops the servers
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    print(f"{os.cpu_count()} processors, load average {os.getloadavg()[0]:.1f}. Latencies are those of acquires.")
    stolen_before = stolen_seconds()
    for name in options.scenario:
        print(f"\n{name}: {SCENARIOS[name].__doc__}", flush=True)
        SCENARIOS[name](options)
    print(f"\nThe hypervisor took {stolen_seconds() - stolen_before:.1f} s of CPU time meanwhile.")


if __name__ == "__main__":
    main()
