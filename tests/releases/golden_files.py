"""The golden files of each release are unchanged: a new format gets new files."""
import pathlib
import unittest

import released


class Golden(unittest.TestCase):
    def test_released_formats_are_still_pinned(self):
        released.need_history()
        for commit in released.commits(since=released.GOLDEN_SINCE):
            files = list(pathlib.Path(released.source(commit), "tests/golden").glob("*.hex"))
            self.assertTrue(files, f"release {commit} has no golden files")
            for file in files:
                self.assertEqual(pathlib.Path(released.ROOT, "tests/golden", file.name).read_text(), file.read_text(),
                                 f"{file.name} differs from release {commit}")


if __name__ == "__main__":
    unittest.main(verbosity=2)
