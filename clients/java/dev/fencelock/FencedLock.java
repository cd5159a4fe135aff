package dev.fencelock;

import static dev.fencelock.Arguments.required;
import static dev.fencelock.Arguments.text;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;

/**
 * A reentrant lock that is owned by a thread. Get one from {@link Client#reentrantLock} or
 * {@link Client#readWriteLock}. Objects with the same client and name represent the same lock. Other threads wait
 * for it just as other clients do.
 *
 * <p>Unlike an in-memory lock, this lock can be lost, so protect your writes with {@code Fence.of(lock.hold())}.
 * After a loss, a nested {@link #lock} throws {@link LockLost}. So does the outermost caller's {@link #unlock}.
 */
public final class FencedLock implements java.util.concurrent.locks.Lock {
    record Owner(Thread thread, String name) {}

    /**
     * The hold of one thread, and how often that thread has entered the read lock and the write lock. Only that thread
     * uses this object. A writer that also takes the read lock needs no second hold.
     */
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

    /**
     * Waits for the lock indefinitely, even during a cluster outage. If the thread is interrupted, it keeps its
     * place in the queue, and its interrupt flag stays set.
     */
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

    /**
     * Acquires the lock if it is free, and returns false if it is busy. Throws {@link Unavailable} if the cluster
     * does not answer.
     */
    @Override
    public boolean tryLock() {
        try {
            enter(Duration.ZERO, LockRequest::awaitUninterruptibly);
            return true;
        } catch (LockTimeout busy) {
            return false;
        }
    }

    /** Waits up to the given time for the lock. If the time exceeds 30 days, it waits indefinitely. */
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

    /**
     * Undoes one {@link #lock} call, and releases the lock when all such calls are undone. The call is undone even if
     * {@code unlock} throws, so do not retry it.
     */
    @Override
    public void unlock() {
        Entries entries = ownEntries();
        count(entries, -1);
        if (entries.reads + entries.writes > 0)
            return;
        client.entries.remove(owner()).hold.close();
    }

    /** Throws UnsupportedOperationException, because a condition could not wake threads in other processes. */
    @Override
    public Condition newCondition() {
        throw new UnsupportedOperationException("a distributed lock has no conditions: use Client.watch()");
    }

    /**
     * Returns the {@link Lock} that the calling thread holds, which you can check or pass to a {@link Fence}. Do not
     * close that object. Call {@link #unlock} instead. The object keeps its token after the unlock.
     */
    public Lock hold() {
        return ownEntries().hold;
    }

    /**
     * Returns the calling thread's fencing token, which stays the same in nested {@link #lock} calls. To create a
     * {@link Fence}, pass it the result of {@link #hold} rather than this token. If the lock is lost, the exception
     * then tells you whether your transaction committed.
     */
    public long token() {
        return hold().token();
    }

    private boolean isEntered() {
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
            throw new IllegalMonitorStateException(name + ": this thread holds the read lock, so it would wait for "
                + "itself forever to get the write lock: unlock the read lock first, or take the write lock before "
                + "the read lock");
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
        if (!isEntered())
            throw new IllegalMonitorStateException(name + " is not locked by this thread");
        return client.entries.get(owner());
    }

    private Owner owner() {
        return new Owner(Thread.currentThread(), name);
    }
}
