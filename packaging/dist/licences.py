"""The text of LICENSE.third-party."""
from collections.abc import Iterator
from pathlib import Path

from targets import HERE, INSIDE_LIBRARY, INSIDE_PROGRAMS

COMMON = Path("/usr/share/common-licenses")
INTRODUCTION = """The native files of this package contain the following. The Apache License 2.0 is in the file LICENSE.
The names and versions are those of Debian's packages, which have the sources (llhttp is within nghttp2).
"""


def notices(sources: Path, zig: Path, has_programs: bool) -> Iterator[tuple[str, Path]]:
    for name in INSIDE_PROGRAMS if has_programs else INSIDE_LIBRARY:
        tree = (sources / name).resolve()
        yield tree.name.replace("_", " "), tree / ("LICENSE-MIT" if name == "llhttp" else "debian/copyright")
    yield "the compiler runtime of Zig", HERE / "LICENSE.zig"
    yield "only on Windows: the start-up code and runtime of mingw-w64", zig / "lib/zig/libc/mingw/COPYING"
    if has_programs:
        yield "of wasi-libc, only dlmalloc is inside", sources / "wasi-libc/LICENSE"
        yield "musl", zig / "lib/zig/libc/musl/COPYRIGHT"
        yield "raft: the LGPL, with an exception for static linking", sources / "raft/LICENSE"
        yield "the GPL, to which the LGPL refers", COMMON / "GPL-3"


def third_party(sources: Path, zig: Path, has_programs: bool) -> str:
    return INTRODUCTION + "".join(f"\n======== {title} ========\n\n{file.read_text()}"
                                  for title, file in notices(sources, zig, has_programs))
