package dev.fencelock;

/** Who granted a lock: a majority of the nodes, or Redis. */
public enum Tier {
    STRICT, FAST
}
