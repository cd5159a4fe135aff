"""The files that .dockerignore admits are enough to configure the image's build. scripts/try-image builds it."""
import pathlib
import re
import shutil
import tempfile
import unittest

from machine import TOP, run


class Context(unittest.TestCase):
    def test_the_dockerfile_can_configure_its_build(self):
        context = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in re.findall(r"^!/(.+)", (TOP / ".dockerignore").read_text(), re.M):
            # Through a link, ".." would reach the rest of the tree.
            (shutil.copytree if (TOP / name).is_dir() else shutil.copy)(TOP / name, context / name)
        options = re.search(r"meson setup /build (.*?) &&", (TOP / "Dockerfile").read_text())[1].split()
        done = run("meson", "setup", "build", *options, cwd=context)
        self.assertEqual(done.returncode, 0, done.stdout[-1000:])


if __name__ == "__main__":
    unittest.main(verbosity=2)
