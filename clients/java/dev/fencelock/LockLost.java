package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;
import java.util.Optional;

/** The lock is no longer held, and another client may hold it. The message names the cause. */
public final class LockLost extends FencelockException {
    private Loss loss;
    private Commit commit = Commit.UNKNOWN;
    boolean mayHaveStopped;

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

    public LockLost(String message, Loss loss) {
        this(message);
        this.loss = loss;
    }

    /** Empty if the lock was released, or its lease is only too short. */
    public Optional<Loss> loss() {
        return Optional.ofNullable(loss);
    }

    /**
     * What became of the lock's fenced transactions. It includes each outer lock whose loss try-with-resources has
     * suppressed.
     */
    public Commit commit() {
        Commit all = commit;
        for (Throwable outer : getSuppressed()) {
            if (outer instanceof LockLost lost)
                all = all.or(lost.commit);
            else if (outer instanceof LostAfterCommit)
                all = Commit.COMMITTED;
        }
        return all;
    }

    /** For an exception from a release: whether the work had read that its lock was not valid, and may have stopped early. */
    public boolean mayHaveStopped() {
        return mayHaveStopped;
    }

    /** Sets {@link #commit}, and returns this exception. */
    public LockLost withCommit(Commit commit) {
        this.commit = Arguments.required(commit, "commit");
        return this;
    }
}
