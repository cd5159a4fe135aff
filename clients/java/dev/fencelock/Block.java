package dev.fencelock;

import java.util.concurrent.CompletableFuture;

/**
 * Handles the end of the code that the application runs under a lock. It decides which result or error the caller gets,
 * and when the lock is released.
 */
final class Block implements AutoCloseable {
    private final Lock lock;
    private final LockRequest request;
    /** Whether the block has returned an unfinished future. If so, the lock is released when that future completes. */
    private boolean isOutlasted;

    Block(Lock lock, LockRequest request) {
        this.lock = lock;
        this.request = request;
        lock.record.begin(true);
    }

    /** Returns the block's result, or throws if it is a future or stream whose work would run after the release. */
    <T> T accept(T result) {
        CompletableFuture<Void> end = BlockResults.endOf(result);
        if (!end.isDone()) {
            isOutlasted = true;
            request.workAsynchronously();
            end.thenRun(lock::closeAsync);
            throw new InvalidArgument("work", lock.name() + ": your code returned an unfinished future, so the lock stays "
                + "held until the future completes: wait for it inside the block");
        }
        if (BlockResults.isDeferred(result))
            throw new InvalidArgument("work", lock.name() + ": your code returned a " + result.getClass().getName()
                + ", which would run without the lock: collect or await it inside the block");
        lock.record.hasReturned = true;
        return result;
    }

    /** Adds the facts of this block to each LockLost in the error that ends it, whichever lock that concerns. */
    void fail(Throwable error) {
        lock.record.wasInterrupted = true;
        LockLost.allIn(error).forEach(lost -> lost.add(lock.record));
    }

    @Override
    public void close() {
        lock.record.end();
        if (isOutlasted)
            return;
        lock.close();
        lock.reportLoss(); // A listener may have closed the lock already, and only that call has reported the loss.
    }
}
