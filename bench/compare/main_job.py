"""The main job: a lock, a fenced transaction and the release, in three zones. bench/README.md has the method.

One program for each language plays all ways, by the protocol of bench/scenarios/package_load.py. Its arguments are the
addresses of Fencelock, of etcd, and of Fencelock's last release. A worker's name is
`DATABASE:PORT:WAY:NAME,NAME...:TURN`. The worker locks all these names, and raises the balance of the first. It keeps
one connection for each port and first name. Unless TURN is empty, the worker's Nth job locks new names instead, of the
form `NAME/TURN/N`."""
# mypy: allow-untyped-calls
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from functools import partial
from itertools import count, cycle, product
from pathlib import Path

import rig
from rig.conditions import ZONES
from scenarios.library import DAEMON, NO_RELEASE, medians, release_build
from scenarios.package_load import Client, spawned

from . import servers, versions, zones
from .databases import DATABASES, Database, statements
from .languages import LANGUAGES, Language
from .main_job_tables import CALLERS, NAMES, PREVIOUS, PREVIOUS_CALLER, WAYS, Case, Figures, Results, summary, tables
from .report import progress

WARM_UP_TURN_S = 0.1
COUNTED_JOBS = 3  # a driver prepares its statements in one of them, at most

turns = count(1)


def play(client: Client, database: Database, port: int, case: Case, seconds: float) -> tuple[float, float, float]:
    """Jobs per second, the median time of a job, and the database's CPU time for each job."""
    turn = next(turns) if case.has_new_names else ""
    callers = [PREVIOUS_CALLER] if case.way == PREVIOUS else range(case.callers)
    workers = [f"{case.database}:{port}:{case.way}:{','.join(f'{caller}/{i}' for i in range(case.set_size))}:{turn}"
               for caller in callers]
    cpu_before = database.cpu_seconds_by_process()
    jobs, _, elapsed, median, _ = client.figures(seconds, workers)
    cpu_s = sum(used - cpu_before.get(pid, 0) for pid, used in database.cpu_seconds_by_process().items())
    database.jobs += int(jobs)
    if case.has_new_names and case.way == "etcd":
        database.new_names += int(jobs) * case.set_size
    return jobs / elapsed, median, cpu_s / jobs


def round_trips(client: Client, database: Database, case: Case) -> int:
    counts = []
    for _ in range(COUNTED_JOBS):
        database.counter.round_trips = 0
        play(client, database, database.counter.port, case, 0)
        counts.append(database.counter.round_trips)
    return min(counts)


def measure_client(client: Client, databases: Mapping[str, Database], cases: list[Case], warm_up_s: float,
                   options: Namespace) -> Results:
    def turn(case: Case, seconds: float) -> tuple[float, float, float]:
        return play(client, databases[case.database], databases[case.database].distant_port, case, seconds)

    for case in cases:  # connects, and creates the fence's rows
        turn(case, 0)
    end, warm_ups = time.monotonic() + warm_up_s, cycle(cases)
    while time.monotonic() < end:
        turn(next(warm_ups)._replace(callers=max(CALLERS)), WARM_UP_TURN_S)
    timed = medians(options.rounds, [partial(turn, case, options.seconds) for case in cases])
    return {case: Figures(jobs_per_s, median_s, cpu_s,
                          round_trips(client, databases[case.database], case) if case.callers == 1 else None)
            for case, (jobs_per_s, median_s, cpu_s) in zip(cases, timed)}


def prepare(name: str, scratch: str) -> tuple[Language, list[str | Path]]:
    package = Path(rig.BUILD, f"clients/{name}/package")
    if not package.exists():
        raise SystemExit(f"{package} is missing: run `make compare`")
    progress(f"installing the clients for {name}")
    language = LANGUAGES[name](scratch)
    variables = statements(language.placeholders)
    return language, ["env", *(f"{key}={text}" for key, text in variables.items()), *language.main_job(package)]


def measure(options: Namespace) -> Iterator[str]:
    """The tables, and the sentences below them."""
    results: dict[str, Results] = {}
    chosen_databases = dict.fromkeys(options.databases or DATABASES)
    cases = [Case(*each)
             for each in product(chosen_databases, options.names or NAMES, options.callers or CALLERS, WAYS)]
    summarized = next((case for case in cases if case.callers == 1), None)
    daemons, previous_version = [rig.DAEMON], None
    if summarized and options.against != NO_RELEASE:
        daemons.append(f"{release_build(options, DAEMON)}/{DAEMON}")
        previous_version = versions.printed_by(daemons[-1], "--version")
        cases.insert(cases.index(summarized) + 1, summarized._replace(way=PREVIOUS))
    with ExitStack() as stack:
        scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="fl-compare-"))
        programs = dict(prepare(name, scratch) for name in options.main_job or LANGUAGES)
        databases = {name: DATABASES[name](stack) for name in chosen_databases}
        clusters = [stack.enter_context(servers.Fencelock(zones.SERVERS, ZONES, program=daemon)) for daemon in daemons]
        services = clusters[0], stack.enter_context(servers.Etcd(zones.SERVERS, ZONES)), clusters[-1]
        for language, command in programs.items():
            progress(f"the main job in {language.title}")
            with spawned(language.title, [*command, *(service.follower() for service in services)]) as client:
                warm_up_s = 0 if options.brief else 2 * language.warm_up_s  # it has several libraries to warm up
                results[language.title] = measure_client(client, databases, cases, warm_up_s, options)
            for database in databases.values():
                database.check_commits(language.title)
                database.check_new_names(language.title)
    if summarized:
        yield from summary(results, summarized, previous_version)
    yield from tables(results)
    yield (f"Medians of {options.rounds} x {options.seconds:g} s, in alternating turns. Five servers each; {ZONES}. "
           f"The database is {ZONES.round_trip_us / 1000:g} ms away, and does not sync its commits.")
    listed = (", ".join(map(" ".join, language.main_job_versions().items())) for language in programs)
    yield f"Clients: {'; '.join(listed)}."
