"""Installs and builds the programs of clients/, on current runtimes. A command still lacks the server's address."""
import shutil
import sys
import tempfile
from abc import ABC, abstractmethod
from functools import cached_property, partial
from pathlib import Path
from typing import NamedTuple

import rig
from frameworks.go import building
from frameworks.installing import INSTALL_SECONDS, conda, installed
from frameworks.java import maven
from frameworks.node import runtime
from scenarios.package_load import CLIENTS, PYTHON_LOCKS

from . import versions

Command = list[str | Path]


class Peer(NamedTuple):
    name: str
    server: str
    command: Command
    warm_up_s: float = 0  # if it needs more than its language's

    @property
    def tier(self) -> str:
        return "fast" if self.server == "redis" else "strict"


class Language(ABC):
    """Its styles are the ways to use our package, such as threads and asyncio."""
    title: str
    warm_up_s = 0.6  # opens connections and sessions
    placeholders = {"postgresql": "${}", "mariadb": "?"}  # of its drivers; {} is the parameter's number

    def __init__(self, scratch: str) -> None:
        self.scratch = scratch

    def new_directory(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self.scratch))

    @abstractmethod
    def ours(self, package: Path) -> dict[str, Command]:
        """By style, for a directory of `make clients`. These commands also lack the tier."""

    @abstractmethod
    def peers(self, style: str) -> list[Peer]:
        """What a user would pick instead."""

    @abstractmethod
    def versions(self) -> dict[str, str]:
        """Of the runtime and the peers."""

    @abstractmethod
    def main_job(self, package: Path) -> Command:
        """The program that main_job.py describes."""

    @abstractmethod
    def main_job_versions(self) -> dict[str, str]:
        """Of the runtime, the drivers and etcd's client."""


def pinned(file: Path, patterns: dict[str, str]) -> dict[str, str]:
    return {name: versions.found(file.read_text(), pattern) for name, pattern in patterns.items()}


class Java(Language):
    title = "Java"
    warm_up_s = 15
    placeholders = {"postgresql": "?", "mariadb": "?"}
    PEER_WARM_UP_S = 35  # on two cores, Redisson doubles its rate between the 10th and the 25th second
    POM = CLIENTS / "java/pom.xml"
    MAIN_JOB_POM = CLIENTS / "java/main-job.xml"  # apart, so that jetcd and Redisson each keep their Netty
    JNA = "/usr/share/java/jna.jar"  # for the package of 0.13.0

    def __init__(self, scratch: str) -> None:
        super().__init__(scratch)
        self.jdk = conda("openjdk=25")

    @cached_property
    def with_peers(self) -> Command:
        return self.compiled(self.jars(self.POM), "RedissonLoad", "CuratorLoad", "CuratorOutage")

    def jars(self, pom: Path) -> str:
        return str((installed("compare-java", [pom], partial(self.install, pom)) / "jars").read_text())

    def install(self, pom: Path, directory: Path) -> None:
        shutil.copy(pom, directory / "pom.xml")
        maven.build(*maven.MAVEN, f"{maven.DEPENDENCY_PLUGIN}:build-classpath", "-Dmdep.outputFile=jars", cwd=directory)

    def compiled(self, jars: str, *names: str) -> Command:
        classes = self.new_directory()
        maven.build(self.jdk / "javac", *(f"-J{flag}" for flag in maven.FRUGAL), "-cp", jars, "-d", classes,
                    *(CLIENTS / f"java/{name}.java" for name in ("Load", *names)))
        # The time of a compiler's thread cannot be left out once that has ended.
        return [self.jdk / "java", "--enable-native-access=ALL-UNNAMED", "-XX:-UseDynamicNumberOfCompilerThreads",
                "-cp", f"{classes}:{jars}"]

    def ours(self, package: Path) -> dict[str, Command]:
        java = self.compiled(f"{package}/fencelock.jar:{self.JNA}", "FencelockLoad")
        return {"Java": [*java, "FencelockLoad"]}

    def peers(self, style: str) -> list[Peer]:
        return [Peer("Redisson", "redis", [*self.with_peers, "RedissonLoad"], self.PEER_WARM_UP_S),
                Peer("Curator", "zookeeper", [*self.with_peers, "CuratorLoad"], self.PEER_WARM_UP_S)]

    def versions(self) -> dict[str, str]:
        return {"Java": versions.printed_by(self.jdk / "java", "--version"),
                **pinned(self.POM, {"Redisson": r"redisson\D*", "Curator": r"curator\D*"})}

    def main_job(self, package: Path) -> Command:
        jars = f"{package}/fencelock.jar:{self.JNA}:{self.jars(self.MAIN_JOB_POM)}"
        return [*self.compiled(jars, "MainJob"), "MainJob"]

    def main_job_versions(self) -> dict[str, str]:
        patterns = {"pgJDBC": r"postgresql\D*", "MariaDB Connector/J": r"mariadb\D*", "jetcd": r"jetcd\D*"}
        return {"Java": versions.printed_by(self.jdk / "java", "--version"), **pinned(self.MAIN_JOB_POM, patterns)}


class Python(Language):
    title = "Python"
    placeholders = {"postgresql": "%s", "mariadb": "%s"}
    PINS = CLIENTS / "python/requirements.txt"
    STYLES = {"asyncio": "asyncio", "Python with threads": "threads"}

    def __init__(self, scratch: str) -> None:
        super().__init__(scratch)
        self.python = Path(sys.executable)
        self.modules = installed(f"compare-python-{sys.implementation.cache_tag}", [self.PINS], self.install)

    def install(self, directory: Path) -> None:
        rig.run(self.python, "-m", "venv", directory / "venv", timeout=INSTALL_SECONDS)
        rig.run(directory / "venv/bin/python", "-Im", "pip", "install", "--target", directory, "-r", self.PINS,
                timeout=INSTALL_SECONDS)

    def command(self, modules: Path, style: str, *more: str) -> Command:
        return ["env", f"PYTHONPATH={modules}", self.python, PYTHON_LOCKS, self.STYLES[style], *more]

    def unpacked(self, package: Path) -> Path:
        (wheel,), modules = package.glob("*.whl"), self.new_directory()
        shutil.unpack_archive(wheel, modules, "zip")
        return modules

    def ours(self, package: Path) -> dict[str, Command]:
        modules = self.unpacked(package)
        return {style: self.command(modules, style) for style in self.STYLES}

    def peers(self, style: str) -> list[Peer]:
        redis = Peer("redis-py", "redis", self.command(self.modules, style, "redis-py"))
        kazoo = Peer("kazoo", "zookeeper", self.command(self.modules, style, "kazoo"))
        return [redis] if style == "asyncio" else [redis, kazoo]

    def versions(self) -> dict[str, str]:
        return {"Python": versions.printed_by(self.python, "--version"),
                **pinned(self.PINS, {"redis-py": r"\bredis==", "hiredis": "hiredis==", "kazoo": "kazoo=="})}

    def main_job(self, package: Path) -> Command:
        return ["env", f"PYTHONPATH={self.unpacked(package)}:{self.modules}", self.python,
                CLIENTS / "python/python_main_job.py"]

    def main_job_versions(self) -> dict[str, str]:
        return {"Python": versions.printed_by(self.python, "--version"),
                **pinned(self.PINS, {name: rf"{name}\S*==" for name in ("psycopg", "PyMySQL", "grpcio")})}


class Go(Language):
    title = "Go"
    MODULE = CLIENTS / "go"
    TAGS = {"Go with the C library": "", "pure Go": "fencelock_pure"}

    @cached_property
    def programs(self) -> Path:
        sources = [self.MODULE / "go.mod", *sorted(self.MODULE.rglob("*.go"))]
        return Path(installed(f"compare-{building.GO}", sources, self.install))

    def install(self, directory: Path) -> None:
        building.go(self.MODULE, "build", "-ldflags=-s", "-o", directory, "./etcd", "./etcd-outage", "./redsync")

    def ours(self, package: Path) -> dict[str, Command]:
        module = self.module_with(package)
        building.go(module, "vet", "./...")
        return self.built(module, "fencelock")

    def module_with(self, package: Path) -> Path:
        module = shutil.copytree(self.MODULE, self.new_directory() / "go")
        building.go(module, "mod", "edit", "-replace", f"{building.MODULE}={package}")
        return Path(module)

    def built(self, module: Path, program: str) -> dict[str, Command]:
        for tag in self.TAGS.values():
            building.go(module, "build", f"-tags={tag}", "-ldflags=-s", "-o", f"program{tag}", f"./{program}")
        return {style: [module / f"program{tag}"] for style, tag in self.TAGS.items()}

    def peers(self, style: str) -> list[Peer]:
        return [Peer("redsync", "redis", [self.programs / "redsync"]), Peer("etcd", "etcd", [self.programs / "etcd"])]

    def versions(self) -> dict[str, str]:
        patterns = {"redsync": r"/redsync/v\d+ v", "go-redis": r"/go-redis/v\d+ v", "etcd's client": "/client/v3 v"}
        return {"Go": versions.found(building.go(self.MODULE, "version")), **pinned(self.MODULE / "go.mod", patterns)}

    def main_job(self, package: Path) -> Command:
        module = self.module_with(package)
        building.go(module, "build", f"-tags={self.TAGS['pure Go']}", "-ldflags=-s", "-o", "program", "./main-job")
        return [module / "program"]

    def main_job_versions(self) -> dict[str, str]:
        patterns = {"pgx": r"/pgx/v\d+ v", "go-sql-driver": "/mysql v", "etcd's client": "/client/v3 v"}
        return {"Go": versions.found(building.go(self.MODULE, "version")), **pinned(self.MODULE / "go.mod", patterns)}


class Node(Language):
    title = "Node.js"
    warm_up_s = 2.4
    PINS = CLIENTS / "node/package.json", CLIENTS / "node/package-lock.json"

    def __init__(self, scratch: str) -> None:
        super().__init__(scratch)
        self.node = conda(runtime.NODE) / "node"
        self.application = installed("compare-node", self.PINS, self.install)

    def npm(self, directory: Path, *arguments: object) -> None:
        rig.run("npm", *arguments, "--prefer-offline", *runtime.NPM_OPTIONS, cwd=directory,
                env=rig.environment() | runtime.with_node(), timeout=INSTALL_SECONDS)

    def install(self, directory: Path) -> None:
        for file in self.PINS:
            shutil.copy(file, directory)
        self.npm(directory, "ci")

    def command(self, *arguments: str | Path) -> Command:
        return [self.node, CLIENTS / "node/locks.js", *arguments]

    def application_with(self, package: Path) -> Path:
        (archive,), application = package.glob("*.tgz"), self.new_directory()
        self.npm(application, "install", "--prefix=.", archive)
        return application

    def ours(self, package: Path) -> dict[str, Command]:
        return {"Node.js": self.command(self.application_with(package))}

    def peers(self, style: str) -> list[Peer]:
        return [Peer("redis-semaphore", "redis", self.command(self.application, "redis-semaphore"))]

    def versions(self) -> dict[str, str]:
        return {"Node.js": versions.printed_by(self.node, "--version"),
                **pinned(self.PINS[0], {name: f'"{name}": "' for name in ("redis-semaphore", "ioredis")})}

    def main_job(self, package: Path) -> Command:
        return [self.node, CLIENTS / "node/main-job.js", self.application_with(package), self.application]

    def main_job_versions(self) -> dict[str, str]:
        return {"Node.js": versions.printed_by(self.node, "--version"),
                **pinned(self.PINS[0], {name: f'"{name}": "' for name in ("pg", "mysql2", "etcd3")})}


LANGUAGES: dict[str, type[Language]] = {"java": Java, "python": Python, "go": Go, "node": Node}
