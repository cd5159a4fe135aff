"""wine.py DIRECTORY python|node|java ARGUMENT...: runs that program for Windows under Wine, with Fencelock's package.

The first use installs the packages from build/dist into DIRECTORY."""
import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[1]


def conda(*specs):
    return Path(subprocess.check_output([TOP / "scripts/conda-env", *specs], text=True).strip()).parent


def windows_path(path):
    return "Z:" + str(path).replace("/", "\\")


class Wine:
    """A Windows in a directory."""

    def __init__(self, directory):
        self.app = directory / "größere app"  # Java starts only from paths in the local code page
        # The newest releases that conda-forge has for Windows (README.md).
        self.programs = conda("--platform=win-64", "python=3.14", "nodejs=22", "openjdk=24")
        self.env = {
            "WINEPREFIX": str(directory / "prefix"), "WINEDEBUG": "-all", "LC_ALL": "C.UTF-8", "DISPLAY": "",
            # No download of .NET and a browser, no desktop or menu entries, and no debugger that waits after a crash.
            "WINEDLLOVERRIDES": "mscoree,mshtml,explorer.exe,winemenubuilder.exe,winedbg.exe=",
            "WINEPATH": f"{windows_path(self.programs)};{windows_path(self.programs / 'Library/bin')}",
        }
        self.package_paths = {
            "PYTHONPATH": windows_path(self.app), "PYTHONIOENCODING": "utf-8", "PYTHONDONTWRITEBYTECODE": "",
            "NODE_PATH": windows_path(self.app / "node_modules"),
            "CLASSPATH": ";".join(windows_path(self.app / name) for name in ("classes", "fencelock.jar")),
        }
        self.python, self.node = self.programs / "python.exe", self.programs / "node.exe"
        self.java = self.programs / "Library/lib/jvm/bin/java.exe"
        self.env["JAVA_TOOL_OPTIONS"] = f"-Djava.security.properties={windows_path(HERE / 'java.security')}"

    def command(self, *words, with_pipes=True):
        """A command for Linux. Each Path becomes a path of Windows."""
        words = [self.app / "with_pipes.exe", *words] if with_pipes else words
        return ["env", *(f"{name}={value}" for name, value in (self.env | self.package_paths).items()), "wine",
                *(windows_path(word) if isinstance(word, Path) else word for word in words)]

    def call(self, *command, **more):
        subprocess.run(command, check=True, cwd=self.app, env=os.environ | self.env, stdout=subprocess.DEVNULL, **more)

    def start(self, persistence="-p"):
        """Wine's services would otherwise inherit the pipes of the first program, and keep them open."""
        for folder in self.app, Path(self.env["WINEPREFIX"]):
            folder.mkdir(parents=True, exist_ok=True)
        log = self.app.with_name("start.log")
        with log.open("w") as file:
            logged = {"cwd": self.app, "env": os.environ | self.env | {"WINEDEBUG": "fixme-all"},
                      "stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
            subprocess.run(["wineserver", persistence], **logged)  # fails if it already runs
            if code := subprocess.call(["wine", "winecfg", "-v", "win10"], **logged):
                raise RuntimeError(f"Wine does not start, exit code {code}:\n{log.read_text(errors='replace')}")

    def stop(self):
        self.call("wineserver", "-k")
        self.call("wineserver", "-w")

    def compile(self, name, *options):
        self.call(conda("zig=0.15.2") / "bin/zig", "cc", "-target", "x86_64-windows-gnu", "-O2", "-s",
                  "-Wall", "-Werror", "-o", f"{name}.exe", HERE / f"{name}.c", *options)
        return self.app / f"{name}.exe"

    def install(self, dist):
        """With pip and npm for Linux: Wine 8 crashes pip."""
        self.call(sys.executable, "-m", "pip", "install", "--no-index", "--find-links", dist, "--platform=win_amd64",
                  "--only-binary=:all:", "--no-compile", "--upgrade", "--target=.", "fencelock")
        (self.app / "package.json").write_text("{}")
        self.call("npm", "install", "--os=win32", "--cpu=x64", "--ignore-scripts", "--no-audit",
                  "--no-fund", "--prefer-offline", *dist.glob("fencelock-[0-9]*.tgz"))
        shutil.copy(*dist.glob("fencelock-[0-9]*[0-9].jar"), self.app / "fencelock.jar")
        # Java 24 has the same java.lang.foreign, but refuses the jar's classes. The jar still supplies the library.
        self.call("javac", "-J-XX:TieredStopAtLevel=1", "--release", "24", "-d", "classes",
                  *TOP.glob("clients/java/dev/fencelock/*.java"))
        self.compile("with_pipes")


if __name__ == "__main__":
    if len(sys.argv) < 3 or sys.argv[2] not in ("python", "node", "java"):
        sys.exit(__doc__)
    wine = Wine(Path(sys.argv[1]).resolve())
    wine.start("-p60")
    if not (wine.app / "with_pipes.exe").exists():
        wine.install(TOP / "build/dist")
    os.execvp("env", wine.command(getattr(wine, sys.argv[2]), *sys.argv[3:]))
