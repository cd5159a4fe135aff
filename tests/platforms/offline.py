"""A clone whose subprojects need no download: their archives are made from Debian's sources."""
import configparser
import functools
import hashlib
import tarfile
from pathlib import Path

from machine import TOP, output

SUBPROJECTS = "raft", "llhttp"


@functools.cache
def debian_sources():
    return Path(output(TOP / "packaging/dist/sources"))


def clone(tree, accepts_archives=True):
    """Of the last commit. Debian's archives are not upstream's, so the wraps must be given their checksums."""
    # Not shallow: pip's partial clone of a shallow repository makes git 2.39 start itself without end.
    output("git", "clone", "--quiet", "--no-hardlinks", TOP, tree)
    (tree / "subprojects/packagecache").mkdir()
    for name in SUBPROJECTS:
        file, parser = tree / f"subprojects/{name}.wrap", configparser.ConfigParser()
        parser.read(file)
        wrap = parser["wrap-file"]
        archive = tree / "subprojects/packagecache" / wrap["source_filename"]
        with tarfile.open(archive, "w:gz", dereference=True) as tar:
            tar.add(debian_sources() / name, wrap["directory"])
        if accepts_archives:
            checksum = hashlib.sha256(archive.read_bytes()).hexdigest()
            file.write_text(file.read_text().replace(wrap["source_hash"], checksum))
    return tree
