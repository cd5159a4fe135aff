"""The logs of each release replay to the same effects and states (log_check.h)."""
import lzma
import pathlib
import subprocess
import unittest

import released
from rig import BUILD

REPLAY = pathlib.Path(BUILD, "tests/releases/log_replay")


class RecordedLogs(unittest.TestCase):
    def test_each_entry_has_the_result_that_it_had(self):
        for commit in released.commits(since=released.KINDS_SINCE):
            with self.subTest(commit):
                logs = lzma.decompress(pathlib.Path(released.HERE, commit, "logs.xz").read_bytes())
                self.assertTrue(logs)
                self.assertEqual(subprocess.run(REPLAY, input=logs, check=False).returncode, 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
