package dev.fencelock;

import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * Runs the application's listeners of one client, in order. Not on the native callback thread: a listener may acquire a
 * lock, and the answer comes on the callback thread.
 */
final class Listeners {
    private final ThreadPoolExecutor executor = new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS,
        new LinkedBlockingQueue<>(), daemonThreads("fencelock-listeners"), new ThreadPoolExecutor.DiscardPolicy());
    private volatile Thread thread;
    private volatile long closeDeadline = System.nanoTime();

    static ThreadFactory daemonThreads(String name) {
        return task -> {
            var thread = new Thread(task, name);
            thread.setDaemon(true);
            return thread;
        };
    }

    /** For errors that no listener gets. */
    static void warn(String message) {
        System.getLogger("dev.fencelock").log(System.Logger.Level.WARNING, message);
    }

    void tell(Runnable listener) {
        executor.execute(() -> {
            thread = Thread.currentThread();
            listener.run();
        });
    }

    /** A closing client releases its locks when the native callback returns. So that callback waits for the listener. */
    void tellLoss(Runnable listener) {
        var told = new CountDownLatch(1);
        tell(listener);
        tell(told::countDown);
        try {
            told.await(closeDeadline - System.nanoTime(), TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    boolean isCaller() {
        return Thread.currentThread() == thread;
    }

    /** Gives all listeners of losses this time together, unless a listener itself closes the client. */
    void beginClose(Duration patience) {
        if (!isCaller())
            closeDeadline = System.nanoTime() + patience.toNanos();
    }

    void endClose() {
        executor.shutdown();
    }
}
