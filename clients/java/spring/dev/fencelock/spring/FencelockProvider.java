package dev.fencelock.spring;

import dev.fencelock.Client;
import dev.fencelock.InvalidArgument;
import dev.fencelock.Lock;
import dev.fencelock.LockTimeout;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.LockException;

/**
 * A lock provider for ShedLock, with or without Spring. A job fences its writes with {@link #currentLock}.
 * Create it with {@code FencelockProvider.withLeases(client).withPrefix("billing/")}.
 *
 * <p>The provider never interrupts a job. When a job loses its lock or outlasts {@code lockAtMostFor}, the provider logs a
 * warning to the {@code System.Logger} "dev.fencelock", and the job's next claim or check throws LockLost.
 */
public final class FencelockProvider implements ExtensibleLockProvider {
    /** The result of {@link #withLeases}. It is not a provider until you choose the prefix of its lock names. */
    public static final class NeedsPrefix {
        private final Client client;

        private NeedsPrefix(Client client) {
            this.client = client;
        }

        /**
         * Returns a provider whose locks are named {@code prefix} followed by the job's name.
         *
         * <p>All clients of a cluster share its lock names, so two services with the same prefix skip each other's jobs of the
         * same name. Give each service its own prefix, such as {@code "billing/"}. Fences and access rules see the whole name.
         *
         * <p>Do not change a prefix in a rolling deploy, because old and new replicas would not exclude each other. A service
         * whose locks have no prefix keeps their names with {@code ""}.
         *
         * @throws InvalidArgument if the prefix is null or only white space, or contains an unexpanded <code>${...}</code>
         */
        public FencelockProvider withPrefix(String prefix) {
            if (prefix == null || prefix.isBlank() && !prefix.isEmpty())
                throw new InvalidArgument("prefix", "prefix must not be null or white space: pass the service's name, as in "
                    + "\"billing/\"");
            if (prefix.contains("${"))
                throw new InvalidArgument("prefix", "the prefix \"" + prefix + "\" has an unexpanded placeholder, which other "
                    + "services would share: define the property, and inject its value with @Value");
            return new FencelockProvider(client, prefix);
        }
    }

    /** The jobs that the current thread has started, with the innermost job first. */
    private static final ThreadLocal<Deque<JobLock>> started = ThreadLocal.withInitial(ArrayDeque::new);
    /** How long shutdown() waits. This is enough time for an interrupted job to unwind and unlock. */
    private static final int SHUTDOWN_SECONDS = 5;

    private final Set<JobLock> leased = ConcurrentHashMap.newKeySet();
    private final Client client;
    private final String prefix;

    private FencelockProvider(Client client, String prefix) {
        this.client = client;
        this.prefix = prefix;
    }

    /**
     * Begins a provider with ShedLock's usual guarantee: while a job runs, no second run starts before
     * {@code lockAtMostFor}, even after a pause or an outage. If the process crashes, the job cannot run again until
     * that time has passed. A lock lasts for at most 30 days. The provider does not close the client.
     */
    public static NeedsPrefix withLeases(Client client) {
        if (client == null)
            throw new InvalidArgument("client", "client must not be null");
        return new NeedsPrefix(client);
    }

    /**
     * Returns the lock of the job that is running on this thread, even if the lock has been lost. With nested jobs,
     * it returns the innermost job's lock. You may pass the lock to other threads, but do not close it.
     *
     * @throws IllegalStateException if no job is running on this thread
     */
    public static Lock currentLock() {
        JobLock job = running().peek();
        if (job == null)
            throw new IllegalStateException("no FencelockProvider job is running on this thread. Check "
                + "@EnableSchedulerLock and @SchedulerLock, and call the method through its bean");
        return job.lock;
    }

    /**
     * Tries to acquire the job's lock, and returns an empty result if the lock is busy. Throws Unavailable if the
     * cluster does not answer, in which case it is possible that no replica runs the job.
     */
    @Override
    public Optional<SimpleLock> lock(LockConfiguration configuration) {
        String name = prefix + configuration.getName();
        try {
            var job = new JobLock(client, name, configuration);
            running().push(job);
            leased.add(job);
            job.unlocked.thenRun(() -> leased.remove(job));
            return Optional.of(job.startTerm(configuration.getLockAtMostFor()));
        } catch (LockTimeout held) {
            return Optional.empty();
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
            throw new LockException("interrupted while acquiring " + name, interrupt);
        }
    }

    /**
     * Waits up to five seconds for running jobs to finish and release their leases. Call it before you close the
     * client. Spring does so automatically if the provider is a {@code @Bean}. A job that is still running
     * afterwards keeps its lease.
     */
    public void shutdown() {
        CompletableFuture.allOf(leased.stream().map(job -> job.unlocked).toArray(CompletableFuture<?>[]::new))
            .completeOnTimeout(null, SHUTDOWN_SECONDS, TimeUnit.SECONDS).join();
        for (JobLock job : leased)
            if (!job.unlocked.isDone())
                job.warnOfLeftLease("it is still running at shutdown");
    }

    /**
     * Returns the current thread's running jobs. Finished jobs are removed here, because any thread can unlock a job,
     * in any order.
     */
    private static Deque<JobLock> running() {
        Deque<JobLock> jobs = started.get();
        jobs.removeIf(JobLock::isFinished);
        return jobs;
    }
}
