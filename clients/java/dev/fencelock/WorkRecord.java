package dev.fencelock;

import java.util.Objects;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;

/** How far the work under a lock has come, and so what the loss of that lock means. */
final class WorkRecord {
    /** Null: no fence has got this lock. */
    private final AtomicReference<Commit> commit = new AtomicReference<>();
    /** The release must not say that the work is done: it has got a LockLost, may have failed, or may roll back. */
    volatile boolean isInDoubt;
    /** Each can still commit. */
    final AtomicInteger openFences = new AtomicInteger();

    void note(Commit later) {
        commit.updateAndGet(earlier -> earlier == null ? later : earlier.or(later));
    }

    /** For a claim in the application's transaction, whose end the lock does not see. */
    void join() {
        isInDoubt = true;
        note(Commit.UNKNOWN);
    }

    /** Without a fence of this lock, its work writes in a way that the lock cannot see. */
    private Commit commit() {
        Commit least = openFences.get() > 0 ? Commit.UNKNOWN : Commit.NOT_COMMITTED; // first: a fence notes, then closes
        return least.or(Objects.requireNonNullElse(commit.get(), Commit.UNKNOWN));
    }

    /** For a loss of this lock that the work learns of. */
    LockLost refuse(LockLost lost) {
        isInDoubt = true;
        return lost.withCommit(commit());
    }

    /** For one that may be of another lock. */
    void report(LockLost lost) {
        isInDoubt = true;
        lost.withCommit(lost.commit().or(commit()));
    }

    /** Work that has finished may have written without a fence. */
    FencelockException atRelease(LockLost lost) {
        if (openFences.get() > 0 || isInDoubt)
            return lost.withCommit(commit());
        if (commit() != Commit.COMMITTED)
            return lost.withCommit(Commit.UNKNOWN);
        return new LostAfterCommit(lost.getMessage() + ", but the fenced work is committed: do not repeat it",
            lost.loss().orElse(null));
    }
}
