"""Class paths from Maven, the second jar, and the test programs with the pages' code in them."""
import os
import pathlib
import re
import shutil

from frameworks.installing import NEWEST, installed
from frameworks.java import recipes
from frameworks.java.maven import DEPENDENCY_PLUGIN, FRUGAL, MAVEN, build
from rig import BUILD, ROOT

HERE = pathlib.Path(__file__).resolve().parent
PACKAGE = pathlib.Path(ROOT, "clients/java")
JAR = pathlib.Path(BUILD, "clients/java/package/fencelock.jar").resolve()
CORE = str(JAR)
VERSIONS_PLUGIN = "org.codehaus.mojo:versions-maven-plugin:2.26.1"


def libraries(name):
    """The class path of NAME/pom.xml. The newest releases of boot3 keep their major versions."""
    def install(directory):
        shutil.copy(HERE / name / "pom.xml", directory)
        if NEWEST:
            pom = directory / "pom.xml"
            pom.write_text(re.sub(r"<(hibernate|jooq)\.version>.*", "", pom.read_text()))  # Spring Boot chooses
            build(*MAVEN, f"{VERSIONS_PLUGIN}:update-parent", f"{VERSIONS_PLUGIN}:update-properties",
                  "-DincludeParent=false", f"-DallowMajorUpdates={str(name != 'boot3').lower()}",
                  "-Dmaven.version.ignore=.*-.*", cwd=directory)
        build(*MAVEN, f"{DEPENDENCY_PLUGIN}:build-classpath", "-Dmdep.outputFile=jars", cwd=directory)

    return (installed(f"java-{name}", [HERE / name / "pom.xml"], install) / "jars").read_text()


def release_files():
    """A directory with both jars, their sources and their javadoc, as Maven builds them for a release."""
    def install(directory):
        build(*MAVEN, "--file", PACKAGE / "all", "-Prelease", "-Dmaven.test.skip", "-DskipTests",
              f"-Dfencelock.build={BUILD}", f"-Dfencelock.output={directory}", "package")
        for jar in list(directory.glob("*/*.jar")):
            jar.rename(directory / jar.name)

    sources = [file for pattern in ("*.java", "pom.xml", "*.imports") for file in sorted(PACKAGE.rglob(pattern))]
    return installed("java-release", sources, install)


def test_classes(*packages):
    """ONLY=PATTERN selects among them."""
    names = [f"{package}.{source.stem}" for package in packages
             for source in sorted(HERE.glob(f"{package}/*Test.java"))]
    chosen = [name for name in names if re.search(os.environ.get("ONLY", ""), name)]
    assert chosen, f"ONLY matches none of {names}"
    return chosen


def junit(*classes):
    """The main class and the arguments that run these classes of tests."""
    return ["org.junit.platform.console.ConsoleLauncher", "execute", "--disable-banner", "--disable-ansi-colors",
            "--fail-if-no-tests", *(f"--select-class={name}" for name in classes)]


def sources_for(boot):
    if boot == "boot3":
        return [source for folder in ("boot3", "jpa", "startup") for source in sorted(HERE.glob(f"{folder}/*.java"))]
    return [*(source for source in sorted(HERE.rglob("*.java")) if source.parent.name != "boot3"),
            pathlib.Path(ROOT, "tests/fence/transactions/java/Player.java")]


def java(boot="boot4", without=()):
    """The command that runs a class of these tests. `without`: parts of the names of jars to leave out."""
    (spring,) = release_files().glob("fencelock-spring-*[0-9].jar")
    jars = f"{CORE}:{spring}:{libraries(boot)}"
    sources = sources_for(boot)

    def install(directory):
        for source in sources:
            (directory / source.name).write_text(recipes.inserted(source.read_text()))
        build("javac", *(f"-J{flag}" for flag in FRUGAL), "-proc:none", "-cp", jars,
              "-parameters", "-d", directory, *directory.glob("*.java"))

    inputs = [*sources, *recipes.FILES, spring, HERE / boot / "pom.xml", __file__]
    classes = installed(f"java-{boot}-classes", inputs, install)
    kept = [jar for jar in jars.split(":") if not any(part in os.path.basename(jar) for part in without)]
    if seeded := os.environ.get("SEEDED_CLASSES"):
        kept.insert(0, seeded)
    return ["java", *FRUGAL, "--enable-native-access=ALL-UNNAMED", "-cp", f"{classes}:{HERE}:{':'.join(kept)}"]
