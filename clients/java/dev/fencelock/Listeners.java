package dev.fencelock;

import java.util.List;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Runs the application's listeners of one client, in order. Not on the native callback thread: a listener may acquire a
 * lock, and the answer comes on the callback thread. Losses and elections overtake a listener that blocks.
 */
final class Listeners {
    /** Listeners that never overtake each other. */
    final class Sequence {
        private final Queue<Runnable> pending = new ConcurrentLinkedQueue<>();

        void tell(Runnable listener) {
            pending.add(listener);
            executor.execute(() -> {
                lastStart = System.nanoTime();
                runNext();
            });
        }

        /** On another thread, if a listener of another sequence blocks. */
        void tellPromptly(Runnable listener) {
            var isTold = new AtomicBoolean();
            tell(listener);
            tell(() -> isTold.set(true));
            try {
                overtakeIfBlocked(isTold);
            } catch (OutOfMemoryError noThread) {
                // Nothing can overtake, but the reserved thread must still get the caller's other listeners.
            }
        }

        /** Whether one of these listeners has closed the client. The later ones cannot run until the close has ended. */
        boolean isCloser() {
            return closer == this;
        }

        private void overtakeIfBlocked(AtomicBoolean isTold) {
            CompletableFuture.delayedExecutor(BLOCKED_NANOS / 10, TimeUnit.NANOSECONDS, Runnable::run).execute(() -> {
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
                overtakeIfBlocked(isTold); // a listener may have thrown
            }
        }

        private synchronized void runNext() {
            running.set(this);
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
    private final ThreadLocal<Sequence> running = new ThreadLocal<>();
    private volatile long lastStart = System.nanoTime();
    private volatile Sequence closer;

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

    /** For errors that no listener gets. */
    static void warn(String message) {
        warn(message, null);
    }

    static void warn(String message, Throwable cause) {
        System.getLogger("dev.fencelock").log(System.Logger.Level.WARNING, message, cause);
    }

    /** For threads that report losses, because the log may block. */
    static void warnLater(String message) {
        warnLater(message, null);
    }

    static void warnLater(String message, Throwable cause) {
        try {
            WARNINGS.execute(() -> warn(message, cause));
        } catch (OutOfMemoryError noThread) {
            // The message stays queued until the next warning.
        }
    }

    /** Warns if a listener that starts now is slow to end. */
    static void warnUnlessDone(CompletableFuture<?> end, String message) {
        checkLater(BLOCKED_NANOS, () -> {
            if (!end.isDone())
                warnLater(message);
        });
    }

    /** Runs a check that may warn. It must not block, because the whole JVM shares the timer's thread. */
    static void checkLater(long delayNanos, Runnable check) {
        try {
            CompletableFuture.delayedExecutor(delayNanos, TimeUnit.NANOSECONDS, Runnable::run).execute(check);
        } catch (OutOfMemoryError noThread) {
            // The listener matters more than its warning.
        }
    }

    /** Before a request with a loss listener or a future, which must be told even if no thread can start at that time. */
    void reserveThread() {
        executor.prestartCoreThread();
    }

    void tell(Runnable listener) {
        new Sequence().tell(listener);
    }

    /** If the listener still blocks a while after {@code overtakers} completes, they run beside it. Waits for all. */
    void runOvertakable(Runnable listener, CompletableFuture<List<Runnable>> overtakers) {
        Sequence sequence = running.get();
        var isDecided = new AtomicBoolean();
        var overtaken = overtakers.thenAcceptAsync(others -> {
            running.set(sequence);
            if (!isDecided.getAndSet(true))
                others.forEach(Listeners::runLogged);
        }, CompletableFuture.delayedExecutor(BLOCKED_NANOS, TimeUnit.NANOSECONDS,
            task -> daemonThreads("fencelock-loss").newThread(task).start()));
        try {
            listener.run();
        } finally {
            if (isDecided.getAndSet(true))
                overtaken.join();
        }
    }

    private static void runLogged(Runnable listener) {
        try {
            listener.run();
        } catch (RuntimeException e) {
            warnLater("a listener failed: " + e);
        }
    }

    boolean isCaller() {
        return running.get() != null;
    }

    void beginClose() {
        closer = running.get();
    }

    /** Whether a listener has closed the client. */
    boolean haveClosed() {
        return closer != null;
    }

    void endClose() {
        executor.shutdown();
    }
}
