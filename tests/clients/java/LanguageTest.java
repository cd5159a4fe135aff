import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.*;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.NotSerializableException;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.logging.Logger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

/** The rules of the contract that take a form of their own in Java. */
@Timeout(200)
public class LanguageTest {
    static final TestNode node = TestNode.start();
    static final Client client = connect();

    /** A test that waits for this timeout fails. */
    static Client connect() {
        Duration hour = Duration.ofHours(1);
        return new Client(new ClientOptions().endpoints(List.of(node.endpoints())).ttl(hour).timeout(hour));
    }

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    static void awaitWaiters(String name, int count) throws InterruptedException {
        ClientTest.waitFor(() -> client.describe(name).waiterCount() == count);
    }

    @SuppressWarnings("unchecked")
    static <T> T copy(T value) throws Exception {
        var bytes = new ByteArrayOutputStream();
        new ObjectOutputStream(bytes).writeObject(value);
        return (T) new ObjectInputStream(new ByteArrayInputStream(bytes.toByteArray())).readObject();
    }

    @Test
    public void sharedWithPermitsWarnsOnce() {
        var warnings = new LinkedBlockingQueue<String>();
        Logger log = Logger.getLogger("dev.fencelock");
        log.setFilter(record -> warnings.add(record.getMessage()));
        for (int i = 0; i < 2; i++)
            new LockOptions().shared().permits(2);
        log.setFilter(null);
        assertEquals(1, warnings.stream().filter(message -> message.contains("shared() has no effect")).count());
    }

    @Test
    public void aLeaseReportsItsDeadlineAfterItsClientIsClosed() throws Exception {
        var loss = new CompletableFuture<Loss>();
        try (Client own = connect()) {
            own.acquire("outlasting", ZERO, new LockOptions().lease(Duration.ofSeconds(3)).onLoss(loss::complete));
        }
        assertEquals(Loss.Cause.LEASE_ENDED, loss.get().cause());
    }

    @Test
    public void aLossTellsItsReasonWithoutAnOperator() {
        assertEquals("the session expired (why)", new Loss(Loss.Cause.EXPIRED, "", "why").message());
        assertEquals("the session expired", new Loss(Loss.Cause.EXPIRED, "", "").message());
    }

    @Test
    public void wrongArgumentsAreNamed() {
        Map.<String, Executable>of(
            "name", () -> client.election(null, new ElectionOptions()),
            "wait", () -> client.acquire("a", null),
            "options", () -> client.acquire("a", ZERO, null),
            "maxHold", () -> client.acquire("a", ZERO, new LockOptions().maxHold(Client.FOREVER)),
            "prefix", () -> client.names(null),
            "ago", () -> client.history("a", Duration.ofDays(-1), 1),
            "workItem", () -> Client.idempotencyKey("a", null),
            "endpoints", () -> new Client(List.of()),
            "credential", () -> new ClientOptions().endpoints(null).credential("a\0b"),
            "onError", () -> new ElectionOptions().onError(null)
        ).forEach((field, call) -> assertEquals(field, assertThrows(InvalidArgument.class, call).field()));
    }

    @Test
    public void wrongSetsTiersAndLeasesAreNamed() {
        Map.<String, Executable>of(
            "names", () -> client.acquireAll(Arrays.asList("a", null), ZERO),
            "tier", () -> client.names("a", null),
            "name", () -> Member.shared("a\0b"),
            "value", () -> new LockOptions().value("a\0b"),
            "leaseId", () -> new LockOptions().leaseId(null),
            "lease_ms", () -> client.acquire("a", ZERO, new LockOptions().lease(ZERO))
        ).forEach((field, call) -> assertEquals(field, assertThrows(InvalidArgument.class, call).field()));
    }

    @Test
    public void theNamesOfASetHaveTheModeOfTheOptions() throws Exception {
        try (Lock lock = client.acquireAll(List.of("set/🔒", "set/ａ"), ZERO, new LockOptions().shared())) {
            assertEquals(List.of(Member.shared("set/ａ"), Member.shared("set/🔒")), lock.members());
        }
    }

    @Test
    public void aLeaseCanBeReleasedDuringItsExtension() throws Exception {
        Duration hour = Duration.ofHours(1);
        Lock lock = client.acquireSetAsync(List.of(Member.exclusive("extended")), ZERO, new LockOptions().lease(hour)).get();
        lock.extendAsync(hour.multipliedBy(2)).get();
        lock.check(hour);
        var extension = lock.extendAsync(hour);
        lock.close();
        assertTrue(extension.handle((none, error) -> error == null || error.getCause() instanceof LockLost).get());
        assertThrows(LockLost.class, () -> lock.extend(hour));
        assertEquals(List.of(), client.describe("extended").holders());
    }

    @Test
    public void errorsCanBeConstructedAndSerialized() throws Exception {
        node.hold("busy");
        var timeout = assertThrows(LockTimeout.class, () -> client.acquire("busy", ZERO));
        assertEquals(timeout.holder().get(), copy(timeout).holder().get());
        assertTrue(List.of(timeout.getStackTrace()).toString().contains("LanguageTest"));
        var loss = new Loss(Loss.Cause.FORCE_RELEASE, "ops", "test");
        assertEquals(loss, copy(new LockLost("lost", loss)).loss().get());
        assertEquals(Duration.ofSeconds(1), copy(new Unavailable("later", Duration.ofSeconds(1))).retryAfter());
    }

    @Test
    public void anUnknownDetailOfAnErrorIsEmpty() throws Exception {
        assertTrue(copy(new LockLost("lost")).loss().isEmpty());
        assertTrue(copy(new LockTimeout("busy")).holder().isEmpty());
        var nobody = new Holder("", 0, ZERO, ZERO, Mode.EXCLUSIVE, "", List.of(), Holder.Kind.SESSION, "");
        assertTrue(new LockTimeout("busy", nobody).holder().isEmpty());
    }

    static String statementsOf(Fence fence) {
        var statements = new ArrayList<String>();
        fence.claim(statements::add, FenceStore.POSTGRESQL);
        return statements.toString();
    }

    @Test
    public void combinedFencesKeepTheClaimsAndTheWaitOfEitherSide() {
        Fence a = Fence.of("a", 1001), b = Fence.of("b", 1002);
        Duration wait = Duration.ofMillis(4321);
        String expected = statementsOf(a.and(b).waitAtMost(wait));
        assertTrue(List.of("1001", "1002", "4321").stream().allMatch(expected::contains), expected);
        for (Fence both : List.of(a.waitAtMost(wait).and(b), a.and(b.waitAtMost(wait)), b.and(a).waitAtMost(wait)))
            assertEquals(expected, statementsOf(both));
    }

    @Test
    public void aLossDoesNotHideTheErrorOfTheWork() {
        var own = assertThrows(ArithmeticException.class, () -> {
            try (Lock lock = client.acquire("failing", ZERO)) {
                node.lose("failing");
                ClientTest.waitFor(() -> lock.loss().isPresent());
                assertFalse(lock.isValid());
                throw new ArithmeticException();
            }
        });
        assertEquals(Loss.Cause.FORCE_RELEASE, ((LockLost) own.getSuppressed()[0]).loss().get().cause());
    }

    @Test
    public void aFutureCanBeCancelledAndItsStagesMayBlock() throws Exception {
        node.hold("future");
        var cancelled = client.acquireAsync("future", Client.FOREVER, new LockOptions());
        var closed = client.acquireAsync("future", Duration.ofMillis(Long.MAX_VALUE), new LockOptions()).thenAccept(Lock::close);
        awaitWaiters("future", 2);
        cancelled.cancel(false);
        awaitWaiters("future", 1);
        node.free("future");
        closed.get();
        assertEquals(List.of(), client.describe("future").holders());
    }

    @Test
    public void aCancellationAfterTheGrantLeavesTheLockToItsOwner() throws Exception {
        var request = client.acquireAsync("granted", ZERO, new LockOptions());
        Lock lock = request.get();
        assertFalse(request.cancel(false));
        assertEquals(lock.token(), client.describe("granted").holders().get(0).token());
        request.thenAccept(Lock::closeAsync); // nobody waits for this release
        client.acquire("granted", Client.FOREVER).close();
    }

    @Test
    public void aLossIsNeitherAnInterruptNorACancellation() throws Exception {
        var loss = new CompletableFuture<Loss>();
        Lock lock = client.acquire("taken", ZERO, new LockOptions().onLoss(loss::complete));
        node.lose("taken");
        loss.get();
        assertEquals(LockLost.class, assertThrows(ExecutionException.class, lock.closeAsync()::get).getCause().getClass());
        assertFalse(Thread.interrupted());
    }

    @Test
    public void aCredentialIsNeitherSerializedNorPrinted() {
        var options = new ClientOptions().credential("secret");
        assertThrows(NotSerializableException.class, () -> copy(options));
        assertThrows(NotSerializableException.class, () -> copy(client));
        assertFalse(options.toString().contains("secret"));
    }

    @Test
    public void aBlockReturnsItsValueUnlessItFailsOrLosesItsLock() throws Exception {
        assertEquals("valued", client.acquire("valued", ZERO).callAndClose(Lock::name));
        assertThrows(IOException.class, () -> client.acquire("valued", ZERO).callAndClose(lock -> {
            throw new IOException();
        }));
        assertThrows(LockLost.class, () -> client.acquire("valued", ZERO).callAndClose(lock -> {
            node.lose("valued");
            return 1;
        }));
    }

    @Test
    public void anOverdueLockIsLostAndKeepsOthersOutUntilItIsClosed() throws Exception {
        var loss = new CompletableFuture<Loss>();
        Lock lock = client.acquire("overdue", ZERO, new LockOptions().onLoss(loss::complete));
        lock.markOverdue("too slow");
        lock.markOverdue("again");
        assertEquals(new Loss(Loss.Cause.NO_PROGRESS, "", "too slow"), loss.get());
        assertEquals(loss.get(), assertThrows(LockLost.class, () -> lock.check(ZERO)).loss().get());
        assertThrows(LockTimeout.class, () -> client.acquire("overdue", ZERO));
        assertThrows(LockLost.class, lock::close);
        client.acquire("overdue", ZERO).close();
    }

    @Test
    public void anOverdueLeaseIsReportedAfterItsClientHasClosed() throws Exception {
        var loss = new CompletableFuture<Loss>();
        Duration hour = Duration.ofHours(1);
        var closed = new Client(new ClientOptions().endpoints(node.endpoints()).ttl(hour).timeout(hour));
        Lock lease = closed.acquire("overdue lease", ZERO, new LockOptions().lease(hour).onLoss(loss::complete));
        closed.close();
        lease.markOverdue("too slow");
        assertEquals(new Loss(Loss.Cause.NO_PROGRESS, "", "too slow"), loss.get());
    }

    @Test
    public void onlyALossOrAnEndedTransactionIsRetryable() {
        for (Exception error : List.of(new LockLost("lost"), new FenceException("BLOCKED", "", null),
            new SQLException("PgBouncer", "08P01"), new SQLException("full", "53300"), new SQLException("starting", "57P03"),
            new SQLException("idle", "25P03"), new SQLException("broken", "08S01"), new SQLException("deadlock", "40001")))
            assertTrue(Fence.isRetryable(new RuntimeException(error)), error.toString());
        var cycle = new RuntimeException();
        cycle.initCause(new RuntimeException(cycle));
        for (Exception error : List.of(new LockTimeout("busy"), new SQLException(), cycle,
            new FenceException("NO_KIT", "", null), new SQLException("guard", "FL003"), new SQLException("unique", "23505")))
            assertFalse(Fence.isRetryable(error), error.toString());
    }

    @Test
    public void waitsLeaveAForkJoinPoolRunning() throws Exception {
        var pool = new ForkJoinPool(1);
        node.hold("pool");
        try (Watch<Leader> watch = client.observe("pool")) {
            watch.take();
            var changed = pool.submit(watch::take);
            var granted = pool.submit(() -> client.acquire("pool", Client.FOREVER));
            awaitWaiters("pool", 1);
            pool.execute(() -> node.free("pool"));
            granted.get().close();
            changed.get();
        }
    }

    @Test
    public void aWatchThatIsReadLateHasEveryEvent() throws Exception {
        try (Watch<WatchEvent> watch = client.watchPrefix("late/")) {
            assertEquals(WatchEvent.Kind.CAUGHT_UP, watch.take().kind());
            assertTrue(watch.poll(Duration.ofMillis(1)).isEmpty());
            IntStream.range(0, 600)
                .mapToObj(i -> client.acquireAsync("late/" + i, ZERO, new LockOptions()).thenCompose(Lock::closeAsync))
                .toList().forEach(CompletableFuture::join);
            node.hold("late/last");
            int count = 0;
            while (!watch.take().name().equals("late/last"))
                count++;
            assertEquals(1200, count);
        }
    }

    @Test
    public void aListenerMayCloseTheClientAlsoWhileItCloses() throws Exception {
        for (boolean isClosing : List.of(false, true)) {
            Client other = connect();
            Election election = other.election("leader", new ElectionOptions());
            var closed = new CountDownLatch(2);
            var options = new LockOptions().onLoss(loss -> {
                election.close();
                other.close();
                closed.countDown();
            });
            other.acquire("first", ZERO, options);
            other.acquire("second", ZERO, options);
            if (isClosing)
                other.close();
            else
                node.lose("first");
            closed.await();
            assertEquals(List.of(), client.describe("second").holders());
        }
    }

    @Test
    public void aListenerThatBlocksHidesNoLoss() throws Exception {
        try (Client other = connect()) {
            var events = new LinkedBlockingQueue<String>();
            var gate = new CompletableFuture<Void>();
            other.acquire("job", ZERO, new LockOptions().onLoss(loss -> events.add("lost")));
            other.acquire("blocking", ZERO, new LockOptions().onLoss(loss -> {
                events.add("blocked");
                gate.join();
                events.add("returned");
            }));
            node.lose("blocking");
            assertEquals("blocked", events.take());
            node.lose("job");
            assertEquals("lost", events.take());
            gate.complete(null);
            assertEquals("returned", events.take());
        }
    }

    @Test
    public void aListenerThatWaitsForALockDoesNotDelayClose() throws Exception {
        Client other = connect();
        var loss = new CompletableFuture<Loss>();
        other.acquire("held", ZERO, new LockOptions().onLoss(loss::complete));
        other.acquire("waiting", ZERO, new LockOptions().onLoss(unused ->
            assertThrows(FencelockException.class, () -> other.acquire("held", Client.FOREVER))));
        node.lose("waiting");
        awaitWaiters("held", 1);
        other.close();
        assertEquals(Loss.Cause.CLIENT_CLOSED, loss.getNow(null).cause());
    }
}
