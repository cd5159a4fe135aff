package dev.fencelock;

/** How a lock was granted: STRICT by a majority of the cluster's nodes, or FAST by a Redis server. */
public enum Tier {
    STRICT, FAST
}
