-- Fencelock's fence for MariaDB (10.5 and later) and MySQL (8 and later), on InnoDB. The database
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
-- no newer claim can succeed between the check and the commit. With autocommit they protect
-- nothing. Both also change the row: Galera and Group Replication do not share locks between
-- servers, but of two transactions that change one row they commit only one.
--
-- At REPEATABLE READ, a transaction sees the database as of its first plain SELECT. So claim or
-- check before any SELECT: otherwise you may not see what the previous holder committed.
--
-- An equal token is accepted: one holder may write twice. A lower one raises SQLSTATE 45000, error
-- 32001, and changes nothing: ROLLBACK, and acquire the lock again.
--
-- The procedures run with the rights of the user who loaded this file. Applications need EXECUTE on
-- them and no right on the table, so that they cannot lower a token: GRANT EXECUTE ON PROCEDURE
-- payouts.fencelock_claim TO app;

-- A procedure keeps the mode in which it was created. In a strict mode, the trial conversions of
-- fencelock_key() would be errors.
SET @fencelock_sql_mode = @@sql_mode, sql_mode = 'NO_ENGINE_SUBSTITUTION';

-- Binary, so that resource names are compared byte by byte: 'a' and 'A' are different resources.
CREATE TABLE IF NOT EXISTS fencelock_fence (
    resource   VARBINARY(512)  NOT NULL PRIMARY KEY,
    token      BIGINT          NOT NULL CHECK (token > 0),
    claimed_at TIMESTAMP       NOT NULL DEFAULT CURRENT_TIMESTAMP
) ENGINE = InnoDB;

DELIMITER //

-- ---- Loading over an earlier version ----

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
                AND Routine_name IN ('fencelock_claim', 'fencelock_check', 'fencelock_check_shared');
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
        -- Release 0.1.0 stored a name in the character set of its connection.
        INSERT INTO fencelock_fence (resource, token)
            SELECT CONVERT(CONVERT(earlier.resource USING latin1) USING utf8mb4), earlier.token
            FROM fencelock_fence earlier
            WHERE NOT CAST(CONVERT(earlier.resource USING utf8mb4) AS BINARY) <=> earlier.resource
            ON DUPLICATE KEY UPDATE token = GREATEST(fencelock_fence.token, earlier.token);
        ALTER TABLE fencelock_fence ADD COLUMN checks BIGINT UNSIGNED NOT NULL DEFAULT 0;
    END IF;
END //
CALL fencelock_upgrade() //
DROP PROCEDURE fencelock_upgrade //

-- ---- The fence ----

-- The key of a resource's row: its name in UTF-8, whatever the character set of the connection.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_key */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_key(
    the_resource TEXT CHARACTER SET utf8mb4, OUT the_key VARBINARY(512)) SQL SECURITY DEFINER
BEGIN
    DECLARE bytes BLOB DEFAULT the_resource;
    DECLARE as_latin1 TEXT CHARACTER SET latin1;
    DECLARE as_utf8 TEXT CHARACTER SET utf8mb4;
    DECLARE CONTINUE HANDLER FOR SQLWARNING BEGIN END;

    -- A client without a locale, as under cron, declares latin1 and sends UTF-8. Keep those bytes.
    IF LENGTH(the_resource) > CHAR_LENGTH(the_resource) THEN
        SET as_latin1 = the_resource;
        SET as_utf8 = CAST(as_latin1 AS BINARY);
        IF HEX(as_utf8) = HEX(as_latin1) AND HEX(CONVERT(as_latin1 USING utf8mb4)) = HEX(bytes) THEN
            SET bytes = as_utf8;
        END IF;
    END IF;
    IF LENGTH(bytes) > 512 THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32004,
            MESSAGE_TEXT = 'fencelock: a resource has at most 512 bytes';
    END IF;
    SET the_key = bytes;
END //

/*!80000 DROP PROCEDURE IF EXISTS fencelock_refuse */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_refuse(
    token BIGINT, seen BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE message VARCHAR(128) DEFAULT
        CONCAT('fencelock: token ', token, ' is stale: ', seen, ' has been seen; acquire the lock again');

    SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32001, MESSAGE_TEXT = message;
END //

-- Stores `new_token` for the resource, or fails if a higher token has been seen.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_claim */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_claim(
    the_resource TEXT CHARACTER SET utf8mb4, new_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE the_key VARBINARY(512);
    DECLARE seen BIGINT;

    IF the_resource IS NULL OR new_token IS NULL OR new_token <= 0 THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32004,
            MESSAGE_TEXT = 'fencelock: a claim needs a resource and a token above 0';
    END IF;
    CALL fencelock_key(the_resource, the_key);
    -- One statement inserts the row, or locks and updates it. It waits for a concurrent insert of
    -- the same row.
    INSERT INTO fencelock_fence (resource, token) VALUES (the_key, new_token)
        ON DUPLICATE KEY UPDATE
            checks = checks + (token <= new_token),
            claimed_at = IF(token < new_token, CURRENT_TIMESTAMP, claimed_at),
            token = GREATEST(token, new_token);
    SELECT token INTO seen FROM fencelock_fence WHERE resource = the_key FOR UPDATE;
    IF seen > new_token THEN
        CALL fencelock_refuse(new_token, seen);
    END IF;
END //

-- Fails unless `own_token` was claimed and is still the highest. The row stays locked until the
-- transaction ends.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_check */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_check(
    the_resource TEXT CHARACTER SET utf8mb4, own_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE the_key VARBINARY(512);
    DECLARE seen BIGINT;

    CALL fencelock_key(the_resource, the_key);
    SELECT token INTO seen FROM fencelock_fence WHERE resource = the_key FOR UPDATE;
    IF seen > own_token THEN
        CALL fencelock_refuse(own_token, seen);
    END IF;
    IF seen IS NULL OR own_token IS NULL OR seen < own_token THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32002,
            MESSAGE_TEXT = 'fencelock: the token was not claimed; claim it before the first read';
    END IF;
    UPDATE fencelock_fence SET checks = checks + 1 WHERE resource = the_key;
END //

-- A reader's row lock stops only the claims on its own server. Fails if others can take claims,
-- unless the session promises that all holders use this one: SET @fencelock_one_server = 1.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_require_one_server */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_require_one_server() SQL SECURITY DEFINER
BEGIN
    IF CONCAT(@@read_only) NOT IN ('0', 'OFF') THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32005,
            MESSAGE_TEXT = 'fencelock: a shared check cannot protect a read-only replica; use the primary';
    END IF;
    IF @fencelock_one_server IS NOT TRUE AND (FALSE
        /*M! OR EXISTS (SELECT 1 FROM information_schema.global_variables
            WHERE variable_name = 'wsrep_on' AND variable_value = 'ON') */
        /*!80000 OR EXISTS (SELECT 1 FROM performance_schema.global_variables
            WHERE variable_name = 'group_replication_single_primary_mode' AND variable_value = 'OFF'
                OR variable_name = 'wsrep_provider' AND variable_value <> 'none') */) THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32005, MESSAGE_TEXT =
            'fencelock: a shared check cannot protect with several writable servers; lock exclusively and claim';
    END IF;
END //

-- For shared locks, where each holder has its own token: fails if a higher token was claimed, and
-- claims nothing. If the resource was claimed before, new claims wait until this transaction ends.
/*!80000 DROP PROCEDURE IF EXISTS fencelock_check_shared */ /*M! DO 0 */ //
CREATE /*M! OR REPLACE */ PROCEDURE fencelock_check_shared(
    the_resource TEXT CHARACTER SET utf8mb4, own_token BIGINT) SQL SECURITY DEFINER
BEGIN
    DECLARE the_key VARBINARY(512);
    DECLARE seen BIGINT;
    DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;

    IF the_resource IS NULL OR own_token IS NULL OR own_token <= 0 THEN
        SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 32004,
            MESSAGE_TEXT = 'fencelock: a check needs a resource and a token above 0';
    END IF;
    CALL fencelock_require_one_server();
    CALL fencelock_key(the_resource, the_key);
    SAVEPOINT fencelock_reader;
    SELECT token INTO seen FROM fencelock_fence WHERE resource = the_key LOCK IN SHARE MODE;
    -- Without a row, InnoDB has locked the gap, where first claims of other resources insert theirs.
    -- The rollback frees the gap if the transaction used no table before. A plain SELECT would lock
    -- no gap, but it would miss a claim that is not in its snapshot.
    IF seen IS NULL THEN
        BEGIN
            DECLARE CONTINUE HANDLER FOR 1305 BEGIN END; -- autocommit has no savepoints
            ROLLBACK TO SAVEPOINT fencelock_reader;
        END;
    END IF;
    IF seen > own_token THEN
        CALL fencelock_refuse(own_token, seen);
    END IF;
END //

DELIMITER ;

CALL fencelock_restore_grants();
DROP PROCEDURE fencelock_restore_grants;
SET sql_mode = @fencelock_sql_mode;
