"""The jar inside a WAR, which a running Tomcat replaces."""
import pathlib
import shutil
import tempfile
import time
import unittest
import urllib.request

from frameworks.installing import installed
from frameworks.java import recipes, toolchain
from rig import Process, environment, free_port, run, throw_away_node, wait_for

TOMCAT = "org.apache.tomcat:tomcat:11.0.24:tar.gz"  # the newest whole distribution that could be downloaded
SERVLET = toolchain.HERE.parent / "applications/tomcat/Payouts.java"
USERS = '<tomcat-users><user username="test" password="test" roles="manager-script"/></tomcat-users>'


def install(directory):
    toolchain.build(*toolchain.MAVEN, f"{toolchain.DEPENDENCY_PLUGIN}:copy", f"-Dartifact={TOMCAT}",
                    f"-DoutputDirectory={directory}", cwd=directory)


class Tomcat(unittest.TestCase):
    def setUp(self):
        self.home, self.port = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), free_port()
        run("tar", "-C", self.home, "--strip-components=1", "--exclude=webapps/[Rdeh]*", "-xf",
            *installed("tomcat", [__file__], install).glob("*.tar.gz"))
        (self.home / "conf/tomcat-users.xml").write_text(USERS)
        settings = self.home / "conf/server.xml"
        settings.write_text(recipes.replaced(settings.read_text(), {
            'port="8005"': 'port="-1"', 'port="8080"': f'address="127.0.0.1" port="{self.port}"'}))
        variables = {"FENCELOCK_ENDPOINTS": self.enterContext(throw_away_node()),
                     "CATALINA_OPTS": " ".join((*toolchain.FRUGAL, "--enable-native-access=ALL-UNNAMED"))}
        self.enterContext(Process(self.home / "bin/catalina.sh", "run", env=environment() | variables))
        wait_for(self.is_up, "Tomcat", 300)

    def get(self, path):
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}/{path}",
                                         headers={"Authorization": "Basic dGVzdDp0ZXN0"})  # test:test
        with urllib.request.urlopen(request, timeout=300) as response:
            return response.read().decode()

    def is_up(self):
        try:
            return self.get("manager/text/list")
        except OSError:
            return False

    def war(self, source):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "WEB-INF/lib").mkdir(parents=True)
        shutil.copy(toolchain.JAR, folder / "WEB-INF/lib")
        (folder / SERVLET.name).write_text(source)
        toolchain.build("javac", "-cp", f"{toolchain.JAR}:{self.home}/lib/servlet-api.jar",
                        "-d", folder / "WEB-INF/classes", folder / SERVLET.name)
        return pathlib.Path(shutil.make_archive(folder / "app", "zip", folder, "WEB-INF")).rename(folder / "app.war")

    def deploy_use_and_undeploy(self, name, war):
        self.assertRegex(self.get(f"manager/text/deploy?path=/{name}&war=file:{war}"), "^OK")
        self.assertGreater(int(self.get(f"{name}/pay")), 0)
        self.assertRegex(self.get(f"manager/text/undeploy?path=/{name}"), "^OK")

    def leaks(self):
        """Tomcat collects garbage, and then names the undeployed applications whose class loaders still exist."""
        return self.get("manager/text/findleaks").split()

    def test_only_an_application_that_leaves_its_client_open_stays_in_memory(self):
        closing = self.war(SERVLET.read_text())
        for _ in range(3):
            self.deploy_use_and_undeploy("closing", closing)
        control = self.war(recipes.replaced(SERVLET.read_text(), {"client.close();": ""}))
        self.deploy_use_and_undeploy("control", control)
        wait_for(lambda: time.sleep(1) or self.leaks() == ["/control"], "the collection of the class loaders", 300)


if __name__ == "__main__":
    unittest.main(verbosity=2)
