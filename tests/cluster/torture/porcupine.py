"""Lets Porcupine check a history (history.py) against the sequential lock in porcupine-model/model.go."""
import functools
import json
import os
import subprocess

from rig import BUILD

SOURCE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "porcupine-model")
TIMEOUT = "2m"  # for each name
END_OF_TIME = 2**62


@functools.cache
def build():
    """Returns the program. Go downloads Porcupine once."""
    program = os.path.abspath(f"{BUILD}/tests/cluster/porcupine-model")
    if subprocess.run(["env", "GOWORK=off", "go", "build", "-buildvcs=false", "-o", program], cwd=SOURCE).returncode:
        raise SystemExit("cannot build Porcupine: it needs Go 1.27 or later, and access to a proxy for Go modules")
    subprocess.run(["env", "GOWORK=off", "go", "vet", "-buildvcs=false"], cwd=SOURCE, check=True)
    return program


def event(kind, op, interval=None, **fields):
    call, returned = interval or (op.inv, op.ret)
    return {"kind": kind, "call": call, "return": min(returned, END_OF_TIME), **fields,
            "text": f"{kind} {fields.get('token', fields.get('holders', ''))} (op {op.id})"}


def events_of(name):
    previous = 0
    for grant in name.all_grants():
        yield event("grant", grant, token=grant.token, previous=previous, mode=grant.mode, limit=grant.limit)
        previous = grant.token
        if grant.is_released():
            yield event("end", grant.release, token=grant.token)
        else:
            earliest = name.held_until(grant)
            yield event("end", grant, (earliest, max(earliest, grant.session_end)), token=grant.token)
    for refusal in (op for op in name.acquires if op.result == "no"):
        unseen = sum(op.inv <= refusal.ret and refusal.inv <= op.session_end for op in name.unseen)
        yield event("refuse", refusal, limit=refusal.limit, unseen=unseen)
        if refusal.token:
            yield event("name", refusal, token=refusal.token)
    for read in (op for op in name.describes if op.result == "ok"):
        yield event("read", read, holders=sorted(read.holders))


def without_implied(events):
    """Leaves out each answer that changes nothing, and whose interval contains the interval of an equal answer. It can
    take effect at the same moment as that one. Such answers pile up while a new leader waits for its holders, and
    Porcupine would try every subset of them."""
    kept, earliest_return = [], {}
    for found in sorted(events, key=lambda e: (-e["call"], e["return"])):
        answer = json.dumps({key: found[key] for key in found.keys() - {"call", "return", "text"}}, sort_keys=True)
        if found["kind"] in ("grant", "end") or found["return"] < earliest_return.get(answer, END_OF_TIME + 1):
            kept.append(found)
            earliest_return[answer] = found["return"]
    return kept


def check(names, picture=""):
    """Returns the faults, as sentences. Porcupine draws one faulty name into the HTML file `picture`."""
    events = json.dumps({name.name: without_implied(events_of(name)) for name in names.values()})
    output = subprocess.check_output([build(), "-timeout", TIMEOUT, "-picture", picture], input=events, text=True)
    faults = []
    for name, verdict in json.loads(output).items():
        if verdict["Result"] == "Illegal":
            see = f": see {verdict['Picture']}" if "Picture" in verdict else ""
            faults.append(f"L13: the history of {name} is not linearizable{see}")
        elif verdict["Result"] != "Ok":
            faults.append(f"undecided: the search gave up on {name} after {TIMEOUT}")
    return faults
