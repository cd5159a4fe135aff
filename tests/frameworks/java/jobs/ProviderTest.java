package jobs;

import static dev.fencelock.spring.FencelockProvider.currentLock;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.*;

import dev.fencelock.*;
import dev.fencelock.spring.FencelockProvider;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.*;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.support.LockException;
import org.junit.jupiter.api.*;

/** What ShedLock expects of a provider, and what ours adds. */
public class ProviderTest extends ProviderCase {
    @Test
    public void aPrefixIsPartOfTheName() throws Throwable {
        FencelockProvider billing = FencelockProvider.withLeases(client).withPrefix("billing/");
        run(provider, HOUR, () -> {
            Lock plain = currentLock();
            SimpleLock job = billing.lock(job(HOUR, ZERO)).orElseThrow().extend(HOUR, ZERO).orElseThrow();
            assertEquals(List.of(name, "billing/" + name), List.of(plain.name(), currentLock().name()));
            assertTrue(FencelockProvider.withLeases(other).withPrefix("billing/").lock(job(HOUR, ZERO)).isEmpty());
            job.unlock();
        });
        assertEquals(List.of(), other.describe("billing/" + name).holders());
    }

    @Test
    public void aPrefixThatWouldSeparateNothingIsRefused() {
        for (String prefix : new String[] {null, " ", "${spring.application.name}/", "jobs/${service:billing}/"}) {
            String message = assertThrows(InvalidArgument.class, () -> FencelockProvider.withLeases(client).withPrefix(prefix))
                .getMessage();
            assertTrue(message.contains(prefix == null || prefix.isBlank() ? "white space" : prefix), message);
        }
    }

    @Test
    public void thereIsNoProviderWithoutALeaseAndAChosenPrefix() {
        assertEquals(0, FencelockProvider.class.getConstructors().length);
        assertFalse(LockProvider.class.isInstance(FencelockProvider.withLeases(client)));
    }

    @Test
    public void aSecondRunIsSkippedUntilTheFirstHasEnded() {
        for (Duration atMost : List.of(HOUR, Duration.ofDays(100), Client.FOREVER)) {
            SimpleLock first = lock(atMost, ZERO);
            assertTrue(provider.lock(job(HOUR, ZERO)).isEmpty());
            first.unlock();
        }
        assertNull(warnings.poll());
    }

    @Test
    public void concurrentRunsNeverOverlap() throws Exception {
        AtomicInteger inside = new AtomicInteger(), runs = new AtomicInteger();
        Callable<Void> replica = () -> {
            while (runs.get() < 30)
                provider.lock(job(HOUR, ZERO)).ifPresent(lock -> {
                    runs.incrementAndGet();
                    assertEquals(1, inside.incrementAndGet());
                    assertEquals(currentLock().token(), other.describe(name).holders().get(0).token());
                    inside.decrementAndGet();
                    lock.unlock();
                });
            return null;
        };
        var threads = Executors.newCachedThreadPool();
        for (var result : threads.invokeAll(Stream.generate(() -> replica).limit(4).toList()))
            result.get();
        threads.shutdown();
    }

    @Test
    public void lockAtLeastForOutlastsTheClient() {
        lock(HOUR, HOUR).unlock();
        assertTrue(provider.lock(job(HOUR, ZERO)).isEmpty());
        client.close();
        assertHeldFor(ZERO);
    }

    @Test
    public void eachMinimumHoldEnds() throws Exception {
        lock(HOUR, ofSeconds(1)).unlock();
        awaitRelease();
        lock(HOUR, ZERO).extend(HOUR, ofSeconds(1)).orElseThrow().unlock();
        awaitRelease();
        assertNull(warnings.poll());
    }

    @Test
    public void anExtendedMinimumHoldKeepsOthersOutAndDoesNotDelayAShutdown() throws Exception {
        lock(HOUR, ZERO).extend(HOUR, HOUR).orElseThrow().unlock();
        assertHeldFor(Duration.ofMillis(300));
        CompletableFuture.runAsync(client::close).get();
        assertNull(warnings.poll());
    }

    @Test
    public void anOverdueLockIsLostAndReleasedWhileTheLogBlocks() throws Throwable {
        var isPrinted = new CompletableFuture<Boolean>();
        run(provider, HOUR, () -> {
            Lock lock = currentLock();
            log.setFilter(entry -> warnings.add("lost: " + lock.loss().isPresent()) && isPrinted.join());
            LockExtender.extendActiveLock(Duration.ofMillis(50), ZERO);
            awaitRelease();
            assertTrue(assertThrows(LockLost.class, () -> lock.check(ZERO)).getMessage().contains("lockAtMostFor"));
        });
        assertEquals("lost: true", warnings.take());
        isPrinted.completeOnTimeout(false, 1, TimeUnit.MILLISECONDS).get(); // other timers still run
        assertNull(warnings.poll());
        assertFalse(Thread.interrupted());
    }

    @Test
    public void aLossOrAFailedExtensionNeverReplacesTheErrorOfTheJob() {
        for (Duration atMost : List.of(HOUR, ZERO))
            assertThrows(IOException.class, () -> run(provider, atMost, () -> {
                if (!atMost.isZero())
                    forceRelease();
                assertTrue(warnings.take().contains(name + " has lost its lock"));
                assertThrows(LockExtender.LockCanNotBeExtendedException.class, () -> LockExtender.extendActiveLock(HOUR, ZERO));
                throw new IOException();
            }));
        assertNull(warnings.poll());
    }

    @Test
    public void anExtensionReplacesTheLimitAndKeepsTheToken() throws Throwable {
        run(provider, ofSeconds(3), () -> {
            long token = currentLock().token();
            LockExtender.extendActiveLock(ofSeconds(3), ZERO);
            LockExtender.extendActiveLock(HOUR, ZERO);
            assertHeldFor(ofSeconds(4));
            assertEquals(token, other.describe(name).holders().get(0).token());
        });
        lock(HOUR, ZERO).unlock();
    }

    @Test
    public void keepAliveExtendsFromItsOwnThread() throws Throwable {
        var timer = Executors.newSingleThreadScheduledExecutor();
        run(new KeepAliveLockProvider(provider, timer), ofSeconds(30), () -> { // the least that it accepts
            assertHeldFor(ofSeconds(32));
            currentLock().check(ZERO);
        });
        timer.shutdown();
        lock(HOUR, ZERO).unlock();
    }

    @Test
    public void aLockThatWasExtendedOrUnlockedIsUsedUp() {
        SimpleLock first = lock(HOUR, ZERO);
        assertThrows(IllegalArgumentException.class, () -> first.extend(ZERO, HOUR));
        SimpleLock second = first.extend(HOUR, ZERO).orElseThrow();
        second.unlock();
        for (SimpleLock used : List.of(first, second)) {
            assertThrows(IllegalStateException.class, used::unlock);
            assertThrows(IllegalStateException.class, () -> used.extend(HOUR, ZERO));
        }
    }

    @Test
    @Timeout(value = 200, threadMode = Timeout.ThreadMode.SEPARATE_THREAD) // other tests leave jobs on their thread
    public void theCurrentLockBelongsToTheInnermostJobThatStillRuns() {
        SimpleLock outer = lock(HOUR, ZERO);
        SimpleLock inner = provider.lock(new LockConfiguration(Instant.now(), "inner", HOUR, ZERO)).orElseThrow();
        assertEquals("inner", currentLock().name());
        CompletableFuture.runAsync(inner::unlock).join();
        assertEquals(name, currentLock().name());
        outer.unlock();
        assertThrows(IllegalStateException.class, FencelockProvider::currentLock);
    }

    @Test
    public void anInterruptOrAnOutageIsNotTakenForAnotherReplicasRun() throws Exception {
        Thread.currentThread().interrupt();
        assertThrows(LockException.class, () -> provider.lock(job(HOUR, ZERO)));
        assertTrue(Thread.interrupted());
        try (var silent = new java.net.ServerSocket(0, 1, java.net.InetAddress.getLoopbackAddress());
             var cutOff = new Client(new ClientOptions().endpoints("127.0.0.1:" + silent.getLocalPort()).timeout(ofSeconds(1)))) {
            assertThrows(Unavailable.class, () -> providerOf(cutOff).lock(job(HOUR, ZERO)));
        }
    }
}
