package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;
import java.time.Duration;

/** The cluster cannot answer at present: unreachable, without a leader, full, or over a limit. Retry later. */
public final class Unavailable extends FencelockException {
    public Unavailable(String message) {
        this(message, Duration.ZERO);
    }

    public Unavailable(String message, Duration retryAfter) {
        super(-16, "", message, retryAfter);
    }

    Unavailable(ErrorInfo error) {
        super(error);
    }
}
