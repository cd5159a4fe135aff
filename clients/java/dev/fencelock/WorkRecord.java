package dev.fencelock;

import java.util.concurrent.atomic.AtomicReference;

/** How far the work under a lock has come, and so what the loss of that lock means. */
final class WorkRecord {
    private final AtomicReference<Commit> commit = new AtomicReference<>(Commit.NOT_COMMITTED);
    /** The work has got a LockLost. In a {@code finally} block, the release must not say that it has finished. */
    private volatile boolean isCutShort;

    void note(Commit later) {
        commit.accumulateAndGet(later, Commit::or);
    }

    /** For a loss of this lock that the work learns of. */
    LockLost refuse(LockLost lost) {
        isCutShort = true;
        return lost.withCommit(commit.get());
    }

    /** For one that may be of another lock. */
    void report(LockLost lost) {
        isCutShort = true;
        lost.withCommit(lost.commit().or(commit.get()));
    }

    /** Work that has finished may have written without a fence. */
    FencelockException atRelease(LockLost lost) {
        if (isCutShort)
            return lost.withCommit(commit.get());
        if (commit.get() != Commit.COMMITTED)
            return lost.withCommit(Commit.UNKNOWN);
        return new LostAfterCommit(lost.getMessage() + ", but the fenced work is committed: do not repeat it",
            lost.loss().orElse(null));
    }
}
