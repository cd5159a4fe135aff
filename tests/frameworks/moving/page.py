"""The code of coming-from.md and its recipes, and the redis-py programs that they only describe."""
import re

from fence.stores import texts

PAGE = "docs/reference/coming-from.md"
RECIPES = {"Redisson": "examples/java/redisson.md", "Spring's LockRegistry": "examples/java/lock-registry.md",
           "Redlock": "examples/node/redlock.md"}
RECIPES |= dict.fromkeys(["redis-py", "Both locks for a block", "Both locks for a throttle or a job",
                          "Both locks for a leader"], "examples/python/redis-py.md")
PREFIX = "billing/"


def recipe(heading, language="python", index=0):
    return texts.examples(heading, language, RECIPES.get(heading, PAGE))[index]


def pair(heading, language, index=0):
    """The old code and its translation."""
    old, new = re.split(r"(?m)^(?:#|//) Fencelock.*\n", recipe(heading, language, index))
    return old, new


def cell(heading, old):
    """The code with which a table translates `old`."""
    return re.search(rf"`{re.escape(old)}` \| `(.*?)`", texts.section(heading, RECIPES[heading]))[1]


OLD_BLOCK, BLOCK = pair("A short block", "python")

LONG_WORK = recipe("Long work without a fence")
OLD_LONG_WORK = """
with r.lock("export/42", timeout=600, blocking_timeout=5):
    build_export("export/42")
"""

THROTTLE = recipe("A throttle")
OLD_THROTTLE = """
if r.set("reminder/42", 1, nx=True, ex=600):
    send_reminder()
"""

JOBS = recipe("A lock that a worker releases")
OLD_JOBS = """
def submit(name):
    token = uuid.uuid4().hex
    if r.lock(name, timeout=600).acquire(blocking=False, token=token):
        enqueue(name, token=token)

def work(name, token, **unknown):
    lock = r.lock(name, timeout=600)
    lock.local.token = token
    lock.reacquire()
    try:
        build_export(name)
    finally:
        lock.release()
"""

JOBS_BY_NAME = recipe("A worker that knows only the name") + """
def submit(name):
    lock_by_name(name)
    enqueue(name)

def work(name):
    build_export(name)
    unlock_by_name(name)
"""
OLD_JOBS_BY_NAME = """
def submit(name):
    if r.set(name, 1, nx=True, ex=600):
        enqueue(name)

def work(name):
    build_export(name)
    r.delete(name)
"""

IS_LOCKED = recipe("Is it locked?")
OLD_IS_LOCKED = 'is_locked = r.lock("export/42").locked()'

(ELECTION,) = texts.examples("A polled election", "python", "docs/reference/python.md")
LEADER = ELECTION.replace("scheduler/leader", PREFIX + "scheduler/leader")
(LEAD_PROGRAM,) = texts.examples("Python", "python", "docs/guide/leaders.md")
LEAD_WORK = re.search(r"(?ms)^def work.*?\n\n", LEAD_PROGRAM)[0]
UNPREFIXED_LEAD = re.search(r"client\.lead\(.*", LEAD_PROGRAM)[0]
OLD_LEADER = """
with r.lock("scheduler/leader", timeout=30) as lock:
    while lock.reacquire():
        schedule(None)
        time.sleep(1)
"""

OPTIONAL_LOCK = recipe("Carrying on in an outage")
