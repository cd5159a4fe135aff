package dev.fencelock;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.Optional;

/** Asks PostgreSQL's driver, which is no dependency of ours, about a connection. Each answer is false if a pool hides it. */
final class PostgresqlDriver {
    private PostgresqlDriver() {}

    /**
     * Returns whether the option autosave is on. The driver then sends a savepoint of its own before a text with several
     * statements, and before one that it has prepared on the server. If that follows its BEGIN, Pgpool-II hangs.
     */
    static boolean savesAutomatically(Connection connection) {
        return ask(connection, "getAutosave").filter(mode -> !mode.equals("NEVER")).isPresent();
    }

    static boolean isInFailedTransaction(Connection connection) {
        return ask(connection, "getTransactionState").filter("FAILED"::equals).isPresent();
    }

    private static Optional<String> ask(Connection connection, String getter) {
        try {
            Class<?> type = Class.forName("org.postgresql.core.BaseConnection", false, connection.getClass().getClassLoader());
            return Optional.of(type.getMethod(getter).invoke(connection.unwrap(type)).toString());
        } catch (ReflectiveOperationException | SQLException | RuntimeException hidden) {
            return Optional.empty();
        }
    }
}
