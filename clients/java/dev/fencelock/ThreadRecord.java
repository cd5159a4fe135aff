package dev.fencelock;

import java.lang.ref.WeakReference;
import java.util.Map;
import java.util.NavigableSet;
import java.util.TreeSet;
import java.util.WeakHashMap;

/**
 * Records when a thread last ran a fence with each outcome. A block keeps only the time of its start, so a fence costs the
 * same however many blocks are around it, and the thread refers to none of them.
 */
final class ThreadRecord {
    /** The reference is weak, because the thread of an application server would otherwise keep our classes in memory. */
    private static final ThreadLocal<WeakReference<ThreadRecord>> ofThread = new ThreadLocal<>();

    /** Counts events, and so gives the times in the other fields. */
    private long clock;
    private final long[] latestByOutcome = new long[Commit.values().length];
    private final NavigableSet<Long> openFences = new TreeSet<>();
    private final Map<LockLost, Long> errors = new WeakHashMap<>();

    static ThreadRecord current() {
        WeakReference<ThreadRecord> known = ofThread.get();
        ThreadRecord record = known == null ? null : known.get();
        if (record == null) {
            record = new ThreadRecord();
            ofThread.set(new WeakReference<>(record));
        }
        return record;
    }

    synchronized long now() {
        return ++clock;
    }

    synchronized void note(Commit outcome) {
        latestByOutcome[outcome.ordinal()] = now();
    }

    /** Counts a fence as open, and returns the action that ends this. */
    synchronized Runnable open() {
        long start = now();
        openFences.add(start);
        return () -> close(start);
    }

    private synchronized void close(long start) {
        openFences.remove(start);
    }

    /** Returns the combined outcome of the fences since that time, or null if there were none. */
    synchronized Commit outcomeSince(long start) {
        if (latestByOutcome[Commit.COMMITTED.ordinal()] > start)
            return Commit.COMMITTED;
        if (latestByOutcome[Commit.UNKNOWN.ordinal()] > start || openFences.higher(start) != null)
            return Commit.UNKNOWN;
        return latestByOutcome[Commit.NOT_COMMITTED.ordinal()] > start ? Commit.NOT_COMMITTED : null;
    }

    synchronized void noteError(LockLost lost) {
        errors.put(lost, now());
    }

    /** Tells the errors that this thread has seen since that time that the work around them may have committed. */
    synchronized void doubtErrorsSince(long start) {
        if (errors.isEmpty())
            return;
        errors.forEach((lost, time) -> {
            if (time > start)
                lost.noteUncertainCommit();
        });
        errors.values().removeIf(time -> time > start);
    }
}
