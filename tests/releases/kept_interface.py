"""Today's build has all that the last release offered to programs, except for the accepted breaks."""
import os
import pathlib
import re
import unittest

import interface
import released

BUILD = pathlib.Path(os.environ["FENCELOCK_BUILD"])
PROMISED = interface.recorded()
ACCEPTED = interface.accepted_breaks()
KINDS = {"c", "proto", "option", "variable", "metric", "json", "binary", "python", "node", "go", "java", "spring",
         "typescript", "postgresql", "mysql", "sqlite"}


def has_option(fact):
    return fact.startswith("option ") and interface.programs.accepts(BUILD, *fact.split()[1:])


def symbols(facts):
    return {tuple(fact.split()[2].split("@")) for fact in facts if fact.startswith("binary symbol ")}


class Kept(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.today = interface.facts(released.ROOT, BUILD)
        cls.lost = {fact for fact in PROMISED - cls.today if not has_option(fact)}

    def test_a_released_symbol_version_gains_no_symbol(self):
        """Else a newer program would start with an older library, and fail at its first call of the new symbol."""
        promised = symbols(PROMISED)
        versions = {version for _, version in promised}
        self.assertIn(("fl_release_lease_by_token", "FENCELOCK_0.1"), promised)
        self.assertEqual({symbol for symbol in symbols(self.today) if symbol[1] in versions} - promised, set())

    def test_nothing_else_is_removed_or_changed(self):
        self.assertEqual({fact.split()[0] for fact in PROMISED}, KINDS)
        if lost := sorted(self.lost - ACCEPTED):
            self.fail("\n".join(["this tree lacks these facts of the last release. Restore them, or list them with "
                                 f"the reason in {interface.ACCEPTED_BREAKS}:", *lost]))

    def test_each_accepted_break_is_a_break(self):
        if stale := sorted(ACCEPTED - self.lost):
            self.fail("\n".join(["the last release lacks these facts, or this tree has them. Remove them from "
                                 f"{interface.ACCEPTED_BREAKS}:", *stale]))

    def test_the_number_of_a_removed_field_is_reserved(self):
        """Else a later field could get the number, and misread what a client of the last release sends."""
        def fields(facts):
            return {found.groups() for fact in facts if (found := re.match(r"binary proto (\S+)\.\w+ = (\d+)", fact))}

        today = fields(self.today)
        messages = {message for message, _ in today}
        removed = {f"binary proto {message} reserves {number}" for message, number in fields(PROMISED) - today
                   if message in messages}
        self.assertEqual(removed - self.today, set())

    def test_a_missing_option_or_command_is_noticed(self):
        for words in "fencelockd --node-ib", "fencelock ls --hold-session", "fencelock list-all --json":
            self.assertFalse(has_option(f"option {words}"), words)


if __name__ == "__main__":
    unittest.main(verbosity=2)
