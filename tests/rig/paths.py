"""Where the sources and the programs under test are."""
import os

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.path.abspath(os.environ.get("FENCELOCK_BUILD", os.path.join(ROOT, "build")))
BIN = os.path.abspath(os.environ.get("FENCELOCK_BIN", os.path.join(BUILD, "bin")))
TOOL = os.path.join(BIN, "fencelock")
DAEMON = os.environ.get("FENCELOCK_DAEMON", os.path.join(BIN, "fencelockd"))
FENCES = os.environ.get("FENCELOCK_FENCES", os.path.join(ROOT, "fence"))  # fence/mutants.py breaks them

# LD_PRELOAD cannot hold a path with a space. So the tests give only the names of their libraries, which are found here.
_folders = [f"{BUILD}/tests/{part}" for part in ("clients", "cluster", "fast")]
_folders += [folder for folder in os.environ.get("LD_LIBRARY_PATH", "").split(":") if folder and folder not in _folders]
os.environ["LD_LIBRARY_PATH"] = ":".join(_folders)

MEMORY = "/dev/shm"  # a directory on tmpfs
