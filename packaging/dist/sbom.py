"""What a download contains, as a CycloneDX document."""
import hashlib
import json
import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

from binaries import Build
from targets import ZIG_VERSION

Component = dict[str, Any]

# By Debian's name: the part that ./libraries compiles, and the licence of that part.
PARTS = {
    "hiredis": ("hiredis", "BSD-3-Clause"),
    "jansson": ("Jansson", "MIT"),
    "libuv1": ("libuv", "MIT AND BSD-2-Clause AND ISC"),
    "nghttp2": ("libnghttp2", "MIT"),
    "openssl": ("libssl and libcrypto", "Apache-2.0"),
    "protobuf-c": ("libprotobuf-c", "BSD-2-Clause"),
    "raft": ("libraft, without its I/O", "LGPL-3.0-only WITH LGPL-3.0-linking-exception"),
    "wasi-libc": ("only dlmalloc", "CC0-1.0"),
    "zlib": ("only decompression", "Zlib"),
}
DEBIAN_VERSIONS = {"bookworm": "12", "trixie": "13"}


def sha256(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()


def find(pattern: str, file: Path) -> str:
    if found := re.search(pattern, file.read_text()):
        return found[1]
    raise SystemExit(f"dist: cannot find the version in {file}")


def library(name: str, version: str, description: str, licence: str, debian: str = "") -> Component:
    package = f"{name}@{quote(version, safe=':')}"
    purl = f"pkg:deb/debian/{package}?distro=debian-{debian}" if debian else f"pkg:generic/{package}"
    return {"type": "library", "bom-ref": purl, "name": name, "version": version, "description": description,
            "licenses": [{"expression": licence}], "purl": purl}


def debian_library(sources: Path, name: str) -> Component:
    """With Debian's version and release: a scanner needs both to know the security fixes."""
    tree = (sources / name).resolve()
    if name == "llhttp":  # not a package of Debian
        return library(name, tree.name.partition("_")[2], "llhttp, from the source of nghttp2", "MIT")
    version = find(r"\((.*?)\)", tree / "debian/changelog")  # the name of the tree lacks the epoch
    release = (sources / f"{name}.release").read_text().strip()
    return library(name, version, *PARTS[name], debian=DEBIAN_VERSIONS[release])


def operating_system(parts: list[Component]) -> Component:
    """Trivy ignores Debian's packages without this component, and accepts only one: the release of most parts."""
    releases = [part["purl"].rpartition("-")[2] for part in parts if "?distro=" in part["purl"]]
    version = max(sorted(set(releases), reverse=True), key=releases.count)
    return {"type": "operating-system", "bom-ref": f"debian-{version}", "name": "debian", "version": version,
            "description": "the origin of most libraries; no operating system is inside"}


def components(build: Build, zig: Path, download: Path) -> Iterator[Component]:
    """Recognizes the native files inside by their hashes, and lists what the linker was given for them."""
    with tempfile.TemporaryDirectory() as unpacked:
        shutil.unpack_archive(download, unpacked, "gztar" if download.name.endswith("gz") else "zip")
        hashes = {sha256(file) for file in Path(unpacked).rglob("*") if file.is_file()}
    links = [link for link in build.links if sha256(link.file) in hashes]
    if not links:
        raise SystemExit(f"dist: {download.name} contains none of the compiled files")
    for name in sorted({name for link in links for name in link.libraries}):
        yield debian_library(build.sources, name)
    yield library("zig", ZIG_VERSION, "only the compiler runtime", "MIT")
    if any(link.file.suffix == ".dll" for link in links):
        version = find(r"__MINGW64_VERSION_MAJOR (\d+)", zig / "lib/zig/libc/include/any-windows-any/_mingw_mac.h")
        yield library("mingw-w64", version, "the start-up code and runtime for Windows, as Zig ships them", "ZPL-2.1")
    if any(link.is_static for link in links):
        version = find(r'VERSION "(.*)"', zig / "lib/zig/libc/musl/src/internal/version.h")
        yield library("musl", version, "the C library, as Zig ships it", "MIT")


def describe(build: Build, zig: Path, download: Path) -> str:
    inside = list(components(build, zig, download))
    inside.append(operating_system(inside))
    return json.dumps({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": {
            "type": "file", "bom-ref": download.name, "name": download.name, "version": build.version,
            "licenses": [{"expression": "Apache-2.0"}], "hashes": [{"alg": "SHA-256", "content": sha256(download)}]}},
        "components": inside,
        "dependencies": [{"ref": download.name, "dependsOn": [component["bom-ref"] for component in inside]}],
    }, indent=2) + "\n"
