package dev.fencelock;

import java.util.concurrent.CompletableFuture;

/** The end of a block under a lock: what its caller gets, and when the lock is released. */
final class Block implements AutoCloseable {
    private final Lock lock;
    private final LockRequest request;
    /** A future that the block has returned will release the lock. */
    private boolean isOutlasted;

    Block(Lock lock, LockRequest request) {
        this.lock = lock;
        this.request = request;
    }

    /** Refuses a result whose work would run after the release. */
    <T> T accept(T result) {
        CompletableFuture<Void> end = BlockResults.endOf(result);
        if (!end.isDone()) {
            isOutlasted = true;
            request.workAsynchronously();
            end.whenComplete((none, error) -> lock.closeAsync());
            throw new InvalidArgument("work", lock.name() + ": your code returned an unfinished future, so the lock stays "
                + "held until the future completes: wait for it inside the block");
        }
        if (BlockResults.isDeferred(result))
            throw new InvalidArgument("work", lock.name() + ": your code returned a " + result.getClass().getName()
                + ", which would run without the lock: collect or await it inside the block");
        if (end.isCompletedExceptionally())
            lock.record.isInDoubt = true;
        lock.record.note(Commit.UNKNOWN); // work that has finished may have written without a fence
        return result;
    }

    /** Records an error of the work, and returns the error for the caller. */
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
        if (!isOutlasted)
            lock.close();
    }
}
