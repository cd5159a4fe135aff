"""Packs the compiled files into what users download."""
import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

from binaries import PROGRAMS, Build
from licences import third_party
from sbom import describe, sha256
from server_packages import pack_npm, pack_wheel, wheel_files
from targets import NODE_ADDON, TARGETS, TOP, Target

PKG_CONFIG = """prefix=${pcfiledir}/../..
Name: fencelock
Description: Locks with fencing tokens, from a Fencelock cluster
Version: %s
Cflags: -I${prefix}/include
Libs: -L${prefix}/lib -lfencelock
"""


def gather(tree: Path, files: dict[str, Path]) -> Path:
    for name, file in files.items():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, tree / name)
        (tree / name).chmod(0o755 if os.access(file, os.X_OK) else 0o644)
    return tree


class Downloads:
    def __init__(self, build: Build, zig: Path, work: Path) -> None:
        self.build, self.zig, self.work, self.out = build, zig, work, work / "out"
        self.out.mkdir()

    def pack_all(self, targets: list[Target]) -> None:
        for target in targets:
            self.pack_library(target)
            self.pack_client("python", self.build.file(target, target.library), target.wheel)
            if target.has_programs:
                self.pack_programs(target)
                self.gather_image(target)
        self.pack_servers([target for target in targets if target.has_programs])
        self.pack_client("node", gather(self.work / "node", {
            f"{target.node}/{NODE_ADDON}": self.build.file(target, NODE_ADDON) for target in targets}))
        maven_files = self.build_jars(targets)
        shutil.copy(maven_files.pop(f"fencelock-{self.build.version}.jar"), self.out)
        for download in [file for file in self.out.iterdir() if file.is_file()]:
            Path(f"{download}.cdx.json").write_text(describe(self.build, self.zig, download))
        gather(self.out, maven_files)
        gather(self.out, self.licences(".", has_programs=True))
        (self.out / "SHA256SUMS").write_text("".join(f"{sha256(file)}  {file.name}\n"
                                                     for file in sorted(self.out.iterdir()) if file.is_file()))

    def licences(self, folder: str, has_programs: bool) -> dict[str, Path]:
        file = self.work / ("programs" if has_programs else "library") / "LICENSE.third-party"
        file.parent.mkdir(exist_ok=True)
        file.write_text(third_party(self.build.sources, self.zig, has_programs))
        return {f"{folder}/LICENSE": TOP / "LICENSE", f"{folder}/{file.name}": file}

    def installed(self, *folders: str) -> dict[str, Path]:
        return {name: file for name, file in self.build.installed().items() if name.startswith(folders)}

    def programs(self, target: Target) -> dict[str, Path]:
        return {**{name: self.build.file(target, name) for name in PROGRAMS},
                **self.licences("share/doc/fencelock", has_programs=True)}

    def manual(self) -> dict[str, Path]:
        [native] = (target for target in TARGETS if target.has_programs and target.cpu == platform.machine())
        subprocess.check_call([sys.executable, TOP / "man/make_pages.py",
                               *(self.build.file(native, name) for name in PROGRAMS), self.build.version, self.work])
        return {name: self.work / file.name for name, file in self.installed("share/man/").items()}

    def pack_programs(self, target: Target) -> None:
        self.archive(gather(self.work / f"fencelock-{self.build.version}-linux-{target.cpu}", {
            **self.installed("share/", "lib/systemd/", "lib/sysusers.d/"), **self.manual(), **self.programs(target)}))

    def pack_library(self, target: Target) -> None:
        soname = target.library.replace(".so", ".so.1")
        tree = gather(self.work / f"libfencelock-{self.build.version}-{target.name}", {
            f"lib/{soname}": self.build.file(target, target.library), **self.installed("include/"),
            **self.licences("share/doc/libfencelock", has_programs=False)})
        if soname != target.library:
            (tree / "lib" / target.library).symlink_to(soname)
        (tree / "lib/pkgconfig").mkdir()
        (tree / "lib/pkgconfig/fencelock.pc").write_text(PKG_CONFIG % self.build.version)
        self.archive(tree)

    def archive(self, tree: Path) -> None:
        subprocess.check_call(["tar", "--sort=name", "--owner=0", "--group=0", "-C", tree.parent,
                               "-czf", self.out / f"{tree.name}.tar.gz", tree.name])

    def pack_client(self, language: str, library: Path, *more: str) -> None:
        package = self.work / "package"
        subprocess.check_call([TOP / "clients" / language / "build", library, package,
                               *self.licences(".", has_programs=False).values(), *more])
        gather(self.out, {file.name: file for file in package.iterdir()})

    def pack_servers(self, targets: list[Target]) -> None:
        """Static programs run with either C library, so a wheel has the tags of both."""
        version, npm = self.build.version, self.work / "server"
        for target in targets:
            programs = self.programs(target)
            tags = [each.wheel for each in TARGETS if each.cpu == target.cpu and "linux" in each.wheel]
            tree = gather(self.work / f"server-{target.cpu}", wheel_files(version, programs))
            pack_wheel(tree, version, tags, self.out)
            gather(npm / f"Linux-{target.cpu}", programs)
        if targets:
            pack_npm(npm, version, self.out)

    def build_jars(self, targets: list[Target]) -> dict[str, Path]:
        """What a Maven repository needs for both artifacts, by file name."""
        java, output, version = TOP / "clients/java", self.work / "maven", self.build.version
        native = gather(self.work / "java", self.licences(".", has_programs=False) | {
            f"platforms/{target.java}/{target.library}": self.build.file(target, target.library) for target in targets})
        subprocess.check_call(["mvn", "--batch-mode", "--quiet", "--file", java / "all", "-Prelease", "-DskipTests",
                               f"-Dfencelock.native={native.resolve()}", "-Dfencelock.library=platforms",
                               f"-Dfencelock.output={output.resolve()}", "package"])
        return {f"fencelock-{version}.pom": java / "pom.xml",
                f"fencelock-spring-{version}.pom": java / "spring/pom.xml",
                **{jar.name: jar for jar in output.glob("*/*.jar")}}

    def gather_image(self, target: Target) -> None:
        """Replaces the stage `build` of the Dockerfile, which only runs on the image's processor."""
        stage = self.out / f"image-{target.cpu}"
        gather(stage / "image/usr", self.programs(target))
        # Not the bundle of this machine: it may have private CAs.
        public = sorted(Path("/usr/share/ca-certificates/mozilla").iterdir())
        for folder in "image/etc/ssl", "image/var/lib", "volumes/fencelock":
            (stage / folder).mkdir(parents=True)
        (stage / "volumes/fencelock").chmod(0o770)
        (stage / "image/etc/ssl/cert.pem").write_text("\n".join(file.read_text() for file in public))
        notice = "usr/share/doc/ca-certificates/copyright"
        gather(stage / "image", {notice: Path("/", notice)})
