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
    }

    /** Returns the block's result, or throws if it is a future or stream whose work would run after the release. */
    <T> T accept(T result) {
        CompletableFuture<Boolean> success = BlockResults.successOf(result);
        if (!success.isDone()) {
            isOutlasted = true;
            request.workAsynchronously();
            success.thenRun(lock::closeAsync);
            throw new InvalidArgument("work", lock.name() + ": your code returned an unfinished future, so the lock stays "
                + "held until the future completes: wait for it inside the block");
        }
        if (BlockResults.isDeferred(result))
            throw new InvalidArgument("work", lock.name() + ": your code returned a " + result.getClass().getName()
                + ", which would run without the lock: collect or await it inside the block");
        if (!success.join())
            lock.record.isInDoubt = true;
        lock.record.hasReturned = true;
        lock.record.note(Commit.UNKNOWN); // The work ran to its end, so it may have written without a fence.
        return result;
    }

    /**
     * Records that the work has failed, and returns the error to throw. An inner lock's LostAfterCommit becomes a
     * LockLost, because the caller would otherwise conclude that this block had finished.
     */
    Throwable fail(Throwable error) {
        lock.record.isInDoubt = true;
        if (error instanceof LockLost lost)
            lock.record.report(lost);
        if (!(error instanceof LostAfterCommit inner))
            return error;
        var lost = new LockLost(lock.name() + ": the work was cut short by the loss of another lock. A transaction under "
            + "that other lock had already committed", inner.loss().orElse(null));
        lost.initCause(inner);
        return lost.withCommit(Commit.COMMITTED);
    }

    @Override
    public void close() {
        if (isOutlasted)
            return;
        lock.close();
        lock.reportLoss(); // A listener may have closed the lock already, and only that call has reported the loss.
    }
}
