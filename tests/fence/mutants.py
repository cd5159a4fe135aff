"""Mutation tests: breaks each fence in one place, and checks that its tests fail."""
import concurrent.futures
import os
import subprocess
import sys
import tempfile
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
FENCES = os.path.join(HERE, "..", "..", "fence")

# file, old text, new text, effect
MUTANTS = [
    ("postgresql.sql", "IF before > claim.token THEN", "IF false THEN", "claim refuses nothing"),
    ("postgresql.sql", "IF before > claim.token THEN", "IF before >= claim.token THEN", "claim refuses the holder itself"),
    ("postgresql.sql", "SET token = claim.token, ", "SET ", "claim raises nothing"),
    ("postgresql.sql", "    UPDATE fencelock.fence f SET checked_in = txid_current(), checked_at = now()\n",
     "    PERFORM 1 FROM fencelock.fence f\n", "check locks nothing"),
    ("postgresql.sql", "    UPDATE fencelock.fence f SET checked_in = txid_current(), checked_at = now()\n"
     '        WHERE f.resource = "check".resource AND f.token = "check".token;',
     '    PERFORM 1 FROM fencelock.fence f WHERE f.resource = "check".resource AND f.token = "check".token\n'
     "        FOR UPDATE;", "check locks, and leaves an older snapshot to go on"),
    ("postgresql.sql", "IF seen > \"check\".token THEN", "IF false THEN", "a stale check is told something else"),
    ("postgresql.sql", "SECURITY DEFINER", "", "an application needs rights on the table"),
    ("postgresql.sql", " AND f.checked_in = txid_current() AND f.checked_at = now()", "", "the guard is content with an old check"),
    ("postgresql.sql", "IF TG_OP <> 'DELETE' THEN", "IF false THEN",
     "the guard sees where a row comes from, not where it goes"),
    ("postgresql.sql", "IF seen > check_shared.token THEN", "IF seen <> check_shared.token THEN", "readers need the writer's token"),
    ("postgresql.sql", " FOR SHARE;", ";", "a claim does not wait for readers"),
    ("sqlite.sql", "WHERE token > NEW.token", "WHERE 0", "nothing is stale"),
    ("sqlite.sql", "SET token = excluded.token,", "SET token = token,", "claim raises nothing"),
    ("sqlite.sql", "token > NEW.token", "token >= NEW.token", "an equal token is stale"),
    ("sqlite.sql", "NOT EXISTS (", "0 AND (",
     "check takes tokens that nobody claimed"),
    ("mysql.sql", "IF seen > new_token THEN", "IF FALSE THEN", "claim refuses nothing"),
    ("mysql.sql", "token = GREATEST(token, new_token)", "token = token", "claim raises nothing"),
    ("mysql.sql", "the_resource FOR UPDATE;", "the_resource;", "check reads without a lock"),
    ("mysql.sql", "VARBINARY(512)", "VARCHAR(512)", "resources that look alike are one"),
    ("mysql.sql", " LOCK IN SHARE MODE;", ";", "a claim does not wait for readers"),
    ("mysql.sql", "SQL SECURITY DEFINER", "SQL SECURITY INVOKER", "an application needs rights on the table"),
    ("redis.lua", "tonumber(seen) > token", "false", "nothing is stale"),
    ("redis.lua", "'SET'", "'SETNX'", "claim raises nothing"),
    ("redis.lua", "tonumber(seen) > token", "tonumber(seen) >= token", "an equal token is stale"),
    ("redis.lua", "if not seen or tonumber(seen) < token then", "if false then", "a write takes tokens that nobody claimed"),
    ("redis.lua", "string.match(text, '^[1-9]%d*$')", "tonumber(text)",
     "tokens in other notations pass"),
]


def survives(mutant):
    """Returns the mutant's effect if its tests pass, or None if they fail."""
    name, old, new, effect = mutant
    with open(os.path.join(FENCES, name)) as file:
        text = file.read()
    if old not in text:
        return f"{name}: no text to replace for the mutant \"{effect}\""
    with tempfile.TemporaryDirectory() as directory:
        with open(os.path.join(directory, name), "w") as file:
            file.write(text.replace(old, new))
        tests = os.path.join(HERE, f"fence_{name.split('.')[0]}.py")
        done = subprocess.run([sys.executable, tests, "--failfast"], env=dict(os.environ, FENCELOCK_FENCES=directory),
                              capture_output=True, text=True)
    return f"{name}: {effect}" if done.returncode in (0, 77) else None


class Mutants(unittest.TestCase):
    def test_the_tests_detect_every_mutant(self):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            survivors = [effect for effect in pool.map(survives, MUTANTS) if effect]
        self.assertEqual(survivors, [], "\n".join(survivors))


if __name__ == "__main__":
    unittest.main(verbosity=2)
