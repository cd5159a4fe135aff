package dev.fencelock;

import java.util.concurrent.locks.ReadWriteLock;

/**
 * The shared and the exclusive lock of one name, made by {@link Client#readWriteLock}. A writer may take the read lock, and
 * then excludes all others until it has unlocked both. A reader that asks for the write lock gets an
 * IllegalMonitorStateException at once.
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
