"""Access documents, applied through the peer port as an operator does on a node."""
import hashlib
import json
import time

from .paths import TOOL
from .processes import environment, run
from .waiting import wait_for

OPEN = ("* all *", "anonymous all *")


def secret_line(who, secret=None, seconds_left=None):
    """By default, the secret is the identity."""
    line = f"{who} sha256:{hashlib.sha256((secret or who).encode()).hexdigest()}"
    if seconds_left is not None:
        line += time.strftime(" expires=%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds_left))
    return line


def secret_lines(*identities):
    return [secret_line(who) for who in identities]


def change_access(*arguments, program=TOOL, through=(), **more):
    """Runs `fencelock access`, and returns the new serial. A new leader must first learn what its members support."""
    def attempt():
        done = run(*through, program, "access", *arguments, "--json", "--timeout=1m", env=environment(), code=None,
                   **more)
        assert done.returncode == 0 or "is needed for an access document" in done.stdout + done.stderr, done
        return done.returncode == 0 and json.loads(done.stdout)["serial"]
    return wait_for(attempt, "the access document")


def apply_access(node_options, *lines, **more):
    """Replaces the cluster's document, or creates it. `node_options` name the peers. Returns the serial."""
    return change_access("apply", "-", "--replaces=any", *node_options, input="\n".join(lines) + "\n", **more)
