package dev.fencelock;

import dev.fencelock.Dialect.Claim;
import dev.fencelock.Dialect.Past;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Set;

/**
 * Sends the statements before and after the work of {@link Fence#run}. A savepoint marks the transaction. It disappears
 * with its transaction, so its release fails if the work has ended the transaction early.
 */
final class MarkedTransaction {
    private static final String MARK = "SAVEPOINT fencelock";
    private static final String RELEASE_MARK = "RELEASE SAVEPOINT fencelock";
    private static final String RELEASE_KIT_MARK = "RELEASE SAVEPOINT fencelock_work";
    private static final String IN_FAILED_SQL_TRANSACTION = "25P02";
    // The errors of MySQL's kit for a transaction that was already open, and for one that has ended.
    private static final List<String> MYSQL_ACTIVE = List.of("32009");
    private static final List<String> MYSQL_ENDED = List.of("32010");
    /** Other connections may have a commit() that does more, or that refuses, as in a distributed transaction. */
    private static final Set<String> COMMITTING_PLAINLY =
        Set.of("org.postgresql.jdbc.PgConnection", "com.zaxxer.hikari.pool.HikariProxyConnection");

    private final Dialect store;
    private final Connection connection;
    private final PreparingExecutor executor;
    /**
     * PostgreSQL's driver sends each statement of a prepared text as a message of its own, in one round trip. Another
     * driver may send the whole text. Pgpool-II would then miss the claim's write, and send later reads to a standby.
     */
    private final boolean splitsTexts;
    private boolean isOwn;

    /** Throws IN_TRANSACTION if the application has a transaction open, or leaves that check to {@link #begin}. */
    MarkedTransaction(Dialect store, Connection connection) throws SQLException {
        this.store = store;
        this.connection = connection;
        this.executor = new PreparingExecutor(connection);
        this.splitsTexts = store == Dialect.POSTGRESQL && "PostgreSQL JDBC Driver".equals(connection.getMetaData().getDriverName())
            && !PostgresqlDriver.savesAutomatically(connection);
        // MySQL's kit checks this together with the claims. But that is too late if we turn auto-commit off first,
        // because turning it on again would commit the application's transaction.
        if (store != Dialect.MYSQL || connection.getAutoCommit())
            requireIdle();
    }

    /** Returns false as long as the connection's transaction may be the application's, which must not be rolled back. */
    boolean isOwn() {
        return isOwn;
    }

    /** Returns whether {@link #finish} also commits. The driver's commit() then has nothing to send. */
    boolean commitsWithCheck() {
        return splitsTexts && COMMITTING_PLAINLY.contains(connection.getClass().getName());
    }

    void begin(List<Claim> claims, Duration limit) throws SQLException {
        if (splitsTexts) {
            new ClaimBatch(claims, limit).sendToPostgresql(executor, "; " + MARK);
        } else if (store == Dialect.MYSQL) {
            beginInMysql(claims, limit);
        } else {
            store.send(executor, claims, Past.NOTHING, limit);
            executor.execute(MARK);
        }
    }

    /**
     * Throws if the work has ended the transaction early. Except in PostgreSQL, it checks the shared claims again, because
     * the first claim of a resource does not wait for readers.
     */
    void finish(List<Claim> shared, Duration limit) throws SQLException {
        boolean callsKit = store == Dialect.MYSQL && !shared.isEmpty();
        try {
            // Pgpool-II would answer the statements below by closing the connection.
            if (store == Dialect.POSTGRESQL && PostgresqlDriver.isInFailedTransaction(connection))
                throw new SQLException("the transaction is aborted", IN_FAILED_SQL_TRANSACTION);
            if (splitsTexts)
                executor.executePrepared(RELEASE_MARK + (commitsWithCheck() ? "; COMMIT" : ""));
            else if (callsKit)
                new ClaimBatch(shared, limit).sendToMysql(executor, Past.NOTHING, "last");
            else if (store == Dialect.MYSQL) // This needs no kit, so the work may have changed the database.
                executor.execute(RELEASE_KIT_MARK);
            else
                executor.execute(store == Dialect.H2 ? H2Fence.REQUIRE_CLAIM : RELEASE_MARK);
        } catch (SQLException error) {
            if (callsKit ? store.reports(error, MYSQL_ENDED) : store.reportsEnd(error))
                throw new FenceException("TRANSACTION_ENDED", "the fenced transaction ended early, because your code "
                    + "committed, rolled back or caught a database error: later statements were not protected", error);
            throw error;
        }
        if (store == Dialect.SQLITE || store == Dialect.H2)
            store.send(executor, shared, Past.NOTHING, limit);
    }

    private void requireIdle() throws SQLException {
        if (!store.isIdle(connection))
            throw FenceException.inTransaction(null);
        isOwn = true;
    }

    private void beginInMysql(List<Claim> claims, Duration limit) throws SQLException {
        try {
            new ClaimBatch(claims, limit).sendToMysql(executor, Past.NOTHING, "first"); // The kit sets the savepoint.
            isOwn = true;
        } catch (SQLException | LockLost | FenceException error) {
            if (store.reports(error, MYSQL_ACTIVE))
                throw FenceException.inTransaction(error);
            isOwn = true;
            throw error;
        }
    }
}
