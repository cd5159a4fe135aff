package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;

/**
 * A later {@link LockOptions#newestOnly} request replaced this one in the queue. Do not retry, or your older work
 * would run after the newer work.
 */
public final class Superseded extends FencelockException {
    public Superseded(String message) {
        super(-32, "SUPERSEDED", message);
    }

    Superseded(ErrorInfo error) {
        super(error);
    }
}
