"""What programs can rely on in a built tree, as facts of one line each. Today's tree has all facts of the last release,
except those in accepted_breaks.txt. Facts that begin with "binary" matter only to programs that are not built again."""
import pathlib
import re
import tempfile

import released

from . import c_api, grpc_api, kits, packages, programs

RECORD = pathlib.Path(released.HERE, released.last(), "interface.txt")
ACCEPTED_BREAKS = pathlib.Path(released.HERE, "accepted_breaks.txt")


def facts(source, build):
    """Without the options: --help need not name an alias, so programs.accepts() checks them."""
    with tempfile.TemporaryDirectory() as scratch:
        paths = [pathlib.Path(path) for path in (source, build, scratch)]
        return {fact for part in (c_api, grpc_api, packages, programs, kits) for fact in part.facts(*paths)}


def facts_of_last_release():
    """Builds that release."""
    build = pathlib.Path(released.build(released.last(), "examples/leader", *packages.TARGETS))
    return facts(released.source(released.last()), build) | set(programs.options(build))


def recorded():
    return set(RECORD.read_text().splitlines())


def breaks_in(text):
    """The facts in a list of accepted breaks. Empty lines separate its groups, and each begins with its reason."""
    found = set()
    for group in filter(None, map(str.splitlines, re.split(r"\n\s*\n", text.strip()))):
        if not group[0].startswith("# "):
            raise ValueError(f"write a comment with the reason above this accepted break: {group[0]}")
        found |= {line for line in group if not line.startswith("#")}
    return found


def accepted_breaks():
    return breaks_in(ACCEPTED_BREAKS.read_text())
