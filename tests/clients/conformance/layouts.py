"""Compares the structures of a foreign-function layer with the C compiler's (README.md).

    layouts.py COMMAND...
"""
import os
import shlex
import subprocess
import sys
from pathlib import Path

INCLUDE = Path(__file__).resolve().parents[3] / "include"
# Every package fills or reads these.
REQUIRED = {f"fl_{name}" for name in ("error_info", "holder", "client_tls", "client_options", "acquire_options",
                                      "election_options", "description", "waiter", "listing", "list_item", "history",
                                      "past_hold", "watch_event")}


def assertion(line):
    name, *numbers = line.split()
    struct, _, field = name.partition(".")
    measures = [f"sizeof(struct {struct})"]
    if field:
        measures = [f"offsetof(struct {struct}, {field})", f"sizeof(((struct {struct} *)0)->{field})"]
    condition = " && ".join(f"{measure} == {int(number)}" for measure, number in zip(measures, numbers, strict=True))
    return f'_Static_assert({condition}, "the package says: {line}");\n'


def main():
    lines = subprocess.check_output(sys.argv[1:], text=True).splitlines()
    described = {line.split()[0] for line in lines} & {line.partition(".")[0] for line in lines}
    if missing := REQUIRED - described:
        sys.exit(f"no size or no fields of: {', '.join(sorted(missing))}")
    source = "#include <fencelock/admin.h>\n#include <fencelock/election.h>\n" + "".join(map(assertion, lines))
    subprocess.run([*shlex.split(os.environ.get("CC", "cc")), "-fsyntax-only", f"-I{INCLUDE}", "-xc", "-"],
                   input=source, text=True, check=True)
    print(f"{len(lines)} structures and fields agree")


main()
