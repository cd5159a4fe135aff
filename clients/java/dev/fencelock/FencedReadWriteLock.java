package dev.fencelock;

import java.util.concurrent.locks.ReadWriteLock;

/**
 * A read lock and a write lock for one name. Get one from {@link Client#readWriteLock}.
 *
 * <p>A thread that holds the write lock may also take the read lock, and then keeps all other threads out until it
 * has unlocked both. A thread that holds only the read lock gets an IllegalMonitorStateException if it requests the
 * write lock.
 */
public final class FencedReadWriteLock implements ReadWriteLock {
    private final FencedLock readLock, writeLock;

    FencedReadWriteLock(Client client, String name) {
        readLock = new FencedLock(client, name, true);
        writeLock = new FencedLock(client, name, false);
    }

    @Override
    public FencedLock readLock() {
        return readLock;
    }

    @Override
    public FencedLock writeLock() {
        return writeLock;
    }
}
