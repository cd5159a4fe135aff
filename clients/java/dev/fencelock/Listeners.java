package dev.fencelock;

import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Runs the application's listeners for one client, in order. They do not run on the library's callback thread, because
 * a listener may acquire a lock, and the answer needs that thread. Listeners for losses can overtake a
 * listener that blocks.
 */
final class Listeners {
    /** A group of listeners that always run in the order in which they were queued. */
    final class Sequence {
        private final Queue<Runnable> pending = new ConcurrentLinkedQueue<>();

        void tell(Runnable listener) {
            pending.add(listener);
            executor.execute(() -> {
                lastStart = System.nanoTime();
                runNext();
            });
        }

        /**
         * Queues a listener like {@link #tell}, but runs it on a new thread if a listener of another sequence blocks
         * the queue.
         */
        void tellPromptly(Runnable listener) {
            var isTold = new AtomicBoolean();
            tell(listener);
            tell(() -> isTold.set(true));
            overtakeIfBlocked(isTold);
        }

        private void overtakeIfBlocked(AtomicBoolean isTold) {
            checkLater(BLOCKED_NANOS / 10, () -> {
                if (isTold.get())
                    return;
                if (System.nanoTime() - lastStart < BLOCKED_NANOS)
                    overtakeIfBlocked(isTold);
                else
                    daemonThreads("fencelock-loss").newThread(() -> runUntil(isTold)).start();
            });
        }

        private synchronized void runUntil(AtomicBoolean isTold) {
            try {
                while (!isTold.get())
                    runNext();
            } finally {
                overtakeIfBlocked(isTold); // Check again, in case a listener has thrown and ended the loop early.
            }
        }

        private synchronized void runNext() {
            runsListeners.set(true);
            Runnable listener = pending.poll();
            if (listener != null)
                listener.run();
        }
    }

    private static final long BLOCKED_NANOS = TimeUnit.MILLISECONDS.toNanos(500);
    private static final ThreadPoolExecutor WARNINGS = new ThreadPoolExecutor(0, 1, 1, TimeUnit.SECONDS,
        new LinkedBlockingQueue<>(), daemonThreads("fencelock-warnings"));

    private final ThreadPoolExecutor executor = new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS,
        new LinkedBlockingQueue<>(), daemonThreads("fencelock-listeners"), new ThreadPoolExecutor.DiscardPolicy());
    private final ThreadLocal<Boolean> runsListeners = ThreadLocal.withInitial(() -> false);
    private volatile long lastStart = System.nanoTime();
    private volatile boolean haveClosed;

    static ThreadFactory daemonThreads(String name) {
        return task -> {
            var thread = new Thread(task, name);
            thread.setDaemon(true);
            return thread;
        };
    }

    static void tellAfterClose(Runnable listener) {
        daemonThreads("fencelock-loss").newThread(listener).start();
    }

    /** Logs a warning. It is used for errors that are not passed to any listener. */
    static void warn(String message) {
        warn(message, null);
    }

    static void warn(String message, Throwable cause) {
        System.getLogger("dev.fencelock").log(System.Logger.Level.WARNING, message, cause);
    }

    /** Logs a warning on a background thread. Threads that report losses use it, because logging may block. */
    static void warnLater(String message) {
        warnLater(message, null);
    }

    static void warnLater(String message, Throwable cause) {
        try {
            WARNINGS.execute(() -> warn(message, cause));
        } catch (OutOfMemoryError noThread) {
            // No thread can be started. The message stays queued, and is logged with the next warning.
        }
    }

    /** Runs a check after a delay. The check must not block, because the whole JVM shares the timer's thread. */
    static void checkLater(long delayNanos, Runnable check) {
        try {
            CompletableFuture.delayedExecutor(delayNanos, TimeUnit.NANOSECONDS, Runnable::run).execute(check);
        } catch (OutOfMemoryError noThread) {
            // Skip the check. Do not throw, because the caller must still queue its listeners for the reserved thread.
        }
    }

    /**
     * Starts the listeners' thread in advance. Call it before a request that has a loss listener or a future, because
     * these must be notified even if no thread can be started at that time.
     */
    void reserveThread() {
        executor.prestartCoreThread();
    }

    void tell(Runnable listener) {
        new Sequence().tell(listener);
    }

    boolean isCaller() {
        return runsListeners.get();
    }

    void beginClose() {
        haveClosed = isCaller();
    }

    /** Returns whether the client was closed from inside a listener. */
    boolean haveClosed() {
        return haveClosed;
    }

    void endClose() {
        executor.shutdown();
    }
}
