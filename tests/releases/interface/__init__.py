"""What programs can rely on in a built tree, as facts of one line each. A later release has all facts of an earlier
one. Facts that begin with "binary" matter only to programs that are not built again."""
import pathlib
import tempfile

import released

from . import c_api, grpc_api, kits, packages, programs


def facts(source, build):
    """Without the options: --help need not name an alias, so programs.accepts() checks them."""
    with tempfile.TemporaryDirectory() as scratch:
        paths = [pathlib.Path(path) for path in (source, build, scratch)]
        return {fact for part in (c_api, grpc_api, packages, programs, kits) for fact in part.facts(*paths)}


def record_of(commit):
    """The file with the facts that no earlier record has."""
    return pathlib.Path(released.HERE, commit, "interface.txt")


def recorded(*commits):
    return {fact for commit in commits for fact in record_of(commit).read_text().splitlines()}


def promised_by(commit):
    """Including what the releases before it promised."""
    commits = released.commits()
    return recorded(*commits[:commits.index(commit) + 1])


def added_by_last_release():
    """Builds that release."""
    *earlier, last = released.commits()
    build = pathlib.Path(released.build(last, "examples/leader", *packages.TARGETS))
    return (facts(released.source(last), build) | set(programs.options(build))) - recorded(*earlier)
