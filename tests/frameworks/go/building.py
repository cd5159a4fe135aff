"""Builds the programs of this directory with a current Go, and the frameworks of go.mod."""
import contextlib
import fcntl
import json
import os
import pathlib
import shutil
import tempfile

from frameworks import installing
from rig import BUILD, ROOT, output

HERE = pathlib.Path(__file__).resolve().parent
GO = "go1.27.5"
MODULE = "github.com/fencelock/fencelock/clients/go"
PURE, NATIVE = f"{ROOT}/clients/go", f"{BUILD}/clients/go/package"
PINS = "go.mod", "go.sum"


def go(directory, *arguments, **variables):
    environment = dict(os.environ, GOTOOLCHAIN=f"{GO}+auto" if installing.NEWEST else GO, GOWORK="off",
                       CC="gcc", CGO_ENABLED="1", GOFLAGS="-buildvcs=false -tags=libsqlite3") | variables
    return output("go", *arguments, cwd=directory, env=environment, timeout=installing.INSTALL_SECONDS)


def copy_module(directory, pins, client):
    shutil.copytree(HERE, directory, dirs_exist_ok=True)
    for name in PINS:
        shutil.copy(pins / name, directory)
    go(directory, "mod", "edit", "-replace", f"{MODULE}={client}")


def install(directory):
    copy_module(directory, HERE, PURE)
    if installing.NEWEST:
        required = json.loads(go(directory, "mod", "edit", "-json"))["Require"]
        direct = {each["Path"] for each in required if not each.get("Indirect")} - {MODULE}
        go(directory, "get", *(f"{path}@latest" for path in direct))
        go(directory, "mod", "tidy")
    go(directory, "mod", "download")


@contextlib.contextmanager
def built(package, sources, command=("build",), client=PURE):
    """The program of a subdirectory. `sources` has the text of the files to add or replace."""
    pins = installing.installed("go", [HERE / name for name in PINS], install)
    with tempfile.TemporaryDirectory(prefix="fl-go-") as directory:
        copy_module(directory, pins, client)
        for name, text in sources.items():
            pathlib.Path(directory, package, name).write_text(text)
        with open(pins / "complete") as turn:  # concurrent builds would each compile the frameworks
            fcntl.flock(turn, fcntl.LOCK_EX)
            go(directory, "vet", f"./{package}")
            go(directory, *command, "-ldflags=-s", "-o", "program", f"./{package}")
        yield f"{directory}/program"
