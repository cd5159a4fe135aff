-- Fencelock's fence for PostgreSQL (12 and later). The database stores the highest token that it
-- has seen for each resource, and rejects lower ones. Load this file into each database, as a
-- migration or with psql. It is one statement, so a load is atomic. Loading it again keeps tokens
-- and rights:
--
--     fencelock fence postgresql | psql -v ON_ERROR_STOP=1 -U migrations shop
--
-- In the transaction of every protected write:
--
--     BEGIN;
--     SELECT fencelock.claim('invoice/INV-55102', 417);   -- before the first read
--     SELECT ... ;  UPDATE ... ;
--     COMMIT;
--
-- claim() stores the token before anything is read, so a stale writer is rejected even when the new
-- holder has not written yet. Later transactions of the same holder can use check() instead. Both
-- update the resource's fence row, which stays locked until the transaction ends, so that no newer
-- claim can succeed between the check and the commit. The update, and not only the lock, makes this
-- work at every isolation level: a claim that waited with an older snapshot fails with "could not
-- serialize access" (SQLSTATE 40001), and its transaction must be repeated. Without the update it
-- would continue, and not see what the previous holder committed.
--
-- An equal token is accepted: one holder may write twice. A lower one raises SQLSTATE FL001 and
-- changes nothing. add_guard() makes a table reject writes without a check, and set_idle_timeout()
-- lets the server end the transaction of a paused holder.
--
-- The functions run with the rights of their owner. Applications need no right on the table, so they
-- cannot lower a token. A role without the second grant can make shared checks, but cannot claim:
--
--     GRANT USAGE ON SCHEMA fencelock TO payouts;
--     GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA fencelock TO payouts;

DO $kit$
DECLARE
    kit_owner      name;
    earlier_tables oid[];
    had_claim_set  boolean;
    item           record;
BEGIN

-- Concurrent loads take turns. The number is "fencelck" in ASCII.
PERFORM pg_advisory_xact_lock(7378424937698845547);

-- IF NOT EXISTS alone would need the right to create schemas, even if this one exists.
IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'fencelock') THEN
    CREATE SCHEMA IF NOT EXISTS fencelock;
END IF;

kit_owner := (SELECT tableowner FROM pg_tables WHERE schemaname = 'fencelock' AND tablename = 'fence');
IF NOT pg_has_role(kit_owner, 'USAGE') THEN
    RAISE EXCEPTION 'fencelock: the role % cannot load the kit, which belongs to %', current_user, kit_owner
        USING ERRCODE = 'insufficient_privilege',
              HINT = format('Load it as %I. That role can then hand the kit to the role of your migrations, '
                         || 'with fencelock.set_owner(role).', kit_owner);
END IF;
earlier_tables := array_remove(ARRAY[to_regclass('fencelock.fence'), to_regclass('fencelock.bypass')], NULL);

-- Each lookup says COLLATE "default". An argument with another collation, such as the result of
-- convert_from(), would otherwise rule out the index.
CREATE TABLE IF NOT EXISTS fencelock.fence (
    resource   text        PRIMARY KEY,
    token      bigint      NOT NULL CHECK (token > 0),
    claimed_at timestamptz NOT NULL DEFAULT now(),
    checked_in bigint      NOT NULL DEFAULT txid_current() -- the transaction that claimed or checked last
);

-- When that transaction began. Its number alone is not enough: after a dump and restore, the new
-- server uses the same numbers again. IF NOT EXISTS alone would lock the table at every load.
DO $$
BEGIN
    PERFORM FROM pg_attribute WHERE attrelid = 'fencelock.fence'::regclass AND attname = 'checked_at';
    IF NOT FOUND THEN
        ALTER TABLE fencelock.fence ADD COLUMN IF NOT EXISTS checked_at timestamptz NOT NULL DEFAULT now();
    END IF;
END
$$;

-- Has only the rows of claim_slot(), by their name.
DO $$
BEGIN
    IF to_regclass('fencelock.fence_slots') IS NULL THEN
        CREATE INDEX fence_slots ON fencelock.fence (split_part(resource, chr(31), 1))
            WHERE resource ~ (chr(31) || '[0-9]+$');
    END IF;
END
$$;

COMMENT ON TABLE fencelock.fence IS
    'The highest fencing token seen for each resource. Never delete a row while an old holder may still write.';

CREATE TABLE IF NOT EXISTS fencelock.bypass (
    bypassed_in bigint      NOT NULL DEFAULT txid_current(),
    bypassed_at timestamptz NOT NULL DEFAULT now(),
    bypassed_by text        NOT NULL DEFAULT session_user,
    PRIMARY KEY (bypassed_in, bypassed_at)
);

COMMENT ON TABLE fencelock.bypass IS
    'The transactions that have called bypass_guards(). You can delete old rows.';

-- Default privileges often let the application write to every table that a migration creates. Here,
-- they would let it lower tokens and bypass guards.
FOR item IN SELECT DISTINCT c.oid::regclass AS new_table, nullif(a.grantee, 0)::regrole::text AS grantee
        FROM pg_class c, aclexplode(c.relacl) a
        WHERE c.oid IN (to_regclass('fencelock.fence'), to_regclass('fencelock.bypass'))
            AND c.oid <> ALL (earlier_tables) AND a.grantee <> c.relowner LOOP
    EXECUTE format('REVOKE INSERT, UPDATE, DELETE, TRUNCATE, TRIGGER ON %s FROM %s',
                   item.new_table, coalesce(item.grantee, 'PUBLIC'));
END LOOP;

-- Hands the kit to another role, which can then upgrade it. Tokens, guards and grants stay.
CREATE OR REPLACE FUNCTION fencelock.set_owner(new_owner regrole) RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    part text;
BEGIN
    EXECUTE format('ALTER SCHEMA fencelock OWNER TO %s', new_owner);
    FOR part IN SELECT 'ROUTINE ' || oid::regprocedure FROM pg_proc
            WHERE pronamespace = to_regnamespace('fencelock') AND proowner <> new_owner
        UNION ALL SELECT 'TABLE ' || oid::regclass FROM pg_class
            WHERE relnamespace = to_regnamespace('fencelock') AND relkind = 'r' AND relowner <> new_owner
        ORDER BY 1 DESC -- fence before bypass, the order in which a guarded write locks them
    LOOP
        EXECUTE format('ALTER %s OWNER TO %s', part, new_owner);
    END LOOP;
END
$$;

-- From now on, the server ends a transaction that has claimed or checked, and is then idle for this
-- long. Other transactions get no limit. '0' removes it. Only the owner of the kit can call this.
CREATE OR REPLACE FUNCTION fencelock.set_idle_timeout(timeout interval) RETURNS interval
LANGUAGE plpgsql AS $$
BEGIN
    IF timeout IS NULL OR timeout <> '0' AND timeout NOT BETWEEN '1ms' AND '24 days' THEN
        RAISE EXCEPTION 'fencelock: the idle timeout must be between 1 ms and 24 days, or 0 for none'
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    -- A function and not a row, so that a dump of only the schema keeps it, like the guards.
    EXECUTE format('CREATE OR REPLACE FUNCTION fencelock.idle_timeout_ms() RETURNS int LANGUAGE sql STABLE AS %L',
                   'SELECT ' || (extract(epoch FROM timeout) * 1000)::int);
    RETURN timeout;
END
$$;

DO $$ BEGIN PERFORM fencelock.set_idle_timeout('0') WHERE to_regproc('fencelock.idle_timeout_ms') IS NULL; END $$;

-- Applies that timeout to this transaction, unless the transaction has a shorter one.
CREATE OR REPLACE FUNCTION fencelock.apply_idle_timeout() RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    wanted_ms  int := fencelock.idle_timeout_ms();
    present_ms int := extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval) * 1000;
BEGIN
    IF wanted_ms > 0 AND present_ms NOT BETWEEN 1 AND wanted_ms THEN
        PERFORM set_config('idle_in_transaction_session_timeout', wanted_ms::text, true);
    END IF;
END
$$;

-- The setting that has this transaction's notes of one kind about a resource. A new note rewrites its
-- whole setting, so the notes are spread over many. Their number is limited, because a connection
-- never frees a setting.
CREATE OR REPLACE FUNCTION fencelock.notes_of(kind text, resource text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT 'fencelock.' || kind || '_' || (hashtext(resource COLLATE "C") & 255)::text
$$;

-- For a counted lock, the resource of one slot that this transaction has fenced. This only tells
-- demand() which row to read: reading all slots would make serializable holders conflict.
CREATE OR REPLACE FUNCTION fencelock.noted_slot(resource text) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT nullif(current_setting(fencelock.notes_of('slots', resource), true), '')::jsonb ->> resource
$$;

CREATE OR REPLACE FUNCTION fencelock.note_slot(resource text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    lock_name text := split_part(resource, chr(31), 1);
    setting   text := fencelock.notes_of('slots', lock_name);
    notes     jsonb := coalesce(nullif(current_setting(setting, true), '')::jsonb, jsonb_build_object());
BEGIN
    IF resource ~ (chr(31) || '[0-9]+$') THEN
        PERFORM set_config(setting, (notes || jsonb_build_object(lock_name, resource))::text, true);
    END IF;
END
$$;

-- All those notes. The kit does not call this, but keeps each released function, because grants name them.
CREATE OR REPLACE FUNCTION fencelock.noted_slots() RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT coalesce(jsonb_object_agg(key, value), jsonb_build_object()) FROM generate_series(0, 255) n,
        jsonb_each(nullif(current_setting('fencelock.slots_' || n, true), '')::jsonb)
$$;

-- The last rows that this serializable transaction has added to the fence. is_claimed() reads them by
-- their address: a search would lock the index page, where other holders add their first claims.
CREATE OR REPLACE FUNCTION fencelock.noted_rows() RETURNS tid[]
LANGUAGE sql STABLE AS $$
    SELECT nullif(current_setting('fencelock.rows', true), '')::tid[]
$$;

CREATE OR REPLACE FUNCTION fencelock.note_row(address tid) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    rows_max CONSTANT int := 64; -- each guarded write reads them all
BEGIN
    PERFORM set_config('fencelock.rows', (address || fencelock.noted_rows())[1 : rows_max]::text, true);
END
$$;

-- Fails with FL001.
CREATE OR REPLACE FUNCTION fencelock.refuse(resource text, token bigint, seen bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'fencelock: token % for "%" is stale: % has been seen', token, resource, seen
        USING ERRCODE = 'FL001',
              HINT = 'Another client holds the lock now. Do not repeat the write: acquire the lock again first.';
END
$$;

-- Fails with FL001 if a slot of the resource has a higher token. Sees only committed permits. The
-- caller turns enable_seqscan off, because a scan would make serializable claims conflict.
CREATE OR REPLACE FUNCTION fencelock.refuse_after_permit(resource text, token bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF strpos(resource, chr(31)) > 0 THEN -- a slot has no slots
        RETURN;
    END IF;
    PERFORM fencelock.refuse($1, $2, f.token) FROM fencelock.fence f
        WHERE split_part(f.resource, chr(31), 1) = $1 COLLATE "default"
            AND f.resource ~ (chr(31) || '[0-9]+$') AND f.token > $2;
END
$$;

-- A resource that was never claimed has no row that its readers could lock. They share this advisory
-- lock instead, and the first claim waits for it. A row of their own would make readers and permits
-- wait for the transaction that inserts it.
CREATE OR REPLACE FUNCTION fencelock.readers_lock(resource text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$
    SELECT hashtextextended(resource COLLATE "C", 7378424937698845547)
$$;

-- Waits for those readers, and keeps no lock: the server has room for only a few thousand.
CREATE OR REPLACE FUNCTION fencelock.await_readers(resource text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(fencelock.readers_lock(resource));
    RAISE SQLSTATE 'FL000';
EXCEPTION WHEN SQLSTATE 'FL000' THEN -- the rollback of this block releases the lock
END
$$;

-- A first claim shares this lock until its transaction ends, so that readers can tell cheaply that none
-- is open. Resources have only 32 such locks between them, because the server has little room.
CREATE OR REPLACE FUNCTION fencelock.first_claims_lock(resource text) RETURNS bigint
LANGUAGE sql IMMUTABLE AS $$
    SELECT 7378424937698845547 + 1 + (fencelock.readers_lock(resource) & 31)
$$;

CREATE OR REPLACE FUNCTION fencelock.may_have_open_first_claim(resource text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    is_free boolean;
BEGIN
    BEGIN
        is_free := pg_try_advisory_xact_lock(fencelock.first_claims_lock(resource));
        RAISE SQLSTATE 'FL000';
    EXCEPTION WHEN SQLSTATE 'FL000' THEN -- the rollback of this block releases the lock
    END;
    RETURN NOT is_free;
END
$$;

-- Makes the resource's first claim wait for this transaction. Returns false if it is too late for that.
CREATE OR REPLACE FUNCTION fencelock.delay_first_claim(resource text) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    note     text := format('(%s)', fencelock.readers_lock(resource));
    setting  text := fencelock.notes_of('delayed', resource);
    is_first boolean;
BEGIN
    -- A first claim may be waiting for this transaction by now, so the insert below would deadlock.
    IF strpos(current_setting(setting, true), note) > 0 THEN
        RETURN true;
    END IF;
    PERFORM pg_advisory_xact_lock_shared(fencelock.readers_lock(resource));
    -- The insert would conflict with the holders of other locks, and this snapshot is consistent anyway.
    IF current_setting('transaction_isolation') = 'serializable' THEN
        RETURN true;
    END IF;
    IF current_setting('transaction_isolation') = 'read committed'
        AND NOT fencelock.may_have_open_first_claim(resource) THEN
        -- This new snapshot has each earlier claim, and a later one will wait for this transaction.
        PERFORM FROM fencelock.fence f WHERE f.resource = delay_first_claim.resource COLLATE "default";
        is_first := NOT FOUND;
    ELSE
        -- Only an insert waits for a claim that is not committed, and fails if the snapshot lacks one that is.
        BEGIN
            INSERT INTO fencelock.fence (resource, token) VALUES (delay_first_claim.resource, 1)
                ON CONFLICT ON CONSTRAINT fence_pkey DO NOTHING;
            is_first := FOUND;
            RAISE SQLSTATE 'FL000';
        EXCEPTION WHEN SQLSTATE 'FL000' THEN -- undoes the insert
        END;
    END IF;
    IF is_first THEN
        PERFORM set_config(setting, concat(current_setting(setting, true), note), true);
    END IF;
    RETURN is_first;
END
$$;

-- PostgreSQL's error for a lock timeout does not say which row was locked. A statement that claims
-- several resources can set fencelock.several to 'on', and the error then names the resource. That
-- takes a subtransaction, so claims avoid it if they can lock their row without waiting.
CREATE OR REPLACE FUNCTION fencelock.lock_at_once(resource text, is_shared boolean) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    -- The search for a missing row would conflict with the first claims of other resources.
    IF current_setting('transaction_isolation') = 'serializable' THEN
        RETURN false;
    ELSIF is_shared THEN
        PERFORM FROM fencelock.fence f WHERE f.resource = $1 COLLATE "default" FOR SHARE SKIP LOCKED;
    ELSE
        PERFORM FROM fencelock.fence f WHERE f.resource = $1 COLLATE "default" FOR UPDATE SKIP LOCKED;
    END IF;
    RETURN FOUND;
END
$$;

-- A claim or a shared check whose timeout names the resource.
CREATE OR REPLACE FUNCTION fencelock.wait_by_name(resource text, token bigint, is_shared boolean) RETURNS bigint
LANGUAGE plpgsql AS $$
DECLARE
    before bigint;
BEGIN
    PERFORM set_config('fencelock.several', '', true);
    IF is_shared THEN
        PERFORM fencelock.check_shared(resource, token);
    ELSE
        before := fencelock.claim(resource, token);
    END IF;
    PERFORM set_config('fencelock.several', 'on', true);
    RETURN before;
EXCEPTION WHEN lock_not_available THEN
    RAISE EXCEPTION 'fencelock: lock timeout at the fence of "%"', resource USING ERRCODE = 'lock_not_available';
END
$$;

-- claim() may have another owner.
GRANT EXECUTE ON FUNCTION fencelock.apply_idle_timeout, fencelock.notes_of, fencelock.noted_slot,
    fencelock.noted_slots, fencelock.note_slot, fencelock.lock_at_once, fencelock.wait_by_name,
    fencelock.noted_rows, fencelock.note_row, fencelock.idle_timeout_ms, fencelock.refuse_after_permit,
    fencelock.readers_lock, fencelock.await_readers, fencelock.delay_first_claim,
    fencelock.first_claims_lock, fencelock.may_have_open_first_claim TO PUBLIC;

-- Stores `token` for the resource, or fails if a higher token has been seen. Returns the previous
-- token (NULL: none).
CREATE OR REPLACE FUNCTION fencelock.claim(resource text, token bigint) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
    before  bigint;
    address tid;
BEGIN
    IF token IS NULL OR token <= 0 OR resource IS NULL THEN
        RAISE EXCEPTION 'fencelock: claim() needs a resource and a token above 0'
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF current_setting('fencelock.several', true) = 'on' THEN
        IF NOT fencelock.lock_at_once(claim.resource, false) THEN
            RETURN fencelock.wait_by_name(claim.resource, claim.token, false);
        END IF;
    END IF;
    -- A condition costs much less than a PERFORM, which runs a query.
    IF fencelock.idle_timeout_ms() > 0 THEN
        PERFORM fencelock.apply_idle_timeout();
    END IF;
    IF strpos(claim.resource, chr(31)) > 0 THEN
        PERFORM fencelock.note_slot(claim.resource);
    END IF;
    -- In a serializable transaction, the search for a missing row would conflict with other first claims.
    IF current_setting('transaction_isolation') <> 'serializable' THEN
        SELECT f.token INTO before FROM fencelock.fence f WHERE f.resource = claim.resource COLLATE "default" FOR UPDATE;
    END IF;
    IF before IS NULL THEN
        -- Waits for a concurrent insert of the same row.
        INSERT INTO fencelock.fence AS f (resource, token) VALUES (claim.resource, claim.token)
            ON CONFLICT ON CONSTRAINT fence_pkey DO NOTHING RETURNING f.ctid INTO address;
        IF FOUND THEN
            IF current_setting('transaction_isolation') = 'serializable' THEN
                PERFORM fencelock.note_row(address);
            END IF;
            PERFORM pg_advisory_xact_lock_shared(fencelock.first_claims_lock(claim.resource));
            PERFORM fencelock.await_readers(claim.resource);
            PERFORM fencelock.refuse_after_permit(claim.resource, claim.token);
            RETURN NULL;
        END IF;
        SELECT f.token INTO before FROM fencelock.fence f WHERE f.resource = claim.resource COLLATE "default" FOR UPDATE;
        IF before IS NULL THEN -- the row was just deleted, and with it the highest token: accept nothing
            RAISE EXCEPTION 'fencelock: the fence row of "%" was deleted concurrently', claim.resource
                USING ERRCODE = 'serialization_failure', HINT = 'Repeat the transaction.';
        END IF;
    END IF;
    IF before > claim.token THEN
        PERFORM fencelock.refuse(claim.resource, claim.token, before);
    END IF;
    PERFORM fencelock.refuse_after_permit(claim.resource, claim.token);
    UPDATE fencelock.fence f
        SET token = claim.token, checked_in = txid_current(), checked_at = now(),
            claimed_at = CASE WHEN f.token < claim.token THEN now() ELSE f.claimed_at END
        WHERE f.resource = claim.resource COLLATE "default";
    RETURN before;
END
$$;

-- Fails unless `token` was claimed and is still the highest. The fence row stays locked until the
-- transaction ends.
CREATE OR REPLACE FUNCTION fencelock."check"(resource text, token bigint) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
    seen bigint;
BEGIN
    PERFORM fencelock.apply_idle_timeout(), fencelock.note_slot("check".resource);
    UPDATE fencelock.fence f SET checked_in = txid_current(), checked_at = now()
        WHERE f.resource = "check".resource COLLATE "default" AND f.token = "check".token;
    IF FOUND THEN
        PERFORM fencelock.refuse_after_permit("check".resource, "check".token);
        RETURN;
    END IF;
    SELECT f.token INTO seen FROM fencelock.fence f WHERE f.resource = "check".resource COLLATE "default";
    IF seen > "check".token THEN
        PERFORM fencelock.refuse("check".resource, "check".token, seen);
    END IF;
    RAISE EXCEPTION 'fencelock: token % for "%" was not claimed', "check".token, "check".resource
        USING ERRCODE = 'FL002', HINT = 'Call fencelock.claim(resource, token) before the first read.';
END
$$;

-- For shared locks, where each holder has its own token: fails if a higher token was claimed, and
-- claims nothing, so that shared holders do not reject each other. New claims wait until this
-- transaction ends.
CREATE OR REPLACE FUNCTION fencelock.check_shared(resource text, token bigint) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
    seen bigint;
BEGIN
    IF token IS NULL OR token <= 0 OR resource IS NULL THEN
        RAISE EXCEPTION 'fencelock: check_shared() needs a resource and a token above 0'
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF current_setting('transaction_read_only')::boolean THEN
        RAISE EXCEPTION 'fencelock: a shared check cannot protect a read-only transaction or a replica'
            USING ERRCODE = 'read_only_sql_transaction',
                  HINT = 'The check must lock the fence row: use BEGIN READ WRITE on the primary.';
    END IF;
    IF current_setting('fencelock.several', true) = 'on' THEN
        IF NOT fencelock.lock_at_once(check_shared.resource, true) THEN
            PERFORM fencelock.wait_by_name(check_shared.resource, check_shared.token, true);
            RETURN;
        END IF;
    END IF;
    IF fencelock.idle_timeout_ms() > 0 THEN
        PERFORM fencelock.apply_idle_timeout();
    END IF;
    SELECT f.token INTO seen FROM fencelock.fence f WHERE f.resource = check_shared.resource COLLATE "default" FOR SHARE;
    IF seen IS NULL AND NOT fencelock.delay_first_claim(check_shared.resource) THEN
        SELECT f.token INTO seen FROM fencelock.fence f WHERE f.resource = check_shared.resource COLLATE "default" FOR SHARE;
    END IF;
    IF seen > check_shared.token THEN
        PERFORM fencelock.refuse(check_shared.resource, check_shared.token, seen);
    END IF;
END
$$;

-- For counted locks: refuses the earlier holders of this slot, and fails after a later exclusive
-- claim. No lock name has the character between the name and the slot.
CREATE OR REPLACE FUNCTION fencelock.claim_slot(resource text, slot bigint, token bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF slot IS NULL OR slot < 0 THEN
        RAISE EXCEPTION 'fencelock: claim_slot() needs a slot from 0' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    PERFORM fencelock.check_shared(resource, token);
    PERFORM fencelock.claim(resource || chr(31) || slot, token);
END
$$;

-- What a first claim must do before the next row is locked, or a reader of both could deadlock with it.
CREATE OR REPLACE FUNCTION fencelock.after_first_claim(resource text, address tid) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('transaction_isolation') = 'serializable' THEN
        PERFORM fencelock.note_row(address);
    END IF;
    -- Without readers, this avoids the subtransaction of await_readers(). One expression takes and
    -- frees the lock, so no cancellation can come between.
    IF (CASE WHEN pg_advisory_xact_lock_shared(fencelock.first_claims_lock(resource)) IS NULL THEN true
             WHEN pg_try_advisory_lock(fencelock.readers_lock(resource))
                 THEN NOT pg_advisory_unlock(fencelock.readers_lock(resource))
             ELSE true END) THEN
        PERFORM fencelock.await_readers(resource);
    END IF;
    RETURN true;
END
$$;

had_claim_set := to_regproc('fencelock.claim_set') IS NOT NULL;

-- The part of claim_all() that claims exclusive names, in two statements for any number of them.
CREATE OR REPLACE FUNCTION fencelock.claim_set(resources text[], tokens bigint[]) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    is_done boolean;
BEGIN
    IF fencelock.idle_timeout_ms() > 0 THEN
        PERFORM fencelock.apply_idle_timeout();
    END IF;
    -- Rows are locked in the order of the list. RETURNING runs after each, and a new row has no xmax.
    WITH claimed AS (
        INSERT INTO fencelock.fence AS f (resource, token) SELECT unnest(resources), unnest(tokens)
        ON CONFLICT ON CONSTRAINT fence_pkey DO UPDATE
            SET token = excluded.token, checked_in = excluded.checked_in, checked_at = excluded.checked_at,
                claimed_at = CASE WHEN f.token < excluded.token THEN excluded.claimed_at
                                  WHEN f.token = excluded.token THEN f.claimed_at
                                  WHEN fencelock.refuse(f.resource, excluded.token, f.token) IS NULL THEN NULL END
        RETURNING CASE WHEN f.xmax = 0 THEN fencelock.after_first_claim(f.resource, f.ctid) END)
    SELECT true INTO is_done;
    -- A statement of its own, so that it sees the permits for which the first has waited.
    PERFORM fencelock.refuse(split_part(f.resource, chr(31), 1), own.token, f.token)
        FROM fencelock.fence f,
            LATERAL (SELECT tokens[array_position(resources, split_part(f.resource, chr(31), 1))]) own (token)
        WHERE split_part(f.resource, chr(31), 1) = ANY (resources COLLATE "default")
            AND f.resource ~ (chr(31) || '[0-9]+$') AND f.token > own.token;
    RETURN is_done;
END
$$;

-- Exactly the roles that may call claim() may call the new function.
IF NOT had_claim_set THEN
    FOR item IN SELECT p.proname, nullif(a.grantee, 0)::regrole::text AS grantee
            FROM pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a
            WHERE p.pronamespace = to_regnamespace('fencelock')
                AND (p.proname = 'claim' OR p.proname = 'claim_set' AND a.grantee <> p.proowner)
            ORDER BY p.proname DESC LOOP
        EXECUTE format(CASE item.proname WHEN 'claim' THEN 'GRANT EXECUTE ON FUNCTION fencelock.claim_set TO %s'
                                         ELSE 'REVOKE EXECUTE ON FUNCTION fencelock.claim_set FROM %s' END,
                       coalesce(item.grantee, 'PUBLIC'));
    END LOOP;
END IF;

-- Roles that only read, such as a backup's, have USAGE too, and could lock out the application with a high
-- token. A later load keeps the rights as they are.
IF cardinality(earlier_tables) = 0 THEN
    REVOKE EXECUTE ON FUNCTION fencelock.claim, fencelock.claim_set, fencelock."check" FROM PUBLIC;
END IF;

-- The part of claim_all() that makes one claim or shared check at a time.
CREATE OR REPLACE FUNCTION fencelock.claim_each(resources text[], tokens bigint[], are_shared boolean[],
                                                names_the_blocked boolean) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF names_the_blocked THEN
        PERFORM set_config('fencelock.several', 'on', true);
    END IF;
    FOR i IN 1..cardinality(resources) LOOP
        IF are_shared[i] THEN
            PERFORM fencelock.check_shared(resources[i], tokens[i]);
        ELSE
            PERFORM fencelock.claim(resources[i], tokens[i]);
        END IF;
    END LOOP;
END
$$;

-- Makes all claims of a transaction. It runs with the caller's rights, so that a role that may not
-- claim can still make shared checks.
--
-- resources   Sort them, or transactions can deadlock. Name one twice only with `are_shared`.
-- are_shared  True for each shared check. NULL: there is none.
-- wait_ms     The longest wait for each row. A shorter lock_timeout stays. NULL adds no limit.
CREATE OR REPLACE FUNCTION fencelock.claim_all(resources text[], tokens bigint[], are_shared boolean[] DEFAULT NULL,
                                               wait_ms int DEFAULT NULL) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    usual_wait text;
    ignored    text; -- an assignment costs much less than a PERFORM, which runs a query
BEGIN
    IF (cardinality(resources) = cardinality(tokens) AND 0 < ALL (tokens)) IS NOT TRUE THEN
        RAISE EXCEPTION 'fencelock: claim_all() needs a token above 0 for each resource'
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF wait_ms IS NOT NULL THEN
        usual_wait := current_setting('lock_timeout');
        IF usual_wait::interval NOT BETWEEN '1ms' AND wait_ms * interval '1ms' THEN
            ignored := set_config('lock_timeout', greatest(wait_ms, 1)::text, true);
        END IF;
    END IF;
    IF are_shared IS NOT NULL OR strpos(array_to_string(resources, '', chr(31)), chr(31)) > 0 THEN -- a slot, or NULL
        PERFORM fencelock.claim_each(resources, tokens, are_shared, wait_ms IS NOT NULL AND cardinality(resources) > 1);
    ELSIF wait_ms IS NULL OR cardinality(resources) = 1 THEN
        ignored := fencelock.claim_set(resources, tokens);
    ELSE
        BEGIN
            ignored := fencelock.claim_set(resources, tokens);
        EXCEPTION WHEN lock_not_available THEN -- only a second try, name by name, can say which one is blocked
            ignored := set_config('lock_timeout', '1', true);
            PERFORM fencelock.claim_each(resources, tokens, NULL, true);
        END;
    END IF;
    IF wait_ms IS NOT NULL THEN
        ignored := set_config('lock_timeout', usual_wait, true);
    END IF;
END
$$;

-- These can do nothing that their caller may not.
GRANT EXECUTE ON FUNCTION fencelock.after_first_claim, fencelock.claim_each, fencelock.claim_all TO PUBLIC;

-- Whether this transaction has claimed or checked the resource, or one of its slots.
CREATE OR REPLACE FUNCTION fencelock.is_claimed(resource text) RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
    slot text;
BEGIN
    IF fencelock.noted_rows() IS NOT NULL THEN
        IF ARRAY[resource, fencelock.noted_slot(resource)] && ARRAY(SELECT f.resource FROM fencelock.fence f
                WHERE f.ctid = ANY (fencelock.noted_rows())
                    AND (f.checked_in, f.checked_at) = (txid_current(), now())) THEN
            RETURN true;
        END IF;
    END IF;
    PERFORM FROM fencelock.fence f
        WHERE f.resource = is_claimed.resource COLLATE "default" AND f.checked_in = txid_current() AND f.checked_at = now();
    IF FOUND THEN
        RETURN true;
    END IF;
    slot := fencelock.noted_slot(resource);
    RETURN slot IS NOT NULL AND fencelock.is_claimed(slot);
END
$$;

GRANT EXECUTE ON FUNCTION fencelock.is_claimed TO PUBLIC;

-- Fails with FL003 unless the resource is claimed.
CREATE OR REPLACE FUNCTION fencelock.demand(resource text) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF NOT fencelock.is_claimed(resource) THEN
        RAISE EXCEPTION 'fencelock: write to "%" without a token check', demand.resource
            USING ERRCODE = 'FL003',
                  HINT = 'Claim the lock of that name in the transaction of the write. '
                      || 'A migration can call fencelock.bypass_guards() instead.';
    END IF;
END
$$;

-- A key as text that is the same on every connection.
CREATE OR REPLACE FUNCTION fencelock.portable_key(key anyelement) RETURNS text
LANGUAGE plpgsql SET TimeZone = 'UTC' SET DateStyle = 'ISO' SET IntervalStyle = 'postgres'
    SET bytea_output = 'hex' SET extra_float_digits = 1 AS $$
BEGIN
    RETURN jsonb_build_array(key) ->> 0;
END
$$;

-- Two spellings of a key: the portable one, and the one with this connection's settings.
CREATE OR REPLACE FUNCTION fencelock.spell_key(key anyelement) RETURNS text[]
LANGUAGE plpgsql AS $$
BEGIN
    IF pg_typeof(key) = ANY ('{int2, int4, int8, text, varchar, uuid}'::regtype[]) THEN -- no setting applies
        RETURN ARRAY[key::text, key::text];
    END IF;
    RETURN ARRAY[fencelock.portable_key(key), jsonb_build_array(key) ->> 0];
END
$$;

-- Splits pg_trigger.tgargs, where a zero byte ends each argument.
CREATE OR REPLACE FUNCTION fencelock.trigger_arguments(packed bytea) RETURNS text[]
LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    arguments text[];
    zero_at   int;
BEGIN
    LOOP
        zero_at := position(decode('00', 'hex') IN packed);
        EXIT WHEN zero_at = 0;
        arguments := arguments || convert_from(substr(packed, 1, zero_at - 1), getdatabaseencoding());
        packed := substr(packed, zero_at + 1);
    END LOOP;
    RETURN arguments;
END
$$;

-- Writes read_key(row, column), with one branch for each name of a guard's key column. Only code
-- that names a column can read it alone: dynamic SQL fetches all large values of the row. A trigger's
-- WHEN could name it too, but PostgreSQL would then refuse to change the column's type.
CREATE OR REPLACE FUNCTION fencelock.compile_keys() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    template CONSTANT text := $body$
DECLARE
    spellings text[];
BEGIN%s
    EXECUTE 'SELECT fencelock.spell_key(' || quote_ident(key_column) || ') FROM (SELECT ($1).*) fencelock_row'
        INTO spellings USING guarded;
    RETURN spellings;
END
$body$;
    branch CONSTANT text := '
    IF key_column = %L THEN RETURN fencelock.spell_key(guarded."%s"); END IF;';
    body text;
BEGIN
    FOR pass IN 1..2 LOOP -- the lock's previous holder may have added a guard
        SELECT format(template, string_agg(format(branch, key, replace(key, '"', '""')), '' ORDER BY key)) INTO body
        FROM (SELECT 'id' UNION SELECT (fencelock.trigger_arguments(tgargs))[2] FROM pg_trigger
              WHERE tgfoid = to_regprocedure('fencelock.guard()')) keys (key)
        WHERE key <> '';
        IF body = (SELECT prosrc FROM pg_proc WHERE oid = to_regproc('fencelock.read_key')) THEN
            RETURN;
        END IF;
        -- The lock of a load. The caller may be blocking a table's writers, so it must not wait.
        IF NOT pg_try_advisory_xact_lock(7378424937698845547) THEN
            RAISE WARNING 'fencelock: another migration is changing the kit, so a new guard reads whole rows'
                USING HINT = 'The guard works. To make it faster, call fencelock.compile_keys() later.';
            RETURN;
        END IF;
    END LOOP;
    EXECUTE format('CREATE OR REPLACE FUNCTION fencelock.read_key(guarded anyelement, key_column text) '
                || 'RETURNS text[] LANGUAGE plpgsql AS %L', body);
END
$$;

PERFORM fencelock.compile_keys();

-- The spellings of a row's key, or NULL if the row has no such column.
CREATE OR REPLACE FUNCTION fencelock.key_of(guarded anyelement, key_column text) RETURNS text[]
LANGUAGE plpgsql AS $$
BEGIN
    RETURN fencelock.read_key(guarded, key_column);
EXCEPTION
    WHEN undefined_column THEN
        RETURN NULL;
    -- A migration has changed the key's type, and this connection still has a plan for the old type.
    -- The error is an internal one if that type no longer exists.
    WHEN datatype_mismatch OR internal_error THEN
        DISCARD PLANS;
        RETURN fencelock.read_key(guarded, key_column);
END
$$;

-- The portable key of any record. Guards do not use it, because it reads every column.
CREATE OR REPLACE FUNCTION fencelock.row_key(guarded record, key_column text) RETURNS text
LANGUAGE plpgsql SET TimeZone = 'UTC' SET DateStyle = 'ISO' SET IntervalStyle = 'postgres'
    SET bytea_output = 'hex' SET extra_float_digits = 1 AS $$
DECLARE
    key text := to_jsonb(guarded) ->> key_column;
BEGIN
    IF key IS NULL THEN
        RAISE EXCEPTION 'fencelock: the row has no resource: its column "%" is null or missing', key_column
            USING ERRCODE = 'FL003';
    END IF;
    RETURN key;
END
$$;

-- demand() for a row. `local_name` is the resource as this connection would write it, for example in
-- its time zone. That name fences only holders with the same settings, so it counts only until
-- somebody claims `resource`.
CREATE OR REPLACE FUNCTION fencelock.demand_row(resource text, local_name text) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
    IF local_name <> resource THEN
        IF ARRAY(SELECT f.resource FROM fencelock.fence f
                 WHERE f.resource = ANY (ARRAY[demand_row.resource, local_name] COLLATE "default")) = ARRAY[local_name] THEN
            RAISE WARNING 'fencelock: the resource "%" depends on the settings of this connection', local_name
                USING HINT = format('Claim "%s" instead.', resource);
            resource := local_name;
        END IF;
    END IF;
    PERFORM fencelock.demand(resource);
END
$$;

-- demand_row() for a result of key_of().
CREATE OR REPLACE FUNCTION fencelock.demand_key(guarded regclass, guard text, prefix text, key_column text,
                                                key text[]) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF key IS NULL THEN
        RAISE EXCEPTION 'fencelock: the guard % of % needs the column "%", which is missing', guard, guarded, key_column
            USING ERRCODE = 'FL003', HINT = fencelock.repair_hint(guarded, guard);
    ELSIF key[1] IS NULL THEN
        RAISE EXCEPTION 'fencelock: a row of % belongs to no lock, because its column "%" is null', guarded, key_column
            USING ERRCODE = 'FL003',
                  HINT = 'Give the column a value, and claim the lock for that value. '
                      || 'To correct a stored null, call fencelock.bypass_guards() in a migration.';
    END IF;
    PERFORM fencelock.demand_row(prefix || key[1], prefix || key[2]);
END
$$;

CREATE OR REPLACE FUNCTION fencelock.repair_hint(guarded regclass, guard text) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT format('In one migration, call fencelock.drop_guard(%L, %L), and then fencelock.add_guard() '
               || 'with the present names of the columns.', coalesce(
        (SELECT relid FROM pg_partition_ancestors(guarded) WITH ORDINALITY -- a partition cannot drop its copy
         JOIN pg_catalog.pg_trigger ON tgrelid = relid AND tgname::text IN (guard, guard || '_exists')
         ORDER BY ordinality DESC LIMIT 1),
        guarded), guard)
$$;

-- PostgreSQL fires a statement trigger only for the table that the statement names, and passes row
-- triggers on to partitions, but not with INHERITS. These tables lack a guard of their parent.
CREATE OR REPLACE FUNCTION fencelock.unguarded_partitions()
RETURNS TABLE (parent regclass, child regclass, guard oid) LANGUAGE sql STABLE AS $$
    SELECT i.inhparent::regclass, i.inhrelid::regclass, t.oid
    FROM pg_catalog.pg_inherits i JOIN pg_catalog.pg_trigger t ON t.tgrelid = i.inhparent
    WHERE t.tgenabled <> 'D' AND (t.tgfoid = to_regprocedure('fencelock.guard()')
            OR t.tgfoid = to_regprocedure('fencelock.demand_guard()') AND t.tgnargs = 2)
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger c
            WHERE (c.tgrelid, c.tgfoid, c.tgtype, c.tgargs) = (i.inhrelid, t.tgfoid, t.tgtype, t.tgargs)
                AND (c.tgname = t.tgname OR c.tgattr::text IN ('', t.tgattr::text))) -- UPDATE OF other columns
$$;

-- A write that names the parent fires no statement trigger of `child`. Warns unless the parent or a
-- row trigger demands the same resource.
CREATE OR REPLACE FUNCTION fencelock.warn_of_unguarded_parent(child regclass) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    parent regclass;
BEGIN
    SELECT i.inhparent INTO parent
    FROM pg_catalog.pg_inherits i JOIN pg_catalog.pg_trigger t ON t.tgrelid = i.inhrelid
    WHERE i.inhrelid = child AND t.tgfoid = to_regprocedure('fencelock.guard()') AND t.tgenabled <> 'D'
        AND t.tgtype & 28 <> 0 -- INSERT, DELETE or UPDATE
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger c
            WHERE (c.tgfoid, c.tgargs) = (t.tgfoid, t.tgargs)
                AND (c.tgrelid = i.inhparent OR c.tgrelid = child AND c.tgtype & 1 = 1)); -- FOR EACH ROW
    IF FOUND THEN
        RAISE WARNING 'fencelock: writes through % bypass the guard of %', parent, child
            USING HINT = format('Add the same guard to %s FOR EACH ROW.', child);
    END IF;
END
$$;

-- Whether this transaction has called bypass_guards().
CREATE OR REPLACE FUNCTION fencelock.is_bypassed() RETURNS boolean
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
    RETURN EXISTS (SELECT FROM fencelock.bypass WHERE bypassed_in = txid_current() AND bypassed_at = now());
END
$$;

-- Lets this transaction write past all guards, for a migration or a correction. The right is on the
-- table, because applications often get EXECUTE on all functions, as after a restore without rights.
CREATE OR REPLACE FUNCTION fencelock.bypass_guards() RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF NOT has_table_privilege('fencelock.bypass', 'INSERT') THEN
        RAISE EXCEPTION 'fencelock: the role % may not bypass the guards', current_user
            USING ERRCODE = 'insufficient_privilege',
                  HINT = 'An application must claim the lock instead. Run a migration or a correction as the '
                      || 'owner of the kit, or as a separate role with INSERT on fencelock.bypass.';
    END IF;
    INSERT INTO fencelock.bypass DEFAULT VALUES ON CONFLICT DO NOTHING;
    PERFORM set_config('fencelock.may_bypass', 'on', true); -- only tells guard() what to ask first
END
$$;

GRANT EXECUTE ON FUNCTION fencelock.bypass_guards TO PUBLIC;

-- guard() calls these as the application, which may have been granted the other functions one by one.
GRANT EXECUTE ON FUNCTION fencelock.row_key, fencelock.demand_row, fencelock.unguarded_partitions,
    fencelock.warn_of_unguarded_parent, fencelock.is_bypassed, fencelock.portable_key, fencelock.spell_key,
    fencelock.read_key, fencelock.key_of, fencelock.demand_key, fencelock.repair_hint,
    fencelock.trigger_arguments, fencelock.compile_keys TO PUBLIC;

-- A trigger that rejects writes without a token check. One fence for a whole table:
--
--     CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON ledger
--         FOR EACH STATEMENT EXECUTE FUNCTION fencelock.guard('ledger');
--
-- or one for each row, named by a prefix and a column (here invoice/INV-55102):
--
--     CREATE TRIGGER fenced BEFORE INSERT OR UPDATE OR DELETE ON invoice
--         FOR EACH ROW EXECUTE FUNCTION fencelock.guard('invoice/', 'id');
--
-- The first form also works FOR EACH ROW, without TRUNCATE. Partitions inherit row triggers.
CREATE OR REPLACE FUNCTION fencelock.guard() RETURNS trigger
LANGUAGE plpgsql AS $$
DECLARE
    unguarded  regclass;
    old_key    text[];
    new_key    text[];
    is_claimed boolean;
BEGIN
    IF current_setting('fencelock.may_bypass', true) = 'on' THEN
        IF fencelock.is_bypassed() THEN
            IF TG_OP = 'DELETE' THEN
                RETURN OLD;
            END IF;
            RETURN NEW;
        END IF;
    END IF;
    IF TG_LEVEL = 'ROW' AND TG_NARGS = 1 THEN
        is_claimed := fencelock.is_claimed(TG_ARGV[0]);
    ELSIF TG_LEVEL = 'ROW' THEN
        IF TG_OP <> 'INSERT' THEN
            old_key := fencelock.key_of(OLD, TG_ARGV[1]);
        END IF;
        IF TG_OP <> 'DELETE' THEN
            new_key := fencelock.key_of(NEW, TG_ARGV[1]);
        END IF;
        -- The usual write needs only this one query.
        is_claimed := (TG_OP <> 'UPDATE' OR old_key = new_key)
            AND fencelock.is_claimed(TG_ARGV[0] || coalesce(new_key[1], old_key[1]));
    END IF;
    IF is_claimed OR fencelock.is_bypassed() THEN
        NULL;
    ELSIF TG_LEVEL = 'STATEMENT' THEN
        PERFORM fencelock.demand(TG_ARGV[0]);
        PERFORM fencelock.warn_of_unguarded_parent(TG_RELID);
        SELECT child INTO unguarded FROM fencelock.unguarded_partitions() WHERE parent = TG_RELID;
        IF FOUND THEN
            RAISE WARNING 'fencelock: partition % lacks the guard of %', unguarded, TG_RELID::regclass
                USING HINT = 'Run SELECT fencelock.guard_partitions() as its owner.';
        END IF;
    ELSIF TG_NARGS = 1 THEN
        PERFORM fencelock.demand(TG_ARGV[0]);
    ELSE
        IF TG_OP <> 'INSERT' THEN
            PERFORM fencelock.demand_key(TG_RELID, TG_NAME, TG_ARGV[0], TG_ARGV[1], old_key);
        END IF;
        IF TG_OP <> 'DELETE' THEN
            PERFORM fencelock.demand_key(TG_RELID, TG_NAME, TG_ARGV[0], TG_ARGV[1], new_key);
        END IF;
    END IF;
    IF TG_OP = 'DELETE' THEN
        RETURN OLD;
    END IF;
    RETURN NEW;
END
$$;

-- Copies each guard to all partitions and child tables, at any depth. Call it after you
-- create a guard or a partition.
CREATE OR REPLACE FUNCTION fencelock.guard_partitions() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    missing record;
    failed regclass[] := '{}';
BEGIN
    LOOP
        FOR missing IN SELECT * FROM fencelock.unguarded_partitions() WHERE child <> ALL (failed) LOOP
            BEGIN
                EXECUTE replace(pg_get_triggerdef(missing.guard),
                                format(' ON %s ', missing.parent), format(' ON %s ', missing.child));
            EXCEPTION WHEN insufficient_privilege OR duplicate_object OR wrong_object_type THEN
                RAISE WARNING 'fencelock: cannot guard partition %: %', missing.child, SQLERRM;
                failed := failed || missing.child;
            END;
        END LOOP;
        EXIT WHEN NOT FOUND;
    END LOOP;
    PERFORM fencelock.warn_of_unguarded_parent(tgrelid) FROM pg_trigger
        WHERE tgfoid = 'fencelock.guard()'::regprocedure GROUP BY tgrelid;
END
$$;

-- The present names of the columns in a trigger's UPDATE OF. The catalog's cache is faster than a query.
CREATE OR REPLACE FUNCTION fencelock.column_names(guarded regclass, numbers int2[]) RETURNS text[]
LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    names  text[];
    number int2;
BEGIN
    FOREACH number IN ARRAY numbers LOOP
        names := names || (pg_identify_object_as_address('pg_catalog.pg_class'::regclass, guarded, number)).object_names[3];
    END LOOP;
    RETURN names;
END
$$;

-- A guard with UPDATE OF has a second trigger, GUARD_exists, which records the names of the columns
-- in an argument. A guard of release 0.5.0 has them in that trigger's comment, since the upgrade.
CREATE OR REPLACE FUNCTION fencelock.recorded_columns(guarded regclass, guard text) RETURNS text[]
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT coalesce((fencelock.trigger_arguments(t.tgargs))[2],
                (SELECT substring(description FROM '^fencelock guards ([{].*[}])$') FROM pg_catalog.pg_description
                 WHERE objoid = t.oid AND classoid = t.tableoid))::text[]
            FROM pg_catalog.pg_trigger t WHERE t.tgrelid = guarded AND t.tgname = (guard || '_exists')::name);
END
$$;

-- What has happened to the columns of such a guard: dropped, swapped, renamed, unverified, or NULL.
CREATE OR REPLACE FUNCTION fencelock.column_problem(guarded regclass, guard text, recorded text[]) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    numbers int2[] := (SELECT tgattr FROM pg_catalog.pg_trigger WHERE tgrelid = guarded AND tgname = guard::name);
BEGIN
    IF fencelock.column_names(guarded, numbers) = recorded THEN
        RETURN NULL;
    END IF;
    RETURN CASE
        -- Above READ COMMITTED, a transaction that began before add_guard() sees neither trigger.
        WHEN NOT EXISTS (SELECT FROM pg_catalog.pg_trigger
                         WHERE tgrelid = guarded AND tgname = guard || '_exists') THEN NULL
        WHEN numbers IS NULL THEN 'dropped'
        WHEN recorded IS NULL THEN 'unverified'
        WHEN EXISTS (SELECT FROM pg_catalog.pg_attribute
                     WHERE attrelid = guarded AND attname = ANY (recorded) AND attnum <> ALL (numbers)) THEN 'swapped'
        ELSE 'renamed' END;
END
$$;

-- DROP COLUMN ... CASCADE silently drops each trigger that names the column. After a swap of two
-- names, a trigger stays with the old column. This trigger depends on no column, and refuses the writes
-- until its guard is back. It runs as the owner: a role that writes only other columns may lack USAGE.
CREATE OR REPLACE FUNCTION fencelock.demand_guard() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    guard    text   := TG_ARGV[0];
    recorded text[] := coalesce(TG_ARGV[1]::text[], fencelock.recorded_columns(TG_RELID, guard));
    numbers  int2[];
    problem  text;
BEGIN
    IF TG_LEVEL = 'ROW' THEN
        PERFORM set_config('fencelock.queued', '', true); -- see add_guard()
    END IF;
    SELECT tgattr INTO numbers FROM pg_trigger WHERE tgrelid = TG_RELID AND tgname = guard::name;
    IF fencelock.column_names(TG_RELID, numbers) = recorded THEN -- the usual write needs only that query
        RETURN NULL;
    END IF;
    problem := fencelock.column_problem(TG_RELID, guard, recorded);
    IF problem IS NULL OR fencelock.is_bypassed() THEN
        RETURN NULL;
    ELSIF problem IN ('dropped', 'swapped') THEN
        RAISE EXCEPTION 'fencelock: the guard % of % %', guard, TG_RELID::regclass,
            CASE problem WHEN 'dropped' THEN 'was dropped, perhaps with a column'
                         ELSE 'is on a column whose name another column has taken' END
            USING ERRCODE = 'FL003', HINT = fencelock.repair_hint(TG_RELID, guard);
    ELSIF current_setting('fencelock.warned_of_' || TG_RELID, true) IS DISTINCT FROM 'yes' THEN -- once per connection
        PERFORM set_config('fencelock.warned_of_' || TG_RELID, 'yes', false);
        RAISE WARNING 'fencelock: the guard % of % cannot detect a swap, because its column is %',
            guard, TG_RELID::regclass, problem USING HINT = fencelock.repair_hint(TG_RELID, guard);
    END IF;
    RETURN NULL;
END
$$;

-- Whether a write can reach the table's rows through another table, past its statement triggers.
CREATE OR REPLACE FUNCTION fencelock.needs_row_trigger(guarded regclass) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT relkind = 'p' OR EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhrelid = guarded)
    FROM pg_catalog.pg_class WHERE oid = guarded
$$;

-- How a write can get past a guard's trigger that is itself in order, or NULL. Adding the guard again
-- does not help.
CREATE OR REPLACE FUNCTION fencelock.way_around(trigger_id oid) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT CASE
        WHEN current_setting('session_replication_role') = 'replica' AND t.tgenabled = 'O' THEN 'replica role'
        WHEN EXISTS (SELECT FROM pg_inherits WHERE inhrelid = t.tgrelid AND (c.relispartition OR t.tgtype & 1 = 0)
                         AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = inhparent AND tgname = t.tgname))
            THEN 'one partition'
        WHEN t.tgqual IS NOT NULL OR c.relkind = 'v' THEN 'conditional'
        -- UPDATE OF ignores what a trigger assigns, and triggers run in the order of their names.
        WHEN EXISTS (SELECT FROM pg_trigger other JOIN pg_proc code ON code.oid = other.tgfoid,
                regexp_matches(code.prosrc, -- without question marks, which Knex replaces even inside a string
                    '(^|;|begin|then|else|loop)[[:space:]]*new[.]"{0,1}([[:alnum:]_]+)"{0,1}[[:space:]]*[:]{0,1}='
                        || '|into[[:space:]]+new[.]"{0,1}([[:alnum:]_]+)', 'gin') assigned,
                unnest(fencelock.column_names(t.tgrelid, t.tgattr)
                       || CASE WHEN other.tgname > t.tgname THEN (fencelock.trigger_arguments(t.tgargs))[2] END) watched
            WHERE other.tgrelid = t.tgrelid AND other.tgenabled <> 'D'
                AND other.tgtype & 3 = 3 AND other.tgtype & t.tgtype & 20 <> 0 -- BEFORE each row of the same writes
                AND lower(coalesce(assigned[2], assigned[3])) = lower(watched)) THEN 'other trigger' END
    FROM pg_trigger t JOIN pg_class c ON c.oid = t.tgrelid WHERE t.oid = trigger_id
$$;

-- Lists the guards of this database, or of one table. `problem` is NULL if a guard is in order. The
-- database's list has the copies on partitions and child tables only if they have a problem.
CREATE OR REPLACE FUNCTION fencelock.guards(of_table regclass DEFAULT NULL)
RETURNS TABLE (guarded regclass, guard text, writes text, resource text, key_column text, problem text)
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
    WITH main AS (
        SELECT *, fencelock.trigger_arguments(tgargs) AS arguments FROM pg_trigger
        WHERE tgfoid = (SELECT to_regprocedure('fencelock.guard()')) AND tgrelid = coalesce(of_table, tgrelid)
    ), watcher AS (
        SELECT tgrelid, (fencelock.trigger_arguments(tgargs))[1]::name AS tgname, tgtype, tgnargs, tgenabled
        FROM pg_trigger
        WHERE tgfoid = (SELECT to_regprocedure('fencelock.demand_guard()')) AND tgrelid = coalesce(of_table, tgrelid)
    ), pair AS (
        SELECT tgrelid, tgname, main.oid, main.tgtype, main.tgattr, arguments,
            ARRAY[main.tgenabled, watcher.tgenabled]::text[] && ARRAY['D', 'R'] AS is_disabled,
            watcher.tgtype & 1 = 0 AS watches_statements, watcher.tgnargs = 1 AS is_of_0_5
        FROM main FULL JOIN watcher USING (tgrelid, tgname)
    )
    SELECT tgrelid::regclass, tgname::text,
        nullif(concat_ws(' OR ',
            CASE WHEN tgtype & 4 <> 0 THEN 'INSERT' END,
            CASE WHEN tgtype & 16 <> 0 THEN concat_ws(' OF ', 'UPDATE',
                (SELECT string_agg(quote_ident(c), ', ') FROM unnest(fencelock.column_names(tgrelid, tgattr)) c)) END,
            CASE WHEN tgtype & 8 <> 0 THEN 'DELETE' END,
            CASE WHEN tgtype & 32 <> 0 THEN 'TRUNCATE' END), ''),
        arguments[1], arguments[2], problem
    FROM pair,
        LATERAL (SELECT EXISTS (SELECT FROM pg_inherits JOIN pg_trigger parent ON parent.tgrelid = inhparent
                                WHERE inhrelid = pair.tgrelid AND parent.tgname = pair.tgname)) copies (is_copy),
        coalesce(
            CASE WHEN is_disabled THEN 'disabled'
                WHEN arguments[2] NOT IN (SELECT attname FROM pg_attribute WHERE attrelid = tgrelid) THEN 'no key' END,
            fencelock.column_problem(tgrelid, tgname, fencelock.recorded_columns(tgrelid, tgname)),
            CASE WHEN pair.oid IN (SELECT guard FROM fencelock.unguarded_partitions())
                OR watches_statements AND NOT is_copy AND fencelock.needs_row_trigger(tgrelid)
                OR is_of_0_5 AND tgrelid IN (SELECT inhparent FROM pg_inherits) THEN 'partial' END,
            fencelock.way_around(pair.oid)) problem
    WHERE problem IS NOT NULL OR NOT is_copy OR of_table IS NOT NULL
    ORDER BY tgrelid::regclass::text, tgname
$$;

-- Whether adding the guard again solves this problem.
CREATE OR REPLACE FUNCTION fencelock.needs_repair(problem text) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT problem NOT IN ('replica role', 'one partition', 'conditional', 'other trigger')
$$;

-- Removes a guard by the name that add_guard() has returned, with its copies on child tables. Returns
-- whether the table had it.
CREATE OR REPLACE FUNCTION fencelock.drop_guard(guarded regclass, guard text) RETURNS boolean
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    part   name;
    copies regclass[] := ARRAY(
        SELECT DISTINCT inhrelid FROM pg_inherits JOIN pg_class child ON child.oid = inhrelid
        JOIN pg_trigger t ON t.tgrelid = inhparent AND t.tgname::text IN (guard, guard || '_exists')
        JOIN pg_trigger c ON (c.tgrelid, c.tgname, c.tgargs) = (inhrelid, t.tgname, t.tgargs)
        WHERE inhparent = guarded AND pg_has_role(child.relowner, 'USAGE'));
BEGIN
    FOR part IN SELECT tgname FROM pg_trigger WHERE tgrelid = guarded AND tgname::text IN (guard, guard || '_exists') LOOP
        EXECUTE format('DROP TRIGGER %I ON %s', part, guarded);
    END LOOP;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    PERFORM fencelock.drop_guard(child, guard) FROM unnest(copies) child;
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION fencelock.guard_name(events text, key_column text) RETURNS text
LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN octet_length(full_name || '_exists') <= 63 THEN full_name -- PostgreSQL truncates longer names
        ELSE 'fencelock_' || left(encode(sha256(convert_to(full_name, 'UTF8')), 'hex'), 16) END
    FROM translate(lower('fencelock ' || events || coalesce(' by ' || key_column, '')), ' ,"', '__') full_name
$$;

-- A table's owner may have been granted add_guard() alone.
GRANT EXECUTE ON FUNCTION fencelock.column_names, fencelock.recorded_columns, fencelock.column_problem,
    fencelock.needs_row_trigger, fencelock.way_around, fencelock.guards, fencelock.needs_repair,
    fencelock.guard_name TO PUBLIC;

-- Guards some writes to a table, and returns the name of the guard. `writes` is as in CREATE
-- TRIGGER. A row's resource is `resource` followed by the value of `key_column`, if there is one:
--
--     SELECT fencelock.add_guard('account', 'UPDATE OF balance', 'account/', 'id');
--     SELECT fencelock.add_guard('report', 'INSERT OR DELETE', 'nightly-report');
--
-- This blocks the table's writers until the transaction ends, so guard one table per transaction. A
-- second call with the same arguments repairs the guard, or locks nothing if it is in order. With another
-- resource, it fails.
CREATE OR REPLACE FUNCTION fencelock.add_guard(guarded regclass, writes text, resource text,
                                               key_column text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
<<wanted>>
DECLARE
    events    text := trim(regexp_replace(writes, '[[:space:]]+', ' ', 'g'));
    a_column  text := '([[:alnum:]_]+|"[^"]+")';
    of_list   text := ' OF ' || a_column || '( *, *' || a_column || ')*';
    an_event  text := '(INSERT|DELETE|UPDATE|UPDATE' || of_list || ')';
    guard     text := fencelock.guard_name(events, key_column);
    -- True for the first row of a statement. The trigger then clears the note for the next statement.
    is_first  text := format($when$CASE WHEN strpos(current_setting('fencelock.queued', true), %1$L) > 0 THEN false
        ELSE set_config('fencelock.queued', concat(current_setting('fencelock.queued', true), %1$L), true) <> '' END$when$,
        hashtextextended(guarded::text || guard, 0));
    columns   text[];
    recorded  text[];
    present   record;
    is_broken boolean;
BEGIN
    IF guarded IS NULL OR resource IS NULL OR writes IS NULL
        OR events !~* ('^' || an_event || '( OR ' || an_event || ')*$') THEN
        RAISE EXCEPTION 'fencelock: add_guard() needs a table, its writes, and a resource'
            USING ERRCODE = 'invalid_parameter_value',
                  HINT = 'The writes are INSERT, DELETE, UPDATE or UPDATE OF columns, joined by OR.';
    END IF;
    IF key_column IS NOT NULL AND NOT EXISTS (SELECT FROM pg_attribute
            WHERE attrelid = guarded AND attname = key_column AND attnum > 0 AND attgenerated = '') THEN
        RAISE EXCEPTION 'fencelock: the table % has no column "%", or that column is generated', guarded, key_column
            USING ERRCODE = 'undefined_column';
    END IF;
    SELECT array_agg((parse_ident(word[1]))[1]::name) INTO columns
    FROM regexp_matches(substr((regexp_match(events, '(' || of_list || ')', 'i'))[1], length(' OF ')), a_column, 'g') word;
    FOR pass IN 1..2 LOOP -- the lock's previous holder may have added this guard
        SELECT * INTO present FROM fencelock.guards(guarded) g WHERE g.guard = wanted.guard;
        SELECT (fencelock.trigger_arguments(tgargs))[2]::text[] INTO recorded FROM pg_trigger
            WHERE tgrelid = guarded AND tgname = guard || '_exists';
        -- Each call of guards() reads all triggers of the database, and the caller may have locked the table.
        IF (present.resource, present.key_column, recorded) IS NOT DISTINCT FROM (resource, key_column, columns) THEN
            is_broken := EXISTS (
                SELECT FROM (SELECT guarded UNION SELECT relid FROM pg_partition_tree(guarded)) parts (part),
                    fencelock.guards(part) g
                WHERE g.guard = wanted.guard AND fencelock.needs_repair(g.problem));
            IF NOT is_broken THEN
                RETURN guard;
            END IF;
        END IF;
        PERFORM pg_advisory_xact_lock(1717923427, guarded::int); -- "fenc" in ASCII
    END LOOP;
    IF present.resource <> resource THEN
        RAISE EXCEPTION 'fencelock: % of % already has a guard for "%"', present.writes, guarded, present.resource
            USING ERRCODE = 'duplicate_object',
                  HINT = format('To replace it, first call fencelock.drop_guard(%L, %L). If a write needs both locks, '
                             || 'create a second trigger that executes fencelock.guard().', guarded, guard);
    END IF;
    IF present.key_column <> key_column OR recorded <> columns THEN
        RAISE WARNING 'fencelock: the guard for "%" replaces the guard for "%" on % of %',
            resource, present.resource, present.writes, guarded
            USING HINT = 'If a write needs both locks, create a second trigger that executes fencelock.guard().';
    END IF;
    IF fencelock.drop_guard(guarded, guard) THEN
        RAISE NOTICE 'fencelock: replacing the guard % of %', guard, guarded;
    END IF;
    -- A table that was guarded before it became a partition gets the parent's guard in place of its own.
    FOR present IN WITH part AS MATERIALIZED ( -- so that guards() runs only for those partitions
                SELECT relid, level FROM pg_partition_tree(guarded)
                JOIN pg_trigger ON tgrelid = relid AND tgname = wanted.guard::name)
            SELECT g.guarded FROM part, fencelock.guards(part.relid) g
            WHERE (g.guard, g.resource) = (wanted.guard, add_guard.resource) ORDER BY part.level LOOP
        PERFORM fencelock.drop_guard(present.guarded, guard);
    END LOOP;
    EXECUTE format('CREATE TRIGGER %I BEFORE %s ON %s FOR EACH ROW EXECUTE FUNCTION fencelock.guard(%s)',
                   guard, events, guarded, concat_ws(', ', quote_literal(resource), quote_literal(key_column)));
    IF columns IS NOT NULL THEN
        events := regexp_replace(events, of_list, '', 'i');
        -- An update that moves a row to another partition fires AFTER DELETE in place of AFTER UPDATE.
        IF events !~* 'DELETE' AND EXISTS (SELECT FROM pg_partition_ancestors(guarded)) THEN
            events := events || ' OR DELETE';
        END IF;
        EXECUTE format(CASE WHEN fencelock.needs_row_trigger(guarded)
                           THEN 'CREATE TRIGGER %I AFTER %s ON %s FOR EACH ROW WHEN (' || is_first || ')'
                           ELSE 'CREATE TRIGGER %I BEFORE %s ON %s' END
                           || ' EXECUTE FUNCTION fencelock.demand_guard(%L, %L)',
                       guard || '_exists', events, guarded, guard, columns);
    END IF;
    PERFORM fencelock.compile_keys(), fencelock.guard_partitions();
    RETURN guard;
END
$$;

PERFORM fencelock.guard_partitions();

-- Converts the guards of release 0.5.0. A comment blocks no writer, whereas new triggers on several
-- tables could deadlock with a payment. The guard's name shows whether its columns still have the names
-- that add_guard() was given, in any order of the writes.
FOR item IN SELECT g.guarded, g.guard, columns
        FROM fencelock.guards() g JOIN pg_class c ON c.oid = g.guarded
            JOIN pg_trigger t ON t.tgrelid = g.guarded AND t.tgname = g.guard,
            fencelock.column_names(g.guarded, t.tgattr) columns
        WHERE g.problem = 'unverified' AND pg_has_role(c.relowner, 'USAGE') AND g.guard IN (
            SELECT fencelock.guard_name(concat_ws(' OR ', head, 'UPDATE OF ' || array_to_string(columns, comma), tail),
                                        g.key_column)
            FROM (VALUES (ARRAY[NULL, 'INSERT', 'DELETE', 'INSERT OR DELETE', 'DELETE OR INSERT'])) v (other_writes),
                unnest(other_writes) head, unnest(other_writes) tail, unnest(ARRAY[',', ', ', ' , ']) comma) LOOP
    EXECUTE format('COMMENT ON TRIGGER %I ON %s IS %L',
                   item.guard || '_exists', item.guarded, 'fencelock guards ' || item.columns::text);
END LOOP;

FOR item IN SELECT * FROM fencelock.guards() WHERE fencelock.needs_repair(problem) LOOP
    RAISE WARNING 'fencelock: the guard % of % must be added again (%)', item.guard, item.guarded, item.problem
        USING HINT = fencelock.repair_hint(item.guarded, item.guard);
END LOOP;

-- What an administrator's load has added must not keep the owner from loading the next kit.
PERFORM fencelock.set_owner(nspowner) FROM pg_namespace
    WHERE nspname = 'fencelock' AND pg_get_userbyid(nspowner) = kit_owner AND kit_owner <> current_user;

END
$kit$;
