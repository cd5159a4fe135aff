"""New projects that follow the page, and the files for a Maven repository."""
import pathlib
import re
import shutil
import tempfile
import unittest
import xml.etree.ElementTree
import zipfile

from frameworks.installing import CACHE, conda, installed
from frameworks.java import recipes, toolchain
from frameworks.java.toolchain import FRUGAL, PACKAGE
from rig import ROOT, output, throw_away_node

GRADLE = "gradle=9.3.1", "openjdk=25"
POM = """<project><modelVersion>4.0.0</modelVersion><groupId>shop</groupId><artifactId>shop</artifactId>
    <version>1</version><dependencies>%s</dependencies>
    <properties><maven.compiler.release>25</maven.compiler.release></properties></project>"""


def from_the_page(language):
    return recipes.example("Maven and Gradle", language)


class NewProject(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        toolchain.release_files()  # downloads most plugins
        clone = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.repository = clone / "repository"
        shutil.copytree(CACHE.parent / "maven", cls.repository, copy_function=cls.link_artifact,
                        ignore=shutil.ignore_patterns("fencelock"))
        shutil.copytree(PACKAGE, clone / "clients/java")
        shutil.copytree(toolchain.JAR.parent, clone / "build/clients/java/package")
        toolchain.build("sh", "-ec", from_the_page("sh"), repository=cls.repository, cwd=clone)

    @staticmethod
    def link_artifact(cached, link):
        if cached.endswith((".jar", ".pom")):
            pathlib.Path(link).symlink_to(cached)

    def setUp(self):
        self.project = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        first = re.search(r"```java\n(.*?)```", (PACKAGE / "README.md").read_text(), re.DOTALL)[1]
        source = self.project / "src/main/java/First.java"
        source.parent.mkdir(parents=True)
        source.write_text(recipes.replaced(first, {"127.0.0.1:3362": self.enterContext(throw_away_node())}))

    def build(self, *command):
        return toolchain.build(*command, repository=self.repository, cwd=self.project)

    def test_maven_takes_a_lock_and_the_second_jar_adds_no_dependency(self):
        (self.project / "pom.xml").write_text(POM % from_the_page("xml").replace(">fencelock<", ">fencelock-spring<"))
        self.build("mvn", "-B", "compile", f"{toolchain.DEPENDENCY_PLUGIN}:build-classpath", "-Dmdep.outputFile=jars")
        jars = (self.project / "jars").read_text()
        self.assertEqual([jar.split("/")[-3] for jar in jars.split(":")], ["fencelock-spring", "fencelock"])
        self.assertIn("with token", self.build("java", *FRUGAL, "-cp", f"target/classes:{jars}", "First"))

    def gradle(self, script, task):
        (self.project / "build.gradle").write_text(
            'plugins { id("application") }\napplication { mainClass = "First" }\n' + script)
        return self.build(
            conda(*GRADLE) / "gradle", "--no-daemon", "--gradle-user-home", CACHE / "gradle", task,
            f"-Dorg.gradle.jvmargs={' '.join(FRUGAL)}", f"-Dmaven.repo.local={self.repository}")

    def test_gradle_takes_a_lock(self):
        self.assertIn("with token", self.gradle(from_the_page("groovy"), "run"))

    def test_gradle_ignores_a_package_with_our_name_in_central(self):
        shutil.copytree(self.repository / "dev/fencelock", self.project / "central/dev/fencelock")
        script = from_the_page("groovy") + """
            repositories.MavenRepo.url = uri("central")
            println configurations.runtimeClasspath.asPath"""
        control = recipes.replaced(script, {'excludeGroup("dev.fencelock")': ""})
        self.assertIn(f"{self.repository}/dev/fencelock/", self.gradle(script, "help"))
        self.assertIn("/central/dev/fencelock/", self.gradle(control, "help"))


class Release(unittest.TestCase):
    def file(self, artifact, ending):
        (found,) = toolchain.release_files().glob(f"{artifact}-[0-9]*{ending}")
        return found

    def test_each_jar_has_a_complete_pom_and_its_sources_and_javadoc(self):
        for artifact, name in ("fencelock", "Client"), ("fencelock-spring", "spring/SpringFence"):
            with zipfile.ZipFile(self.file(artifact, "[0-9].jar")) as jar:
                pom = xml.etree.ElementTree.parse(jar.open(f"META-INF/maven/dev.fencelock/{artifact}/pom.xml"))
            for field in ("name", "description", "url", "licenses/license/name", "licenses/license/url",
                          "developers/developer/name", "scm/connection", "scm/developerConnection", "scm/url"):
                self.assertTrue(pom.findtext(field, namespaces={"": "http://maven.apache.org/POM/4.0.0"}), field)
            for ending, kind in ("-sources.jar", "java"), ("-javadoc.jar", "html"):
                with zipfile.ZipFile(self.file(artifact, ending)) as jar:
                    self.assertIn(f"dev/fencelock/{name}.{kind}", jar.namelist())

    def test_maven_builds_the_jar_without_make_or_names_the_missing_library(self):
        page = pathlib.Path(ROOT, "docs/operations/install.md").read_text()
        compile_library, options = re.search(r"(clients/native/compile .*)\nmvn install (.*)", page).groups()
        out = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        package = f"mvn -B -q package {options} -Dfencelock.output={out}"
        self.assertIn("make develop", toolchain.build("sh", "-c", package.replace("build-library", "missing"),
                                                      cwd=ROOT, code=1))
        toolchain.build("sh", "-ec", f"{compile_library}; {package}", cwd=ROOT)
        with zipfile.ZipFile(*out.glob("fencelock/*.jar")) as jar:
            self.assertRegex(" ".join(jar.namelist()), r"native/linux-\S+/libfencelock.so")

    def test_maven_and_make_pack_the_same_files(self):
        def files(path):
            with zipfile.ZipFile(path) as jar:
                return {name for name in jar.namelist() if not name.endswith(("/", "pom.properties"))}

        self.assertEqual(files(self.file("fencelock", "[0-9].jar")), files(toolchain.JAR))


class Kotlin(unittest.TestCase):
    def test_a_coroutine_and_its_lock_end_together(self):
        jars, source = f"{toolchain.CORE}:{toolchain.libraries('kotlin')}", toolchain.HERE / "kotlin/Cancel.kt"

        def install(directory):
            (directory / source.name).write_text(recipes.inserted(source.read_text()))
            toolchain.build("java", *FRUGAL, "-cp", jars, "org.jetbrains.kotlin.cli.jvm.K2JVMCompiler", "-no-stdlib",
                            "-no-reflect", "-jvm-target", "25", "-cp", jars, "-d", directory, directory / source.name)

        classes = installed("java-kotlin-classes", [source, source.parent / "pom.xml", *recipes.FILES], install)
        self.assertEqual(output("java", *FRUGAL, "-cp", f"{classes}:{jars}", "CancelKt").splitlines(), [
            "cancelled while waiting: free", "cancelled after the grant: free", "cancelled at work: free",
            "control, a bare await: held", "value: 7", "options: SHARED", "loss: LockLost", "loss at work: LockLost",
            "timeout: TimeoutCancellationException", "after an error: free",
            "while the client closes: held", "close: LockLost",
            "child, returned: held, null, free", "child, listed: held, null, free",
            "child, failed: held, IllegalStateException, free",
            "child, cancelled: held, JobCancellationException, free",
            "child, late: held, TimeoutCancellationException, free",
            "child, sibling: held, IllegalStateException, free", "child, lost: LockLost",
            "more locks than Dispatchers.IO has threads: 70"])


unittest.main(verbosity=2)
