"""tests/python tests/releases/record_interface.py COMMIT

Builds the last release, and writes its facts to COMMIT/interface.txt, which replaces the previous release's file."""
import pathlib
import sys

import interface
import released

if sys.argv[1:] != [released.last()]:
    sys.exit(f"{__doc__}\nCOMMIT must be the last one in tests/releases/commits.")
facts = interface.facts_of_last_release()
for earlier in pathlib.Path(released.HERE).glob("*/interface.txt"):
    earlier.unlink()
interface.RECORD.parent.mkdir(exist_ok=True)
interface.RECORD.write_text("".join(f"{fact}\n" for fact in sorted(facts)))
