package dev.fencelock;

import dev.fencelock.FencelockLibrary.NativeHolder;
import java.io.Serializable;
import java.time.Duration;
import java.util.Objects;

/**
 * Details of a client that holds a lock, or that keeps it unavailable without holding it.
 *
 * @param client    the name that the client chose for itself
 * @param leaseLeft the time until the session, lease or delay expires unless it is renewed, or zero if unknown
 * @param slot      the number of the client's permit in a semaphore, or {@link Lock#NO_SLOT}. If the client has
 *                  several permits, use {@link Client#inspectSlots}
 * @param waitsFor  if the kind is RESERVED, the name that the client is still waiting for
 */
public record HolderDetails(String client, long token, Duration heldFor, Duration leaseLeft, Mode mode, String value,
                            int slot, Kind kind, String waitsFor) implements Serializable {
    /**
     * Why a client keeps others out. With SESSION and LEASE, it holds the lock. With RESERVED, it has requested
     * several names and is waiting for another of them. With MIN_HOLD and LOCK_DELAY, it held the lock earlier, and
     * its minimum hold or lock delay has not ended yet.
     */
    public enum Kind {
        SESSION, LEASE, RESERVED, MIN_HOLD, LOCK_DELAY
    }

    Holder summary() {
        return new Holder(client, token, heldFor, leaseLeft, mode);
    }

    static HolderDetails of(NativeHolder holder) {
        return new HolderDetails(holder.client(), holder.token() != 0 ? holder.token() : holder.fast_token(),
            Duration.ofMillis(holder.held_for_ms()), Duration.ofMillis(holder.lease_left_ms()), Mode.of(holder.mode()),
            Objects.toString(holder.value(), ""), holder.slot(), Kind.values()[holder.kind()],
            Objects.toString(holder.waits_for(), ""));
    }
}
