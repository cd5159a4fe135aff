package dev.fencelock;

import static dev.fencelock.Arguments.milliseconds;
import static dev.fencelock.Arguments.optionalText;
import static dev.fencelock.Arguments.required;
import static dev.fencelock.Arguments.text;
import static dev.fencelock.Arguments.waitMilliseconds;

import dev.fencelock.FencelockLibrary.AcquireOptions;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.List;
import java.util.function.Consumer;

/** What kind of lock to acquire: {@code new LockOptions().shared()}. By default exclusive. */
public final class LockOptions {
    private static final AtomicBoolean hasWarned = new AtomicBoolean();

    private Mode mode = Mode.EXCLUSIVE;
    private int permits;
    private int take;
    private boolean isFast;
    private Duration maxHold = Duration.ZERO;
    private Duration minHold = Duration.ZERO;
    private String value;
    private int leaseMs;
    private String leaseId;
    private boolean isNewestOnly;
    Consumer<String> onLost;
    Consumer<Loss> onLoss;
    Consumer<Lock> onWaiter;

    /** Other shared holders are allowed. */
    public LockOptions shared() {
        mode = Mode.SHARED;
        return this;
    }

    /** A semaphore with this many holders. If limits differ, the smallest applies. */
    public LockOptions permits(int permits) {
        if (mode == Mode.SHARED && !hasWarned.getAndSet(true))
            Listeners.warn("shared() has no effect on a lock with permits()");
        mode = Mode.COUNTED;
        this.permits = permits;
        return this;
    }

    /** This many of the {@link #permits}, all or none. In a set: of each counted name. */
    public LockOptions take(int take) {
        this.take = take != 0 ? take : -1; // the library refuses -1, but reads 0 as one permit
        return this;
    }

    /** The fast tier, on Redis: for work that is only wasted when two clients do it. */
    public LockOptions fast() {
        isFast = true;
        return this;
    }

    /** The lock is released when {@link Lock#progress} is not called for this time. */
    public LockOptions maxHold(Duration maxHold) {
        this.maxHold = maxHold;
        return this;
    }

    /** Nobody else can acquire the name for this time after the grant; at most 30 days. */
    public LockOptions minHold(Duration minHold) {
        this.minHold = minHold;
        return this;
    }

    /** Up to 1,024 bytes of text that others see with the hold. */
    public LockOptions value(String value) {
        this.value = optionalText(value, "value");
        return this;
    }

    /**
     * Holds the lock for this time without heartbeats, 1 second to 30 days. It outlasts the client and the process, until
     * {@link Lock#close}.
     */
    public LockOptions lease(Duration lease) {
        int ms = milliseconds(lease, "lease");
        leaseMs = ms != 0 ? ms : 1; // the library refuses 1, but reads 0 as no lease
        return this;
    }

    /**
     * Alone: acquires nothing, but returns that existing lease, or throws LockLost. With {@link #lease}: an ID from
     * {@link Client#newLeaseId}, so that another process can repeat the call.
     */
    public LockOptions leaseId(String leaseId) {
        this.leaseId = text(leaseId, "leaseId");
        return this;
    }

    /** Earlier waits with this option throw {@link Superseded}. */
    public LockOptions newestOnly() {
        isNewestOnly = true;
        return this;
    }

    /** Called with the cause, on the client's listener thread, if the lock is lost. */
    public LockOptions onLost(Consumer<String> listener) {
        onLost = listener;
        return this;
    }

    /** The same, with the cause as a value. */
    public LockOptions onLoss(Consumer<Loss> listener) {
        onLoss = required(listener, "onLoss");
        return this;
    }

    /** Called at most once when another request waits for this strict lock: a hint to finish early. */
    public LockOptions onWaiter(Consumer<Lock> listener) {
        onWaiter = required(listener, "onWaiter");
        return this;
    }

    Member member(String name) {
        return new Member(name, mode, permits, List.of());
    }

    AcquireOptions toNative(Duration wait) {
        var options = new AcquireOptions();
        options.mode = mode.ordinal() + 1;
        options.limit = permits;
        options.take = take;
        options.wait_ms = waitMilliseconds(wait);
        options.max_hold_ms = milliseconds(maxHold, "maxHold");
        options.tier = isFast ? 1 : 0;
        options.min_hold_ms = milliseconds(minHold, "minHold");
        options.value = value;
        options.lease_ms = leaseMs;
        options.lease_id = leaseId;
        options.newest_only = (byte) (isNewestOnly ? 1 : 0);
        return options;
    }
}
