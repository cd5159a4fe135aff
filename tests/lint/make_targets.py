"""Each make target that a page names exists, and `make release-check` tries it on a new Debian."""
import re
import subprocess
import unittest

import tree


def named(page):
    """In code: after a backtick, at the start of an indented line, or anywhere in a fenced block."""
    blocks = "".join(re.findall(r"^```\w*\n(.*?)^```", page, re.MULTILINE | re.DOTALL))
    return {*re.findall(r"(?:`|^ {4,})make\s+([a-z][a-z-]*)", page, re.MULTILINE),
            *re.findall(r"(?:^|[$&;] )make +([a-z][a-z-]*)", blocks, re.MULTILINE)}


class MakeTargets(unittest.TestCase):
    def setUp(self):
        self.tried = set(subprocess.check_output([f"{tree.ROOT}/scripts/try-targets", "--list"], text=True).split())

    def test_each_target_of_a_page_is_tried(self):
        found = [f"{path}: make {target}" for path in tree.tracked(".md")
                 for target in sorted(named(tree.read(path)) - self.tried)]
        self.assertEqual(found, [], "correct the page, or add the target to scripts/try-targets")

    def test_each_tried_target_exists(self):
        self.assertEqual(self.tried - set(re.findall(r"^([a-z-]+):", tree.read("Makefile"), re.MULTILINE)), set())

    def test_it_can_fail(self):
        page = "We\nmake room: `make a-b X=1`, `make\nc`.\n\n    make d\n\n```sh\nmake e && make f\n```\n"
        self.assertEqual(named(page), {"a-b", "c", "d", "e", "f"})


if __name__ == "__main__":
    unittest.main(verbosity=2)
