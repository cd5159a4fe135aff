package first;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Fence;
import dev.fencelock.LockLost;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** Holders with different tokens race for new rows of H2's fence, in each mode and isolation level. */
public class H2RaceTest {
    static final int RACERS = 6, ROUNDS = 30;
    static final AtomicInteger databases = new AtomicInteger();

    static void atOnce(List<Callable<Void>> racers) throws Exception {
        var threads = Executors.newCachedThreadPool();
        for (var racer : threads.invokeAll(racers))
            racer.get();
        threads.shutdown();
    }

    static long run(Connection connection, String sql) throws SQLException {
        try (var statement = connection.createStatement()) {
            return statement.execute(sql) && statement.getResultSet().next() ? statement.getResultSet().getLong(1) : 0;
        }
    }

    static void increment(Connection connection, int id, int token, Callable<?> afterRead) throws Exception {
        long count = run(connection, "SELECT n FROM counter WHERE id = " + id);
        afterRead.call();
        run(connection, "UPDATE counter SET n = %d, token = %d WHERE id = %d AND token < %2$d".formatted(count + 1, token, id));
    }

    /** Returns how many of the committed increments were overwritten, or came after one with a higher token. */
    static long lostUpdates(String mode, int isolation, boolean isFenced) throws Exception {
        String url = "jdbc:h2:mem:race" + databases.incrementAndGet() + mode;
        var gate = new CyclicBarrier(RACERS);
        var tokens = new AtomicInteger();
        var commits = new AtomicInteger();
        try (Connection own = DriverManager.getConnection(url)) {
            run(own, "RUNSCRIPT FROM 'classpath:schema.sql'; CREATE TABLE counter (id INT PRIMARY KEY, n INT, token INT)");
            run(own, "INSERT INTO counter SELECT \"X\", 0, 0 FROM SYSTEM_RANGE(0, " + ROUNDS + ")");
            atOnce(Collections.nCopies(RACERS, () -> {
                int token = tokens.incrementAndGet();
                try (Connection connection = DriverManager.getConnection(url + ";LOCK_TIMEOUT=60000")) {
                    connection.setTransactionIsolation(isolation);
                    for (int round = 0; round < ROUNDS; round++) {
                        int id = round;
                        gate.await(1, TimeUnit.MINUTES);
                        try {
                            if (isFenced)
                                Fence.of("counter/" + id, token).run(connection, fenced -> increment(fenced, id, token, () -> 0));
                            else
                                increment(connection, id, token, gate::await);
                            commits.incrementAndGet();
                        } catch (SQLException | LockLost error) {
                            assertTrue(Fence.isRetryable(error), error.toString());
                        }
                    }
                }
                return null;
            }));
            assertTrue(commits.get() >= ROUNDS);
            return commits.get() - run(own, "SELECT SUM(n) FROM counter");
        }
    }

    @Test
    public void noUpdateIsLost() throws Exception {
        for (String mode : List.of("", ";MODE=PostgreSQL;DATABASE_TO_LOWER=TRUE", ";MODE=MySQL;IGNORECASE=TRUE")) {
            for (int isolation : List.of(Connection.TRANSACTION_READ_COMMITTED, Connection.TRANSACTION_REPEATABLE_READ,
                Connection.TRANSACTION_SERIALIZABLE))
                assertEquals(0, lostUpdates(mode, isolation, true), mode + " " + isolation);
        }
    }

    @Test
    public void controlWithoutTheFenceUpdatesAreLost() throws Exception {
        assertTrue(lostUpdates("", Connection.TRANSACTION_READ_COMMITTED, false) > 0);
    }
}
