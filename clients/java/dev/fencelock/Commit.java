package dev.fencelock;

/**
 * Whether a fenced transaction was committed under a lock that has been lost. With several transactions, the result
 * is COMMITTED if any of them committed, and NOT_COMMITTED only if it is certain that none did.
 */
public enum Commit {
    NOT_COMMITTED, UNKNOWN, COMMITTED;

    /** Returns the weightier outcome. {@code other} is null if there was no transaction. */
    Commit or(Commit other) {
        return other == null || compareTo(other) > 0 ? this : other;
    }
}
