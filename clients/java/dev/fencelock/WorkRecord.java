package dev.fencelock;

import java.util.Objects;

/**
 * Tracks the fences of the work under a lock: those that were given the lock, and those that ran on the work's thread. If a
 * lock is lost, it determines whether the work may have committed.
 */
final class WorkRecord {
    /** The combined outcome of the fences, or null if there were none. It lacks those that {@code thread} still records. */
    private Commit outcome;
    /** The number of transactions that were given the lock and are open, and can therefore still commit. */
    private int openFences;
    /** The thread of the work, or null if it is unknown or the work has ended. */
    private volatile ThreadRecord thread;
    private volatile long start;
    /** Whether the work is that of runAndClose(). Otherwise, the thread has only acquired the lock, and may hand it on. */
    private volatile boolean isBlock;
    /** Whether the block has failed, or a fence has thrown LockLost. */
    volatile boolean wasInterrupted;
    /** Whether the work of a block has returned. A plain close() cannot know that, because it also runs after an error. */
    volatile boolean hasReturned;

    /** Counts the fences of the current thread from now on. */
    synchronized void begin(boolean isBlock) {
        this.isBlock = isBlock;
        thread = ThreadRecord.current();
        start = thread.now();
    }

    synchronized void end() {
        // The work may have kept the losses of inner blocks, to throw them later.
        if (hasReturned && thread != null && mayHaveCommitted())
            thread.doubtErrorsSince(start);
        // The blocks around this one count the fences that other threads have run with its lock.
        if (isBlock && thread != null && (outcome != null || openFences > 0))
            thread.note(openFences > 0 ? Commit.UNKNOWN.or(outcome) : outcome);
        outcome = withThread();
        thread = null;
    }

    /**
     * Ends the work if this may be the end of a try-with-resources statement, or its finally block. Neither shows us the
     * exception that is leaving it, so all the losses that the thread has seen meanwhile learn of a commit.
     */
    synchronized void notePlainRelease() {
        if (isBlock || thread == null || thread != ThreadRecord.current())
            return;
        if (mayHaveCommitted())
            thread.doubtErrorsSince(start);
        end();
    }

    /** Returns whether both are blocks that still run, and this one is further out. */
    boolean encloses(WorkRecord inner) {
        ThreadRecord ours = thread;
        return isBlock && inner.isBlock && ours != null && ours == inner.thread && start < inner.start;
    }

    synchronized void note(Commit later) {
        outcome = later.or(outcome);
    }

    synchronized void countOpenFences(int change) {
        openFences += change;
    }

    /** Returns whether a fence has committed, or still may. */
    synchronized boolean mayHaveCommitted() {
        return openFences > 0 || Commit.NOT_COMMITTED.or(withThread()) != Commit.NOT_COMMITTED;
    }

    /** Returns whether a fence has committed. If the work used none, the result is UNKNOWN, because we cannot see its writes. */
    synchronized Commit commit() {
        Commit known = Objects.requireNonNullElse(withThread(), Commit.UNKNOWN);
        return openFences > 0 ? known.or(Commit.UNKNOWN) : known;
    }

    private Commit withThread() {
        Commit inner = thread == null ? null : thread.outcomeSince(start);
        if (inner == null || !isBlock && inner == Commit.NOT_COMMITTED)
            return outcome;
        return (isBlock ? inner : Commit.UNKNOWN).or(outcome);
    }

    /** Gives this work's facts to a new exception about its own lock. */
    LockLost refuse(LockLost lost) {
        lost.withCommit(Commit.NOT_COMMITTED).add(this);
        return lost;
    }

    /** Returns the exception for a loss that is found at the release. */
    LockLost atRelease(LockLost lost) {
        refuse(lost).mayHaveFinished = hasReturned || !wasInterrupted || commit() != Commit.NOT_COMMITTED;
        return lost;
    }
}
