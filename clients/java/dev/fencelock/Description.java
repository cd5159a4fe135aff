package dev.fencelock;

import static dev.fencelock.FencelockLibrary.C;
import static dev.fencelock.FencelockLibrary.copy;
import static dev.fencelock.FencelockLibrary.copyEach;
import static dev.fencelock.FencelockLibrary.text;

import dev.fencelock.FencelockLibrary.NativeDescription;
import dev.fencelock.FencelockLibrary.NativeHolder;
import dev.fencelock.FencelockLibrary.NativeWaiter;
import java.time.Duration;
import java.util.List;

/**
 * The holders and waiters of a name.
 *
 * @param waiters       the first 100 of {@code waiterCount}
 * @param permits       of a counted lock
 * @param lockDelayLeft nobody can acquire the name before
 * @param blockers      they exclude others without holding the lock
 */
public record Description(List<Holder> holders, List<Waiter> waiters, int waiterCount, int permits, Duration lockDelayLeft,
                          List<Holder> blockers) {
    /** A client that waits for a lock. */
    public record Waiter(String client, Duration waitingFor, Mode mode) {}

    public Description(List<Holder> holders, List<Waiter> waiters, int waiterCount, int permits, Duration lockDelayLeft) {
        this(holders, waiters, waiterCount, permits, lockDelayLeft, List.of());
    }

    static Description of(NativeDescription d) {
        return new Description(
            copy(NativeHolder.class, d.holders, d.n_holders).stream().map(Holder::of).toList(),
            copy(NativeWaiter.class, d.waiters, d.n_waiters).stream()
                .map(w -> new Waiter(text(w.client), Duration.ofMillis(w.waiting_for_ms), Mode.of(w.mode))).toList(),
            d.waiter_count, d.limit, Duration.ofMillis(d.lock_delay_left_ms),
            copyEach(NativeHolder.class, i -> C.fl_description_blocker(d.getPointer(), i)).map(Holder::of).toList());
    }
}
