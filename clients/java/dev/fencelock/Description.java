package dev.fencelock;

import java.time.Duration;
import java.util.List;

/**
 * The holders and waiters of a name.
 *
 * @param waiters       the first 100 of {@code waiterCount}
 * @param permits       of a counted lock
 * @param lockDelayLeft nobody can acquire the name before
 */
public record Description(List<Holder> holders, List<Waiter> waiters, int waiterCount, int permits, Duration lockDelayLeft) {
    /** A client that waits for a lock. */
    public record Waiter(String client, Duration waitingFor, Mode mode) {}
}
