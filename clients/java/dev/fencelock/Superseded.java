package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;

/** A later {@link LockOptions#newestOnly} request took the place of this one. Do not retry: the older work would run last. */
public final class Superseded extends FencelockException {
    public Superseded(String message) {
        super(-32, "SUPERSEDED", message);
    }

    Superseded(ErrorInfo error) {
        super(error);
    }
}
