"""A gcc that is newer than Debian's accepts the sources without a warning."""
import json
import platform
import shlex
import sysconfig
import unittest

from machine import BUILD, TOP, output, run


class NewGcc(unittest.TestCase):
    def test_the_sources_have_no_warning(self):
        machine = platform.machine()
        programs = output(TOP / "scripts/conda-env", f"gcc_impl_linux-{machine.removeprefix('x86_')}=16")
        gcc = [f"{programs}/{machine}-conda-linux-gnu-gcc", "-fsyntax-only", "-Werror", "--sysroot=/",
               "-idirafter", f"/usr/include/{sysconfig.get_config_var('MULTIARCH')}"]
        entries = json.loads((BUILD / "compile_commands.json").read_text())
        commands = {entry["file"]: entry["command"] for entry in entries if entry["file"].startswith("../src/")}
        self.assertGreater(len(commands), 100)
        for file, command in commands.items():
            options = [word for word in shlex.split(command) if word.startswith(("-I", "-isystem", "-D", "-W", "-std"))]
            with self.subTest(file):
                done = run(*gcc, *options, file, cwd=BUILD)
                self.assertEqual(done.returncode, 0, done.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
