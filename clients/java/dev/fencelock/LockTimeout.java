package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;
import java.util.Optional;

/** The lock was not granted in time. */
public final class LockTimeout extends FencelockException {
    private final Holder holder;
    private final HolderDetails details;

    public LockTimeout(String message) {
        this(message, null);
    }

    public LockTimeout(String message, Holder holder) {
        super(-15, "", message);
        this.holder = holder;
        details = null;
    }

    LockTimeout(ErrorInfo error) {
        super(error);
        details = HolderDetails.of(error.holder());
        holder = details.summary();
    }

    /** Who has the lock, if that is known. */
    public Optional<Holder> holder() {
        return Optional.ofNullable(holder).filter(known -> known.token() != 0);
    }

    /** The same with its value, slot and kind. */
    public Optional<HolderDetails> details() {
        return holder().map(known -> details);
    }
}
