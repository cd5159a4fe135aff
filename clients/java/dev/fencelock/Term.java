package dev.fencelock;

import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * One period in which {@link Client#lead} is the leader. The work runs on its own thread, because on the caller's
 * thread the interrupt for a loss could not be told from an interrupt for a shutdown.
 */
final class Term {
    private static final int INVALID = -2, DENIED = -17;
    /** How long the work may take to stop before a warning is logged. */
    private static final int PATIENCE_SECONDS = 5;
    /** The time between repetitions of the warning that the work has not stopped. */
    private static final int REMINDER_SECONDS = 60;
    private static final String LOSS_ADVICE = ". Its lock is lost, so another replica may be leading: restart this process, and "
        + "make the work check its lock in each round";

    private final Lock lock;
    private final Thread thread;
    private final AtomicBoolean mustStop = new AtomicBoolean();
    /**
     * The exception that the work threw, and the exception that reported the loss of the lock. Either can be null. They
     * are read only after the work's thread has ended.
     */
    private Throwable workError, lockError;

    private Term(Lock lock, Lock.Work<?> work) {
        this.lock = lock;
        thread = new Thread(() -> workAndRelease(work), "fencelock-leader " + lock.name());
    }

    static <E extends Exception> void lead(Client client, String name, LockOptions options, Lock.Work<E> work)
        throws E, InterruptedException {
        for (int loggedCode = 0; client.closer() == null; pause(client)) {
            Lock lock;
            try {
                lock = client.acquire(name, Client.FOREVER, options);
            } catch (FencelockException | IllegalStateException error) {
                if (client.closer() != null)
                    return;
                if (!(error instanceof FencelockException refusal) || refusal.code() == INVALID || refusal.code() == DENIED)
                    throw error;
                if (refusal.code() != loggedCode)
                    Listeners.warnLater("cannot become the leader of " + name + ", retrying: " + error.getMessage());
                loggedCode = refusal.code();
                continue;
            }
            loggedCode = 0;
            var term = new Term(lock, work);
            term.run();
            term.<E>report(client.closer() != null);
        }
    }

    private static void pause(Client client) throws InterruptedException {
        if (client.closer() == null)
            Thread.sleep(ThreadLocalRandom.current().nextLong(1000, 1200));
    }

    /**
     * Starts the work, and waits for it to end. If the caller is interrupted, it stops the work, and throws only once
     * the work has ended.
     */
    private void run() throws InterruptedException {
        try {
            thread.start();
        } catch (OutOfMemoryError noThread) {
            lock.free();
            throw noThread;
        }
        lock.whenLost().thenRun(this::stopWork);
        InterruptedException interruption = null;
        while (thread.isAlive()) {
            try {
                thread.join();
            } catch (InterruptedException e) {
                interruption = e;
                stopWork();
            }
        }
        if (interruption != null) {
            report(true);
            throw interruption;
        }
    }

    private void workAndRelease(Lock.Work<?> work) {
        try {
            lock.runAndClose(held -> {
                try {
                    work.run(held);
                } catch (Throwable error) {
                    workError = error;
                }
            });
        } catch (FencelockException error) {
            lockError = error;
        }
    }

    /** Interrupts the work, but only once, because a second interrupt would cut its clean-up short. */
    private void stopWork() {
        if (mustStop.getAndSet(true))
            return;
        thread.interrupt();
        Listeners.checkLater(TimeUnit.SECONDS.toNanos(PATIENCE_SECONDS), this::warnIfRunning);
    }

    private void warnIfRunning() {
        if (!thread.isAlive())
            return;
        String advice = lock.loss().isPresent() ? LOSS_ADVICE : "";
        Listeners.warnLater("the leader of " + lock.name() + " must stop, but its work still runs" + advice);
        Listeners.checkLater(TimeUnit.SECONDS.toNanos(REMINDER_SECONDS), this::warnIfRunning);
    }

    /**
     * Logs why the leadership has ended, or throws the work's exception. An unexpected exception is only logged if the
     * lock was lost, or if {@code isLast} says that lead() is ending anyway.
     */
    @SuppressWarnings("unchecked") // The cast to E is safe, because the work throws only E and unchecked exceptions.
    private <E extends Exception> void report(boolean isLast) throws E {
        if (workError instanceof Error error)
            throw error;
        boolean isExpected = workError == null || endsOnlyTheTerm(workError);
        if (!isExpected && !isLast && lockError == null)
            throw (E) workError;
        Throwable unexpected = isExpected || workError instanceof InterruptedException ? null : workError;
        Throwable cause = lockError != null ? lockError : workError;
        String why = lock.loss().map(Loss::message).orElse(cause != null ? cause.getMessage() : "its work has returned");
        if (!isLast)
            Listeners.warnLater("the leadership of " + lock.name() + " has ended, competing again: " + why, unexpected);
        else if (unexpected != null) // Log at once instead of in the background, because the process may exit next.
            Listeners.warn("the leader of " + lock.name() + " failed while it was stopping", unexpected);
    }

    /**
     * Returns whether lead() should compete again after this error. It first unwraps the error, because Future.get()
     * and join() wrap the error of a step that ran in a pool.
     */
    private static boolean endsOnlyTheTerm(Throwable error) {
        while (error instanceof ExecutionException || error instanceof CompletionException)
            error = error.getCause();
        return error instanceof LockLost || error instanceof Unavailable;
    }
}
