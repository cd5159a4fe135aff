"""The table of scheduled jobs, which tests/frameworks/job_comparison.py measures on real schedulers."""
import argparse
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator

from frameworks.python.environment import LATEST
from rig import BUILD, ROOT

from .options import NO_MICROMAMBA
from .report import progress, table

LOCKS = ["fencelock", "shedlock", "redis", "unique_key"]


def measure(options: argparse.Namespace) -> Iterator[str]:
    if not shutil.which("micromamba"):
        yield f"The scheduled jobs are not measured: {NO_MICROMAMBA}"
        return
    installed = os.path.abspath(f"{BUILD}/tests/clients/python-installed")
    if not os.path.isdir(installed):
        sys.exit(f"{installed} is missing: run `make compare`")
    locks = options.jobs or (LOCKS[:1] if options.brief else LOCKS)
    progress("scheduled jobs, a few minutes for each lock")
    python = f"{ROOT}/tests/python"
    done = subprocess.run(
        [python, f"{ROOT}/tests/frameworks/python/environment.py", LATEST,
         python, f"{ROOT}/tests/frameworks/job_comparison.py", *(f"Comparison.test_{lock}" for lock in locks)],
        env=os.environ | {"PYTHONPATH": installed}, stdout=subprocess.PIPE, text=True)
    if columns := dict(json.loads(line) for line in done.stdout.splitlines() if line.startswith('["')):
        rows = [[row, *(cells[row] for cells in columns.values())] for row in next(iter(columns.values()))]
        yield table(["reports (starts of the work)", *columns], rows)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}the scheduled jobs failed, or differ from docs/reference/comparison.md: see above")
