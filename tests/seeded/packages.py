"""Seeds each bug of package_bugs.py into a copy of its package, and demands that a test fails.

    packages.py [GROUP [BUG...]]  runs each group's test without a bug, and then with each bug
    packages.py --fit             only checks that each bug still fits its source
"""
import collections
import json
import os
import pathlib
import re
import shutil
import sys
import tempfile

from rig import BUILD, ROOT, run
from seeded import package_bugs

SECONDS = 1800
JAVAC = "javac", "-J-XX:TieredStopAtLevel=1", "--release", "25"
PYTHON_INSTALLED = f"{BUILD}/tests/clients/python-installed"
# A program that does not compile or start has found nothing.
FAILED_CASE = re.compile(r"^(?:--- FAIL: |FAIL: |  JUnit Jupiter:\w+:)(\w+)", re.MULTILINE)


def go_tests(*selection):
    return lambda copy: {f"{ROOT}/clients/go": copy, '"./..."': json.dumps(selection)[1:-1]}


def go_player(copy):
    """With libfencelock, because the player's environment names a Redis server."""
    shutil.copytree(f"{BUILD}/clients/go/package", copy, dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns(*package_bugs.GO_CLAIM))
    run(f"{ROOT}/tests/fence/transactions/go/build", copy, copy / "player", timeout=SECONDS)
    return {f"{BUILD}/tests/fence/transactions/go-player": copy / "player"}


def before_installed(installed):
    """Puts the copy first on the search path. It gets the files that only the installed package has."""
    def prepare(copy):
        for file in pathlib.Path(installed, "fencelock").iterdir():
            if file.is_file() and not (copy / file.name).exists():
                shutil.copy(file, copy)
        return {installed: f"{copy.parent}:{installed}"}

    return prepare


def java_jar(copy):
    jar = f"{BUILD}/clients/java/package/fencelock.jar"
    run(*JAVAC, "-cp", jar, *(copy / file for file in package_bugs.JAVA_CLAIM), timeout=SECONDS)
    return {jar: f"{copy}:{jar}"}


def with_variables(**variables):
    return {'"env": {': f'"env": {json.dumps(variables)[:-1]}, '}


def spring_classes(copy):
    from frameworks.java import toolchain  # needs database drivers, which `make lint` does not install

    run(*JAVAC, "-proc:none", "-cp", f"{toolchain.CORE}:{toolchain.libraries('boot4')}",
        *copy.rglob("*.java"), timeout=SECONDS)
    return with_variables(SEEDED_CLASSES=str(copy), ONLY="Change|SavedEntity")


def python_sessions(copy):
    return before_installed(PYTHON_INSTALLED)(copy) | with_variables(ONLY="sqlalchemy-session_postgresql")


# `test` is a name in Meson. `prepare(copy)` returns the replacements that make its description use the copy.
Group = collections.namedtuple("Group", "folder bugs test prepare")
GROUPS = {
    "go_session": Group("go", package_bugs.GO_SESSION, "client_go_pure", go_tests("./internal/session")),
    "go_lease": Group("go", package_bugs.GO_LEASE, "client_go_pure", go_tests("./internal/apitest", "-run=Lease")),
    "go_claim": Group("go", package_bugs.GO_CLAIM, "plain_claim_go", go_player),
    "python_claim": Group("python/fencelock", package_bugs.PYTHON_CLAIM, "plain_claim_python",
                          before_installed(PYTHON_INSTALLED)),
    "node_claim": Group("node", package_bugs.NODE_CLAIM, "plain_claim_node",
                        before_installed(f"{BUILD}/tests/clients/node/node-installed/node_modules")),
    "java_claim": Group("java", package_bugs.JAVA_CLAIM, "plain_claim_java", java_jar),
    "spring": Group("java/spring", package_bugs.SPRING, "java_entities_boot3", spring_classes),
    "sqlalchemy": Group("python/fencelock", package_bugs.SQLALCHEMY, "fenced_python", python_sessions),
}


def seeded(group):
    """The name of each bug, and the text of the file that it changes."""
    for file, bugs in group.bugs.items():
        path = pathlib.Path(ROOT, "clients", group.folder, file)
        for name, right, wrong in bugs:
            if path.read_text().count(right) != 1:
                sys.exit(f"the seeded bug {name} no longer fits {path}: adapt tests/seeded/package_bugs.py")
            yield name, {file: path.read_text().replace(right, wrong)}


def description_of(name):
    tests = json.loads(pathlib.Path(BUILD, "meson-info/intro-tests.json").read_text())
    (test,) = (test for test in tests if test["name"] == name)
    assert "fencelock:long" not in test["suite"] or "fencelock:frameworks" in test["suite"], f"{name} is a long test"
    return json.dumps(test)


def run_test(group, copy, changes, code):
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(f"{ROOT}/clients/{group.folder}", copy,
                    ignore=shutil.ignore_patterns("node_modules", "__pycache__", "*.so"))
    for file, text in changes.items():
        (copy / file).write_text(text)
    description = description_of(group.test)
    for old, new in group.prepare(copy).items():
        assert old in description, f"{group.test} does not use {old}"
        description = description.replace(old, str(new))
    test = json.loads(description)
    done = run(*test["cmd"], cwd=BUILD, env=os.environ | test["env"] | {"FAIL_FAST": "1"}, code=code, timeout=SECONDS)
    return done.stdout + done.stderr


def missed_in(group_name, *chosen):
    group, missed = GROUPS[group_name], []
    bugs = dict(seeded(group))
    with tempfile.TemporaryDirectory() as directory:
        copy = pathlib.Path(directory, "fencelock")
        run_test(group, copy, {}, code=0)
        for name in chosen or bugs:
            output = run_test(group, copy, bugs[name], code=None)
            if found := FAILED_CASE.search(output):
                print(f"{group_name} {name}: found by {found[1]}", flush=True)
            else:
                print(f"{group_name} {name}: NOT FOUND\n{output[-1000:]}", flush=True)
                missed.append(name)
    return missed


if sys.argv[1:] == ["--fit"]:
    print(sum(len(list(seeded(group))) for group in GROUPS.values()), "seeded bugs fit their sources")
else:
    survivors = missed_in(*sys.argv[1:]) if sys.argv[1:] else [bug for name in GROUPS for bug in missed_in(name)]
    sys.exit(f"no test found: {', '.join(survivors)}" if survivors else 0)
