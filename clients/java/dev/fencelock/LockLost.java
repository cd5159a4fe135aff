package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;

/** The lock is no longer held, and another client may hold it. The message names the cause. */
public final class LockLost extends FencelockException {
    LockLost(ErrorInfo error) {
        super(error);
    }

    public LockLost(String message) {
        super(-20, "LOST", message);
    }

    public LockLost(String message, Throwable cause) {
        this(message);
        initCause(cause);
    }
}
