"""The manual's commands work for the user nobody, with the toolchain of environment.yml and none from the system."""
import os
import re
import shutil
import sys
import tempfile
import unittest
from pathlib import Path

import offline
from from_git import NODE, PYTHON
from machine import TOP, Case, output, run
from rig import Dev

SECTION = (TOP / "docs/operations/install.md").read_text().partition("### Without root")[2]
CREATE, RUN, PIP, NPM = re.findall(r"(?m)^micromamba .*", SECTION)[:4]
TOOLCHAIN = ("cc", "c89", "c99", "gcc", "clang", "ld", "x86_64-", "make", "meson", "ninja", "pkg", "protoc",
             "python", "sudo")
AS_NOBODY = """
for folder in /usr/include /usr/lib/gcc /usr/lib/*/pkgconfig /usr/share/pkgconfig /usr/share/llhttp; do
    [ ! -d "$folder" ] || mount -t tmpfs none "$folder"
done
exec setpriv --reuid=nobody --regid=nogroup --clear-groups sh -ec "$0"
"""
# With its own network for the default ports, and its own processes, which end with the shell.
CONTAINED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec",
             'ip link set lo up; exec "$@"', "sh"]
SERVE = f"""
{RUN} >&2 &
until build/bin/fencelock status >/dev/null 2>&1; do kill -0 $!; sleep 1; done
build/bin/fencelock run first --timeout 60s -- printenv FENCELOCK_TOKEN
"""


class WithoutRoot(Case):
    @classmethod
    def setUpClass(cls):
        if os.geteuid() != 0 or run(*CONTAINED, "true").returncode != 0:
            raise unittest.SkipTest("hiding the system's toolchain needs root and namespaces")
        cls.home = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="fencelock-nobody-")))
        cls.tree = offline.clone(cls.home / "clone")
        # The downloads use this user's mirrors and caches.
        (cls.home / "package.json").write_text("{}")
        output(sys.executable, "-m", "pip", "download", "--dest", cls.home / "wheels", "--requirement",
               TOP / "clients/python/build-requirements.txt")
        shutil.copy(TOP / "package.json", cls.home / "wheels")
        output("npm", "install", "--ignore-scripts", "--no-audit", "--cache", cls.home / ".npm",
               cwd=cls.home / "wheels")
        output("chown", "-R", "nobody:", cls.home)
        output("sh", "-c", f"{CREATE} --prefix {cls.home}/micromamba/envs/fencelock", cwd=cls.tree)

    def setUp(self):
        others = (Path(shutil.which(name)) for name in ("micromamba", "ip"))
        path = self.links([*Path("/usr/bin").iterdir(), *others], TOOLCHAIN)
        path.chmod(0o755)
        self.env = {"PATH": str(path), "HOME": self.home, "MAMBA_ROOT_PREFIX": self.home / "micromamba",
                    "CFLAGS": "-O0 -g0",
                    "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": self.home / "wheels", "PIP_TARGET": self.home,
                    "npm_config_offline": "true", "npm_config_registry": output("npm", "config", "get", "registry")}

    def as_nobody(self, script, cwd, code=0):
        return run(*CONTAINED, "sh", "-ec", AS_NOBODY, script, cwd=cwd, env=self.env, code=code)

    def install_and_lock(self, install, *program):
        self.as_nobody(install.replace("URL", f"file://{self.tree}"), self.home)
        with Dev(nodes=1, tls=True) as cluster:
            self.assertGreater(int(output(*program, cwd=self.home, env=cluster.env)), 0)

    def test_outside_the_environment_the_build_names_it(self):
        self.assertRegex(self.as_nobody("scripts/install-deps", self.tree, code=1).stderr,
                         "(?s)the C compiler.*environment.yml")

    def test_make_run_serves_a_lock(self):
        self.assertGreater(int(self.as_nobody(SERVE, self.tree).stdout), 0)

    def test_pip_installs_from_git(self):
        """The system's Python has loaded the system's OpenSSL first."""
        self.install_and_lock(PIP, sys.executable, "-c", "import ssl" + PYTHON)

    def test_npm_installs_from_git(self):
        self.install_and_lock(NPM, "node", "--input-type=module", "-e", NODE)


if __name__ == "__main__":
    unittest.main(verbosity=2)
