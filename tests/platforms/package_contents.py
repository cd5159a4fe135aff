"""What the packages of clients/ say about themselves."""
import json
import platform
import re
import shutil
import unittest

from machine import BUILD, TOP, Case

# A copyright holder of each library that is inside.
HOLDERS = "Joyent", "Tatsuhiro Tsujikawa", "Salvatore Sanfilippo", "Dave Benson", "The OpenSSL Project"


class PackageContents(Case):
    def unpacked(self, pattern, kind):
        [archive], directory = BUILD.glob(pattern), self.directory()
        shutil.unpack_archive(archive, directory, kind)
        return directory

    def test_each_package_has_all_licences(self):
        for package in (self.unpacked(f"clients/python/package/*-manylinux_*_{platform.machine()}.whl", "zip"),
                        self.unpacked("clients/node/package/*.tgz", "gztar"),
                        self.unpacked("clients/java/package/*.jar", "zip"), BUILD / "clients/go/package"):
            texts = {file.name: file.read_text() for file in package.rglob("LICENSE*")}
            self.assertEqual(texts["LICENSE"], (TOP / "LICENSE").read_text())
            self.assertEqual([holder for holder in HOLDERS if holder not in texts["LICENSE.third-party"]], [])
            self.assertNotIn("was not installed", texts["LICENSE.third-party"])

    def test_the_licences_name_the_versions_that_are_inside(self):
        package = self.unpacked("clients/node/package/*.tgz", "gztar")
        [notices], [library] = package.rglob("LICENSE.third-party"), package.rglob("fencelock.node")
        versions = dict(re.findall(r"^======== (\S+) (\S+)", notices.read_text(), re.M))
        for name, version in versions.items():
            self.assertRegex(version, r"^\d+\.\d+", name)
        self.assertTrue(f"{versions['OpenSSL']}\0".encode() in library.read_bytes())

    def test_a_git_url_gives_the_same_npm_package(self):
        own = json.loads((TOP / "clients/node/package.json").read_text())
        top = json.loads((TOP / "package.json").read_text().replace("build-npm/", ""))
        del own["files"], own["exports"]  # see clients/node/prepare
        del own["scripts"], own["devDependencies"]  # for contributors: an install uses neither
        self.assertNotIn("exports", top)
        self.assertEqual({key: top.get(key) for key in own}, own)


if __name__ == "__main__":
    unittest.main(verbosity=2)
