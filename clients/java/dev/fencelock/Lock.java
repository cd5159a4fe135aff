package dev.fencelock;

import static dev.fencelock.Arguments.required;
import static dev.fencelock.FencelockLibrary.C;

import com.sun.jna.Pointer;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A lock that this process holds, made by {@link Client#acquire}. Holding a lock is never proof that you still hold it:
 * pass the token to every write, and let the store refuse lower tokens.
 */
public final class Lock implements AutoCloseable {
    private final LockRequest request;
    private final long token;
    private final long fastToken;
    private final Handle handle;
    private final AtomicBoolean isClosed = new AtomicBoolean();

    Lock(LockRequest request, Pointer lock) {
        this.request = request;
        token = C.fl_lock_token(lock);
        fastToken = C.fl_lock_fast_token(lock);
        handle = new Handle(lock, C::fl_lock_free);
    }

    /** The name that was locked. */
    public String name() {
        return request.name;
    }

    public Mode mode() {
        return request.mode;
    }

    /** A cluster without Redis grants a strict lock in place of a fast one. */
    public Tier tier() {
        return token != 0 ? Tier.STRICT : Tier.FAST;
    }

    /**
     * The fencing token: higher than the token of every earlier grant of this name. Give it to every write. 0 on the fast
     * tier.
     */
    public long token() {
        return token;
    }

    /** The token of a lock on the fast tier. Strict tokens count separately. */
    public long fastToken() {
        return fastToken;
    }

    /** The rest of the lease if no further heartbeat is acknowledged; zero: lost or released. */
    public Duration remaining() {
        return Duration.ofMillis(handle.use(C::fl_lock_remaining_ms));
    }

    /** Whether the lease lasts for longer than {@code need}. Sends nothing. */
    public boolean isValid(Duration need) {
        Duration remaining = remaining();
        return remaining.compareTo(required(need, "need")) > 0 && !remaining.isZero();
    }

    /** Throws LockLost unless the lease lasts for longer than {@code need}. Call it before each step. */
    public void check(Duration need) {
        if (isValid(need))
            return;
        Duration remaining = remaining();
        if (!remaining.isZero())
            throw new LockLost("%s: the lease lasts for %d ms only, and %d ms are needed".formatted(name(), remaining.toMillis(),
                TimeUnit.MILLISECONDS.convert(need)));
        throw loss().map(this::lost).orElseGet(() -> new LockLost(name() + ": released, or its lease expired"));
    }

    /** Why the lock was lost; empty: it is held, or was released. */
    public Optional<Loss> loss() {
        int cause = handle.use(C::fl_lock_lost_cause);
        if (cause != 0) // the callback may not have run yet
            request.loss.compareAndSet(null, Loss.of(cause, "", ""));
        return Optional.ofNullable(request.loss.get());
    }

    /** Reports progress: the time of {@link LockOptions#maxHold} starts again. */
    public void progress() {
        handle.run(C::fl_lock_progress);
    }

    /**
     * Releases the lock. Throws LockLost if it was lost before: writes since then were not protected. If the cluster does
     * not answer, the release is retried in the background.
     */
    @Override
    public void close() {
        if (!isClosed.getAndSet(true))
            finishRelease(startRelease().failure());
    }

    /** {@link #close} for event loops. */
    public CompletableFuture<Void> closeAsync() {
        if (isClosed.getAndSet(true))
            return CompletableFuture.completedFuture(null);
        return startRelease().<Void>handleAsync((result, failure) -> {
            finishRelease(failure);
            return null;
        }).copy(); // cancelling the copy does not skip the step above
    }

    /** Releases the lock in the background, if it is still held. */
    void free() {
        handle.close();
        request.forget();
    }

    private Call startRelease() {
        return handle.use(lock -> new Call().start((number, error) -> C.fl_release_async(lock, Call.RELEASED, number)));
    }

    private void finishRelease(Throwable failure) {
        Loss loss = loss().orElse(null);
        free();
        if (loss == null && failure instanceof LockLost lost)
            throw lost;
        if (loss != null && !request.isCleanup(loss))
            throw lost(loss);
    }

    private LockLost lost(Loss loss) {
        return new LockLost(name() + ": " + loss.message(), loss);
    }
}
