package dev.fencelock;

import static dev.fencelock.FencelockLibrary.text;

import dev.fencelock.FencelockLibrary.NativeHolder;
import java.io.Serializable;
import java.time.Duration;

/**
 * A client that holds a lock.
 *
 * @param client    its name, as the client chose it
 * @param leaseLeft until its session expires without a heartbeat; zero: unknown
 */
public record Holder(String client, long token, Duration heldFor, Duration leaseLeft, Mode mode) implements Serializable {
    static Holder of(NativeHolder holder) {
        return new Holder(text(holder.client), holder.token != 0 ? holder.token : holder.fast_token,
            Duration.ofMillis(holder.held_for_ms), Duration.ofMillis(holder.lease_left_ms), Mode.of(holder.mode));
    }
}
