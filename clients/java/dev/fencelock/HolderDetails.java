package dev.fencelock;

import static dev.fencelock.FencelockLibrary.text;

import dev.fencelock.FencelockLibrary.NativeHolder;
import java.io.Serializable;
import java.time.Duration;
import java.util.Objects;

/**
 * All that is known of a {@link Holder}, or of a client that blocks a lock.
 *
 * @param client    its name, as the client chose it
 * @param leaseLeft until its session expires without a heartbeat, or its lease or delay ends; zero: unknown
 * @param slot      of a counted lock; else {@link Lock#NO_SLOT}. {@link Client#inspectSlots} has those of several permits
 * @param waitsFor  RESERVED: the name for which its set waits
 */
public record HolderDetails(String client, long token, Duration heldFor, Duration leaseLeft, Mode mode, String value,
                            int slot, Kind kind, String waitsFor) implements Serializable {
    /** FL_HOLD_* of fencelock.h, in the same order. The last three exclude others without holding the lock. */
    public enum Kind {
        SESSION, LEASE, RESERVED, MIN_HOLD, LOCK_DELAY
    }

    Holder summary() {
        return new Holder(client, token, heldFor, leaseLeft, mode);
    }

    static HolderDetails of(NativeHolder holder) {
        return new HolderDetails(text(holder.client), holder.token != 0 ? holder.token : holder.fast_token,
            Duration.ofMillis(holder.held_for_ms), Duration.ofMillis(holder.lease_left_ms), Mode.of(holder.mode),
            Objects.toString(holder.value, ""), holder.slot, Kind.values()[holder.kind], Objects.toString(holder.waits_for, ""));
    }
}
