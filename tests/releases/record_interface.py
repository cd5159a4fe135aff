"""tests/python tests/releases/record_interface.py COMMIT

Builds a released commit, and writes its COMMIT/interface.txt."""
import sys

import interface
import released

if len(sys.argv) != 2 or sys.argv[1] not in released.commits():
    sys.exit(f"{__doc__}\nCOMMIT must be listed in tests/releases/commits.")
record = interface.record_of(sys.argv[1])
record.parent.mkdir(exist_ok=True)
record.write_text("".join(f"{fact}\n" for fact in sorted(interface.of_release(sys.argv[1]))))
