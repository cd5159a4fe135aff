package locked;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.ClientOptions;
import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.BooleanSupplier;
import javax.sql.DataSource;
import org.junit.jupiter.api.function.Executable;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** The database of locking.py, as another process sees it, and what all tests need. */
final class Store {
    interface Work {
        void run() throws Exception;
    }

    static final ClientOptions OPTIONS = new ClientOptions().ttl(Duration.ofSeconds(5)).timeout(Duration.ofMinutes(1));
    static final boolean IS_POSTGRESQL = url("payouts").startsWith("jdbc:postgresql");
    static final JdbcTemplate sql = new JdbcTemplate(source("payouts"));

    static String url(String database) {
        return System.getProperty("database").formatted(database);
    }

    static DataSource source(String database) {
        return new DriverManagerDataSource(url(database));
    }

    static void reset() {
        sql.batchUpdate("DELETE FROM account", "INSERT INTO account VALUES (7, 0), (9, 0)", "DELETE FROM invoice",
            "INSERT INTO invoice VALUES ('INV-1', false)");
    }

    static void assertDebits(long ofSeven, long ofNine) {
        assertEquals(List.of(ofSeven, ofNine), sql.queryForList("SELECT -balance FROM account ORDER BY id", Long.class));
    }

    static void assertInTransaction(Executable call) {
        FenceException error = assertThrows(FenceException.class, call);
        assertEquals("IN_TRANSACTION", error.reason(), error.getMessage());
        assertFalse(Fence.isRetryable(error));
    }

    static boolean hasBlockedTransaction() {
        return sql.queryForObject(IS_POSTGRESQL ? "SELECT count(*) FROM pg_locks WHERE NOT granted"
            : "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'innodb_row_lock_current_waits'",
            Long.class) > 0;
    }

    static void await(BooleanSupplier condition) throws InterruptedException {
        Instant end = Instant.now().plusSeconds(120);
        while (!condition.getAsBoolean()) {
            assertTrue(Instant.now().isBefore(end), "waited in vain");
            Thread.sleep(50);
        }
    }

    static CompletableFuture<Void> inAnotherThread(Work work) {
        return CompletableFuture.runAsync(() -> run(work), task -> new Thread(task).start());
    }

    static void run(Work work) {
        try {
            work.run();
        } catch (RuntimeException error) {
            throw error;
        } catch (Exception error) {
            throw new AssertionError(error);
        }
    }

    static void command(String... words) throws Exception {
        assertEquals(0, new ProcessBuilder(words).inheritIO().start().waitFor());
    }
}
