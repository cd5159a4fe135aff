package dev.fencelock;

import java.util.Optional;

/** The lock was lost, but the work has finished, and its fenced transaction is committed. Do not repeat it. */
public final class LostAfterCommit extends FencelockException {
    private final Loss loss;

    /** {@code loss} can be null. */
    public LostAfterCommit(String message, Loss loss) {
        super(0, "LOST_AFTER_COMMIT", message);
        this.loss = loss;
    }

    /** Why the lock was lost, if that is known. */
    public Optional<Loss> loss() {
        return Optional.ofNullable(loss);
    }
}
