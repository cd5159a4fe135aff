package dev.fencelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * The SQL statements and error codes of the fence in each database. This enum is separate from the public
 * {@link FenceStore}, where a new value would break programs that switch over it.
 *
 * <p>So that any {@link Fence.Executor} can run them, the statements have no parameters, contain no characters that drivers
 * treat as placeholders, and return no result that must be read. Others are in {@link ClaimBatch} and {@link H2Fence}.
 */
enum Dialect {
    POSTGRESQL(List.of("FL001"), List.of("3F000", "42883"), List.of("25P01", "25P02", "3B001"), List.of("55P03")),
    // Error 1370 means that the procedure is not granted.
    MYSQL(List.of("32001"), List.of("1305", "1370", "32011"), List.of("1305"), List.of("1205")),
    SQLITE(List.of("fencelock: stale token", "integer overflow"), List.of("no such table"), List.of("no such savepoint"),
        List.of("database is locked")),
    H2(List.of("FL001"), List.of("42S02", "42S03", "42S04"), List.of("25P01"), List.of("HYT00"));

    /** What a transaction may already have done when the claims are sent. */
    enum Past { NOTHING, MAY_HAVE_READ, HAS_CLAIMED }

    record Claim(String resource, long token, boolean isShared) implements Comparable<Claim> {
        /** Sorts claims in byte order. All client libraries claim in this order, which prevents deadlocks. */
        @Override
        public int compareTo(Claim other) {
            return Arrays.compareUnsigned(resource.getBytes(UTF_8), other.resource.getBytes(UTF_8));
        }
    }

    static final String BLOCKER = "another transaction has the fence row locked. That transaction belongs to a paused "
        + "holder, or was left open after its lock was released";
    /**
     * Separates a lock name from a permit number. It is unambiguous because lock names cannot contain control
     * characters.
     */
    static final String SLOT_SEPARATOR = "\u001f";
    private static final String SQLITE_CLAIM = "INSERT INTO fencelock_claim VALUES (%s, %s)";
    // This query fails with an integer overflow if a higher token is recorded. Otherwise the reader keeps this snapshot, so
    // it needs no write lock.
    private static final String SQLITE_CHECK_SHARED = "SELECT abs(-9223372036854775807 - (token > 0)) FROM fencelock_fence, "
        + "(SELECT %s AS name) WHERE resource IN (name, CAST(name AS BLOB)) AND token > %s";
    private static final int SQLITE_ARGUMENTS_MAX = 100;
    private static final String ACTIVE_SQL_TRANSACTION = "25001";
    private static final List<String> UNCLAIMED = List.of("FL002", "32002");
    private static final List<String> MYSQL_CANNOT_PREPARE = List.of("1295");
    // The error that the kit raises outside a transaction.
    private static final List<String> MYSQL_OUTSIDE = List.of("32008");

    private final List<String> stale;
    private final List<String> noKit;
    private final List<String> ended;
    private final List<String> blocked;

    Dialect(List<String> stale, List<String> noKit, List<String> ended, List<String> blocked) {
        this.stale = stale;
        this.noKit = noKit;
        this.ended = ended;
        this.blocked = blocked;
    }

    static Dialect of(Connection connection) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        return switch (product) {
            case "PostgreSQL" -> POSTGRESQL;
            case "MySQL", "MariaDB" -> MYSQL;
            case "SQLite" -> SQLITE;
            case "H2" -> {
                H2Fence.requireVersion(connection);
                yield H2;
            }
            default -> throw new InvalidArgument("connection",
                "there is no fence for " + product + ": use PostgreSQL, MySQL or SQLite, or H2 for tests");
        };
    }

    /**
     * Returns whether the connection has no transaction in progress. JDBC cannot report that, so this method tries to
     * set the access mode, which is allowed only before a transaction. For SQLite it always returns true, but SQLite
     * itself refuses a claim from an outdated snapshot. H2 can only tell whether the transaction has written.
     */
    boolean isIdle(Connection connection) throws SQLException {
        try {
            if (this == POSTGRESQL)
                connection.setReadOnly(connection.isReadOnly());
            else if (this == MYSQL)
                execute(connection, connection.isReadOnly() ? "SET TRANSACTION READ ONLY" : "SET TRANSACTION READ WRITE");
            else if (this == H2)
                execute(connection, H2Fence.REQUIRE_NO_WRITES);
            return true;
        } catch (SQLException error) {
            if (ACTIVE_SQL_TRANSACTION.equals(error.getSQLState()))
                return false;
            throw error;
        }
    }

    /**
     * Throws a FenceException unless the executor runs its statements in a transaction. For SQLite, call it after the
     * claim, because the driver may begin the transaction only with that statement.
     */
    void requireTransaction(Fence.Executor executor) throws SQLException {
        try {
            executor.execute(this == SQLITE ? "BEGIN" : "SAVEPOINT fencelock_probe");
            executor.execute(this == SQLITE ? "ROLLBACK" : "RELEASE SAVEPOINT fencelock_probe");
        } catch (SQLException | RuntimeException error) {
            if (this == SQLITE && reports(error, List.of("cannot start a transaction within")))
                return;
            // In SQLite, this error means that BEGIN and ROLLBACK ran on different connections.
            if (reports(error, this == SQLITE ? List.of("no transaction is active") : ended))
                throw FenceException.noTransaction(error);
            if (this != MYSQL || !reports(error, MYSQL_CANNOT_PREPARE)) // Otherwise the kit's own test remains.
                throw error;
        }
        if (this == SQLITE)
            throw FenceException.noTransaction(null);
    }

    FenceException noKit(Throwable cause) {
        if (this == H2)
            return new FenceException("NO_KIT", "this database has no fence: add this line to schema.sql or to a migration: "
                + H2Fence.KIT, cause);
        String more = switch (this) {
            case POSTGRESQL -> ". Guards may be missing too: check `SELECT * FROM fencelock.guards()` after the load";
            case MYSQL -> ", and grant the application EXECUTE on fencelock_claim_locks";
            default -> "";
        };
        return new FenceException("NO_KIT", "this database has no fence, or its fence is older than this package: load the "
            + "output of `fencelock fence " + name().toLowerCase(Locale.ROOT) + "`" + more, cause);
    }

    /**
     * Sends the claims, and waits at most {@code limit} for each fence row, or without a limit if it is null. If the
     * application has set a shorter limit, that limit stays. SQLite and H2 use their own timeouts instead.
     */
    void send(Fence.Executor executor, List<Claim> claims, Past past, Duration limit) throws SQLException {
        if (this == MYSQL) {
            new ClaimBatch(claims, limit).sendToMysql(executor, past, "join");
        } else if (this == POSTGRESQL && past == Past.HAS_CLAIMED) {
            new ClaimBatch(claims, limit).checkInPostgresql(executor);
        } else if (this == POSTGRESQL) {
            new ClaimBatch(claims, limit).sendToPostgresql(executor, "");
        } else {
            // Send exclusive claims first: once a transaction has read, SQLite no longer lets it wait for the write lock.
            if (this == SQLITE)
                claims = claims.stream().sorted(Comparator.comparing(Claim::isShared)).toList();
            for (Claim claim : claims)
                sendToEmbedded(executor, claim, limit != null);
        }
    }

    /** Returns the advice for the message about a claim that waits for a paused holder. */
    String remedy() {
        return switch (this) {
            case POSTGRESQL -> "Call fencelock.set_idle_timeout() once, so that PostgreSQL ends a paused transaction";
            case MYSQL -> "Set idle_transaction_timeout (MySQL: wait_timeout) on the application's connections, "
                + "so that the server ends a paused transaction";
            case SQLITE -> "End the process that has the write lock: SQLite never ends a paused transaction";
            case H2 -> "To wait longer, add LOCK_TIMEOUT to the database's URL";
        };
    }

    private void sendToEmbedded(Fence.Executor executor, Claim claim, boolean isLimited) throws SQLException {
        String sql = claim.isShared ? SQLITE_CHECK_SHARED : SQLITE_CLAIM;
        try {
            if (this == H2)
                H2Fence.claim(executor, claim);
            else if (executor instanceof PreparingExecutor preparing)
                preparing.executePrepared(sql.formatted("?", "?"), claim.resource, claim.token);
            else
                executor.execute(sql.formatted(literal(claim.resource), claim.token));
        } catch (SQLException | RuntimeException error) {
            throwIfRefused(executor, claim, isLimited, error);
            throw error;
        }
    }

    /** Throws the package's own exception if the error is one of the fence's. */
    void throwIfRefused(Fence.Executor executor, Claim claim, boolean isLimited, Exception error) {
        if (reports(error, stale))
            throw StaleToken.error(this, executor, claim, error);
        if (reports(error, UNCLAIMED))
            throw FenceException.inTransaction(error);
        if (this == MYSQL && reports(error, MYSQL_OUTSIDE))
            throw FenceException.noTransaction(error);
        if (reports(error, noKit))
            throw noKit(error);
        if ((isLimited || this == H2) && reports(error, blocked))
            throw new FenceException("BLOCKED", claim.resource + ": the claim timed out because " + BLOCKER
                + ". Retry your transaction. " + remedy(), error);
    }

    /**
     * Returns an SQL expression for the text. SQLite's is built from code points, because casting a blob would depend
     * on the database's encoding.
     */
    String literal(String text) {
        String hex = HexFormat.of().formatHex(text.getBytes(UTF_8));
        int[] points = text.codePoints().toArray();
        return switch (this) {
            case POSTGRESQL -> "convert_from(decode('" + hex + "', 'hex'), 'UTF8')";
            case MYSQL, H2 -> "X'" + hex + "'";
            case SQLITE -> IntStream.range(0, points.length)
                .mapToObj(i -> (i == 0 ? "" : i % SQLITE_ARGUMENTS_MAX == 0 ? ") || char(" : ", ") + points[i])
                .collect(Collectors.joining("", "char(", ")"));
        };
    }

    /** Returns whether the error says that a savepoint or its transaction is gone. */
    boolean reportsEnd(Throwable error) {
        return reports(error, ended);
    }

    void rollBack(Connection connection) throws SQLException {
        // Make sure that a transaction is open. If SQLite has already ended it, the driver's rollback fails, and the
        // driver then commits each later statement.
        if (this == SQLITE && !connection.getAutoCommit())
            execute(connection, "SAVEPOINT fencelock"); // begins a transaction if none is open
        connection.rollback();
    }

    /**
     * Returns whether the error, or any of its causes, has one of the codes. Frameworks wrap the driver's error,
     * sometimes in an SQLException of their own.
     */
    boolean reports(Throwable given, List<String> codes) {
        return given != null
            && (given instanceof SQLException error && hasCode(error, codes) || reports(given.getCause(), codes));
    }

    private boolean hasCode(SQLException error, List<String> codes) {
        return switch (this) {
            case POSTGRESQL, H2 -> codes.contains(String.valueOf(error.getSQLState()));
            case MYSQL -> codes.contains(String.valueOf(error.getErrorCode()));
            case SQLITE -> codes.stream().anyMatch(error.toString()::contains);
        };
    }

    static void execute(Connection connection, String sql) throws SQLException {
        try (var statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }
}
