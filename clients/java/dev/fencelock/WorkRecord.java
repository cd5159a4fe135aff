package dev.fencelock;

import java.util.Objects;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Tracks the fenced transactions under a lock. If the lock is lost, it determines whether the work may have committed.
 */
final class WorkRecord {
    /** The combined outcome of the lock's fenced transactions, or null if there were none. */
    private final AtomicReference<Commit> commit = new AtomicReference<>();
    /**
     * Whether the work may be incomplete, because it has seen a LockLost, may have failed, or may still roll back. If
     * so, the release must not report that the work is done.
     */
    volatile boolean isInDoubt;
    /** Whether isValid() has returned false since the last extension, so that the work may have stopped early. */
    volatile boolean mayHaveStopped;
    /** Whether the latest isValid() that asked for some time was false. */
    volatile boolean lacksTime;
    /** Whether the work of a block has returned. A plain close() cannot know that, because it also runs after an error. */
    volatile boolean hasReturned;
    /** The number of fenced transactions that are open, and can therefore still commit. */
    final AtomicInteger openFences = new AtomicInteger();

    void note(Commit later) {
        commit.updateAndGet(earlier -> earlier == null ? later : earlier.or(later));
    }

    /**
     * Records a claim in a transaction that the application manages. The lock cannot see whether that transaction
     * commits.
     */
    void join() {
        isInDoubt = true;
        note(Commit.UNKNOWN);
    }

    /**
     * Returns whether a fenced transaction has committed under the lock. If the work used no fence, the result is
     * UNKNOWN, because the lock cannot see its writes.
     */
    private Commit commit() {
        // Read openFences first, because a fence records its commit before it stops counting as open.
        Commit least = openFences.get() > 0 ? Commit.UNKNOWN : Commit.NOT_COMMITTED;
        return least.or(Objects.requireNonNullElse(commit.get(), Commit.UNKNOWN));
    }

    /** Records that the work is being told of this lock's loss, and returns the exception with the commit status. */
    LockLost refuse(LockLost lost) {
        isInDoubt = true;
        return lost.withCommit(commit());
    }

    /** Adds this lock's commit status to a LockLost that reaches the work. The exception may concern another lock. */
    void report(LockLost lost) {
        isInDoubt = true;
        lost.withCommit(lost.commit().or(commit()));
    }

    /**
     * Returns the exception for a loss that is found at the release. If the work has finished, the status is never
     * NOT_COMMITTED, because the work may have written without a fence.
     */
    FencelockException atRelease(LockLost lost) {
        lost.mayHaveStopped = mayHaveStopped;
        if (openFences.get() > 0 || isInDoubt || mayHaveStopped)
            return lost.withCommit(commit());
        if (commit() != Commit.COMMITTED)
            return lost.withCommit(Commit.UNKNOWN);
        if (!hasReturned)
            return lost.withCommit(Commit.COMMITTED);
        return new LostAfterCommit(lost.getMessage() + ", but the fenced work is committed: do not repeat it",
            lost.loss().orElse(null));
    }
}
