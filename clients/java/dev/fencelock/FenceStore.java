package dev.fencelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;

/** A kit of fence/: what a fenced transaction sends to the database, and what the answers mean. */
enum FenceStore {
    POSTGRESQL("SELECT fencelock.claim(?, ?)", "SELECT fencelock.check_shared(?, ?)",
        List.of("FL001"), List.of("3F000", "42883"), List.of("25P01", "25P02", "3B001")),
    MYSQL("CALL fencelock_claim(UNHEX(?), ?)", "CALL fencelock_check_shared(UNHEX(?), ?)",
        List.of("32001"), List.of("1305"), List.of("1305")),
    // A row of the shared check means stale. The reader then keeps this snapshot, and needs no write lock.
    SQLITE("INSERT INTO fencelock_claim VALUES (?, ?)",
        "SELECT 1 FROM fencelock_fence, (SELECT ? AS name) WHERE resource IN (name, CAST(name AS BLOB)) AND token > ?",
        List.of("fencelock: stale token"), List.of("no such table"), List.of("no such savepoint"));

    record Claim(String resource, long token, boolean isShared) implements Comparable<Claim> {
        /** In byte order, as in all packages, so that two transactions cannot deadlock on their fence rows. */
        @Override
        public int compareTo(Claim other) {
            return Arrays.compareUnsigned(resource.getBytes(UTF_8), other.resource.getBytes(UTF_8));
        }

        LockLost lost(Throwable cause) {
            return new LockLost(resource + ": the database has seen a higher token than " + token, cause)
                .withCommit(Commit.NOT_COMMITTED);
        }
    }

    /** Between a name and its slot. No lock name has a control character. */
    static final String SLOT_SEPARATOR = "\u001f";
    private static final int MYSQL_RESOURCE_MAX = 512;
    private static final String ACTIVE_SQL_TRANSACTION = "25001";
    private static final List<String> UNCLAIMED = List.of("FL002", "32002");

    private final String claimSql;
    private final String checkSharedSql;
    private final List<String> stale;
    private final List<String> noKit;
    private final List<String> ended;

    FenceStore(String claimSql, String checkSharedSql, List<String> stale, List<String> noKit, List<String> ended) {
        this.claimSql = claimSql;
        this.checkSharedSql = checkSharedSql;
        this.stale = stale;
        this.noKit = noKit;
        this.ended = ended;
    }

    static FenceStore of(Connection connection) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        return switch (product) {
            case "PostgreSQL" -> POSTGRESQL;
            case "MySQL", "MariaDB" -> MYSQL;
            case "SQLite" -> SQLITE;
            default -> throw new InvalidArgument("connection",
                "there is no fence for " + product + ": use PostgreSQL, MySQL or SQLite");
        };
    }

    /**
     * JDBC does not say whether a transaction is in progress, but its access mode can be set only before. SQLite cannot tell,
     * and refuses a claim from an outdated snapshot by itself.
     */
    boolean isIdle(Connection connection) throws SQLException {
        try {
            if (this == POSTGRESQL)
                connection.setReadOnly(connection.isReadOnly());
            else if (this == MYSQL)
                execute(connection, connection.isReadOnly() ? "SET TRANSACTION READ ONLY" : "SET TRANSACTION READ WRITE");
            return true;
        } catch (SQLException error) {
            if (ACTIVE_SQL_TRANSACTION.equals(error.getSQLState()))
                return false;
            throw error;
        }
    }

    /** For a transaction that is not idle: it may have read, so a first claim would come too late. */
    void requireClaimed(Connection connection, Claim claim) throws SQLException {
        if (claim.isShared)
            throw FenceException.inTransaction(null);
        try {
            send(connection, claim, this == MYSQL ? "CALL fencelock_check(UNHEX(?), ?)" : "SELECT fencelock.check(?, ?)");
        } catch (SQLException error) {
            if (reports(error, UNCLAIMED))
                throw FenceException.inTransaction(error);
            throw error;
        }
    }

    void send(Connection connection, Claim claim) throws SQLException {
        send(connection, claim, claim.isShared ? checkSharedSql : claimSql);
    }

    private void send(Connection connection, Claim claim, String sql) throws SQLException {
        if (this == MYSQL && claim.resource.contains(SLOT_SEPARATOR)
            && claim.resource.getBytes(UTF_8).length > MYSQL_RESOURCE_MAX)
            throw new InvalidArgument("lock", "the name and its slot exceed MySQL's 512 bytes: use a shorter name");
        try (var statement = connection.prepareStatement(sql)) {
            // MySQL compares bytes, which must not depend on the character set of a holder's connection.
            statement.setString(1, this == MYSQL ? HexFormat.of().formatHex(claim.resource.getBytes(UTF_8)) : claim.resource);
            statement.setLong(2, claim.token);
            statement.execute();
            if (this == SQLITE && claim.isShared && statement.getResultSet().next())
                throw claim.lost(null);
        } catch (SQLException error) {
            if (reports(error, stale))
                throw claim.lost(error);
            if (reports(error, noKit))
                throw new FenceException("NO_KIT", "this database has no fence: load the output of `fencelock fence "
                    + name().toLowerCase(Locale.ROOT) + "`", error);
            throw error;
        }
    }

    /** The savepoint disappears with its transaction, so its release proves that the work ended in the one of the claims. */
    <T, E extends Exception> T callInSavepoint(Connection connection, Fence.Query<T, E> work) throws SQLException, E {
        execute(connection, "SAVEPOINT fencelock");
        T result = work.call(connection);
        try {
            execute(connection, "RELEASE SAVEPOINT fencelock");
        } catch (SQLException error) {
            if (reports(error, ended))
                throw new FenceException("TRANSACTION_ENDED", "the fenced transaction ended inside the work, by a commit, a "
                    + "rollback or a database error that was caught: later statements were not protected", error);
            throw error;
        }
        return result;
    }

    void rollBack(Connection connection) throws SQLException {
        // If SQLite has ended the transaction, its driver fails to roll back, and then commits each later statement.
        if (this == SQLITE && !connection.getAutoCommit())
            execute(connection, "SAVEPOINT fencelock"); // begins a transaction if none is open
        connection.rollback();
    }

    private boolean reports(SQLException error, List<String> codes) {
        return switch (this) {
            case POSTGRESQL -> codes.contains(String.valueOf(error.getSQLState()));
            case MYSQL -> codes.contains(String.valueOf(error.getErrorCode()));
            case SQLITE -> codes.stream().anyMatch(error.toString()::contains);
        };
    }

    private static void execute(Connection connection, String sql) throws SQLException {
        try (var statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }
}
