package dev.fencelock;

import java.sql.Connection;
import java.sql.SQLException;

/**
 * An executor that sends claims as prepared statements with parameters. Claims of the same kind then have the same SQL
 * text, so they do not fill the driver's statement cache.
 */
record PreparingExecutor(Connection connection) implements Fence.Executor {
    @Override
    public void execute(String sql) throws SQLException {
        Dialect.execute(connection, sql);
    }

    void executePrepared(String sql, Object... values) throws SQLException {
        try (var statement = connection.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++)
                statement.setObject(i + 1, values[i]);
            statement.execute();
        }
    }
}
