"""Every file that names the version names that of meson.build."""
import re
import subprocess
import unittest

import tree

VERSIONS = {
    "meson.build": r"^    version: '(.+)',$",
    "CHANGELOG.md": r"(?s)\A.*?^## ([\d.]+), ",
    "clients/go/README.md": r"/clients/go@v(\S+)",
    "clients/java/README.md": r"(?:dev\.fencelock:fencelock:|<version>)([\d.]+\d)",
    "clients/java/pom.xml": r"<artifactId>fencelock</artifactId>\s*<version>(.+)</version>",
    "clients/java/spring/pom.xml": r"^  <version>(.+)</version>",
    "clients/node/package.json": r'"version": "(.+)"',
    "clients/python/pyproject.toml": r'^version = "(.+)"$',
    "debian/changelog": r"\Afencelock \((.+)\)",
    "Dockerfile": r'image\.version="(.+)"',
    "docs/operations/containers.md": r"COPY fencelock-(.+?)-linux",
    "docs/operations/install.md": r"\./fencelockd?_([\d.]*)",
    "docs/operations/kubernetes.md": r"/fencelock:([\d.]+)",
    "docs/reference/go.md": r"/clients/go@v(\S+)",
    "examples/spring/pom.xml": r"fencelock-spring</artifactId>\s*<version>(.+)</version>",
    "package.json": r'"version": "(.+)"',
    "packaging/kubernetes/fencelock/Chart.yaml": r"^(?:version|appVersion): (.+)$",
    "tests/clients/go/build": r"\$module@v([\d.]+)",
    "tests/clients/node/package-lock.json": r"fencelock-(.+)\.tgz",
    "tests/clients/node/package.json": r"fencelock-(.+)\.tgz",
    "tests/frameworks/go/go.mod": r"/clients/go v(\S+)",
}


def versions_in(path, text):
    return set(re.findall(VERSIONS[path], text, re.MULTILINE))


class Versions(unittest.TestCase):
    def test_all_files_name_the_same_version(self):
        versions = {path: versions_in(path, tree.read(path)) for path in VERSIONS}
        self.assertRegex("".join(versions["meson.build"]), r"^\d+\.\d+\.\d+$")
        self.assertEqual(versions, dict.fromkeys(VERSIONS, versions["meson.build"]))

    def test_dpkg_reads_the_debian_changelog_without_a_warning(self):
        done = subprocess.run(["dpkg-parsechangelog", "--all", "--file", "-"], input=tree.read("debian/changelog"),
                              env={"PATH": "/usr/bin"}, capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_it_can_fail(self):
        self.assertEqual(versions_in("debian/changelog", "fencelock (0.2.0) unstable\nfencelock (0.1.0) unstable"), {"0.2.0"})
        self.assertEqual(versions_in("docs/operations/kubernetes.md", "a/fencelock:0.1.0 b/fencelock:0.2.0"), {"0.1.0", "0.2.0"})
        self.assertEqual(versions_in("docs/operations/install.md", "./fencelock_0.1.0*.deb ./fencelockd_*.deb"),
                         {"0.1.0", ""})


if __name__ == "__main__":
    unittest.main(verbosity=2)
