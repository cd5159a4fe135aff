package dev.fencelock;

import java.sql.Connection;
import java.sql.SQLException;

/** Sends a claim with parameters, so that all claims have the same text, and no statement cache grows. */
record PreparingExecutor(Connection connection) implements Fence.Executor {
    @Override
    public void execute(String sql) throws SQLException {
        Dialect.execute(connection, sql);
    }

    void execute(String sql, Object resource, long token) throws SQLException {
        try (var statement = connection.prepareStatement(sql)) {
            statement.setObject(1, resource);
            statement.setLong(2, token);
            statement.execute();
        }
    }
}
