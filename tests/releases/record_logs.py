"""record_logs.py COMMIT: writes to COMMIT/logs.xz what the tests of that release apply to its state machine."""
import lzma
import os
import pathlib
import subprocess
import sys
import tempfile

import released

CC = os.environ.get("CC", "cc")
FLAGS = ["-std=gnu2x", "-D_GNU_SOURCE", "-Isrc", "-Ibench", "-Itests/unit", "-Ibuild/proto", "-ffunction-sections",
         "-Wl,--gc-sections,--wrap=fl_machine_apply"]
LAYERS = ["node", "protocol", "access", "identity", "core", "placement", "base"]
UNIT = "tests/unit/test.c"
BURSTS = ["bench/core_scale.c", "bench/core_rig.c"]  # more work than one entry may do
# The sources of each program, its arguments, and how many of its entries are kept (0: all). Files move between
# releases, so ** stands for their folder.
PROGRAMS = [
    ([UNIT, "tests/**/core_machine.c"], [], 0),
    ([UNIT, "tests/**/core_kinds.c", "src/**/restore_state.c"], [], 0),
    ([UNIT, "tests/**/core_rights.c"], [], 0),
    ([UNIT, "tests/**/core_placement.c"], [], 0),
    ([UNIT, "tests/**/node_level.c", "tests/**/node_rig.c"], [], 0),  # sets an access document
    ([f"tests/model/{name}.c" for name in ("history", "model", "pair", "property", "trace")], [], 40000),
    (BURSTS, ["readers", "600"], 0),
    (BURSTS, ["dead", "600"], 0),
]


def find(tree, pattern):
    found = list(tree.glob(pattern))
    if len(found) != 1:
        sys.exit(f"{tree} has {len(found)} files that match {pattern}: adapt PROGRAMS to this release")
    return found[0]


if len(sys.argv) != 2 or sys.argv[1] not in released.commits(since=released.KINDS_SINCE):
    sys.exit(f"{__doc__}\nCOMMIT must be listed in tests/releases/commits.")
build = pathlib.Path(released.build(sys.argv[1])).resolve()
libraries = [build / f"src/{layer}/libfencelock-{layer}.a" for layer in LAYERS]
with tempfile.TemporaryDirectory() as scratch:
    for sources, arguments, entries in PROGRAMS:
        files = [find(build.parent, pattern) for pattern in sources]
        subprocess.run([CC, *FLAGS, "-o", f"{scratch}/program", f"{released.HERE}/log_recorder.c", *files,
                        *libraries, "build/proto/libfencelock-proto.a", "-lcmocka", "-lprotobuf-c", "-lcrypto"],
                       cwd=build.parent, check=True)
        subprocess.run([f"{scratch}/program", *arguments], check=True,
                       env={**os.environ, "RECORD_TO": f"{scratch}/logs", "RECORD_ENTRIES": str(entries)})
    logs = pathlib.Path(scratch, "logs").read_bytes()
pathlib.Path(released.HERE, sys.argv[1], "logs.xz").write_bytes(lzma.compress(logs, preset=9 | lzma.PRESET_EXTREME))
