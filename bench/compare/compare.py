"""Compares the usual ways to lock: is an invoice paid twice when something fails, and how fast is each (docs/reference/comparison.md)?"""
import contextlib
import os
import shutil
import statistics
import sys
import tempfile
import time

from rig import BUILD, stolen_seconds
from scenarios.command import prepare_process

from . import jobs, lost_zone, main_job, packages, servers, speed, versions, zones
from .languages import LANGUAGES
from .options import NO_MICROMAMBA, WITH_PACKAGES, read_options
from .report import milliseconds, progress, table
from .safety import Client, Safety

CLIENT = os.path.join(BUILD, "bench", "compare", "client")
RESULTS = os.path.join(BUILD, "comparison")
LIMITING_SHARE = 0.45  # of all CPU time: the client takes about as much as the servers
WAYS = {
    "redis": ("One Redis key", servers.Redis),
    "redlock": ("Redlock, five Redis servers", lambda: servers.Redis(5)),
    "advisory": ("PostgreSQL advisory lock", servers.Postgres),
    "row": ("PostgreSQL row with a version", servers.Postgres),
    "etcd": ("etcd", servers.Etcd),
    "etcd-fenced": ("etcd, fenced", servers.Etcd),
    "zookeeper": ("ZooKeeper", servers.ZooKeeper),
    "fast": ("Fencelock, fast", servers.Redis),
    "strict": ("Fencelock, strict", servers.Fencelock),
    "fenced": ("Fencelock, strict and fenced", servers.Fencelock),
}
UNFENCED = [recipe for recipe in WAYS if "fenced" not in recipe]  # a fence changes nothing for the lock


def save(name, content):
    os.makedirs(RESULTS, exist_ok=True)
    with open(os.path.join(RESULTS, name), "w") as file:
        file.write(content)


def test_safety(recipe, store):
    """What is printed about each fault, and the times after crashes."""
    title, make_servers = WAYS[recipe]
    progress(f"{title}: crashes, pauses and clocks")
    store.server.sql("TRUNCATE fencelock.fence")  # each service has its own tokens
    with make_servers() as running, Safety(CLIENT, recipe, running) as safety:
        free_after_s, when_paused = safety.client_crashes_and_client_pauses()
        outage_s, when_crashed = safety.servers_crash()
        when_dated = safety.clocks_jump()
    return [when_paused, when_crashed, when_dated], [f"{free_after_s:.1f} s",
                                                     "until it restarts" if outage_s is None else f"{outage_s:.2f} s"]


def remarks(contenders):
    """Below the table of speed."""
    most = {contender.recipe: contender.most()[0] for contender in contenders}
    yield from speed.doubts(contenders)
    if "strict" in most and most.get("redis"):
        yield f"{WAYS['strict'][0]}: {most['strict'] / most['redis']:.2f} times the most locks/s of one Redis key."


def test_speed(options):
    """Tables of speed and of waiting, and the plot."""
    with contextlib.ExitStack() as stack:
        contenders = [speed.Contender(CLIENT, WAYS[recipe][0], recipe, stack.enter_context(WAYS[recipe][1]()))
                      for recipe in options.speed or UNFENCED]
        progress(f"speed, {options.rounds} rounds")
        speed.measure(contenders, options)
    save("comparison.svg", speed.plot(contenders))
    progress(f"the plot is in {os.path.relpath(RESULTS)}/comparison.svg")
    speeds, waits = [], []
    for contender in contenders:
        _, p50_ms, p99_ms, cpu_us, _ = contender.median(speed.EQUAL_LOAD)
        most, *_, client_share = contender.most()
        hand_overs, longest_ms = contender.median(speed.WAITERS)
        latencies = [milliseconds(p50_ms, 2), milliseconds(p99_ms, 1)]
        if most < speed.EQUAL_LOAD[1]:
            latencies = ["overloaded", "overloaded"]
        speeds.append([contender.title, milliseconds(contender.median((1, 0))[1], 2), *latencies,
                       f"{cpu_us:,.0f} us", f"{most:,.0f}",
                       f"{client_share * 100:.0f} %" + (": it limits" if client_share > LIMITING_SHARE else "")])
        waits.append([contender.title, f"{hand_overs:,.0f}", f"{longest_ms:,.0f} ms"])
    return [table(["", "acquire, alone", f"p50 at {speed.EQUAL_LOAD[1]} locks/s", "p99 then", "CPU time per lock at this rate",
                   "most locks/s", "client's share of CPU time then"], speeds),
            *remarks(contenders),
            table([f"{speed.WAITERS} clients, one name", "hand-overs/s", "longest wait"], waits)]


def test_zones(options):
    """The table of the replicated services in three zones."""
    progress(f"three zones, {options.rounds} rounds")
    head, rows, remarks = zones.measure(CLIENT, {recipe: WAYS[recipe] for recipe in options.zones or zones.RECIPES},
                                        options)
    return [table(head, rows), *remarks]


def time_writes(n=500):
    """The median times of a write without and with a fence, in ms."""
    times = {"strict": [], "fenced": []}
    with servers.Fencelock() as running:
        clients = {recipe: Client(CLIENT, recipe, running.address) for recipe in times}
        for recipe, client in clients.items():
            assert client.acquires(recipe, 60)
        for _ in range(n):
            for recipe, client in clients.items():
                start = time.monotonic()
                assert client.pays(recipe)
                times[recipe].append(time.monotonic() - start)
        for client in clients.values():
            client.close()
    return [statistics.median(taken) * 1000 for taken in times.values()]


def time_disk(n=200):
    """The median time of a synced write of 4 KiB, in ms."""
    taken = []
    with tempfile.TemporaryFile(buffering=0) as file:
        for _ in range(n):
            start = time.monotonic()
            file.write(bytes(4096))
            os.fdatasync(file.fileno())
            taken.append(time.monotonic() - start)
    return statistics.median(taken) * 1000


def test_faults(options):
    """Tables of safety and of the times after crashes, and the cost of a fence."""
    with servers.Postgres() as store:
        os.environ["PAYMENTS"] = store.address
        safety = {recipe: test_safety(recipe, store) for recipe in options.faults or WAYS}
        plain_ms, fenced_ms = time_writes()
    return [table(["", "the holder pauses", "servers crash", "clocks jump"],
                  [[WAYS[recipe][0], *outcomes] for recipe, (outcomes, _) in safety.items()]),
            table(["", "holder crashed: lock free after", "server crashed: no new locks for"],
                  [[WAYS[recipe][0], *safety[recipe][1]] for recipe in options.faults or UNFENCED if recipe in safety]),
            f"A write to the database took {plain_ms:.2f} ms, with the fence {fenced_ms:.2f} ms."]


def test_packages(options):
    return packages.measure(options) if shutil.which("micromamba") else [f"The packages are not measured: {NO_MICROMAMBA}"]


def test_main_job(options):
    if not shutil.which("micromamba"):
        return [f"The main job is not measured: {NO_MICROMAMBA}"]
    return main_job.measure(options)


def test_lost_zone(options):
    return lost_zone.measure(options) if shutil.which("micromamba") else [f"A lost zone is not measured: {NO_MICROMAMBA}"]


def paragraphs(parts):
    tests = {"faults": test_faults, "speed": test_speed, "zones": test_zones, "lost_zone": test_lost_zone,
             "main_job": test_main_job, "packages": test_packages, "jobs": jobs.measure}
    uses_client = not WITH_PACKAGES.issuperset(parts)
    if uses_client and not os.path.exists(CLIENT):
        sys.exit(f"{CLIENT} is missing: run `make compare`")
    load_average, stolen_before, start = os.getloadavg()[0], stolen_seconds(), time.monotonic()
    for part, options in parts.items():
        yield from tests[part](options)
    if list(parts) == ["jobs"]:  # nothing was timed
        return
    if uses_client:
        yield versions.of_c_clients()
    yield f"Servers: {', '.join(sorted((kind.version() for kind in servers.STARTED), key=str.lower))}."
    yield (f"A lock is an acquire and its release. A synced write of 4 KiB took {time_disk():.2f} ms. "
           f"{os.cpu_count()} processors, load average {load_average:.1f} before the test; "
           f"the hypervisor took {stolen_seconds() - stolen_before:.1f} s in {time.monotonic() - start:.0f} s.")


def main():
    parts = read_options(__doc__, {"faults": list(WAYS), "speed": UNFENCED, "zones": zones.RECIPES, "main_job": list(LANGUAGES),
                                   "lost_zone": list(lost_zone.SERVICES), "packages": list(LANGUAGES), "jobs": jobs.LOCKS})
    prepare_process()
    written = []
    for paragraph in paragraphs(parts):  # at once, so that a later failure loses nothing
        print(paragraph, end="\n\n")
        written.append(paragraph)
        save("comparison.md", "\n\n".join(written) + "\n")


if __name__ == "__main__":
    main()
