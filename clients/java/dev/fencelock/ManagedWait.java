package dev.fencelock;

import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.locks.Condition;

/** {@link Condition#awaitNanos} during which a ForkJoinPool can add a worker. */
final class ManagedWait implements ForkJoinPool.ManagedBlocker {
    private final Condition condition;
    private long nanos;

    private ManagedWait(Condition condition, long nanos) {
        this.condition = condition;
        this.nanos = nanos;
    }

    /** Returns the rest of the time. */
    static long await(Condition condition, long nanos) throws InterruptedException {
        var wait = new ManagedWait(condition, nanos);
        ForkJoinPool.managedBlock(wait);
        return wait.nanos;
    }

    @Override
    public boolean block() throws InterruptedException {
        nanos = condition.awaitNanos(nanos);
        return true;
    }

    @Override
    public boolean isReleasable() {
        return false;
    }
}
