package dev.fencelock;

import dev.fencelock.FencelockLibrary.NativeHolder;
import java.io.Serializable;
import java.time.Duration;
import java.util.List;
import java.util.Objects;

/**
 * A client that holds a lock, or that keeps it unavailable without holding it.
 *
 * @param client    its name, as the client chose it
 * @param leaseLeft until its session expires without a heartbeat, or its lease or delay ends; zero: unknown
 * @param slots     the numbers of its permits in a semaphore, ascending. A {@link LockTimeout} has only the first
 * @param waitsFor  if the kind is RESERVED, the name that the client is still waiting for
 */
public record Holder(String client, long token, Duration heldFor, Duration leaseLeft, Mode mode, String value,
                     List<Integer> slots, Kind kind, String waitsFor) implements Serializable {
    /**
     * Why a client keeps others out. With SESSION and LEASE, it holds the lock. With RESERVED, it has requested
     * several names and is waiting for another of them. With MIN_HOLD and LOCK_DELAY, it held the lock earlier, and
     * its minimum hold or lock delay has not ended yet.
     */
    public enum Kind {
        SESSION, LEASE, RESERVED, MIN_HOLD, LOCK_DELAY
    }

    /** The first of {@link #slots}, or {@link Lock#NO_SLOT}. */
    public int slot() {
        return slots.isEmpty() ? Lock.NO_SLOT : slots.getFirst();
    }

    static Holder of(NativeHolder holder, List<Integer> slots) {
        return new Holder(holder.client(), holder.token() != 0 ? holder.token() : holder.fast_token(),
            Duration.ofMillis(holder.held_for_ms()), Duration.ofMillis(holder.lease_left_ms()), Mode.of(holder.mode()),
            Objects.toString(holder.value(), ""),
            slots.isEmpty() && holder.slot() != Lock.NO_SLOT ? List.of(holder.slot()) : List.copyOf(slots),
            Kind.values()[holder.kind()], Objects.toString(holder.waits_for(), ""));
    }
}
