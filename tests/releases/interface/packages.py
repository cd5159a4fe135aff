"""The public names of the built packages, each listed by a program in its own language."""
import pathlib
import sys
from subprocess import check_output

HERE = pathlib.Path(__file__).resolve().parent
TARGETS = ["packages", "tests/clients/python-installed", "tests/clients/node/node-installed"]


def facts(source, build, _scratch):
    node = build / "tests/clients/node/node-installed"
    listers = {
        "python": ["env", f"PYTHONPATH={build}/tests/clients/python-installed", sys.executable, HERE / "names.py"],
        "node": ["node", HERE / "names.js", node],
        "typescript": ["node", HERE / "declarations.js", node, *node.glob("node_modules/fencelock/*.d.ts")],
        "go": ["go", "run", HERE / "names.go", build / "clients/go/package"],
        "java": ["java", "-XX:TieredStopAtLevel=1", "-cp",
                 f"{build}/clients/java/package/fencelock.jar:/usr/share/java/jna.jar", HERE / "Names.java"],
    }
    if spring := sorted(source.glob("clients/java/spring/dev/**/*.java")):
        listers["spring"] = ["java", "-XX:TieredStopAtLevel=1", HERE / "SourceNames.java", *spring]
    for language, command in listers.items():
        names = check_output(command, text=True).splitlines()
        assert names, f"the {language} package has no public name"
        yield from (f"{language} {name}" for name in names)
