package dev.fencelock;

/**
 * The fence cannot protect this transaction. {@link #reason} is IN_TRANSACTION, NO_TRANSACTION, TRANSACTION_ENDED, NO_KIT,
 * or CLAIM_FAILED for an SQLException in {@link Fence#join}.
 */
public final class FenceException extends FencelockException {
    /** {@code cause} is the driver's error, or null. */
    public FenceException(String reason, String message, Throwable cause) {
        super(0, reason, message);
        initCause(cause);
    }

    static FenceException inTransaction(Throwable cause) {
        return new FenceException("IN_TRANSACTION", "a transaction is already in progress, and its reads are older than the "
            + "claim: commit or roll back first. For several locks, use Fence.and()", cause);
    }
}
