"""The examples on a package's page, today and in the releases, and a node to run them against."""
import collections
import contextlib
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path += [str(ROOT / "tests/cluster"), str(ROOT / "tests/releases")]
import released  # noqa: E402
from cluster import TOOL  # noqa: E402

Example = collections.namedtuple("Example", "title code")  # `title` is the heading of its section


@contextlib.contextmanager
def node():
    """The endpoints of a throw-away node."""
    with subprocess.Popen([TOOL, "test-node"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        endpoints = process.stdout.readline().strip()
        assert endpoints, "the node did not start"
        yield endpoints


def examples(package, language, endpoints):
    """Each code block in this language once, with `endpoints` for the page's addresses."""
    found = {}
    for tree in ROOT, *map(released.source, released.commits(since=released.BINARY_SINCE)):
        page, title = Path(tree, "clients", package, "README.md").read_text(), ""
        for heading, kind, code in re.findall(r"^#+ ([^\n]+)|^```(\w*)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
            title = heading or title
            if kind == language:
                found.setdefault(code, Example(title, re.sub(r"[\d.]+:3362(,[\d.]+:3362)*", endpoints, code)))
    assert found, f"the page of {package} has no example in {language}"
    return list(found.values())
