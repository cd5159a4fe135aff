import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.InvalidArgument;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import dev.fencelock.LockOptions;
import dev.fencelock.Loss;
import dev.fencelock.TestNode;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Phaser;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** What a client keeps of a lease that the program no longer refers to. */
@Timeout(60)
public class LeaseTest {
    static final Duration HOUR = Duration.ofHours(1);
    static final TestNode node = TestNode.start();
    static final Client client = new Client(new ClientOptions().endpoints(node.endpoints()).timeout(HOUR));

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    @Test
    public void aPrintedLeaseHasItsNameAndTokenButNotItsId() throws Exception {
        try (Lock lease = client.acquire("printed", ZERO, new LockOptions().lease(HOUR))) {
            assertEquals("Lock(printed, token " + lease.token() + ")", lease.toString());
        }
    }

    @Test
    public void leadRefusesALease() {
        assertThrows(InvalidArgument.class, () -> client.lead("led", new LockOptions().lease(HOUR), lock -> {}));
    }

    @Test
    public void aDroppedLeaseStaysHeldAndLeavesNothingInTheClient() throws Exception {
        var options = new LockOptions().lease(HOUR).shared();
        var awaited = new WeakReference<>(client.acquire("dropped", ZERO, options));
        var promised = new WeakReference<>(client.acquireAsync("dropped", ZERO, options).get());
        ClientTest.waitFor(() -> {
            System.gc();
            return awaited.get() == null && promised.get() == null;
        });
        assertEquals(2, client.describe("dropped").holders().size());
    }

    @Test
    public void theEndOfALeaseReachesEarlyAndLateListeners() throws Exception {
        var options = new LockOptions().lease(Duration.ofSeconds(3));
        Lock late = client.acquire("late", ZERO, options);
        var early = client.acquire("early", ZERO, options).whenLost();
        var byOption = new CompletableFuture<Loss>();
        client.acquire("option", ZERO, options.onLoss(byOption::complete));
        System.gc();
        assertEquals(Loss.Cause.LEASE_ENDED, early.get().cause());
        assertEquals(Loss.Cause.LEASE_ENDED, byOption.get().cause());
        for (int i = 0; i < 100; i++)
            assertEquals(Loss.Cause.LEASE_ENDED, late.whenLost().getNow(null).cause());
    }

    /** If each call looked at the earlier futures, this would take many minutes. */
    @Test
    public void pollingForALossIsCheapAndNoFutureDelaysAnother() throws Exception {
        Lock lease = client.acquire("polled", ZERO, new LockOptions().lease(HOUR));
        var bothRun = new Phaser(2);
        var first = lease.whenLost().thenRun(bothRun::arriveAndAwaitAdvance);
        for (int i = 0; i < 500_000; i++)
            assertEquals(null, lease.whenLost().getNow(null));
        lease.whenLost().cancel(false);
        var last = lease.whenLost().thenRun(bothRun::arriveAndAwaitAdvance);
        lease.markOverdue("test");
        CompletableFuture.allOf(first, last).get();
    }

    @Test
    public void aRefusedExtensionReachesTheListener() throws Exception {
        Lock lease = client.acquire("ended", ZERO, new LockOptions().lease(HOUR));
        var loss = lease.whenLost();
        client.releaseLease("ended", lease.leaseId());
        assertThrows(LockLost.class, () -> lease.extend(HOUR));
        assertEquals(Loss.Cause.LEASE_ENDED, loss.get().cause());
    }
}
