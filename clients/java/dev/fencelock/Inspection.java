package dev.fencelock;

import static dev.fencelock.FencelockLibrary.C;
import static dev.fencelock.FencelockLibrary.copy;
import static dev.fencelock.FencelockLibrary.itemsOf;

import com.sun.jna.Pointer;
import dev.fencelock.Description.Waiter;
import dev.fencelock.FencelockLibrary.NativeDescription;
import dev.fencelock.FencelockLibrary.NativeHolder;
import dev.fencelock.FencelockLibrary.NativeWaiter;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * The result of {@link Client#inspect}, which is a more detailed {@link Description}.
 *
 * @param waiters       the first 100 waiters. {@code waiterCount} is the total
 * @param permits       the number of permits, if the lock is a semaphore
 * @param lockDelayLeft how much longer a lock delay keeps the lock unavailable
 * @param blockers      clients that keep the lock unavailable without holding it, for example through a minimum hold
 */
public record Inspection(List<HolderDetails> holders, List<Waiter> waiters, int waiterCount, int permits,
                         Duration lockDelayLeft, List<HolderDetails> blockers) {
    Description summary() {
        return new Description(holders.stream().map(HolderDetails::summary).toList(), waiters, waiterCount, permits,
            lockDelayLeft);
    }

    static Inspection at(Pointer description) {
        NativeDescription d = copy(NativeDescription.class, description);
        return new Inspection(
            holdersOf(d).map(Inspection::holderAt).toList(),
            copy(NativeWaiter.class, d.waiters(), d.n_waiters()).stream()
                .map(w -> new Waiter(w.client(), Duration.ofMillis(w.waiting_for_ms()), Mode.of(w.mode()))).toList(),
            d.waiter_count(), d.limit(), Duration.ofMillis(d.lock_delay_left_ms()),
            blockersOf(description).map(Inspection::holderAt).toList());
    }

    static Map<HolderDetails, List<Integer>> slotsOf(Pointer description) {
        var found = new LinkedHashMap<HolderDetails, List<Integer>>();
        Stream.concat(holdersOf(copy(NativeDescription.class, description)), blockersOf(description))
            .forEach(each -> found.put(holderAt(each), slotsOf(description, each)));
        return Collections.unmodifiableMap(found);
    }

    private static List<Integer> slotsOf(Pointer description, Pointer holder) {
        var slots = new ArrayList<Integer>();
        int[] first = {0}, last = {0};
        for (long i = 0; C.fl_description_slots(description, holder, i, first, last) != 0; i++)
            IntStream.rangeClosed(first[0], last[0]).forEach(slots::add);
        return List.copyOf(slots);
    }

    private static HolderDetails holderAt(Pointer holder) {
        return HolderDetails.of(copy(NativeHolder.class, holder));
    }

    private static Stream<Pointer> holdersOf(NativeDescription d) {
        return itemsOf(NativeHolder.class, d.holders(), d.n_holders());
    }

    private static Stream<Pointer> blockersOf(Pointer description) {
        return itemsOf(i -> C.fl_description_blocker(description, i));
    }
}
