"""The oldest Clang that we support accepts our sources without a warning, whichever compiler built them."""
import json
import shlex
import unittest

from machine import BUILD, TOP, output, run


class OldestClang(unittest.TestCase):
    def test_the_sources_have_no_warning(self):
        clang = f"clang-{output(TOP / 'scripts/toolchains', 'version', 'clang')}"
        entries = json.loads((BUILD / "compile_commands.json").read_text())
        commands = {entry["file"]: entry["command"] for entry in reversed(entries)
                    if entry["file"].startswith(("../src/", "../bin/", "../examples/", "../tests/", "../bench/"))}
        self.assertGreater(len(commands), 100)
        for file, command in commands.items():
            words = shlex.split(command.replace("-include ", "-include"))
            options = [word for word in words if word.startswith(("-I", "-isystem", "-include", "-D", "-W", "-std"))]
            with self.subTest(file):
                done = run(clang, "-fsyntax-only", "-Werror", *options, file, cwd=BUILD)
                self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
