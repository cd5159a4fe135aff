"""tests/python tests/releases/record_interface.py COMMIT

Builds the last release, and writes the facts that it added to COMMIT/interface.txt."""
import sys

import interface
import released

if sys.argv[1:] != [released.last()]:
    sys.exit(f"{__doc__}\nCOMMIT must be the last one in tests/releases/commits.")
record = interface.record_of(sys.argv[1])
record.parent.mkdir(exist_ok=True)
record.write_text("".join(f"{fact}\n" for fact in sorted(interface.added_by_last_release())))
