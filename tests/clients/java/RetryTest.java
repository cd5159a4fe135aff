import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.*;
import java.lang.ref.WeakReference;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

/** Which losses can be retried, in the forms of a block that only Java has. The rest is in loss_cases.py. */
@Timeout(200)
public class RetryTest {
    static final TestNode node = TestNode.start();
    static final Client client =
        new Client(new ClientOptions().endpoints(node.endpoints()).ttl(Duration.ofHours(1)).timeout(Duration.ofMinutes(1)));

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    /** A claim that succeeds in the application's transaction, which may therefore commit. */
    static void claim(Fence fence) {
        fence.claim(_ -> {}, FenceStore.POSTGRESQL);
    }

    static void lose(Lock lock) {
        node.lose(lock.name());
        lock.whenLost().join();
    }

    static void loseAndClaim(Lock lock) {
        lose(lock);
        claim(Fence.of(lock));
    }

    static LockLost assertLoss(Commit commit, boolean isRetryable, Executable work) {
        LockLost lost = assertThrows(LockLost.class, work);
        assertEquals(List.of(commit, isRetryable, true),
            List.of(lost.commit(), Fence.isRetryable(lost), Fence.isRetryableAfterCommit(lost)));
        return lost;
    }

    @Test
    public void anInterruptedTryWithResourcesIsRetried() {
        claim(Fence.of("earlier", 1));
        assertLoss(Commit.NOT_COMMITTED, true, () -> {
            try (Lock lock = client.acquire("refused", ZERO)) {
                loseAndClaim(lock);
            }
        });
        assertLoss(Commit.UNKNOWN, true, () -> {
            try (Lock lock = client.acquire("checked", ZERO)) {
                lose(lock);
                lock.check(ZERO);
            }
        });
    }

    @Test
    public void aPlainReleaseIsRetriedOnlyAfterARefusedFence() {
        FencedLock lock = client.reentrantLock("plain");
        lock.lock();
        lose(lock.hold());
        assertLoss(Commit.UNKNOWN, false, lock::unlock);
        lock.lock();
        assertThrows(LockLost.class, () -> loseAndClaim(lock.hold()));
        assertLoss(Commit.NOT_COMMITTED, true, lock::unlock);
    }

    @Test
    public void anInnerFenceCountsForTryWithResourcesAndForFinally() {
        assertLoss(Commit.UNKNOWN, false, () -> {
            try (Lock outer = client.acquire("outer", ZERO)) {
                client.acquire("inner", ZERO).runAndClose(inner -> claim(Fence.of(inner)));
                loseAndClaim(outer);
            }
        });
        FencedLock lock = client.reentrantLock("outer");
        assertLoss(Commit.UNKNOWN, false, () -> {
            lock.lock();
            try {
                claim(Fence.of("token", 1));
                loseAndClaim(lock.hold());
            } finally {
                lock.unlock();
            }
        });
    }

    @Test
    public void anInnerLossIsRetriedOnlyInsideTheTryWithResourcesThatMayHaveCommitted() {
        assertLoss(Commit.UNKNOWN, false, () -> {
            try (Lock outer = client.acquire("healthy", ZERO)) {
                claim(Fence.of(outer));
                throw assertLoss(Commit.NOT_COMMITTED, true, () -> {
                    try (Lock inner = client.acquire("lost", ZERO)) {
                        loseAndClaim(inner);
                    }
                });
            }
        });
    }

    @Test
    public void aLossFromAnotherThreadLearnsOfTheBlockThatItLeaves() {
        var wrapped = assertThrows(CompletionException.class, () -> client.acquire("waiting", ZERO).runAndClose(outer -> {
            claim(Fence.of(outer));
            client.acquireAsync("pooled", ZERO, new LockOptions()).thenAcceptAsync(
                inner -> inner.runAndClose(RetryTest::loseAndClaim)).join();
        }));
        assertEquals(Commit.UNKNOWN, ((LockLost) wrapped.getCause()).commit());
        assertFalse(Fence.isRetryable(wrapped));
    }

    @Test
    public void anInnerBlocksFenceOnAnotherThreadCountsForTheOuterBlock() {
        assertLoss(Commit.UNKNOWN, false, () -> client.acquire("job", ZERO).runAndClose(job -> {
            client.acquire("account", ZERO).runAndClose(account -> CompletableFuture.runAsync(() -> claim(Fence.of(account))).join());
            loseAndClaim(job);
        }));
    }

    @Test
    public void aBlockOnAnotherThreadIgnoresTheThreadThatAcquiredItsLock() throws Exception {
        Lock lock = client.acquire("handed on", ZERO);
        claim(Fence.of("unrelated", 1));
        CompletableFuture.runAsync(() -> assertLoss(Commit.NOT_COMMITTED, true, () -> lock.runAndClose(RetryTest::loseAndClaim)))
            .join();
    }

    @Test
    public void anEndedBlockCountsNothingMoreAndLeavesMemory() throws Exception {
        Lock lock = client.acquire("ended", ZERO);
        LockLost lost = assertThrows(LockLost.class, runner(lock));
        var reference = new WeakReference<>(lock);
        lock = null;
        try (Lock later = client.acquire("later", ZERO)) {
            claim(Fence.of(later));
            ClientTest.waitFor(() -> {
                System.gc();
                return reference.get() == null;
            });
        }
        assertTrue(Fence.isRetryable(lost));
    }

    static Executable runner(Lock lock) {
        return () -> lock.runAndClose(RetryTest::loseAndClaim);
    }

    @Test
    public void theOutermostLossDecides() throws Exception {
        var deadlock = new SQLException("deadlock", "40001");
        var committed = new LockLost("fake", deadlock).withCommit(Commit.COMMITTED);
        for (Exception error : List.of(committed, new SQLException("wrapper", "40001", committed)))
            assertEquals(List.of(false, true), List.of(Fence.isRetryable(error), Fence.isRetryableAfterCommit(error)));
        assertTrue(Fence.isRetryable(new LockLost("fake", committed)));
        assertFalse(Fence.isRetryableAfterCommit(new SQLException("unique", "23505")));
    }

    @Test
    public void aSerializedLossKeepsItsFacts() throws Exception {
        LockLost lost = assertLoss(Commit.UNKNOWN, false, () -> client.acquire("copied", ZERO).runAndClose(lock -> {
            claim(Fence.of(lock));
            loseAndClaim(lock);
        }));
        assertFalse(Fence.isRetryable(LanguageTest.copy(lost)));
    }

    @Test
    public void aReleasedLockStaysReadableAndItsUseIsNeverRetried() throws Exception {
        Lock lock = client.acquire("released", ZERO, new LockOptions().permits(2).take(2));
        List<Object> before = List.of(lock.token(), lock.name(), lock.members(), lock.mode(), lock.slots());
        lock.close();
        assertEquals(before, List.of(lock.token(), lock.name(), lock.members(), lock.mode(), lock.slots()));
        for (Executable use : List.<Executable>of(() -> lock.check(ZERO), () -> claim(Fence.of(lock)))) {
            LockLost mistake = assertThrows(LockLost.class, use);
            assertTrue(mistake.getMessage().contains("released by this program"));
            assertFalse(Fence.isRetryable(mistake) || Fence.isRetryableAfterCommit(mistake));
        }
    }
}
