import static java.time.Duration.ZERO;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.Election;
import dev.fencelock.ElectionOptions;
import dev.fencelock.Lock;
import dev.fencelock.LockOptions;
import dev.fencelock.Loss;
import dev.fencelock.TestNode;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Notices while a listener or the log blocks, or no thread can start. */
@Timeout(60)
public class ListenerTest {
    static final int PATIENCE_SECONDS = 20;
    static final TestNode node = TestNode.start();
    static final Logger log = Logger.getLogger("dev.fencelock");

    final Client client = new Client(new ClientOptions().endpoints(node.endpoints()).ttl(Duration.ofHours(1)));
    final CompletableFuture<Boolean> unblocked = new CompletableFuture<>();

    @AfterEach
    public void close() {
        log.setFilter(null);
        unblocked.complete(false);
        client.close();
    }

    @AfterAll
    public static void stop() {
        node.close();
    }

    @Test
    public void aLeadersWorkKeepsNoOtherLeaderFromStarting() throws Exception {
        var started = new CountDownLatch(3);
        for (int i = 0; i < 3; i++) {
            lead("job/" + i, lock -> {
                started.countDown();
                unblocked.join();
            });
        }
        assertTrue(started.await(PATIENCE_SECONDS, SECONDS));
    }

    void lead(String name, Lock.Work<RuntimeException> work) {
        new Thread(new FutureTask<>(() -> {
            client.lead(name, work);
            return null;
        })).start();
    }

    @Test
    public void aBlockedOnErrorKeepsNoLeadershipUnused() throws Exception {
        var failed = new CompletableFuture<Void>();
        Election election;
        try (var conflict = client.acquire("failing", ZERO, new LockOptions().permits(2))) {
            election = client.election("failing", new ElectionOptions().onError(error -> {
                failed.complete(null);
                unblocked.join();
            }));
            failed.get();
        }
        ClientTest.waitFor(() -> election.isLeader(ZERO));
    }

    @Test
    public void aLeaderIsNoCandidateUntilItsWorkHasReturned() throws Exception {
        var tokens = new LinkedBlockingQueue<Long>();
        lead("slow", lock -> {
            tokens.add(lock.token());
            unblocked.join();
        });
        long first = tokens.take();
        node.lose("slow");
        client.acquire("slow", Duration.ofSeconds(PATIENCE_SECONDS)).close();
        assertTrue(tokens.isEmpty());
        unblocked.complete(true);
        assertTrue(tokens.take() > first);
    }

    @Test
    public void aBlockedLogHidesNoLoss() throws Exception {
        var started = new CompletableFuture<Lock>();
        var stopped = new CompletableFuture<Void>();
        log.setFilter(record -> unblocked.join());
        lead("logged", lock -> {
            started.complete(lock);
            assertThrows(InterruptedException.class, new CountDownLatch(1)::await);
            stopped.complete(null);
        });
        Lock lock = started.get();
        node.lose("logged");
        stopped.get(PATIENCE_SECONDS, SECONDS);
        assertEquals(Loss.Cause.FORCE_RELEASE, lock.loss().orElseThrow().cause());
    }

    @Test
    public void aGrantReachesItsFutureIfNoThreadCanStart() throws Exception {
        var field = Class.forName("dev.fencelock.Call").getDeclaredField("ANSWERS");
        field.setAccessible(true);
        var pool = (ThreadPoolExecutor) field.get(null);
        var factory = pool.getThreadFactory();
        long keepAlive = pool.getKeepAliveTime(NANOSECONDS);
        try {
            pool.setKeepAliveTime(1, NANOSECONDS);
            pool.setThreadFactory(task -> {
                throw new OutOfMemoryError("unable to create native thread");
            });
            ClientTest.waitFor(() -> pool.getPoolSize() == pool.getActiveCount());
            try (var lock = client.acquireAsync("limit", ZERO, new LockOptions()).get(PATIENCE_SECONDS, SECONDS)) {
                lock.check(ZERO);
            }
        } finally {
            pool.setThreadFactory(factory);
            pool.setKeepAliveTime(keepAlive, NANOSECONDS);
        }
    }
}
