import static java.time.Duration.ZERO;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import dev.fencelock.LockOptions;
import dev.fencelock.LockTimeout;
import dev.fencelock.TestNode;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A close that meets a listener or a grant. */
@Timeout(60)
public class ClosingTest {
    static final Duration HOUR = Duration.ofHours(1);
    static final TestNode node = TestNode.start();

    @AfterAll
    public static void stop() {
        node.close();
    }

    static ClientOptions options() {
        return new ClientOptions().endpoints(node.endpoints()).timeout(HOUR);
    }

    @Test
    public void aBlockThatClosesItsClientHasLostItsLock() throws Exception {
        var client = new Client(options().ttl(HOUR));
        assertThrows(LockLost.class, () -> client.acquire("own", ZERO).runAndClose(lock -> client.close()));
    }

    @Test
    public void aBlockCanJoinTheCloseThatWaitsForIt() throws Exception {
        var client = new Client(options().ttl(HOUR));
        assertThrows(LockLost.class, () -> client.acquire("joined", ZERO).runAndClose(lock -> {
            new Thread(client::close).start();
            lock.whenLost().join();
            client.close();
        }));
    }

    @Test
    public void aCloseWaitsForABlockedListenerNoLongerThanTheTtl() throws Exception {
        var mayReturn = new CompletableFuture<Void>();
        try (var client = new Client(options().ttl(Duration.ofSeconds(3)))) {
            client.acquire("blocked", HOUR, new LockOptions().onLoss(loss -> mayReturn.join()));
        }
        try (var other = new Client(options())) {
            other.acquire("blocked", HOUR).close();
        } finally {
            mayReturn.complete(null);
        }
    }

    static void assertStaysHeld(String name) {
        try (var other = new Client(options())) {
            assertThrows(LockTimeout.class, () -> other.acquire(name, Duration.ofMillis(300)));
        }
    }

    @Test
    public void aCloseFromAListenerWaitsForOtherWorkButNotForItself() throws Exception {
        var client = new Client(options().ttl(HOUR));
        var closed = new CompletableFuture<Void>();
        assertThrows(LockLost.class, () -> client.acquire("working", ZERO).runAndClose(lock -> {
            client.acquireAsync("closer", ZERO, new LockOptions().onLoss(loss -> {
                client.close();
                closed.complete(null);
            })).join();
            node.lose("closer");
            lock.whenLost().join();
            assertStaysHeld("working");
        }));
        closed.get();
    }

    @Test
    public void aBlockedListenerDelaysTheCloseButNoOtherNotice() throws Exception {
        var client = new Client(options().ttl(HOUR));
        var mayReturn = new CompletableFuture<Void>();
        client.acquireAsync("lock", ZERO, new LockOptions().onLoss(loss -> mayReturn.join())).get();
        var told = new CompletableFuture<Object>();
        Lock later = client.acquireAsync("later", ZERO, new LockOptions().onLoss(told::complete)).get();
        var closed = CompletableFuture.runAsync(client::close);
        CompletableFuture.allOf(told, later.whenLost()).get(20, SECONDS);
        assertStaysHeld("lock");
        mayReturn.complete(null);
        closed.get();
    }

    @Test
    public void aLeaseThatIsCancelledJustBeforeTheCloseEndsOrReachesItsCaller() throws Exception {
        var lease = new LockOptions().lease(HOUR);
        try (var other = new Client(options())) {
            for (int i = 0; i < 40; i++) {
                String promised = "promised/" + i, awaited = "awaited/" + i;
                var client = new Client(options());
                client.describe(promised);
                var isReturned = new CompletableFuture<Boolean>();
                var thread = new Thread(() -> {
                    try {
                        isReturned.complete(client.acquire(awaited, ZERO, lease) != null);
                    } catch (InterruptedException | RuntimeException e) {
                        isReturned.complete(false);
                    }
                });
                thread.start();
                var answer = client.acquireAsync(promised, ZERO, lease);
                LockSupport.parkNanos(50_000 * i);
                thread.interrupt();
                boolean isCancelled = answer.cancel(false);
                client.close();
                assertEquals(isCancelled, other.describe(promised).holders().isEmpty());
                assertEquals(!isReturned.get(), other.describe(awaited).holders().isEmpty());
            }
        }
    }

    /** The application's stage runs before the library's own. The delay moves towards the moment of the grant. */
    @Test
    public void aLeaseEndsIfAStageOfItsAbandonedFutureClosesTheClient() throws Exception {
        List<Predicate<CompletableFuture<Lock>>> waysToGiveUp = List.of(
            answer -> answer.cancel(false),
            answer -> answer.completeExceptionally(new TimeoutException()), // as orTimeout() does
            answer -> answer.complete(null)); // as completeOnTimeout() does
        double delayNanos = 500_000;
        try (var other = new Client(options())) {
            for (int i = 0; i < 120; i++) {
                String name = "staged/" + i;
                var client = new Client(options());
                client.describe(name);
                var answer = client.acquireAsync(name, ZERO, new LockOptions().lease(HOUR));
                var closed = answer.handle((lock, failure) -> {
                    client.close();
                    return null;
                });
                LockSupport.parkNanos((long) delayNanos);
                boolean isGivenUp = waysToGiveUp.get(i % waysToGiveUp.size()).test(answer);
                closed.get();
                assertEquals(isGivenUp, other.describe(name).holders().isEmpty(), name);
                delayNanos *= isGivenUp ? 1.1 : 0.8;
            }
        }
    }

    @Test
    public void aStageOfACancelledWaitForALeaseCanCloseTheClient() throws Exception {
        try (var other = new Client(options())) {
            Lock blocker = other.acquire("queued", ZERO);
            var client = new Client(options());
            var answer = client.acquireAsync("queued", HOUR, new LockOptions().lease(HOUR));
            ClientTest.waitFor(() -> !other.describe("queued").waiters().isEmpty());
            var closed = answer.handle((lock, failure) -> {
                client.close();
                return null;
            });
            answer.cancel(false);
            closed.get();
            blocker.close();
            assertEquals(List.of(), other.describe("queued").holders());
        }
    }
}
