package dev.fencelock.spring;

import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import dev.fencelock.Client;
import dev.fencelock.FencelockException;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import dev.fencelock.LockOptions;
import dev.fencelock.Unavailable;
import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * The lock for one run of a ShedLock job. It enforces lockAtMostFor with its own timer, because an extension can make
 * that limit longer or shorter, whereas maxHold() is fixed and a lease cannot be shortened.
 */
final class JobLock {
    /**
     * The SimpleLock for the period from the grant or an extension until the next extension or the unlock. Unlike
     * AbstractSimpleLock, it stays usable after a failed extension. ShedLock then unlocks it in a {@code finally}
     * block, where an exception would replace the job's own error.
     */
    private final class Term implements SimpleLock {
        private final long startNanos = System.nanoTime();
        private final Duration atMost;
        private final Duration atLeast;
        private final CompletableFuture<Boolean> isOverdue = new CompletableFuture<>();
        private boolean isUsedUp;

        Term(Duration atMost, Duration atLeast) {
            this.atMost = atMost;
            this.atLeast = atLeast;
            isOverdue.completeOnTimeout(true, nanosLeftOf(atMost), NANOSECONDS).thenAccept(hasExpired -> {
                if (hasExpired)
                    expire(atMost);
            });
        }

        @Override
        public synchronized Optional<SimpleLock> extend(Duration lockAtMostFor, Duration lockAtLeastFor) {
            requireUsable();
            var checked = new LockConfiguration(Instant.now(), name, lockAtMostFor, lockAtLeastFor);
            // Extend the lease before stopping the timer, so that the timer keeps running if this throws.
            if (!extendLease(lockAtMostFor))
                return Optional.empty();
            if (!stopTimer() || lock.remaining().isZero())
                return Optional.empty();
            isUsedUp = true;
            return Optional.of(new Term(checked.getLockAtMostFor(), checked.getLockAtLeastFor()));
        }

        @Override
        public void unlock() {
            synchronized (this) {
                requireUsable();
                isUsedUp = true;
            }
            stopTimer();
            finish(nanosLeftOf(atLeast));
            unlocked.complete(null);
        }

        /**
         * Stops the timer, and returns whether the job is still within its limit. It checks the clock, because the
         * timer can fire late.
         */
        private boolean stopTimer() {
            isOverdue.complete(nanosLeftOf(atMost) <= 0);
            return !isOverdue.join();
        }

        private long nanosLeftOf(Duration time) {
            return NANOSECONDS.convert(time) - (System.nanoTime() - startNanos);
        }

        private void requireUsable() {
            if (isUsedUp)
                throw new IllegalStateException("the lock " + name + " was already unlocked or extended");
        }
    }

    private static final Duration LONGEST_LEASE = Duration.ofDays(30);
    /**
     * The length of the lease, as a percentage of lockAtMostFor. It is above 100 because a client stops trusting its
     * lease 3 % early, to allow for clock drift.
     */
    private static final int LEASE_PERCENT_OF_LIMIT = 104;
    /**
     * This time is added to each lease, because a client counts its lease from the request, whereas the timer starts at
     * the response. It is also the shortest lease that the cluster allows.
     */
    private static final Duration RESPONSE_ALLOWANCE = Duration.ofSeconds(1);
    private static final Executor AFTER_A_PAUSE = CompletableFuture.delayedExecutor(1, SECONDS);

    final Lock lock;
    /** Completes when the job has been unlocked, and the release has either finished or been left to the background. */
    final CompletableFuture<Void> unlocked = new CompletableFuture<>();
    private final String name;
    private final AtomicBoolean isLossLogged = new AtomicBoolean();
    /**
     * Completes when a finished job no longer has to keep its lock, because the lock is lost, or because the
     * lockAtLeastFor of an extension has passed.
     */
    private final CompletableFuture<Void> mayRelease = new CompletableFuture<>();
    private volatile boolean isFinished;

    JobLock(Client client, String name, LockConfiguration job) throws InterruptedException {
        this.name = name;
        var options = new LockOptions().minHold(job.getLockAtLeastFor()).onLoss(loss -> {
            if (!isFinished)
                logLoss(loss.message());
            mayRelease.complete(null);
        });
        lock = client.acquire(name, Duration.ZERO, options.lease(leaseFor(job.getLockAtMostFor())));
    }

    /**
     * Starts the first period of the job. It has no lockAtLeastFor of its own, because the cluster enforces the initial
     * minimum hold, even if this process dies.
     */
    SimpleLock startTerm(Duration atMost) {
        return new Term(atMost, Duration.ZERO);
    }

    boolean isFinished() {
        return isFinished;
    }

    private static Duration leaseFor(Duration atMost) {
        return capped(capped(atMost).multipliedBy(LEASE_PERCENT_OF_LIMIT).dividedBy(100).plus(RESPONSE_ALLOWANCE));
    }

    private static Duration capped(Duration lease) {
        return lease.compareTo(LONGEST_LEASE) < 0 ? lease : LONGEST_LEASE;
    }

    /**
     * Extends the lease, and returns false if it has already ended. During an outage it throws Unavailable instead,
     * because the lease is still held, and the caller can try again.
     */
    private boolean extendLease(Duration atMost) {
        try {
            lock.extend(leaseFor(atMost));
            return true;
        } catch (LockLost lost) {
            logLoss(lost.getMessage());
            return false;
        }
    }

    private void expire(Duration atMost) {
        String limit = atMost.toString().replace("PT", "").replace("H", " h ").replace("M", " min ").replace("S", " s");
        String reason = "the job has outlasted its lockAtMostFor of " + limit.strip();
        // Log the loss here, because the loss listener logs nothing once the job has finished.
        boolean isFirst = !isLossLogged.getAndSet(true);
        lock.markOverdue(reason);
        lock.closeAsync();
        // Log on a new thread, because logging may block, and all timers of CompletableFuture share the current thread.
        if (isFirst)
            new Thread(() -> warnOfLoss(reason), "fencelock-overdue").start();
    }

    private void finish(long keepNanos) {
        isFinished = true;
        if (keepNanos > 0 && !lock.remaining().isZero()) {
            mayRelease.completeOnTimeout(null, keepNanos, NANOSECONDS).thenRun(this::releaseInBackground);
            return;
        }
        try {
            lock.close();
        } catch (LockLost lost) {
            // Only log the loss, because an exception would replace the job's own error.
            logLoss(lost.getMessage());
        } catch (FencelockException failure) {
            releaseFailed(failure);
        }
    }

    private void releaseInBackground() {
        lock.closeAsync().whenComplete((released, failure) -> {
            if (failure != null && !(failure.getCause() instanceof LockLost))
                releaseFailed(failure.getCause());
        });
    }

    private void logLoss(String reason) {
        if (!isLossLogged.getAndSet(true))
            warnOfLoss(reason);
    }

    private void warnOfLoss(String reason) {
        warn("has lost its lock: " + reason + ". The job is not interrupted, and another run can overlap with its unfenced steps");
    }

    /**
     * Retries the release of a lease after an outage, and otherwise logs the failure. The client itself retries only
     * the releases of locks that belong to a session.
     */
    private void releaseFailed(Throwable failure) {
        if (failure instanceof Unavailable) {
            AFTER_A_PAUSE.execute(this::releaseInBackground);
            warn("could not release its lock: " + failure.getMessage() + ". Trying again");
        } else {
            warnOfLeftLease(failure.getMessage());
        }
    }

    void warnOfLeftLease(String cause) {
        warn("could not release its lock: " + cause + ". Later runs may be skipped until lockAtMostFor has passed. "
            + "To run the job sooner, use `fencelock force-release`");
    }

    private void warn(String event) {
        String message = "the job " + name + " " + event;
        System.getLogger("dev.fencelock").log(System.Logger.Level.WARNING, message);
        // Also log through SLF4J, which ShedLock uses, if java.util.logging has no handlers. It removes them as soon as
        // the JVM begins to stop.
        if (java.util.logging.Logger.getLogger("").getHandlers().length == 0)
            org.slf4j.LoggerFactory.getLogger("dev.fencelock").warn(message);
    }
}
