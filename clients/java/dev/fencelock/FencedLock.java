package dev.fencelock;

import static dev.fencelock.Arguments.required;
import static dev.fencelock.Arguments.text;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;

/**
 * A reentrant lock that belongs to a thread, made by {@link Client#reentrantLock} or {@link Client#readWriteLock}. All such
 * objects of one client and name are the same lock. Other threads wait as other clients do.
 *
 * <p>Unlike a lock in memory, it can be lost. A reentry and the last {@link #unlock} then throw {@link LockLost}.
 * So protect your writes with {@code Fence.of(lock.hold())}.
 */
public final class FencedLock implements java.util.concurrent.locks.Lock {
    record Owner(Thread thread, String name) {}

    /** Only its thread uses it. A writer's reads need no hold of their own. */
    static final class Entries {
        private final Lock hold;
        private long reads, writes;

        private Entries(Lock hold) {
            this.hold = hold;
        }
    }

    private interface Acquire<E extends Exception> {
        Lock await(LockRequest request) throws E;
    }

    private static final Duration WAIT_MAX = Duration.ofDays(30);

    private final Client client;
    private final String name;
    private final boolean isShared;

    FencedLock(Client client, String name, boolean isShared) {
        this.client = client;
        this.name = text(name, "name");
        this.isShared = isShared;
    }

    /** Waits without a limit, also through an outage. An interrupt stays set, and the wait keeps its place. */
    @Override
    public void lock() {
        enter(Client.FOREVER, LockRequest::awaitUninterruptibly);
    }

    @Override
    public void lockInterruptibly() throws InterruptedException {
        if (Thread.interrupted())
            throw new InterruptedException();
        enter(Client.FOREVER, LockRequest::await);
    }

    /** Throws {@link Unavailable} if the cluster does not answer: false means that the lock is busy. */
    @Override
    public boolean tryLock() {
        try {
            enter(Duration.ZERO, LockRequest::awaitUninterruptibly);
            return true;
        } catch (LockTimeout busy) {
            return false;
        }
    }

    /** More than 30 days is no limit. */
    @Override
    public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
        if (Thread.interrupted())
            throw new InterruptedException();
        Duration wait = Duration.ofNanos(Math.max(required(unit, "unit").toNanos(time), 0));
        try {
            enter(wait.compareTo(WAIT_MAX) > 0 ? Client.FOREVER : wait, LockRequest::await);
            return true;
        } catch (LockTimeout busy) {
            return false;
        }
    }

    /** The last call of a thread releases the lock. The thread has left the lock also if this throws. */
    @Override
    public void unlock() {
        Entries entries = ownEntries();
        count(entries, -1);
        if (entries.reads + entries.writes > 0)
            return;
        entries.hold.record.isInDoubt = true; // a finally block runs also after an error
        client.entries.remove(owner()).hold.close();
    }

    /** Not supported: a signal would not reach other processes. */
    @Override
    public Condition newCondition() {
        throw new UnsupportedOperationException("a distributed lock has no conditions: use Client.watch()");
    }

    /** The calling thread's hold, for a {@link Fence} and for checks. End it with {@link #unlock}, not with its close(). */
    public Lock hold() {
        return ownEntries().hold;
    }

    /** The calling thread's fencing token. A reentry keeps it. Give a {@link Fence} the {@link #hold}, which records commits. */
    public long token() {
        return hold().token();
    }

    /** Whether the calling thread has yet to unlock, also after a loss. */
    public boolean isHeldByCurrentThread() {
        Entries entries = client.entries.get(owner());
        return entries != null && (isShared ? entries.reads : entries.writes) > 0;
    }

    private <E extends Exception> void enter(Duration wait, Acquire<E> acquire) throws E {
        Entries entries = client.entries.get(owner());
        if (entries == null) {
            var options = isShared ? new LockOptions().shared() : new LockOptions();
            entries = new Entries(acquire.await(new LockRequest(client, name, wait, options)));
            client.entries.put(owner(), entries);
        } else if (!isShared && entries.writes == 0) {
            throw new IllegalMonitorStateException(name + ": this thread has the read lock, and would wait for itself: unlock "
                + "that first, or take the write lock before it");
        } else {
            entries.hold.check(Duration.ZERO);
        }
        count(entries, 1);
    }

    private void count(Entries entries, int change) {
        if (isShared)
            entries.reads += change;
        else
            entries.writes += change;
    }

    private Entries ownEntries() {
        if (!isHeldByCurrentThread())
            throw new IllegalMonitorStateException(name + " is not locked by this thread");
        return client.entries.get(owner());
    }

    private Owner owner() {
        return new Owner(Thread.currentThread(), name);
    }
}
