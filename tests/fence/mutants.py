"""Mutation tests: breaks each fence in one place, and checks that its tests fail."""
import concurrent.futures
import os
import re
import shutil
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
     '        WHERE f.resource = "check".resource COLLATE "default" AND f.token = "check".token;',
     '    PERFORM 1 FROM fencelock.fence f WHERE f.resource = "check".resource COLLATE "default" AND f.token = "check".token\n'
     "        FOR UPDATE;", "check locks, and leaves an older snapshot to go on"),
    ("postgresql.sql", "IF seen > \"check\".token THEN", "IF false THEN", "a stale check is told something else"),
    ("postgresql.sql", "SECURITY DEFINER", "", "an application needs rights on the table"),
    ("postgresql.sql", " AND f.checked_in = txid_current() AND f.checked_at = now()", "", "the guard is content with an old check"),
    ("postgresql.sql", "IF TG_OP <> 'DELETE' THEN", "IF false THEN",
     "the guard sees where a row comes from, not where it goes"),
    ("postgresql.sql", "IF seen > check_shared.token THEN", "IF seen <> check_shared.token THEN", "readers need the writer's token"),
    ("postgresql.sql", " FOR SHARE;", ";", "a claim does not wait for readers"),
    ("postgresql.sql", "AND f.token > $2", "AND false", "a permit does not fence out an exclusive holder"),
    ("postgresql.sql", "PERFORM fencelock.check_shared(resource, token);", "", "a permit ignores an exclusive claim"),
    ("sqlite.sql", "char(31) || ':'", "char(31)", "a permit does not fence out an exclusive holder"),
    ("sqlite.sql", "WHERE token > NEW.token", "WHERE 0", "nothing is stale"),
    ("sqlite.sql", "SET token = excluded.token,", "SET token = token,", "claim raises nothing"),
    ("sqlite.sql", "token > NEW.token", "token >= NEW.token", "an equal token is stale"),
    ("sqlite.sql", "NOT EXISTS (", "0 AND (",
     "check takes tokens that nobody claimed"),
    ("mysql.sql", "IF seen > new_token THEN", "IF FALSE THEN", "claim refuses nothing"),
    ("mysql.sql", "GREATEST(token, new_token)", "token", "claim raises nothing"),
    ("mysql.sql", "CALL fencelock_claim(the_resource, own_token);", "DO 0;", "check keeps no lock"),
    ("mysql.sql", "VARBINARY(512)", "VARCHAR(512)", "resources that look alike are one"),
    ("mysql.sql", " LOCK IN SHARE MODE;", ";", "a claim does not wait for readers"),
    ("mysql.sql", "SQL SECURITY DEFINER", "SQL SECURITY INVOKER", "an application needs rights on the table"),
    ("redis.lua", "for_slot(claim))", "function(keys, args) return claim({keys[2]}, args) end)",
     "a permit ignores an exclusive claim"),
    ("redis.lua", "tonumber(seen) > token", "false", "nothing is stale"),
    ("redis.lua", "'SET'", "'SETNX'", "claim raises nothing"),
    ("redis.lua", "tonumber(seen) > token", "tonumber(seen) >= token", "an equal token is stale"),
    ("redis.lua", "if tonumber(claimed) < token then", "if false then", "a write takes tokens that nobody claimed"),
    ("redis.lua", "string.match(text, '^[1-9]%d*$')", "tonumber(text)",
     "tokens in other notations pass"),
]

LOADS, GUARDS, SET_UP = "postgresql_loads", "postgresql_guards", "postgresql_set_up"
# By file and by the tests of stores/ that must fail: old text, new text, effect
STORE_MUTANTS = {
    ("postgresql.sql", f"{SET_UP}.Guards"): [
        ("WHERE bypassed_in = txid_current() AND bypassed_at = now()", "", "a bypass never ends"),
        ("bypass_guards() RETURNS void\nLANGUAGE plpgsql", "bypass_guards() RETURNS void\nLANGUAGE plpgsql SECURITY DEFINER",
         "every role can bypass"),
        (" AND fencelock.is_claimed(slot)", "", "a noted slot needs no claim"),
        ('f.resource = is_claimed.resource COLLATE "default" AND ', "", "any claim opens any guard"),
        ("TG_NARGS = 1 THEN\n        PERFORM fencelock.demand(TG_ARGV[0]);", "TG_NARGS = 1 THEN NULL;",
         "a guard without a key refuses nothing"),
    ],
    ("postgresql.sql", f"{SET_UP}.IdleTimeout"): [
        (" AND present_ms NOT BETWEEN 1 AND wanted_ms", "", "a claim lengthens the idle timeout"),
    ],
    ("postgresql.sql", f"{GUARDS}.SchemaChanges"): [
        ("IN ('dropped', 'swapped')", "IN ('dropped')", "a swapped column loses its guard"),
        ("IN ('dropped', 'swapped')", "IN ('swapped')", "a dropped column loses its guard"),
        ("SELECT relkind = 'p' OR ", "SELECT ", "a later partition misses a swap"),
        ("WHERE inhrelid = guarded)", "WHERE false)", "a write through the parent misses a swap"),
        ("AND t.tgnargs = 2", "AND false", "a child table misses a swap"),
        ("IF NOT is_broken", "IF true", "a broken guard counts as unchanged"),
        ("DISCARD PLANS;", "", "a retyped key breaks open connections"),
        (" OR internal_error", "", "a dropped type breaks open connections"),
        ("WHEN is_disabled THEN", "WHEN false THEN", "the list hides a disabled guard"),
    ],
    ("postgresql.sql", f"{GUARDS}.Keys"): [
        ("OR old_key = new_key", "OR true", "a row leaves its lock without a claim"),
        ("varchar, uuid}", "varchar, uuid, bpchar}", "a key type gets another lock name"),
        ("ARRAY[fencelock.portable_key(key),", "ARRAY[jsonb_build_array(key) ->> 0,", "a lock name depends on settings"),
        ("ELSIF key[1] IS NULL THEN", "ELSIF key[1] IS NULL THEN RETURN;", "a null key needs no claim"),
        ("PERFORM fencelock.compile_keys(), ", "PERFORM ", "a new guard reads the whole row"),
    ],
    ("postgresql.sql", f"{GUARDS}.Serializable"): [
        (" SET enable_seqscan = off", "", "claims of different locks conflict"),
        ("PERFORM fencelock.note_row(address);", "", "first claims conflict"),
        ("AND (f.checked_in, f.checked_at) = (txid_current(), now())", "", "a noted row needs no claim"),
    ],
    ("postgresql.sql", f"{LOADS}.Loads"): [
        ("\nPERFORM pg_advisory_xact_lock(", "\nPERFORM abs(", "concurrent loads collide"),
        ("AND a.grantee <> c.relowner", "AND false", "default privileges let the application lower a token"),
        ("IF cardinality(earlier_tables) = 0 THEN", "IF false THEN", "a role that may only read can claim"),
        ("IF NOT had_claim_set THEN", "IF false THEN", "an upgrade lets every role claim a set"),
        ("AND kit_owner <> current_user", "AND false", "an administrator's upgrade locks the owner out"),
    ],
    ("postgresql.sql", f"{LOADS}.NewGuards"): [
        ("IF present.resource <> resource THEN", "IF false THEN", "a guard silently replaces another"),
        ("IF NOT is_broken", "IF false", "an unchanged guard locks its table"),
        ("'_exists') THEN NULL", "'_exists') THEN 'dropped'", "a new guard fails older snapshots"),
    ],
    ("postgresql.sql", f"{LOADS}.Upgrades"): [
        ("g.problem = 'unverified'", "false", "the upgrade converts no guard"),
        ("AND g.guard IN (", "AND EXISTS (", "the upgrade accepts a swapped column"),
    ],
    ("postgresql.sql", "store_postgresql.Kit"): [
        ("= ARRAY[local_name] THEN", "@> ARRAY[local_name] THEN", "a local name counts after the portable one"),
    ],
    ("postgresql.sql", "first_claims.PostgreSQL"): [
        ("PERFORM fencelock.await_readers(claim.resource);", "", "a first claim overtakes a reader"),
        ("PERFORM pg_advisory_xact_lock_shared(fencelock.first_claims_lock(claim.resource));", "",
         "a reader misses a first claim that is not committed"),
        ("is_first := FOUND;", "is_first := true;", "a reader misses the first claim"),
    ],
    ("postgresql.sql", "several_claims.PostgreSQL"): [
        ("IF fencelock.is_bypassed() THEN", "IF true THEN", "a setting bypasses the guards"),
        ("FOR UPDATE SKIP LOCKED", "FOR UPDATE", "a timeout names no resource"),
        ("WHEN f.token = excluded.token THEN", "WHEN true THEN", "a set refuses nothing"),
        ("AND f.token > own.token", "AND false", "a permit does not fence out a set"),
        ("WHEN f.xmax = 0 THEN", "WHEN false THEN", "a set overtakes the readers of a new name"),
    ],
    ("mysql.sql", "several_claims.MariaDB"): [
        ("ELSEIF @@autocommit AND NOT has_begun THEN", "ELSEIF FALSE THEN", "a list of claims needs no transaction"),
        ("token > own_token OR has_permits", "has_permits", "a set refuses nothing"),
        ("token > first_token OR has_permits", "token > first_token", "a permit does not fence out a list of one"),
        ("token > own_token OR has_permits", "token > own_token", "a permit does not fence out a set"),
        ("IF NOT is_marked THEN", "IF FALSE THEN", "a permit does not mark a known name"),
        ("IFNULL(SUM(checks), 0) INTO visible", "MAX(latest) INTO visible", "a set accepts an old snapshot"),
        ("IF bytes IS NULL THEN", "IF FALSE THEN", "names with different tokens are claimed one by one"),
    ],
    ("mysql.sql", "several_claims.ForPackages"): [
        ("START TRANSACTION READ ONLY;", "START TRANSACTION;", "a caller commits the rest of its work"),
        ("COMMIT AND CHAIN NO RELEASE;", "", "a name's first permit blocks its others"),
        ("CALL fencelock_claim_all('', NULL, step);", "", "a permit commits an open transaction"),
    ],
    ("mysql.sql", "mysql_loads.MariaDB"): [
        ("CALL fencelock_mark_earlier_permits()", "DO 0", "a load forgets earlier permits"),
        ("ALTER TABLE fencelock_fence ALTER COLUMN has_permits SET DEFAULT FALSE;", "", "a load misses an open permit"),
    ],
    ("mysql.sql", "snapshots.MariaDB"): [
        ("CALL fencelock_check_snapshot(the_key);", "DO 0;", "a shared check accepts an old snapshot"),
        ("CALL fencelock_enter(the_resource, new_token, TRUE, snapshot_test);", "DO 0;",
         "a permit misses the commit of an exclusive holder"),
        ("SELECT token, has_permits INTO", "SELECT 1, has_permits INTO", "a slot ignores an exclusive claim"),
        ("the_resource FOR UPDATE;", "the_resource;", "a check misses a claim that its snapshot lacks"),
        ("innodb_snapshot_isolation = ON", "innodb_snapshot_isolation = OFF", "a claim accepts an old snapshot"),
        ("token > new_token OR", "token > new_token AND resource = the_key OR", "a permit does not fence out an exclusive holder"),
    ],
    ("mysql.sql", "snapshots.OlderMariaDB"): [
        ("IF latest <> IFNULL(visible, 0) THEN", "IF FALSE THEN", "a join accepts an old snapshot"),
        ("ROLLBACK TO SAVEPOINT fencelock_before_snapshot", "DO 0", "a join takes the snapshot"),
        ("'server', 'compare') */", "'server', 'none') */", "a claim in plain SQL accepts an old snapshot"),
        ("SET snapshot_test = 'none';", "", "a permit takes the snapshot"),
        ("CALL fencelock_compare_snapshot(the_key, new_token, FALSE, latest);", "", "a permit accepts an old snapshot"),
        ("ROLLBACK TO SAVEPOINT fencelock_before_check", "DO 0", "a check takes the snapshot"),
        ("(the_key, new_token, 1)", "(the_key, new_token, 0)", "a holder misses its own first transaction"),
        ("first_token, changes)", "first_token, 0)", "a holder misses its own first transaction with a list"),
        ("CALL fencelock_compare_all(claims);", "CALL fencelock_visit_claims(claims, 'compare');",
         "a set that begins the transaction takes the snapshot"),
    ],
    ("mysql.sql", "store_mysql.Kit"): [
        ("    CALL fencelock_require_transaction();\n    CALL", "    CALL", "a claim needs no transaction"),
        ("IF NOT @fencelock_had_claim_locks THEN", "IF FALSE THEN", "an upgrade needs a new grant"),
        ("GET_LOCK('fencelock_load', 60)", "0", "concurrent loads collide"),
        ("CALL fencelock_claim_row(the_alias, own_token);", "DO 0;", "each character set has its own fence"),
    ],
    ("sqlite.sql", "store_sqlite"): [
        ("CREATE VIEW fencelock_loading AS SELECT 1;\nDROP VIEW fencelock_loading;", "", "a reload cannot wait"),
        ("DROP TRIGGER IF EXISTS fencelock_check_insert;",
         "RELEASE fencelock_load; SAVEPOINT fencelock_load; DROP TRIGGER IF EXISTS fencelock_check_insert;", "a load is not atomic"),
    ],
    ("redis.lua", "store_redis"): [
        ("seen == '0' and eviction_policy()", "false", "an evicted fence accepts any token"),
    ],
}
MUTANTS += [(name, *mutant, tests) for (name, tests), mutants in STORE_MUTANTS.items() for mutant in mutants]


def survives(mutant):
    """Returns the mutant's effect if its tests pass, or None if they fail."""
    name, old, new, effect, *store_tests = mutant
    with open(os.path.join(FENCES, name)) as file:
        text = file.read()
    if old not in text:
        return f"{name}: no text to replace for the mutant \"{effect}\""
    with tempfile.TemporaryDirectory() as directory:
        shutil.copytree(FENCES, directory, dirs_exist_ok=True)
        with open(os.path.join(directory, name), "w") as file:
            file.write(text.replace(old, new))
        tests = f"fence.stores.{store_tests[0]}" if store_tests else f"fence.fence_{name.split('.')[0]}"
        done = subprocess.run([sys.executable, "-m", "unittest", "--failfast", tests],
                              env=dict(os.environ, FENCELOCK_FENCES=directory), capture_output=True, text=True)
    # A kit that does not even load proves nothing about the tests.
    found_by = re.search(r"(?m)^(?:FAIL|ERROR): (test_\w+)", done.stderr)
    if not found_by or ", in setUp\n" in done.stderr:
        return f"{name}: {effect}"
    print(f"{name}: {effect}: found by {found_by[1]}", flush=True)
    return None


class Mutants(unittest.TestCase):
    def test_the_tests_detect_every_mutant(self):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            survivors = [effect for effect in pool.map(survives, MUTANTS) if effect]
        self.assertEqual(survivors, [], "\n".join(survivors))


if __name__ == "__main__":
    unittest.main(verbosity=2)
