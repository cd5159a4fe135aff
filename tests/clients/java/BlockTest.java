import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.fail;

import dev.fencelock.*;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.SubmissionPublisher;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Work that does not stay on the thread that has requested its lock. */
@Timeout(200)
public class BlockTest {
    static final TestNode node = TestNode.start();
    static final Client client = connect();

    /** A test that waits for this timeout fails. */
    static Client connect() {
        return new Client(new ClientOptions().endpoints(node.endpoints()).ttl(Duration.ofHours(1)).timeout(Duration.ofHours(1)));
    }

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    static void assertStaysHeld(String name) {
        assertThrows(LockTimeout.class, () -> client.acquire(name, Duration.ofMillis(300)).close());
    }

    static Throwable failureOf(Future<?> future) {
        return assertThrows(ExecutionException.class, future::get).getCause();
    }

    @Test
    public void aClosingClientDoesNotWaitForAnAsynchronousLockOutsideABlock() throws Exception {
        Client own = connect();
        Lock lock = own.acquireAsync("async", ZERO, new LockOptions()).get();
        own.close();
        assertEquals(Loss.Cause.CLIENT_CLOSED, lock.whenLost().get().cause());
        client.acquire("async", ZERO).close();
    }

    @Test
    public void aClosingClientWaitsForABlockOnAnotherThread() throws Exception {
        Client own = connect();
        Lock passed = own.acquire("passed", ZERO);
        var started = new CompletableFuture<Void>();
        var work = CompletableFuture.runAsync(() -> passed.runAndClose(lock -> {
            started.complete(null);
            lock.whenLost().join();
            assertStaysHeld("passed");
        }));
        started.get();
        own.close();
        assertEquals(LockLost.class, failureOf(work).getClass());
    }

    @Test
    public void aBlockThatClosesItsClientDoesNotWaitForItself() throws Exception {
        Client own = connect();
        Lock lock = own.acquireAsync("itself", ZERO, new LockOptions()).get();
        assertThrows(LockLost.class, () -> lock.runAndClose(held -> own.close()));
        client.acquire("itself", ZERO).close();
    }

    @Test
    public void aReleasedLockRunsNoBlock() throws Exception {
        Lock released = client.acquire("twice", ZERO);
        released.runAndClose(Lock::close);
        assertThrows(InvalidArgument.class, () -> released.runAndClose(lock -> fail("the work has run")));
        assertThrows(InvalidArgument.class, () -> released.callAndClose(Lock::name));
        released.close();
    }

    static Lock lose(Lock lock) {
        node.lose(lock.name());
        lock.whenLost().join();
        return lock;
    }

    @Test
    public void aBlockReportsALossAfterAListenerHasClosedItsLock() throws Exception {
        Lock lock = client.acquire("closed by a listener", ZERO);
        var closed = lock.whenLost().thenRun(lock::close);
        assertThrows(LockLost.class, () -> lock.runAndClose(held -> {
            lose(held);
            assertEquals(LockLost.class, failureOf(closed).getClass());
        }));
    }

    @Test
    public void aLostLockRunsNoBlock() throws Exception {
        Lock promised = lose(client.acquireAsync("lost", ZERO, new LockOptions()).get());
        assertThrows(LockLost.class, () -> promised.runAndClose(lock -> fail("the work has run")));
        Lock awaited = lose(client.acquire("lost", ZERO));
        assertThrows(LockLost.class, () -> awaited.callAndClose(lock -> {
            throw new AssertionError("the work has run");
        }));
    }

    @Test
    public void aLostLockFromAFutureRunsNoBlockWithAResult() throws Exception {
        Lock lost = lose(client.acquireAsync("promised", ZERO, new LockOptions()).get());
        var entered = new CompletableFuture<Lock>();
        assertThrows(LockLost.class, () -> lost.callAndClose(entered::complete));
        assertSame(null, entered.getNow(null));
    }

    @Test
    public void anUnfinishedFutureIsRefusedAndKeepsTheLock() throws Exception {
        var stage = new CompletableFuture<Void>();
        var task = new FutureTask<>(() -> stage.complete(null));
        List<Object> results = List.of(stage, stage.minimalCompletionStage(), task);
        for (Object result : results) {
            String name = result.getClass().getSimpleName();
            assertThrows(InvalidArgument.class, () -> client.acquire(name, ZERO).callAndClose(lock -> result));
            assertStaysHeld(name);
        }
        assertFalse(stage.isDone() || task.isDone());
        task.run();
        for (Object result : results)
            assertSame(result, client.acquire(result.getClass().getSimpleName(), Client.FOREVER).callAndClose(lock -> result));
    }

    @Test
    public void aLazyResultIsRefused() throws Exception {
        for (Object result : List.of(Stream.of(1), IntStream.of(1), new SubmissionPublisher<>()))
            assertThrows(InvalidArgument.class, () -> client.acquire("lazy", ZERO).callAndClose(lock -> result));
    }

    @Test
    public void theEndOfALeaseIsReportedAfterItsClientIsClosed() throws Exception {
        Client own = connect();
        Lock lease = own.acquireAsync("lease", ZERO, new LockOptions().lease(Duration.ofSeconds(3))).get();
        own.close();
        assertEquals(Loss.Cause.LEASE_ENDED, lease.whenLost().get().cause());
    }
}
