"""The kits of this tree and of the releases, and the examples of the documentation."""
import os
import pathlib
import re
import subprocess

from releases import released
from rig import FENCES, ROOT

MIGRATIONS = "docs/guide/migrations.md"
PAYOUTS = "docs/guide/payouts.md"
POSTGRESQL = "docs/reference/postgresql.md"


def kit(name):
    return pathlib.Path(FENCES, name).read_text()


def released_kits(name, since=None):
    return [pathlib.Path(released.source(commit), "fence", name).read_text() for commit in released.commits(since)]


def section(heading, page="docs/reference/stores.md"):
    return pathlib.Path(ROOT, page).read_text().split(f"## {heading}\n")[1].split("\n##")[0]


def examples(heading, language, page="docs/reference/stores.md"):
    found = re.findall(rf"^```{language}\n(.*?)^```", section(heading, page), re.MULTILINE | re.DOTALL)
    assert found, f"{page} has no {language} under {heading}"
    return found


def shell(script, **options):
    """Runs it with the built tool on PATH."""
    env = {**os.environ, "PATH": f"{os.environ['FENCELOCK_BIN']}:{os.environ['PATH']}"}
    return subprocess.run(["bash", "-eo", "pipefail", "-c", script], env=env, capture_output=True, text=True, **options)


def load_as_documented(heading, client, command, page="docs/reference/stores.md", **options):
    """`command` is the program `client` with the address of the test's server."""
    (example,) = examples(heading, "sh", page)
    assert f"| {client} " in example, example
    done = shell(example.replace(f"| {client} ", f"| {' '.join(command)} "), **options)
    assert done.returncode == 0, done.stderr
