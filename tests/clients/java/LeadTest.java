import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.*;
import java.sql.SQLException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A leader whose steps run in a pool, so that their errors arrive wrapped. */
@Timeout(200)
public class LeadTest {
    static final TestNode node = TestNode.start();
    static final Client client = new Client(
        new ClientOptions().endpoints(node.endpoints()).ttl(Duration.ofMinutes(10)).timeout(Duration.ofMinutes(1)));

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    /** Fails while the lock is still held, as a check does at the start of an outage. */
    static CompletableFuture<Void> checkInPool(Lock lock) {
        return CompletableFuture.runAsync(() -> lock.check(Duration.ofHours(1)));
    }

    @Test
    public void aWrappedLossEndsOnlyTheTerm() {
        var terms = new AtomicInteger();
        assertThrows(SQLException.class, () -> client.lead("pooled", lock -> {
            switch (terms.incrementAndGet()) {
                case 1 -> checkInPool(lock).get();
                case 2 -> checkInPool(lock).join();
                case 3 -> CompletableFuture.failedFuture(assertThrows(ExecutionException.class, checkInPool(lock)::get)).join();
            }
            throw new SQLException("the end of the test");
        }));
        assertEquals(4, terms.get());
    }

    @Test
    public void anyOtherErrorIsThrownWithItsWrapper() {
        for (Exception error : new Exception[] {new ExecutionException(new SQLException()), new CompletionException(null)})
            assertSame(error, assertThrows(Exception.class, () -> client.lead("failing", lock -> { throw error; })));
    }
}
