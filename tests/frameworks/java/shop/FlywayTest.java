package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Fence;
import dev.fencelock.FenceStore;
import java.nio.file.Files;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.FlywayException;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** During a migration, Flyway keeps its own lock in an idle transaction on a second connection. */
public class FlywayTest {
    static final String SLOW = "SELECT pg_sleep(12);"; // longer than the guide's timeout

    @TempDir
    Path migrations;

    int migrate(String url, String schema, String sql) throws Exception {
        Files.writeString(migrations.resolve("V1__first.sql"), sql);
        return Flyway.configure().dataSource(url, null, null).schemas(schema).locations("filesystem:" + migrations)
            .load().migrate().migrationsExecuted;
    }

    @Test
    public void aSlowMigrationSucceedsWithTheSetUpOfTheGuide() throws Exception {
        assertEquals(1, migrate(Shop.URL, "slow", SLOW));
    }

    @Test
    public void controlATimeoutForAllTransactionsStopsIt() {
        String url = Shop.URL + "&options=-c%20idle_in_transaction_session_timeout=10s";
        var error = assertThrows(FlywayException.class, () -> migrate(url, "stopped", SLOW));
        assertTrue(Fence.isRetryable(error), error.toString());
    }

    @Test
    public void aMigrationCanLoadTheKit() throws Exception {
        assertEquals(1, migrate(Shop.URL.replace("shop?user=payouts", "postgres?user=fencelock"), "kit",
            FenceStore.POSTGRESQL.kit() + "SELECT fencelock.set_idle_timeout('10s');"));
    }
}
