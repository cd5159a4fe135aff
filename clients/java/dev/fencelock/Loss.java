package dev.fencelock;

import static dev.fencelock.FencelockLibrary.C;

import java.io.Serializable;

/**
 * Why a lock was lost.
 *
 * @param by     the operator who ended the hold, or empty
 * @param reason the operator's reason, or empty
 */
public record Loss(Cause cause, String by, String reason) implements Serializable {
    /** The causes of a loss, which docs/reference/losses.md explains. Their order matches FL_LOST_* in fencelock.h. */
    public enum Cause {
        LEASE, EXPIRED, SESSION_END, FORCE_RELEASE, SESSION_UNKNOWN, NO_PROGRESS, SECOND_HOLDER, STRICT_ONLY, CREDENTIAL,
        CLOSED, CLIENT_CLOSED, FORKED, LEASE_ENDED
    }

    static Loss of(int cause, String by, String reason) {
        return new Loss(Cause.values()[cause - 1], by, reason);
    }

    /** Returns a readable description of the loss. */
    public String message() {
        String detail = by.isEmpty() ? reason : by + ": " + reason;
        return C.fl_lost_cause_text(cause.ordinal() + 1) + (detail.isEmpty() ? "" : " (" + detail + ")");
    }
}
