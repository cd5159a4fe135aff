package dev.fencelock;

import java.time.Duration;

/**
 * A name in use.
 *
 * @param client of the oldest holder, as are the following
 */
public record NameInfo(String name, Mode mode, int holders, int waiters, String client, long token, Duration heldFor) {}
