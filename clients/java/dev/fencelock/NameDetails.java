package dev.fencelock;

import dev.fencelock.FencelockLibrary.ListItem;
import java.time.Duration;
import java.util.Objects;

/**
 * A lock that is in use, as returned by {@link Client#inspectNames}. {@code client}, {@code token}, {@code heldFor},
 * {@code value} and {@code kind} describe its oldest holder.
 */
public record NameDetails(String name, Mode mode, int holders, int waiters, String client, long token, Duration heldFor,
                          String value, HolderDetails.Kind kind) {
    NameInfo summary() {
        return new NameInfo(name, mode, holders, waiters, client, token, heldFor);
    }

    static NameDetails of(ListItem item) {
        return new NameDetails(item.name(), Mode.of(item.mode()), item.holders(), item.waiters(), item.client(),
            item.token() != 0 ? item.token() : item.fast_token(), Duration.ofMillis(item.held_for_ms()),
            Objects.toString(item.value(), ""), HolderDetails.Kind.values()[item.kind()]);
    }
}
