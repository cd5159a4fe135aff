package dev.fencelock;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Set;

/**
 * Finds out whether a connection takes part in a JTA transaction, which {@link Fence#run} cannot commit.
 *
 * <p>JDBC has no query for that, but it requires such a connection to refuse commit(). So we commit before the work,
 * while there is nothing to commit. A refusal after the work would leave its writes in the caller's transaction.
 */
final class ManagedTransactions {
    /** These connections are never enlisted by a pool, so they are spared the probe and its round trips. */
    private static final Set<String> UNMANAGED = Set.of("org.postgresql.jdbc.PgConnection", "org.mariadb.jdbc.Connection",
        "org.mariadb.jdbc.MariaDbConnection", "com.mysql.cj.jdbc.ConnectionImpl", "com.zaxxer.hikari.pool.HikariProxyConnection");
    /** SQL's classes "invalid transaction state" and "invalid transaction termination", and PostgreSQL's state for XA. */
    private static final String REFUSAL_STATES = "25...|2D...|55000";
    private static final int VALIDATION_SECONDS = 5;

    private ManagedTransactions() {}

    /** Throws IN_TRANSACTION if a transaction manager controls the connection. */
    static void refuse(Dialect store, Connection connection) throws SQLException {
        // SQLite cannot tell whether there is something to commit.
        if (store == Dialect.SQLITE || UNMANAGED.contains(connection.getClass().getName()) || connection.getAutoCommit())
            return;
        try {
            if (!store.isIdle(connection))
                throw FenceException.inTransaction(null);
            connection.commit();
        } catch (SQLException error) {
            if (!isRefusal(error, connection))
                throw error;
            throw new FenceException("IN_TRANSACTION", "the connection takes part in a transaction that your framework "
                + "commits, such as a JTA transaction: call Fence.claim(connection) in it, or call Fence.run() outside it", error);
        }
    }

    /** Pools refuse without an SQL state. They also report a closed connection that way, which is then not valid. */
    private static boolean isRefusal(SQLException error, Connection connection) throws SQLException {
        String state = error.getSQLState();
        return (state == null || state.matches(REFUSAL_STATES)) && connection.isValid(VALIDATION_SECONDS);
    }
}
