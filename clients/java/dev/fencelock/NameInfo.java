package dev.fencelock;

import dev.fencelock.FencelockLibrary.ListItem;
import java.time.Duration;
import java.util.Objects;

/**
 * A name in use.
 *
 * @param client of the oldest holder, as are the following
 */
public record NameInfo(String name, Mode mode, int holders, int waiters, String client, long token, Duration heldFor,
                       String value, Holder.Kind kind) {
    static NameInfo of(ListItem item) {
        return new NameInfo(item.name(), Mode.of(item.mode()), item.holders(), item.waiters(), item.client(),
            item.token() != 0 ? item.token() : item.fast_token(), Duration.ofMillis(item.held_for_ms()),
            Objects.toString(item.value(), ""), Holder.Kind.values()[item.kind()]);
    }
}
