"""The cases of the main job, and their tables. docs/reference/comparison.md has the summary."""
from collections.abc import Callable, Iterator
from typing import NamedTuple

from .report import table

CALLERS = SET_SIZES = 1, 64
NAMES = "1", "1-new", "64", "64-new"  # A new name has never been locked or claimed before, like the name of an invoice.
# In the order of their turns. Work that etcd defers then falls on a way that is not compared with etcd.
WAYS = {"fenced": "`fenced`", "claim": "`claim`", "etcd": "etcd, fenced", "bare": "no lock",
        "advisory": "advisory lock"}
OTHERS, OURS = ("bare", "advisory", "etcd"), ("fenced", "claim")
PREVIOUS = "previous"  # the way `fenced` on the servers of the last release, which only the summary has
PREVIOUS_CALLER = max(CALLERS)  # It needs its own names, because a fence must get all its tokens from one cluster.
BASELINE = "etcd"  # the way by which ours are divided
DATABASE_TITLES = {"postgresql": "PostgreSQL", "mariadb": "MariaDB"}


class Case(NamedTuple):
    database: str
    names: str
    callers: int
    way: str

    @property
    def set_size(self) -> int:
        return int(self.names.removesuffix("-new"))

    @property
    def has_new_names(self) -> bool:
        return self.names.endswith("-new")


class Figures(NamedTuple):
    jobs_per_s: float
    median_s: float
    cpu_s: float  # of the database, for each job
    round_trips: int | None  # counted only with one caller


Results = dict[Case, Figures]


class Measure(NamedTuple):
    caption: str
    callers: int
    figure: Callable[[Figures], float]
    text: Callable[[Figures], str]

    def cells(self, results: Results, case: Case) -> list[str]:
        ways = {way: results[case._replace(way=way)] for way in WAYS}
        baseline = self.figure(ways[BASELINE])
        return [*(self.text(ways[way]) for way in OTHERS),
                *(f"{self.text(ways[way])} ({self.figure(ways[way]) / baseline:.2f})" for way in OURS)]


MEASURES = [
    Measure("The median time of a job with one caller, and in parentheses its ratio to etcd's:", 1,
            lambda of: of.median_s, lambda of: f"{of.median_s * 1000:.1f} ms"),
    Measure("Jobs per second with 64 callers, and in parentheses their ratio to etcd's:", 64,
            lambda of: of.jobs_per_s, lambda of: f"{of.jobs_per_s:,.0f}"),
    Measure("A job's round trips to the database, and the database's CPU time, with one caller. The parentheses\n"
            "show the ratio to the CPU time with etcd, whose fence is one upsert:", 1,
            lambda of: of.cpu_s, lambda of: f"{of.round_trips} / {of.cpu_s * 1e6:,.0f} µs"),
]


def summary(by_language: dict[str, Results], case: Case, previous_version: str | None) -> Iterator[str]:
    """One row for each language, with the times of this case, which has one caller."""
    head = ["language", "transaction alone", "with etcd", "with Fencelock", "added time, ratio to etcd's"]
    if previous_version:
        head += [f"with servers of {previous_version}", "speed-up"]
    rows = []
    for language, results in by_language.items():
        ms = {each.way: figures.median_s * 1000 for each, figures in results.items()
              if each._replace(way=case.way) == case}
        added = (ms["fenced"] - ms["bare"]) / (ms[BASELINE] - ms["bare"])
        row = [language, *(f"{ms[way]:.1f} ms" for way in ("bare", BASELINE, "fenced")), f"{added:.2f}"]
        if previous_version:
            row += [f"{ms[PREVIOUS]:.1f} ms", f"{ms[PREVIOUS] / ms['fenced']:.2f}"]
        rows.append(row)
    names = f"{case.set_size} {'new ' * case.has_new_names}name{'s' * (case.set_size > 1)}"
    yield f"The median time of a job on {DATABASE_TITLES[case.database]}, with one caller and {names}:"
    yield table(head, rows)


def tables(by_language: dict[str, Results]) -> Iterator[str]:
    head = ["database", "names", "language", *(WAYS[way] for way in (*OTHERS, *OURS))]
    cases = next(iter(by_language.values()))
    for measure in MEASURES:
        rows = [[DATABASE_TITLES[case.database], case.names.replace("-", " "), language, *measure.cells(results, case)]
                for case in cases if (case.callers, case.way) == (measure.callers, BASELINE)
                for language, results in by_language.items()]
        if rows:
            yield measure.caption
            yield table(head, rows)
