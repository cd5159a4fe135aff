package jdbc;

import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.Fence;
import dev.fencelock.LockLost;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import org.junit.jupiter.api.Test;

/** With useLocalTransactionState, Connector/J skips a rollback unless a successful statement has reported a transaction. */
public class CachedState {
    @Test
    public void aRefusedClaimIsRolledBack() throws SQLException {
        try (Connection stale = connect(); Connection next = connect()) {
            refuseAndTakeOver(stale, next, 10);
        }
    }

    static void refuseAndTakeOver(Connection stale, Connection next, long token) throws SQLException {
        hold(next, token);
        assertThrows(LockLost.class, () -> Fence.of("a", 1).claim(stale));
        stale.rollback();
        hold(next, token + 1);
        assertThrows(LockLost.class, () -> Fence.of("a", 1).run(stale, Connection::getCatalog));
        hold(next, token + 2);
        hold(stale, token + 3);
    }

    static void hold(Connection connection, long token) throws SQLException {
        Fence.of("a", token).waitAtMost(Duration.ofSeconds(1)).run(connection, Connection::getCatalog);
    }

    static Connection connect() throws SQLException {
        Connection connection =
            DriverManager.getConnection(System.getProperty("database") + "&useLocalSessionState=true&useLocalTransactionState=true");
        connection.setAutoCommit(false);
        return connection;
    }
}
