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
    private boolean isMarkedByKit;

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
            new ClaimBatch(claims, limit).sendToPostgresql(executor, Past.NOTHING, "%s; " + MARK);
        } else if (store != Dialect.MYSQL || !beginByKit(claims, limit)) {
            requireIdle();
            store.sendToAnyKit(executor, claims, Past.NOTHING, limit);
            executor.execute(MARK);
        }
    }

    /** Throws if the work has ended the transaction early, and checks the shared claims again. */
    void finish(List<Claim> shared, Duration limit) throws SQLException {
        try {
            // Pgpool-II would answer the statements below by closing the connection.
            if (store == Dialect.POSTGRESQL && PostgresqlDriver.isInFailedTransaction(connection))
                throw new SQLException("the transaction is aborted", IN_FAILED_SQL_TRANSACTION);
            if (splitsTexts)
                finishInPostgresql(shared, limit);
            else if (!isMarkedByKit)
                executor.execute(store == Dialect.H2 ? H2Fence.REQUIRE_CLAIM : RELEASE_MARK);
            else if (shared.isEmpty()) // This needs no kit, so the work may have changed the database.
                executor.execute(RELEASE_KIT_MARK);
            else if (!new ClaimBatch(shared, limit).sendToMysql(executor, Past.NOTHING, "last"))
                throw store.noKit(null); // The kit is being loaded again, or the work has changed the database.
        } catch (SQLException error) {
            if (isMarkedByKit && !shared.isEmpty() ? store.reports(error, MYSQL_ENDED) : store.reportsEnd(error))
                throw new FenceException("TRANSACTION_ENDED", "the fenced transaction ended early, because your code "
                    + "committed, rolled back or caught a database error: later statements were not protected", error);
            throw error;
        }
        if (!splitsTexts && !isMarkedByKit && !shared.isEmpty())
            store.sendToAnyKit(executor, shared, Past.NOTHING, limit);
    }

    private void requireIdle() throws SQLException {
        if (!isOwn && !store.isIdle(connection))
            throw FenceException.inTransaction(null);
        isOwn = true;
    }

    private boolean beginByKit(List<Claim> claims, Duration limit) throws SQLException {
        try {
            isMarkedByKit = new ClaimBatch(claims, limit).sendToMysql(executor, Past.NOTHING, "first");
            isOwn |= isMarkedByKit;
            return isMarkedByKit;
        } catch (SQLException | LockLost | FenceException error) {
            if (store.reports(error, MYSQL_ACTIVE))
                throw FenceException.inTransaction(error);
            isOwn = true;
            throw error;
        }
    }

    private void finishInPostgresql(List<Claim> shared, Duration limit) throws SQLException {
        String commit = commitsWithCheck() ? "; COMMIT" : "";
        if (shared.isEmpty())
            executor.executePrepared(RELEASE_MARK + commit);
        else
            new ClaimBatch(shared, limit).sendToPostgresql(executor, Past.NOTHING, RELEASE_MARK + "; %s" + commit);
    }
}
