package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;
import java.util.List;
import java.util.Optional;

/** The lock was not granted in time. */
public final class LockTimeout extends FencelockException {
    private final Holder holder;

    public LockTimeout(String message) {
        this(message, null);
    }

    public LockTimeout(String message, Holder holder) {
        super(-15, "", message);
        this.holder = holder;
    }

    LockTimeout(ErrorInfo error) {
        super(error);
        holder = Holder.of(error.holder(), List.of());
    }

    /** Who has the lock, if that is known. */
    public Optional<Holder> holder() {
        return Optional.ofNullable(holder).filter(known -> known.token() != 0);
    }
}
