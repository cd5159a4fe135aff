"""Today's build has all that each release offered to programs."""
import os
import pathlib
import re
import unittest

import interface
import released

BUILD = pathlib.Path(os.environ["FENCELOCK_BUILD"])
PROMISED = interface.promised_by(released.last())
KINDS = {"c", "proto", "option", "variable", "metric", "json", "binary", "python", "node", "go", "java", "spring",
         "typescript", "postgresql", "mysql", "sqlite"}


def has_option(fact):
    return fact.startswith("option ") and interface.programs.accepts(BUILD, *fact.split()[1:])


def symbols(facts):
    return {tuple(fact.split()[2].split("@")) for fact in facts if fact.startswith("binary symbol ")}


def frozen_types(facts):
    """Go structs without an unexported field, and Java records."""
    return {fact for fact in facts if re.match(r"go literal |(java|spring) \S+ is a Record$", fact)}


class Kept(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.today = interface.facts(released.ROOT, BUILD)

    def test_a_released_symbol_version_has_the_same_symbols(self):
        """Else a newer program would start with an older library, and fail at its first call of the new symbol."""
        promised = symbols(PROMISED)
        versions = {version for _, version in promised}
        self.assertIn(("fl_release_lease_by_token", "FENCELOCK_0.1"), promised)
        self.assertEqual({symbol for symbol in symbols(self.today) if symbol[1] in versions}, promised)

    def test_nothing_is_removed_or_changed(self):
        self.assertEqual({fact.split()[0] for fact in PROMISED}, KINDS)
        for commit in released.commits():
            with self.subTest(commit):
                if lost := [fact for fact in interface.recorded(commit) - self.today if not has_option(fact)]:
                    self.fail("\n  ".join([f"release {commit} had, and this tree lacks:", *sorted(lost)]))

    def test_each_fact_is_recorded_once(self):
        self.assertEqual(sum(len(interface.recorded(commit)) for commit in released.commits()), len(PROMISED))

    def test_new_types_can_grow(self):
        promised = frozen_types(PROMISED)
        self.assertEqual({fact.split()[0] for fact in promised}, {"go", "java"})
        self.assertEqual(frozen_types(self.today) - promised, set(), "see docs/internals/extending.md#a-public-type")

    def test_a_missing_option_or_command_is_noticed(self):
        for words in "fencelockd --node-ib", "fencelock ls --hold-session", "fencelock list-all --json":
            self.assertFalse(has_option(f"option {words}"), words)


if __name__ == "__main__":
    unittest.main(verbosity=2)
