"""What differs on macOS, with the headers that Zig has for it. No test runs there."""
import shutil
import unittest

from machine import TOP, Case, output, run


class Macos(Case):
    def symbols(self, source, *options):
        """The assembly text, which names what the object file needs."""
        zig = output(TOP / "scripts/conda-env", "zig=0.15.2") + "/zig"
        assembly = self.directory() / "out.s"
        output(zig, "cc", "-target", "aarch64-macos", "-Wall", "-Werror=implicit-function-declaration", "-S", "-O0",
               "-std=gnu2x", f"-I{TOP}/src", f"-I{TOP}/include", f"-I{TOP}/packaging/dist/compat/macos", *options,
               "-include", "linux_api.h", "-o", assembly, source)
        return assembly.read_text()

    def test_our_pipe2_is_used_also_if_the_sdk_declares_one(self):
        work = self.directory()
        (work / "sdk_27.h").write_text("int pipe2(int[2], int);\n")
        (work / "caller.c").write_text("int make(int *ends) { return pipe2(ends, O_CLOEXEC); }\n")
        for sdk in [], ["-include", work / "sdk_27.h"]:
            self.assertNotRegex(self.symbols(work / "caller.c", *sdk), r"\b_pipe2\b")

    def test_the_library_asks_for_the_environment_as_a_dylib_must(self):
        symbols = self.symbols(TOP / "src/base/system.c")
        self.assertIn("__NSGetEnviron", symbols)
        self.assertNotRegex(symbols, r"\b_+environ\b")

    def test_the_runner_of_the_unit_tests_compiles(self):
        headers = self.directory()
        shutil.copy("/usr/include/cmocka.h", headers)
        self.assertRegex(self.symbols(TOP / "tests/unit/test.c", f"-I{headers}"), r"\b_environ\b")

    def test_the_scripts_for_redis_get_their_hashes_without_sha1sum(self):
        tools = self.directory()
        embed = [TOP / "src/fast/embed", *sorted(TOP.glob("src/fast/lua/*.lua"))[:2]]
        for name in "awk", "sed", "cut", "dirname":
            (tools / name).symlink_to(shutil.which(name))
        self.assertIn("is missing", run(*embed, env={"PATH": str(tools)}).stderr)
        (tools / "shasum").symlink_to(shutil.which("shasum"))
        self.assertEqual(output(*embed, env={"PATH": str(tools)}), output(*embed))


if __name__ == "__main__":
    unittest.main(verbosity=2)
