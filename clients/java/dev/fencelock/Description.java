package dev.fencelock;

import static dev.fencelock.FencelockLibrary.C;
import static dev.fencelock.FencelockLibrary.copy;
import static dev.fencelock.FencelockLibrary.itemsOf;
import static java.lang.foreign.ValueLayout.JAVA_INT;

import dev.fencelock.FencelockLibrary.NativeDescription;
import dev.fencelock.FencelockLibrary.NativeHolder;
import dev.fencelock.FencelockLibrary.NativeWaiter;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;

/**
 * The holders and waiters of a name.
 *
 * @param waiters       the first 100 of {@code waiterCount}
 * @param permits       of a counted lock
 * @param lockDelayLeft nobody can acquire the name before
 * @param blockers      clients that keep the lock unavailable without holding it, for example through a minimum hold
 */
public record Description(List<Holder> holders, List<Waiter> waiters, int waiterCount, int permits, Duration lockDelayLeft,
                          List<Holder> blockers) {
    /** A client that waits for a lock. */
    public record Waiter(String client, Duration waitingFor, Mode mode) {}

    static Description at(MemorySegment description) {
        NativeDescription d = copy(NativeDescription.class, description);
        return new Description(
            itemsOf(NativeHolder.class, d.holders(), d.n_holders()).map(each -> holderAt(description, each)).toList(),
            copy(NativeWaiter.class, d.waiters(), d.n_waiters()).stream()
                .map(w -> new Waiter(w.client(), Duration.ofMillis(w.waiting_for_ms()), Mode.of(w.mode()))).toList(),
            d.waiter_count(), d.limit(), Duration.ofMillis(d.lock_delay_left_ms()),
            itemsOf(i -> C.fl_description_blocker(description, i)).map(each -> holderAt(description, each)).toList());
    }

    private static Holder holderAt(MemorySegment description, MemorySegment holder) {
        var slots = new ArrayList<Integer>();
        try (var memory = Arena.ofConfined()) {
            MemorySegment first = memory.allocate(JAVA_INT), last = memory.allocate(JAVA_INT);
            for (long i = 0; C.fl_description_slots(description, holder, i, first, last) != 0; i++)
                IntStream.rangeClosed(first.get(JAVA_INT, 0), last.get(JAVA_INT, 0)).forEach(slots::add);
        }
        return Holder.of(copy(NativeHolder.class, holder), slots);
    }
}
