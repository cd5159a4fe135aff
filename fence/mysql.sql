-- Fencelock's fence for MariaDB (10.6 and later) and MySQL (8 and later), on InnoDB. The database
-- stores the highest token that it has seen for each resource, and rejects lower ones. Load this
-- file into each database, with the server's own client. Loading it again keeps tokens and rights:
--
--     fencelock fence mysql | mariadb payouts
--
-- In the transaction of every protected write:
--
--     START TRANSACTION;
--     CALL fencelock_claim('invoice/INV-55102', 417);   -- before the first read
--     SELECT ... FOR UPDATE;  UPDATE ... ;
--     COMMIT;
--
-- fencelock_claim() stores the token before anything is read, so a stale writer is rejected even
-- when the new holder has not written yet. Later transactions of the same holder can use
-- fencelock_check() instead. Both lock the resource's fence row until the transaction ends, so that
-- no newer claim can succeed between the check and the commit. Outside a transaction they would
-- protect nothing, so they fail. Both also change the row: Galera and Group Replication do not share
-- locks between servers, but of two transactions that change one row they commit only one.
--
-- At REPEATABLE READ, a transaction sees the database as of its first plain SELECT. If that snapshot
-- lacks what the previous holder committed, a claim or check raises SQLSTATE 40001, error 32007:
-- ROLLBACK, and repeat the transaction.
--
-- An equal token is accepted: one holder may write twice. A lower one raises SQLSTATE 45000, error
-- 32001: ROLLBACK, and acquire the lock again.
--
-- The procedures run with the rights of the user who loaded this file. Applications need EXECUTE on
-- them and no right on the table, so that they cannot lower a token: GRANT EXECUTE ON PROCEDURE
-- payouts.fencelock_claim TO app;

-- A procedure keeps the mode in which it was created. In a strict mode, the trial conversions of
-- fencelock_alias() would be errors.
SET @fencelock_sql_mode = @@sql_mode, sql_mode = 'NO_ENGINE_SUBSTITUTION';

-- This session may have loaded the kit into another database before.
SET @fencelock_grants = NULL;

-- Concurrent loads take turns, or they would drop each other's procedures. Galera may refuse GET_LOCK.
SET @fencelock_takes_turns = NOT EXISTS (SELECT 1
    /*M! FROM information_schema.global_variables WHERE variable_name = 'wsrep_on' AND variable_value = 'ON' */
    /*!80000 FROM performance_schema.global_variables WHERE variable_name = 'wsrep_provider' AND variable_value <> 'none' */);
DO IF(@fencelock_takes_turns, GET_LOCK('fencelock_load', 60), 0);

-- Binary, so that resource names are compared byte by byte: 'a' and 'A' are different resources.
CREATE TABLE IF NOT EXISTS fencelock_fence (
    resource   VARBINARY(512)  NOT NULL PRIMARY KEY,
    token      BIGINT          NOT NULL CHECK (token > 0),
    claimed_at TIMESTAMP       NOT NULL DEFAULT CURRENT_TIMESTAMP
) ENGINE = InnoDB;

DELIMITER //

-- ---- Loading over an earlier version ----

-- During a load, old procedures call new ones. So a procedure never changes its parameters.
--
-- MariaDB replaces a procedure and keeps its grants. MySQL can only drop it, and its grants with it.
-- So only MySQL runs the comments that begin with !80000, and only MariaDB those with M!.
-- DO 0 stands in for an empty statement, which a driver cannot send among others.
DROP PROCEDURE IF EXISTS fencelock_restore_grants //
CREATE PROCEDURE fencelock_restore_grants() SQL SECURITY INVOKER
BEGIN
    DECLARE i INT DEFAULT 0;

    WHILE i < JSON_LENGTH(@fencelock_grants) DO
        SET @fencelock_grant = JSON_UNQUOTE(JSON_EXTRACT(@fencelock_grants, CONCAT('$[', i, ']')));
        PREPARE fencelock_grant FROM @fencelock_grant;
        EXECUTE fencelock_grant;
        DEALLOCATE PREPARE fencelock_grant;
        SET i = i + 1;
    END WHILE;
END //

DROP PROCEDURE IF EXISTS fencelock_save_grants //
CREATE PROCEDURE fencelock_save_grants() SQL SECURITY INVOKER
BEGIN
    DECLARE EXIT HANDLER FOR SQLSTATE '42000' -- access denied
        SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT =
            'fencelock: cannot keep grants on the procedures; load as an administrator, or first SET @fencelock_drop_grants = 1';

    SET @fencelock_grants = NULL;
    IF @fencelock_drop_grants IS NOT TRUE AND EXISTS (SELECT 1 FROM information_schema.routines
            WHERE routine_schema = DATABASE() AND routine_name = 'fencelock_claim') THEN
        SELECT JSON_ARRAYAGG(CONCAT(
                'GRANT ', REPLACE(Proc_priv, 'Grant', 'GRANT OPTION'), ' ON PROCEDURE ', Routine_name,
                ' TO ', QUOTE(User), '@', QUOTE(Host)))
            INTO @fencelock_grants FROM mysql.procs_priv
            WHERE Db = DATABASE() AND Routine_type = 'PROCEDURE' AND Proc_priv <> ''
                -- Grants outlive DROP DATABASE, and cannot be given again without their procedure.
                AND Routine_name IN (SELECT kit.routine_name FROM information_schema.routines kit
                    WHERE kit.routine_schema = DATABASE() AND kit.routine_name IN (
                        'fencelock_claim', 'fencelock_claim_slot', 'fencelock_check', 'fencelock_check_shared',
                        'fencelock_claim_all', 'fencelock_claim_locks', 'fencelock_join',
                        'fencelock_require_transaction'));
        CALL fencelock_restore_grants(); -- if it must fail, then before anything is dropped
    END IF;
END //
/*!80000 CALL fencelock_save_grants() */ /*M! DO 0 */ //
DROP PROCEDURE fencelock_save_grants //

DROP PROCEDURE IF EXISTS fencelock_upgrade //
CREATE PROCEDURE fencelock_upgrade() SQL SECURITY INVOKER
BEGIN
    IF NOT EXISTS (SELECT 1 FROM information_schema.columns WHERE table_schema = DATABASE()
                   AND table_name = 'fencelock_fence' AND column_name = 'checks') THEN
        -- Release 0.1.0 stored no aliases. Add those of latin1; a claim or check adds the others.
        INSERT INTO fencelock_fence (resource, token)
            SELECT CONVERT(CONVERT(earlier.resource USING latin1) USING utf8mb4), earlier.token
            FROM fencelock_fence earlier
            WHERE NOT CAST(CONVERT(earlier.resource USING utf8mb4) AS BINARY) <=> earlier.resource
                AND LENGTH(CONVERT(CONVERT(earlier.resource USING latin1) USING utf8mb4)) <= 512
            ON DUPLICATE KEY UPDATE token = GREATEST(fencelock_fence.token, earlier.token);
        ALTER TABLE fencelock_fence ADD COLUMN checks BIGINT UNSIGNED NOT NULL DEFAULT 0;
    END IF;
    -- An earlier kit may also have been loaded over this one. Its procedures lack the comment.
    SET @fencelock_has_marks = (SELECT COUNT(*) = 2 FROM information_schema.routines WHERE routine_schema = DATABASE()
        AND routine_name IN ('fencelock_claim', 'fencelock_claim_all') AND routine_comment = 'with has_permits');
    IF NOT EXISTS (SELECT 1 FROM information_schema.columns WHERE table_schema = DATABASE()
                   AND table_name = 'fencelock_fence' AND column_name = 'has_permits') THEN
        SET @fencelock_has_marks = FALSE;
        ALTER TABLE fencelock_fence ADD COLUMN has_permits BOOLEAN NOT NULL DEFAULT FALSE;
    END IF;
    SET @fencelock_had_claim_locks = EXISTS (SELECT 1 FROM information_schema.routines
        WHERE routine_schema = DATABASE() AND routine_name = 'fencelock_claim_locks');
END //
CALL fencelock_upgrade() //
DROP PROCEDURE fencelock_upgrade //

-- ---- The fence ----

-- CONVERT takes no variable, and a trigger may not run dynamic SQL.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_decode */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_decode(
    bytes VARBINARY(512), encoding VARBINARY(64), OUT decoded TEXT CHARACTER SET utf8mb4) SQL SECURITY DEFINER
BEGIN
    DECLARE CONTINUE HANDLER FOR SQLWARNING SET decoded = NULL;

    CASE encoding
        WHEN 'armscii8' THEN SET decoded = CONVERT(bytes USING armscii8);
        WHEN 'big5' THEN SET decoded = CONVERT(bytes USING big5);
        WHEN 'cp1250' THEN SET decoded = CONVERT(bytes USING cp1250);
        WHEN 'cp1251' THEN SET decoded = CONVERT(bytes USING cp1251);
        WHEN 'cp1256' THEN SET decoded = CONVERT(bytes USING cp1256);
        WHEN 'cp1257' THEN SET decoded = CONVERT(bytes USING cp1257);
        WHEN 'cp850' THEN SET decoded = CONVERT(bytes USING cp850);
        WHEN 'cp852' THEN SET decoded = CONVERT(bytes USING cp852);
        WHEN 'cp866' THEN SET decoded = CONVERT(bytes USING cp866);
        WHEN 'cp932' THEN SET decoded = CONVERT(bytes USING cp932);
        WHEN 'dec8' THEN SET decoded = CONVERT(bytes USING dec8);
        WHEN 'eucjpms' THEN SET decoded = CONVERT(bytes USING eucjpms);
        WHEN 'euckr' THEN SET decoded = CONVERT(bytes USING euckr);
        WHEN 'gb2312' THEN SET decoded = CONVERT(bytes USING gb2312);
        WHEN 'gbk' THEN SET decoded = CONVERT(bytes USING gbk);
        WHEN 'geostd8' THEN SET decoded = CONVERT(bytes USING geostd8);
        WHEN 'greek' THEN SET decoded = CONVERT(bytes USING greek);
        WHEN 'hebrew' THEN SET decoded = CONVERT(bytes USING hebrew);
        WHEN 'hp8' THEN SET decoded = CONVERT(bytes USING hp8);
        WHEN 'keybcs2' THEN SET decoded = CONVERT(bytes USING keybcs2);
        WHEN 'koi8r' THEN SET decoded = CONVERT(bytes USING koi8r);
        WHEN 'koi8u' THEN SET decoded = CONVERT(bytes USING koi8u);
        WHEN 'latin1' THEN SET decoded = CONVERT(bytes USING latin1);
        WHEN 'latin2' THEN SET decoded = CONVERT(bytes USING latin2);
        WHEN 'latin5' THEN SET decoded = CONVERT(bytes USING latin5);
        WHEN 'latin7' THEN SET decoded = CONVERT(bytes USING latin7);
        WHEN 'macce' THEN SET decoded = CONVERT(bytes USING macce);
        WHEN 'macroman' THEN SET decoded = CONVERT(bytes USING macroman);
        WHEN 'sjis' THEN SET decoded = CONVERT(bytes USING sjis);
        WHEN 'tis620' THEN SET decoded = CONVERT(bytes USING tis620);
        WHEN 'ujis' THEN SET decoded = CONVERT(bytes USING ujis);
        /*!80000 WHEN 'gb18030' THEN SET decoded = CONVERT(bytes USING gb18030) */ /*M! WHEN '' THEN DO 0 */;
        ELSE SET decoded = NULL;
    END CASE;
END //

-- A resource is bytes, such as a binary UUID, and its row has exactly that key. If the bytes are text
-- in another character set than UTF-8, the resource has a second row, which all holders share: its
-- alias, the same text in UTF-8. The higher token of the two counts. NULL: there is no alias.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_alias */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_alias(
    bytes VARBINARY(512), OUT the_alias BLOB) SQL SECURITY DEFINER
BEGIN
    -- Of the variables that SET NAMES sets, a procedure sees only this one as its caller does.
    DECLARE encoding VARBINARY(64) DEFAULT NULLIF(@@character_set_results, '');
    DECLARE decoded TEXT CHARACTER SET utf8mb4;
    DECLARE CONTINUE HANDLER FOR SQLWARNING BEGIN END;

    SET decoded = CONVERT(bytes USING utf8mb4);
    IF CAST(decoded AS BINARY) <=> bytes THEN
        -- A client without a locale, as under cron, declares latin1 and sends UTF-8.
        SET encoding = NULLIF(encoding, 'latin1');
    ELSEIF encoding LIKE 'utf8%' THEN -- not the client's text, but perhaps that of a column
        SET encoding = @@character_set_database;
    ELSEIF encoding IS NULL OR encoding = 'binary' THEN -- some drivers convert results themselves
        SET encoding = IF(@@character_set_database LIKE 'utf8%', 'latin1', @@character_set_database);
    END IF;
    IF encoding NOT LIKE 'utf8%' THEN
        CALL fencelock_decode(bytes, encoding, decoded);
        SET the_alias = decoded;
    END IF;
    -- A byte without a character becomes a question mark, which would join different resources.
    IF the_alias = bytes OR LENGTH(the_alias) > 512
        OR LENGTH(the_alias) - LENGTH(REPLACE(the_alias, '?', ''))
            > LENGTH(bytes) - LENGTH(REPLACE(bytes, '?', '')) THEN
        SET the_alias = NULL;
    END IF;
END //

/*!80000 DROP PROCEDURE IF EXISTS fencelock_refuse */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_refuse(
    token BIGINT, seen BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE message VARCHAR(128) DEFAULT
        CONCAT('fencelock: token ', token, ' is stale: ', seen, ' has been seen; acquire the lock again');

    SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32001, MESSAGE_TEXT = message;
END //

/*!80000 DROP PROCEDURE IF EXISTS fencelock_refuse_snapshot */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_refuse_snapshot() SQL SECURITY DEFINER
BEGIN
    SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 32007, MESSAGE_TEXT =
        'fencelock: a holder has committed since this transaction first read; repeat the transaction';
END //

-- With innodb_snapshot_isolation, the default since 11.6, MariaDB cannot lock a row that is newer
-- than the snapshot: it rolls back with error 1020. A stale token must still be refused as stale.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_refuse_if_stale */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_refuse_if_stale(
    the_key VARBINARY(512), own_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE seen BIGINT;
    DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;

    SELECT token INTO seen FROM fencelock_fence WHERE resource = the_key;
    IF seen > own_token THEN
        CALL fencelock_refuse(own_token, seen);
    END IF;
END //

-- A claim should not take the transaction's snapshot: after a later SELECT ... FOR UPDATE, a plain read
-- would miss the commit for which it waited. With innodb_snapshot_isolation, a locking read finds an
-- outdated snapshot without taking one. Other servers need a plain read.
/*!80000 DO 0 */ /*M! SET @fencelock_test = IF(
    EXISTS (SELECT 1 FROM information_schema.global_variables WHERE variable_name = 'innodb_snapshot_isolation'),
    'server', 'compare') */ //
/*!80000 DROP PROCEDURE IF EXISTS fencelock_choose_snapshot_test */ /*M! DO 0 */ //
/*!80000 CREATE PROCEDURE fencelock_choose_snapshot_test(OUT snapshot_test VARBINARY(8)) SQL SECURITY DEFINER
    SET snapshot_test = 'compare' */
/*M! EXECUTE IMMEDIATE CONCAT('CREATE OR REPLACE PROCEDURE fencelock_choose_snapshot_test(
    OUT snapshot_test VARBINARY(8)) SQL SECURITY DEFINER SET snapshot_test = ', QUOTE(@fencelock_test)) */ //

-- Fails if there is a snapshot, and the locked row `the_key` has changed since. The server then rolls
-- back the whole transaction. A server that lacks the variable cannot even parse it, and does nothing.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_check_snapshot */ /*M! DO 0 */ //
/*!80000 CREATE PROCEDURE fencelock_check_snapshot(the_key VARBINARY(512)) SQL SECURITY DEFINER DO 0 */
/*M! SET @fencelock_body = IF(@fencelock_test = 'server',
    'BEGIN
        DECLARE n_rows INT;
        DECLARE EXIT HANDLER FOR 1020 CALL fencelock_refuse_snapshot();

        SET STATEMENT innodb_snapshot_isolation = ON FOR
            SELECT COUNT(*) INTO n_rows FROM fencelock_fence WHERE resource = the_key LOCK IN SHARE MODE;
    END',
    'DO 0') */ //
/*!80000 DO 0 */ /*M! EXECUTE IMMEDIATE CONCAT('CREATE OR REPLACE PROCEDURE fencelock_check_snapshot(
    the_key VARBINARY(512)) SQL SECURITY DEFINER ', @fencelock_body) */ //

-- Locks the row, but does not change it: a transaction sees a row that it has changed, whatever its
-- snapshot, so fencelock_check_snapshot() would pass.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_lock_row */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_lock_row(
    the_key VARBINARY(512), new_token BIGINT, OUT latest BIGINT UNSIGNED) SQL SECURITY DEFINER
BEGIN
    DECLARE seen BIGINT;
    DECLARE EXIT HANDLER FOR 1020 BEGIN
        CALL fencelock_refuse_if_stale(the_key, new_token);
        CALL fencelock_refuse_snapshot();
    END;

    -- One statement inserts the row or locks it. It waits for a concurrent insert of the same row.
    INSERT INTO fencelock_fence (resource, token) VALUES (the_key, new_token)
        ON DUPLICATE KEY UPDATE checks = checks;
    SELECT token, checks INTO seen, latest FROM fencelock_fence WHERE resource = the_key FOR UPDATE;
    IF seen > new_token THEN
        CALL fencelock_refuse(new_token, seen);
    END IF;
    IF seen = new_token AND latest = 0 THEN -- the row is new: no holder came before
        SET latest = NULL;
    END IF;
END //

-- If the key is that of a slot, sets has_permits in the row of its name, so that fencelock_take_rows()
-- need not search for the permits of other names. Other holders of the name wait for the one transaction
-- that sets this mark. Fails if the name has a higher token.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_mark_name */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_mark_name(
    the_key VARBINARY(512), own_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE the_slot VARBINARY(512) DEFAULT SUBSTRING_INDEX(the_key, X'1F', -1);
    DECLARE the_name VARBINARY(512) DEFAULT LEFT(the_key, LENGTH(the_key) - LENGTH(the_slot) - 1);
    DECLARE seen BIGINT;
    DECLARE is_marked BOOLEAN;

    IF the_slot <> the_key AND HEX(the_slot) REGEXP '^(3[0-9])+$' THEN
        -- If the row exists, this takes only a shared lock. A read would lock the gap if it does not.
        INSERT IGNORE INTO fencelock_fence (resource, token, has_permits) VALUES (the_name, 1, TRUE);
        SELECT token, has_permits INTO seen, is_marked FROM fencelock_fence WHERE resource = the_name LOCK IN SHARE MODE;
        IF seen > own_token THEN
            CALL fencelock_refuse(own_token, seen);
        END IF;
        IF NOT is_marked THEN
            UPDATE fencelock_fence SET has_permits = TRUE WHERE resource = the_name;
        END IF;
    END IF;
END //

-- Stores the token in one row. Fails if that row, or the row of one of its slots, has a higher token.
--
-- A locking scan of the slots also locks the gap up to the next row, where other resources insert theirs.
-- So a row of our own ends the scan. That row stays, because an insert waits for any reader that has
-- locked the gap, which only a first claim should do. A key that leaves no room for it has no slots.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_claim_row */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_claim_row(
    the_key VARBINARY(512), new_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE last_key VARBINARY(512) DEFAULT IF(LENGTH(the_key) <= 510, CONCAT(the_key, X'1F3A'), the_key);
    DECLARE seen BIGINT;
    DECLARE EXIT HANDLER FOR 1020 BEGIN
        CALL fencelock_refuse_if_stale(the_key, new_token);
        CALL fencelock_refuse_snapshot();
    END;

    IF LOCATE(X'1F', the_key) THEN
        CALL fencelock_mark_name(the_key, new_token);
    END IF;
    -- One statement inserts each row or locks it. It waits for a concurrent insert of the same row.
    INSERT INTO fencelock_fence (resource, token, checks) VALUES (the_key, new_token, 1), (last_key, 1, 0)
        ON DUPLICATE KEY UPDATE
            checks = checks + (resource = the_key AND token <= new_token),
            claimed_at = IF(resource = the_key AND token < new_token, CURRENT_TIMESTAMP, claimed_at),
            token = IF(resource = the_key, GREATEST(token, new_token), token);
    SELECT token INTO seen FROM fencelock_fence FORCE INDEX (PRIMARY)
        WHERE (resource = the_key OR resource BETWEEN CONCAT(the_key, X'1F30') AND last_key)
            AND (token > new_token OR resource = last_key)
        ORDER BY resource LIMIT 1 FOR UPDATE;
    IF seen > new_token THEN
        CALL fencelock_refuse(new_token, seen);
    END IF;
END //

-- Fails outside a transaction. A savepoint lasts exactly where row locks do: in a transaction, and in a trigger.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_require_transaction */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_require_transaction() SQL SECURITY DEFINER
BEGIN
    DECLARE EXIT HANDLER FOR 1305 SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32008,
        MESSAGE_TEXT = 'fencelock: a claim or check outside a transaction protects nothing; START TRANSACTION first';

    IF @@autocommit /*M! AND NOT @@in_transaction */ THEN
        SAVEPOINT fencelock_probe;
        RELEASE SAVEPOINT fencelock_probe;
    END IF;
END //

-- Reads MariaDB's settings directly, because information_schema takes a hundred times as long. A
-- procedure cannot name a variable that the server lacks, so the load chooses the names. Servers
-- before 10.6.2 cannot create a procedure in this way.
SET @fencelock_create = 'DO 0' /*M!100602 , @fencelock_create = (SELECT CONCAT(
        'CREATE OR REPLACE PROCEDURE fencelock_read_switches(OUT switched_on VARBINARY(255)) SQL SECURITY DEFINER ',
        'SET switched_on = CONCAT_WS(SPACE(1), ',
        GROUP_CONCAT('IF(@@global.', variable_name, ', ', QUOTE(LOWER(variable_name)), ', NULL)'), ')')
    FROM information_schema.global_variables WHERE variable_name IN ('wsrep_on',
        IF(EXISTS (SELECT 1 FROM information_schema.global_variables WHERE variable_name = 'transaction_read_only'),
           'transaction_read_only', 'tx_read_only'))) */ //
/*M! EXECUTE IMMEDIATE @fencelock_create */ /*!80000 DO 0 */ //

-- A reader's row lock stops only the claims on its own server. Fails if others can take claims,
-- unless the session promises that all holders use this one: SET @fencelock_one_server = 1.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_require_one_server */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_require_one_server() SQL SECURITY DEFINER
BEGIN
    DECLARE switched_on VARBINARY(255);
    -- The procedure is missing, or names a variable that an upgrade of the server has removed.
    DECLARE CONTINUE HANDLER FOR 1193, 1305, 1457
        /*M! SELECT GROUP_CONCAT(LOWER(variable_name)) INTO switched_on FROM information_schema.global_variables
            WHERE variable_name IN ('tx_read_only', 'transaction_read_only', 'wsrep_on') AND variable_value = 'ON' */
        /*!80000 RESIGNAL */;

    /*M! CALL fencelock_read_switches(switched_on) */
    /*!80000 SET switched_on = IF(@@global.transaction_read_only, 'transaction_read_only', NULL) */;
    IF CONCAT(@@read_only) NOT IN ('0', 'OFF') OR @@innodb_read_only OR switched_on LIKE '%read_only%' THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32005,
            MESSAGE_TEXT = 'fencelock: a shared check cannot protect a read-only replica; use the primary';
    END IF;
    IF @fencelock_one_server IS NOT TRUE AND (switched_on LIKE '%wsrep_on%'
        /*!80000 OR EXISTS (SELECT 1 FROM performance_schema.global_variables
            WHERE variable_name = 'group_replication_single_primary_mode' AND variable_value = 'OFF'
                OR variable_name = 'wsrep_provider' AND variable_value <> 'none') */) THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32005, MESSAGE_TEXT =
            'fencelock: a shared check cannot protect with several writable servers; lock exclusively and claim';
    END IF;
END //

/*!80000 DROP PROCEDURE IF EXISTS fencelock_lock_row_shared */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_lock_row_shared(
    the_key VARBINARY(512), own_token BIGINT, OUT latest BIGINT UNSIGNED) SQL SECURITY DEFINER
BEGIN
    DECLARE seen BIGINT;
    DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;
    DECLARE EXIT HANDLER FOR 1020 BEGIN
        CALL fencelock_refuse_if_stale(the_key, own_token);
        CALL fencelock_refuse_snapshot();
    END;

    SAVEPOINT fencelock_reader;
    SELECT token, checks INTO seen, latest FROM fencelock_fence WHERE resource = the_key LOCK IN SHARE MODE;
    -- Without a row, InnoDB has locked the gap, where first claims of other resources insert theirs.
    -- The rollback frees the gap if the transaction used no table before. A plain SELECT would lock
    -- no gap, but it would miss a claim that is not in its snapshot.
    IF seen IS NULL THEN
        ROLLBACK TO SAVEPOINT fencelock_reader;
    END IF;
    IF seen > own_token THEN
        CALL fencelock_refuse(own_token, seen);
    END IF;
END //

/*!80000 DROP PROCEDURE IF EXISTS fencelock_share_row */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_share_row(
    the_key VARBINARY(512), own_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE latest BIGINT UNSIGNED;

    CALL fencelock_lock_row_shared(the_key, own_token, latest);
    IF latest IS NOT NULL THEN
        CALL fencelock_check_snapshot(the_key);
    END IF;
END //

-- Fails if the transaction's snapshot lacks the last transaction of a holder. It works on every server,
-- and leaves the caller's earlier writes and savepoints in place, unless the session has
-- innodb_snapshot_isolation on.
--
-- It compares `checks`, which each transaction of a holder changes, with a plain read. That read takes
-- a snapshot, and the rollback drops it again only if the transaction used no table before.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_compare_snapshot */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_compare_snapshot(
    the_key VARBINARY(512), own_token BIGINT, is_shared BOOLEAN, OUT latest BIGINT UNSIGNED) SQL SECURITY DEFINER
BEGIN
    DECLARE visible BIGINT UNSIGNED;
    DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;

    SAVEPOINT fencelock_before_snapshot;
    IF is_shared THEN
        CALL fencelock_lock_row_shared(the_key, own_token, latest);
    ELSE
        CALL fencelock_lock_row(the_key, own_token, latest);
    END IF;
    IF latest IS NOT NULL THEN
        SELECT checks INTO visible FROM fencelock_fence WHERE resource = the_key;
        ROLLBACK TO SAVEPOINT fencelock_before_snapshot;
        IF latest <> IFNULL(visible, 0) THEN -- a row that only marks its name has no checks
            CALL fencelock_refuse_snapshot();
        END IF;
    END IF;
END //

-- Makes one claim or shared check. `snapshot_test` says how it finds an outdated snapshot:
--
--   none     The caller knows that the transaction has no snapshot.
--   compare  By fencelock_compare_snapshot().
--   server   By fencelock_check_snapshot(), which is for servers with innodb_snapshot_isolation.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_enter */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_enter(
    the_resource VARBINARY(512), own_token BIGINT, is_shared BOOLEAN, snapshot_test VARBINARY(8)) SQL SECURITY DEFINER
BEGIN
    DECLARE the_alias BLOB;
    DECLARE latest BIGINT UNSIGNED;

    IF the_resource IS NULL OR own_token IS NULL OR own_token <= 0 THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32004,
            MESSAGE_TEXT = 'fencelock: a claim or check needs a resource and a token above 0';
    END IF;
    IF is_shared THEN
        CALL fencelock_require_one_server();
    END IF;
    IF snapshot_test = 'compare' THEN
        CALL fencelock_compare_snapshot(the_resource, own_token, is_shared, latest);
    END IF;
    CALL fencelock_alias(the_resource, the_alias);
    IF is_shared THEN
        CALL fencelock_share_row(the_resource, own_token);
        IF the_alias IS NOT NULL THEN
            CALL fencelock_share_row(the_alias, own_token);
        END IF;
    ELSE
        IF snapshot_test = 'server' THEN
            CALL fencelock_lock_row(the_resource, own_token, latest);
            CALL fencelock_check_snapshot(the_resource);
        END IF;
        CALL fencelock_claim_row(the_resource, own_token);
        IF the_alias IS NOT NULL THEN
            CALL fencelock_lock_row(the_alias, own_token, latest);
            CALL fencelock_check_snapshot(the_alias);
            CALL fencelock_claim_row(the_alias, own_token);
        END IF;
    END IF;
END //

-- Stores `new_token` for the resource. Fails if a higher token has been seen, or if the transaction's
-- snapshot is outdated.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_claim */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_claim(
    the_resource VARBINARY(512), new_token BIGINT) SQL SECURITY DEFINER COMMENT 'with has_permits'
BEGIN
    DECLARE snapshot_test VARBINARY(8);

    CALL fencelock_require_transaction();
    CALL fencelock_choose_snapshot_test(snapshot_test);
    CALL fencelock_enter(the_resource, new_token, FALSE, snapshot_test);
END //

-- Fails unless `own_token` was claimed and is still the highest. The row stays locked until the
-- transaction ends.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_check */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_check(
    the_resource VARBINARY(512), own_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE the_alias BLOB;
    DECLARE seen BIGINT;
    DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;
    DECLARE EXIT HANDLER FOR 1020 BEGIN
        CALL fencelock_refuse_if_stale(the_resource, own_token);
        CALL fencelock_refuse_snapshot();
    END;

    CALL fencelock_require_transaction();
    CALL fencelock_alias(the_resource, the_alias);
    SAVEPOINT fencelock_before_check;
    SELECT token INTO seen FROM fencelock_fence WHERE resource = the_resource FOR UPDATE;
    IF the_alias IS NOT NULL AND IFNULL(seen, 0) < own_token THEN -- claimed on another connection?
        SELECT token INTO seen FROM fencelock_fence WHERE resource = the_alias FOR UPDATE;
    END IF;
    IF seen > own_token THEN
        CALL fencelock_refuse(own_token, seen);
    END IF;
    IF seen IS NULL OR own_token IS NULL OR seen < own_token THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32002,
            MESSAGE_TEXT = 'fencelock: the token was not claimed; claim it before the first read';
    END IF;
    -- After these reads, the claim could not drop a snapshot that it takes.
    ROLLBACK TO SAVEPOINT fencelock_before_check;
    CALL fencelock_claim(the_resource, own_token);
END //

-- For shared locks, where each holder has its own token: fails if a higher token was claimed, and
-- claims nothing. If the resource was claimed before, new claims wait until this transaction ends.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_check_shared */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_check_shared(
    the_resource VARBINARY(512), own_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE snapshot_test VARBINARY(8);

    CALL fencelock_require_transaction();
    CALL fencelock_choose_snapshot_test(snapshot_test);
    CALL fencelock_enter(the_resource, own_token, TRUE, snapshot_test);
END //

-- For counted locks: refuses the earlier holders of this slot, and fails after a later exclusive
-- claim. No lock name has the byte between the name and the slot.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_claim_slot */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_claim_slot(
    the_resource VARBINARY(512), the_slot BIGINT, new_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE the_key BLOB DEFAULT CONCAT(the_resource, X'1F', the_slot);
    DECLARE snapshot_test VARBINARY(8);
    DECLARE latest BIGINT UNSIGNED;

    IF the_key IS NULL OR the_slot < 0 OR LENGTH(the_key) > 512 THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32004,
            MESSAGE_TEXT = 'fencelock: the claim of a slot needs a resource of at most 505 bytes and a slot from 0';
    END IF;
    CALL fencelock_require_transaction();
    CALL fencelock_choose_snapshot_test(snapshot_test);
    IF snapshot_test = 'compare' AND new_token > 0 THEN
        CALL fencelock_compare_snapshot(the_resource, new_token, TRUE, latest);
    END IF;
    -- If the name has a row, its check keeps a lock, and a later comparison could not drop its snapshot.
    IF latest IS NOT NULL THEN
        CALL fencelock_require_one_server();
        CALL fencelock_compare_snapshot(the_key, new_token, FALSE, latest);
        SET snapshot_test = 'none';
    END IF;
    CALL fencelock_enter(the_resource, new_token, TRUE, snapshot_test);
    CALL fencelock_enter(the_key, new_token, FALSE, snapshot_test);
END //

-- A claim or shared check for a transaction that should survive the refusal of an outdated snapshot.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_join */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_join(
    the_resource VARBINARY(512), own_token BIGINT, is_shared BOOLEAN) SQL SECURITY DEFINER
BEGIN
    CALL fencelock_require_transaction();
    CALL fencelock_enter(the_resource, own_token, is_shared, 'compare');
END //

-- ---- The permits of an earlier kit ----

-- The procedures above mark the name of each new permit, and only those below rely on the marks. So this
-- is the moment to mark the names of earlier permits.
DROP PROCEDURE IF EXISTS fencelock_mark_earlier_permits //
CREATE PROCEDURE fencelock_mark_earlier_permits() SQL SECURITY INVOKER
BEGIN
    DECLARE the_name VARBINARY(512);
    DECLARE marked_names CURSOR FOR -- A cursor locks nothing.
        SELECT DISTINCT LEFT(resource, LENGTH(resource) - LENGTH(SUBSTRING_INDEX(resource, X'1F', -1)) - 1)
        FROM fencelock_fence
        WHERE LOCATE(X'1F', resource) AND HEX(SUBSTRING_INDEX(resource, X'1F', -1)) REGEXP '^(3[0-9])+$';
    DECLARE EXIT HANDLER FOR NOT FOUND COMMIT;

    IF NOT @fencelock_has_marks THEN
        -- This changes nothing, but waits for the open transactions, whose permits the cursor would miss.
        ALTER TABLE fencelock_fence ALTER COLUMN has_permits SET DEFAULT FALSE;
        OPEN marked_names;
        LOOP
            FETCH marked_names INTO the_name;
            INSERT INTO fencelock_fence (resource, token, has_permits) VALUES (the_name, 1, TRUE)
                ON DUPLICATE KEY UPDATE has_permits = TRUE;
            COMMIT;
        END LOOP;
    END IF;
END //
CALL fencelock_mark_earlier_permits() //
DROP PROCEDURE fencelock_mark_earlier_permits //

-- ---- All claims of a transaction in one call ----

-- Parses one entry of the list that fencelock_claim_all() takes.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_read_claim */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_read_claim(
    entry BLOB, OUT kind BLOB, OUT token BIGINT, OUT resource BLOB) SQL SECURITY DEFINER
BEGIN
    DECLARE digits BLOB DEFAULT SUBSTRING_INDEX(SUBSTRING(entry, 3), ' ', 1);

    SET kind = LEFT(entry, 1), token = digits, resource = UNHEX(SUBSTRING(entry, LENGTH(digits) + 4));
    IF (LEFT(entry, 2) IN ('x ', 's ', 'c ') AND token > 0 AND CAST(token AS BINARY) = digits
        AND LENGTH(resource) BETWEEN 1 AND 512) IS NOT TRUE THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32004,
            MESSAGE_TEXT = 'fencelock: each claim needs x, s or c, a token above 0, up to 512 bytes in hex, and a comma';
    END IF;
END //

-- Does one thing for each claim of the list. An error ends with the number of its claim.
--
--   claim    makes the claim, without a test of the snapshot
--   compare  calls fencelock_compare_snapshot()
--   lock     locks the row, but does not change it
--   mark     calls fencelock_mark_name()
--   stale    fails if the token is stale
--   blocked  fails if another transaction has locked the row
/*!80000 DROP PROCEDURE IF EXISTS fencelock_visit_claims */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_visit_claims(
    claims LONGBLOB, task VARBINARY(8)) SQL SECURITY DEFINER
BEGIN
    DECLARE entry, kind, the_resource BLOB;
    DECLARE own_token BIGINT;
    DECLARE ignored BIGINT UNSIGNED;
    DECLARE entry_at INT DEFAULT 1;
    DECLARE entry_number, condition_number, error_code INT DEFAULT 0;
    DECLARE message VARCHAR(128);
    DECLARE EXIT HANDLER FOR 1205, 32001 BEGIN
        GET /*!80000 STACKED */ DIAGNOSTICS condition_number = NUMBER;
        WHILE condition_number > 0 AND error_code NOT IN (1205, 32001) DO -- MariaDB adds notes after the error
            GET /*!80000 STACKED */ DIAGNOSTICS CONDITION condition_number
                error_code = MYSQL_ERRNO, message = MESSAGE_TEXT;
            SET condition_number = condition_number - 1;
        END WHILE;
        SET message = CONCAT(LEFT(message, 112), ' (claim ', entry_number, ')');
        RESIGNAL SET MESSAGE_TEXT = message;
    END;

    WHILE entry_at <= LENGTH(claims) DO
        SET entry = SUBSTRING(claims, entry_at, LOCATE(',', claims, entry_at) - entry_at),
            entry_at = entry_at + LENGTH(entry) + 1, entry_number = entry_number + 1;
        CALL fencelock_read_claim(entry, kind, own_token, the_resource);
        IF kind = 's' AND task IN ('compare', 'lock', 'mark') THEN
            CALL fencelock_require_one_server();
        END IF;
        CASE
            WHEN task = 'claim' AND kind = 'c' THEN CALL fencelock_check(the_resource, own_token);
            WHEN task = 'claim' THEN CALL fencelock_enter(the_resource, own_token, kind = 's', 'none');
            WHEN task = 'compare' AND kind = 'c' THEN BEGIN END; -- a check has its own test
            WHEN task = 'compare' THEN CALL fencelock_compare_snapshot(the_resource, own_token, kind = 's', ignored);
            WHEN task = 'lock' AND kind = 's' THEN CALL fencelock_lock_row_shared(the_resource, own_token, ignored);
            WHEN task = 'lock' THEN CALL fencelock_lock_row(the_resource, own_token, ignored);
            WHEN task = 'mark' THEN CALL fencelock_mark_name(the_resource, own_token);
            WHEN task = 'stale' THEN CALL fencelock_refuse_if_stale(the_resource, own_token);
            WHEN task = 'blocked' THEN BEGIN
                DECLARE EXIT HANDLER FOR 3572 -- MySQL's error for NOWAIT
                    SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1205,
                        MESSAGE_TEXT = 'Lock wait timeout exceeded; try restarting transaction';

                /*M! SET STATEMENT innodb_lock_wait_timeout = 0 FOR */
                SELECT COUNT(*) INTO ignored FROM fencelock_fence WHERE resource = the_resource
                    FOR UPDATE /*!80000 NOWAIT */;
            END;
        END CASE;
    END WHILE;
END //

-- Makes the claims, or with `changes` = 0 only locks their rows. Exclusive names take one statement, unless
-- they are slots or may need an alias. At a stale token or a name with permits, that statement overflows on
-- purpose, which no sql_mode forgives. The server undoes it, and each claim is then made on its own.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_take_rows */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_take_rows(claims LONGBLOB, changes INT) SQL SECURITY DEFINER
taking: BEGIN
    DECLARE first_token BIGINT DEFAULT CAST(SUBSTRING(SUBSTRING_INDEX(claims, ' ', 2), 3) AS SIGNED);
    -- All names, with a zero byte before each and after the last. NULL unless all entries are exclusive claims.
    DECLARE bytes LONGBLOB DEFAULT
        UNHEX(REPLACE(CONCAT(',', claims, 'x ', first_token, ' '), CONCAT(',x ', first_token, ' '), '00'));

    IF bytes IS NULL THEN -- The tokens may differ.
        SET bytes = UNHEX(REGEXP_REPLACE(CONVERT(CONCAT(',', claims, 'x 1 ') USING latin1) COLLATE latin1_bin,
                                         ',x [1-9][0-9]{0,17} ', '00'));
    END IF;
    IF first_token > 0 AND CAST(CONVERT(bytes USING utf8mb4) AS BINARY) = bytes AND NOT LOCATE(X'1F', bytes)
            AND LEFT(IFNULL(@@character_set_results, ''), 6) IN ('utf8mb', 'utf8', 'latin1', 'binary', '') THEN
        BEGIN
            DECLARE EXIT HANDLER FOR 1690 BEGIN END;
            DECLARE EXIT HANDLER FOR 1020 BEGIN
                CALL fencelock_visit_claims(claims, 'stale');
                CALL fencelock_refuse_snapshot();
            END;
            DECLARE EXIT HANDLER FOR 1205 BEGIN
                CALL fencelock_visit_claims(claims, 'blocked');
                RESIGNAL;
            END;

            IF LOCATE(',', claims) = LENGTH(claims) AND LENGTH(bytes) BETWEEN 3 AND 514 THEN -- cheaper for one name
                INSERT INTO fencelock_fence (resource, token, checks)
                    VALUES (SUBSTRING(bytes, 2, LENGTH(bytes) - 2), first_token, changes)
                    ON DUPLICATE KEY UPDATE checks = IF(token > first_token OR has_permits, ~0 + token, checks + changes),
                        claimed_at = IF(changes AND token < first_token, CURRENT_TIMESTAMP, claimed_at),
                        token = GREATEST(token, changes * first_token);
            ELSE
                INSERT INTO fencelock_fence (resource, token, checks)
                    SELECT UNHEX(hex), IF(LENGTH(hex) BETWEEN 2 AND 1024, own_token, ~0 + own_token), changes
                    FROM JSON_TABLE(CONVERT(CONCAT('[[', REPLACE(REPLACE(
                            SUBSTRING(claims, 3, LENGTH(claims) - 3), ',x ', '"],['), ' ', ',"'), '"]]') USING latin1),
                        '$[*]' COLUMNS (own_token BIGINT PATH '$[0]', hex VARCHAR(1026) CHARACTER SET ascii PATH '$[1]')) own
                    ON DUPLICATE KEY UPDATE checks = IF(token > own_token OR has_permits, ~0 + token, checks + changes),
                        claimed_at = IF(changes AND token < own_token, CURRENT_TIMESTAMP, claimed_at),
                        token = GREATEST(token, changes * own_token);
            END IF;
            LEAVE taking;
        END;
    END IF;
    CALL fencelock_visit_claims(claims, IF(changes, 'claim', 'lock'));
END //

-- fencelock_compare_snapshot() for a list, with one rollback for all its names. It compares the sum of their
-- `checks`, which can only rise.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_compare_all */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_compare_all(claims LONGBLOB) SQL SECURITY DEFINER
BEGIN
    DECLARE entries LONGTEXT CHARACTER SET utf8mb4 DEFAULT CONCAT('[["',
        REPLACE(REPLACE(CONVERT(LEFT(claims, LENGTH(claims) - 1) USING utf8mb4), ',', '"],["'), ' ', '","'), '"]]');
    DECLARE latest, visible DECIMAL(30) DEFAULT 0;
    DECLARE has_new_row BOOLEAN;

    comparing: REPEAT
        SAVEPOINT fencelock_before_snapshot;
        CALL fencelock_take_rows(claims, 0);
        SELECT SUM(checks), MIN(checks) = 0 INTO latest, has_new_row
            FROM JSON_TABLE(entries, '$[*]' COLUMNS (hex VARCHAR(1026) CHARACTER SET ascii PATH '$[2]')) own
            STRAIGHT_JOIN fencelock_fence FORCE INDEX (PRIMARY) ON resource = UNHEX(hex)
            /*M! LOCK IN SHARE MODE */ /*!80000 FOR SHARE OF fencelock_fence */;
        IF latest = visible THEN -- No holder came before, or none since the last round.
            LEAVE comparing;
        ELSEIF latest IS NOT NULL THEN -- Without any row, the rollback only frees the gaps.
            SELECT IFNULL(SUM(checks), 0) INTO visible
                FROM JSON_TABLE(entries, '$[*]' COLUMNS (hex VARCHAR(1026) CHARACTER SET ascii PATH '$[2]')) own
                STRAIGHT_JOIN fencelock_fence FORCE INDEX (PRIMARY) ON resource = UNHEX(hex);
        END IF;
        ROLLBACK TO SAVEPOINT fencelock_before_snapshot;
        IF latest <> visible THEN
            CALL fencelock_refuse_snapshot();
        END IF;
    -- Even if the snapshot stays, the rollback frees a new row, so another holder can come between.
    UNTIL has_new_row IS NOT TRUE END REPEAT;
END //

-- Makes the claims in a transaction that may have a snapshot, and keeps its earlier writes at a refusal.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_compare_and_take */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_compare_and_take(claims LONGBLOB) SQL SECURITY DEFINER
BEGIN
    IF LOCATE(',', claims) = LENGTH(claims) OR LOCATE('c ', claims) THEN
        CALL fencelock_visit_claims(claims, 'compare');
    ELSE
        CALL fencelock_compare_all(claims);
    END IF;
    CALL fencelock_take_rows(claims, 1);
END //

-- The same without a plain read, where the server can find an outdated snapshot. It then rolls back the
-- whole transaction.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_test_and_take */ /*M! DO 0 */ //
/*!80000 CREATE PROCEDURE fencelock_test_and_take(claims LONGBLOB) SQL SECURITY DEFINER
    CALL fencelock_compare_and_take(claims) */
/*M! EXECUTE IMMEDIATE CONCAT('CREATE OR REPLACE PROCEDURE fencelock_test_and_take(claims LONGBLOB) SQL SECURITY DEFINER ',
    IF(@fencelock_test = 'server', 'SET STATEMENT innodb_snapshot_isolation = ON FOR CALL fencelock_take_rows(claims, 1)',
       'CALL fencelock_compare_and_take(claims)')) */ //

-- Whether a transaction has begun explicitly, or has used a table.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_has_begun */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_has_begun(OUT has_begun BOOLEAN) SQL SECURITY DEFINER
BEGIN
    DECLARE CONTINUE HANDLER FOR 1766 SET has_begun = TRUE;

    -- MySQL has no such variable, but refuses to set this one in an active transaction.
    /*M! SET has_begun = @@in_transaction */
    /*!80000 SET has_begun = FALSE; SET SESSION session_track_gtids = @@session.session_track_gtids */;
END //

-- Makes any number of claims in one round trip. Fails outside a transaction.
--
-- claims   For each one: x (claim), s (shared check) or c (check), the token, the resource in hex, and a
--          comma, as in 'x 417 696e76,s 418 6162,'. Sort them by resource, or transactions can deadlock.
-- wait_ms  The longest wait for each row, rounded up to seconds. A shorter limit of the session stays.
--          NULL adds no limit.
-- step     join     claims in a transaction that may have read, like fencelock_join()
--          resumed  does the same, and marks the transaction with a savepoint
--          begun    claims in a transaction that has not read, and marks it
--          first    does the same, but refuses a transaction that is already active
--          last     fails unless the mark is still there, which proves that the transaction has not
--                   ended in between, and then claims
--          test and mark are only for fencelock_claim_locks().
/*!80000 DROP PROCEDURE IF EXISTS fencelock_claim_all */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_claim_all(
    claims LONGBLOB, wait_ms BIGINT, step VARBINARY(16)) SQL SECURITY DEFINER COMMENT 'with has_permits'
BEGIN
    DECLARE usual_wait BIGINT UNSIGNED DEFAULT @@innodb_lock_wait_timeout;
    DECLARE has_begun BOOLEAN;
    DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN
        IF wait_ms IS NOT NULL THEN
            SET innodb_lock_wait_timeout = usual_wait;
        END IF;
        RESIGNAL;
    END;

    IF claims IS NULL OR step IS NULL OR step NOT IN ('join', 'resumed', 'begun', 'first', 'last', 'test', 'mark') THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32004,
            MESSAGE_TEXT = 'fencelock: the call needs a list of claims, and the step join, resumed, begun, first or last';
    END IF;
    IF step <> 'last' THEN
        /*M! SET has_begun = @@in_transaction */ /*!80000 CALL fencelock_has_begun(has_begun) */;
    END IF;
    IF step = 'first' AND has_begun THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32009,
            MESSAGE_TEXT = 'fencelock: a transaction is already open; COMMIT or ROLLBACK first';
    END IF;
    IF step = 'last' THEN
        BEGIN
            DECLARE EXIT HANDLER FOR 1305 SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32010,
                MESSAGE_TEXT = 'fencelock: the transaction that made the claims has ended; ROLLBACK';
            RELEASE SAVEPOINT fencelock_work;
        END;
    ELSEIF @@autocommit AND NOT has_begun THEN
        CALL fencelock_require_transaction();
    END IF;
    IF wait_ms IS NOT NULL THEN
        -- KILL QUERY runs no handler. The client can then restore the limit from this variable.
        SET @fencelock_wait = usual_wait,
            innodb_lock_wait_timeout = CAST(LEAST(usual_wait, GREATEST(CEILING(wait_ms / 1000), 1)) AS UNSIGNED);
    END IF;
    BEGIN
        -- To a package, these two errors would mean that nothing was done.
        DECLARE EXIT HANDLER FOR 1305, 1370 SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32011,
            MESSAGE_TEXT = 'fencelock: a procedure of the kit cannot be called; ROLLBACK, and finish or repeat its load';

        CASE
            WHEN claims = '' THEN BEGIN END;
            WHEN step = 'mark' THEN CALL fencelock_visit_claims(claims, 'mark');
            -- A transaction that has not begun has no snapshot. But with autocommit, none has begun in a trigger
            -- or function either, whose statement may have read.
            WHEN step IN ('begun', 'first', 'last') OR NOT (has_begun OR @@autocommit) THEN
                CALL fencelock_take_rows(claims, 1);
            WHEN step = 'test' THEN CALL fencelock_test_and_take(claims);
            ELSE CALL fencelock_compare_and_take(claims);
        END CASE;
    END;
    IF wait_ms IS NOT NULL THEN
        SET innodb_lock_wait_timeout = usual_wait;
    END IF;
    IF step IN ('resumed', 'begun', 'first') THEN
        SAVEPOINT fencelock_work;
    END IF;
END //

-- What the packages call. It is fencelock_claim_all() for a caller that lets it end the transaction, so a
-- trigger cannot call it:
--
-- join, resumed  take no snapshot on MariaDB, where a refusal can roll back the whole transaction. A read-only
--                one then takes its place, so that a caller that carries on cannot commit the rest of its work.
-- begun, first   need an empty transaction. They commit the marks of fencelock_mark_name() before they claim,
--                so that a name's first permit does not block its others.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_claim_locks */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_claim_locks(
    claims LONGBLOB, wait_ms BIGINT, step VARBINARY(16)) SQL SECURITY DEFINER
BEGIN
    IF step IN ('join', 'resumed') THEN
        BEGIN
            DECLARE EXIT HANDLER FOR 32001, 32007 BEGIN
                DECLARE CONTINUE HANDLER FOR 1305 BEGIN
                    DECLARE CONTINUE HANDLER FOR 1399 BEGIN END; -- XA itself allows only a rollback now
                    START TRANSACTION READ ONLY;
                    SAVEPOINT fencelock_refused; -- tells a package that the transaction was rolled back
                END;

                RELEASE SAVEPOINT fencelock_before_claims;
                RESIGNAL;
            END;

            SAVEPOINT fencelock_before_claims;
            CALL fencelock_claim_all(claims, wait_ms, 'test');
        END;
        IF step = 'resumed' THEN
            SAVEPOINT fencelock_work;
        END IF;
    ELSEIF step IN ('begun', 'first') AND LOCATE('s ', claims) AND (LOCATE('1f3', claims) OR LOCATE('1F3', claims)) THEN
        CALL fencelock_claim_all('', NULL, step);
        CALL fencelock_claim_all(claims, wait_ms, 'mark');
        COMMIT AND CHAIN NO RELEASE;
        CALL fencelock_claim_all(claims, wait_ms, 'begun');
    ELSE
        CALL fencelock_claim_all(claims, wait_ms, step);
    END IF;
END //

CALL fencelock_restore_grants() //

-- Gives the new procedure to the accounts that may call fencelock_claim_all(), if this account can see them.
DROP PROCEDURE IF EXISTS fencelock_copy_grants //
CREATE PROCEDURE fencelock_copy_grants() SQL SECURITY INVOKER
BEGIN
    DECLARE EXIT HANDLER FOR SQLSTATE '42000' BEGIN END; -- access denied

    IF NOT @fencelock_had_claim_locks THEN
        SELECT JSON_ARRAYAGG(CONCAT('GRANT EXECUTE ON PROCEDURE fencelock_claim_locks TO ', QUOTE(User),
                                    /*M! IF(Host = '', '', */ CONCAT('@', QUOTE(Host)) /*M! ) */)) -- a role has no host
            INTO @fencelock_grants FROM mysql.procs_priv
            WHERE Db = DATABASE() AND Routine_name = 'fencelock_claim_all' AND FIND_IN_SET('Execute', Proc_priv);
        CALL fencelock_restore_grants();
    END IF;
END //

DELIMITER ;

CALL fencelock_copy_grants();
DROP PROCEDURE fencelock_copy_grants;
DROP PROCEDURE fencelock_restore_grants;
DO IF(@fencelock_takes_turns, RELEASE_LOCK('fencelock_load'), 0);
SET sql_mode = @fencelock_sql_mode;
