package dev.fencelock;

import java.util.Optional;

/** The lock was lost, but your work finished and its fenced transaction was committed. Do not repeat the work. */
public final class LostAfterCommit extends FencelockException {
    private final Loss loss;

    /** Creates the exception. {@code loss} is null if the cause is unknown. */
    public LostAfterCommit(String message, Loss loss) {
        super(0, "LOST_AFTER_COMMIT", message);
        this.loss = loss;
    }

    /** Why the lock was lost, if that is known. */
    public Optional<Loss> loss() {
        return Optional.ofNullable(loss);
    }
}
