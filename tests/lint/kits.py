"""A Go module can embed only its own files, so clients/go/kits is a copy of fence/*.sql."""
import os
import unittest

import tree


def kits_in(folder):
    return {os.path.basename(path): tree.read(path) for path in tree.tracked(".sql") if os.path.dirname(path) == folder}


class Kits(unittest.TestCase):
    def test_the_go_module_has_the_same_kits(self):
        kits = kits_in("fence")
        self.assertIn("postgresql.sql", kits)
        self.assertTrue(kits_in("clients/go/kits") == kits, "run `cp fence/*.sql clients/go/kits`")


if __name__ == "__main__":
    unittest.main(verbosity=2)
