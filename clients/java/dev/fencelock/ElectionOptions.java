package dev.fencelock;

import static dev.fencelock.Arguments.optionalText;
import static dev.fencelock.Arguments.required;

import java.time.Duration;
import java.util.function.Consumer;

/** The options of {@link Client#election}. */
public final class ElectionOptions {
    Consumer<FencelockException> onError;
    Duration maxHold = Duration.ZERO;
    String value;

    /** An attempt to become the leader failed, and is retried. Default: log each new error to "dev.fencelock". */
    public ElectionOptions onError(Consumer<FencelockException> listener) {
        onError = required(listener, "onError");
        return this;
    }

    /** Observers see it while this process leads: its address, for example. */
    public ElectionOptions value(String value) {
        this.value = optionalText(value, "value");
        return this;
    }

    /** The leadership ends when {@link Election#progress} is not called for this time. */
    public ElectionOptions maxHold(Duration maxHold) {
        this.maxHold = maxHold;
        return this;
    }
}
