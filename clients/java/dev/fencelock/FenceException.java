package dev.fencelock;

/**
 * The fence cannot protect this transaction. {@link #reason} is IN_TRANSACTION, NO_TRANSACTION, TRANSACTION_ENDED, BLOCKED,
 * NO_KIT or CLAIM_FAILED. In Spring, it can also be PENDING_CHANGES, DETACHED_ENTITY or CANNOT_WATCH.
 * The message explains the case, and docs/reference/losses.md says more about some reasons.
 */
public final class FenceException extends FencelockException {
    /** Creates the exception. {@code cause} is the database driver's error, or null. */
    public FenceException(String reason, String message, Throwable cause) {
        super(0, reason, message);
        initCause(cause);
    }

    static FenceException inTransaction(Throwable cause) {
        return new FenceException("IN_TRANSACTION", "a transaction is already in progress, so it may have read outdated "
            + "data: commit or roll back first, or use Fence.claim(). For several locks, use Fence.and()", cause);
    }

    static FenceException noTransaction(Throwable cause) {
        return new FenceException("NO_TRANSACTION", "a fence outside a transaction protects nothing: begin a transaction, or "
            + "use Fence.run()", cause);
    }
}
