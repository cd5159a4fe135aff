package dev.fencelock;

import java.io.Serializable;
import java.time.Duration;

/**
 * A client that holds a lock.
 *
 * @param client    its name, as the client chose it
 * @param leaseLeft until its session expires without a heartbeat, or its lease or delay ends; zero: unknown
 */
public record Holder(String client, long token, Duration heldFor, Duration leaseLeft, Mode mode) implements Serializable {}
