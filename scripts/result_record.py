"""For scripts/run-tests: the state of the tree on which each test last passed, so that a long run can continue."""
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

SELECTORS = ("ONLY", "STORY", "FRAMEWORKS", "DIST")  # variables that change what a test checks


class Tree(NamedTuple):
    digest: str
    commit: str  # for people: it also says whether there were uncommitted changes


def current_tree() -> Tree:
    done = subprocess.run([Path(__file__).with_name("tree-id")], stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit("cannot find the commit of this tree: the long tests need a git clone")
    return Tree(*done.stdout.strip().split(" ", 1))


class Record:
    """Keeps a file next to the log of each test that has passed."""

    def __init__(self) -> None:
        self.tree = current_tree()
        self.selection = {name: os.environ[name] for name in SELECTORS if name in os.environ}

    def passed_on(self, log: Path) -> Tree | None:
        """None if the test has failed since, or has passed only with other selectors."""
        try:
            digest, commit, selection = json.loads(self.file_of(log).read_text())
        except (FileNotFoundError, ValueError):
            return None
        return Tree(digest, commit) if selection == self.selection else None

    def note_pass(self, log: Path) -> None:
        self.file_of(log).write_text(json.dumps([*self.tree, self.selection]))

    def forget(self, log: Path) -> None:
        self.file_of(log).unlink(missing_ok=True)

    def file_of(self, log: Path) -> Path:
        return log.with_name(f"{log.name}.passed")
