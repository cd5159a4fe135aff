"""Installs frameworks and runtimes once, into the user's cache."""
import datetime
import fcntl
import hashlib
import os
import pathlib
import shutil

from rig import ROOT, output

NEWEST = os.environ.get("FRAMEWORKS") == "newest"  # in place of the pinned versions
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "fencelock/frameworks")
INSTALL_SECONDS = 1800


def conda(*specs):
    """The bin directory of these programs from conda-forge."""
    return pathlib.Path(output(f"{ROOT}/scripts/conda-env", *specs, timeout=INSTALL_SECONDS).strip())


def installed(name, files, install):
    """A directory that `install(directory)` has filled: again if one of `files` has changed, and daily with NEWEST."""
    digest = hashlib.sha256(b"".join(pathlib.Path(file).read_bytes() for file in files)).hexdigest()[:12]
    directory = CACHE / (f"{name}-{digest}" + f"-newest-{datetime.date.today()}" * NEWEST)
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (directory / "complete").exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            install(directory)
            (directory / "complete").touch()
    return directory


def node_modules(source):
    """The packages that package-lock.json in the directory `source` pins."""
    pins = source / "package.json", source / "package-lock.json"

    def install(directory):
        for file in pins:
            shutil.copy(file, directory)
        output("npm", "ci", "--prefer-offline", "--fetch-retries=5", "--ignore-scripts", "--no-audit", "--no-fund",
               cwd=directory, timeout=INSTALL_SECONDS)

    return installed(source.name, pins, install) / "node_modules"
