package dev.fencelock;

/** What became of the fenced transactions under a lock. Each outweighs those before it. */
public enum Commit {
    NOT_COMMITTED, UNKNOWN, COMMITTED;

    Commit or(Commit other) {
        return compareTo(other) > 0 ? this : other;
    }
}
