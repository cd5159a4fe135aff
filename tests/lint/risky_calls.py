"""Calls whose harm no ordinary run shows, such as a deadline on a clock that stops while the machine sleeps."""
import collections
import functools
import re
import sys

import tree

# `allowed`: how often a file may match. `example` proves that the pattern can match.
Rule = collections.namedtuple("Rule", "advice files pattern example allowed")
RULES = [
    Rule("leases and deadlines need a clock that counts sleep and cannot be set: use fl_boot_ms()",
         r"src/(client|cli/run|fast|gateway/fast|net|raft|rpc).*\.[ch]",
         r"CLOCK_(MONOTONIC|REALTIME)|\b(fl_monotonic_us|fl_wall_ms|uv_now|uv_hrtime|gettimeofday|time)\(",
         "uv_now(loop)", {
             "src/cli/run/keeper.c": 1,  # the order of jobs on several hosts
             "src/cli/run/lock_request.c": 1,  # jitter
             "src/client/api/op.c": 1,  # sem_timedwait()
             "src/net/tls/tls.c": 1,  # pthread_rwlock_timedwrlock()
             "src/raft/driver.c": 4,  # measurements, and the date for a new cluster's tokens
         }),
    Rule("leases need a clock that counts sleep: use clock.Now()",
         r"clients/go/internal/(pure|session)/.*(?<!_test)\.go", r"\btime\.(Now|Since|Until)\(",
         "time.Since(sent)", {}),
    Rule("IDs and secrets must not be predictable: use getrandom()",
         r"src/.*\.c", r"\b(s?rand|s?random|rand_r|[dlm]rand48)\(", "rand()", {}),
    Rule("IDs and secrets must not be predictable: use crypto/rand",
         r"clients/go/internal/backend/.*\.go", r'"math/rand', '"math/rand"', {}),
    Rule("a setuid program must not trust its caller's variables: use secure_getenv()",
         r"src/(client|fast|net|rpc)/.*\.c", r"\bgetenv\(", "getenv(name)", {}),
    Rule("the time of a comparison must not reveal a secret: use CRYPTO_memcmp()",
         r"src/gateway/(credentials|caller)\.c", r"\b(memcmp|strn?cmp)\(", "memcmp(a, b, n)", {}),
    Rule("a program that we or an application start must not inherit our files: add O_CLOEXEC",
         r"src/.*\.c", r"(?<![\w>.])open\((?!./dev/null|[^;]*O_CLOEXEC)[^;]*\bO_", "open(path, O_RDONLY);", {}),
    Rule("text from a client must not reach a shell: use execv()",
         r"src/.*\.c", r"\b(system|popen)\(", "popen(line, mode)", {}),
    Rule("text from a client must not become HTML or code: use h()",
         r"src/http/dashboard/.*", r"(inner|outer)HTML\s*(\+?=(?!=)|:)|insertAdjacentHTML|document\.write|DOMParser|"
         r"createContextualFragment|\beval\(", "cell.innerHTML = name", {}),
    Rule("the credential must not outlast its tab: use sessionStorage",
         r"src/http/dashboard/.*", r"localStorage.*credential|document\.cookie",
         'localStorage.setItem("credential", a)', {}),
    Rule("a fork can wait forever for the threads of grpcio: start the program through prlimit, setpriv or env",
         r"(bench|tests/(?!lint/)).*\.py", r"\bpreexec_fn\b", "run(tool, preexec_fn=limit)", {}),
]


@functools.cache
def code_of(path):
    return re.sub(r"(?s)/\* .*?\*/", "", tree.read(path))


def faults(rule, paths):
    paths = [path for path in paths if re.fullmatch(rule.files, path)]
    assert paths and re.search(rule.pattern, rule.example), f"this rule cannot fail: {rule.advice}"
    for path in paths:
        found, allowed = [match[0] for match in re.finditer(rule.pattern, code_of(path))], rule.allowed.get(path, 0)
        if len(found) != allowed:
            yield f"{path} has {found}, but risky_calls.py expects {allowed}: {rule.advice}"


if __name__ == "__main__":
    tracked = tree.tracked()
    sys.exit("\n".join(fault for rule in RULES for fault in faults(rule, tracked)) or None)
