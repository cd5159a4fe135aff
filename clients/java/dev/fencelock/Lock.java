package dev.fencelock;

import static dev.fencelock.FencelockLibrary.C;
import static dev.fencelock.FencelockLibrary.NUMBERS;
import static dev.fencelock.FencelockLibrary.onDaemonThread;
import static dev.fencelock.FencelockLibrary.text;

import com.sun.jna.Pointer;
import dev.fencelock.FencelockLibrary.ErrorInfo;
import dev.fencelock.FencelockLibrary.OnAcquired;
import dev.fencelock.FencelockLibrary.OnLost;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/**
 * A lock that this process holds, made by {@link Client#acquire}. Holding a lock is never proof that you still hold it:
 * pass the token to every write, and let the store refuse lower tokens.
 */
public final class Lock implements AutoCloseable {
    private record Answer(Pointer lock, ErrorInfo error) {}

    private static final Map<Long, CompletableFuture<Answer>> waits = new ConcurrentHashMap<>();
    private static final Map<Long, Consumer<String>> listeners = new ConcurrentHashMap<>();
    private static final OnAcquired onAcquired = onDaemonThread((number, code, lock, error) -> {
        var answer = waits.remove(number);
        if (answer != null)
            answer.complete(new Answer(lock, error));
        else
            C.fl_lock_free(lock); // its thread was interrupted
    });
    private static final OnLost onLost = onDaemonThread((number, lock, cause, by, reason) -> {
        Consumer<String> listener = listeners.remove(number);
        String who = by.getString(0, "UTF-8"), why = reason.getString(0, "UTF-8");
        if (listener != null) // else released at this moment
            listener.accept(C.fl_lost_cause_text(cause) + (who.isEmpty() ? "" : " (" + who + ": " + why + ")"));
    });

    private final String name;
    private final Mode mode;
    private final long number;
    private final long token;
    private final long fastToken;
    private final AtomicReference<String> lossCause;
    private final Handle handle;

    private Lock(String name, Mode mode, long number, AtomicReference<String> lossCause, Pointer lock) {
        this.name = name;
        this.mode = mode;
        this.number = number;
        this.lossCause = lossCause;
        token = C.fl_lock_token(lock);
        fastToken = C.fl_lock_fast_token(lock);
        handle = new Handle(lock, C::fl_lock_free);
    }

    static Lock acquire(Client client, String name, Duration wait, LockOptions options) throws InterruptedException {
        long number = NUMBERS.incrementAndGet();
        var answer = new CompletableFuture<Answer>();
        var request = options.toNative(wait);
        Consumer<String> listener = options.onLost;
        request.on_lost = onLost;
        request.ctx = number;
        var lossCause = new AtomicReference<>("released, or its lease expired");
        listeners.put(number, cause -> {
            lossCause.set(cause);
            client.tell(() -> listener.accept(cause));
        });
        waits.put(number, answer);
        Pointer lock = null;
        try {
            client.call((c, error) -> C.fl_acquire_async(c, text(name, "name"), request, onAcquired, number, error));
            Answer given = answer.get();
            if (given.lock == null)
                throw FencelockException.of(given.error);
            lock = given.lock;
            return new Lock(name, options.mode, number, lossCause, lock);
        } catch (InterruptedException e) {
            if (waits.remove(number) != null)
                client.cancel(number);
            else
                C.fl_lock_free(answer.join().lock); // granted at this moment
            throw e;
        } catch (ExecutionException e) {
            throw new AssertionError(e);
        } finally {
            if (lock == null) {
                waits.remove(number);
                listeners.remove(number);
            }
        }
    }

    /** The name that was locked. */
    public String name() {
        return name;
    }

    public Mode mode() {
        return mode;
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
        return remaining().compareTo(need) > 0;
    }

    /** Throws LockLost unless the lease lasts for longer than {@code need}. Call it before each step. */
    public void check(Duration need) {
        Duration remaining = remaining();
        if (remaining.compareTo(need) > 0)
            return;
        if (!remaining.isZero())
            throw new LockLost("%s: the lease lasts for %d ms only, and %d ms are needed".formatted(name, remaining.toMillis(),
                need.toMillis()));
        throw new LockLost(name + ": " + lossCause.get());
    }

    /** Reports progress: the time of {@link LockOptions#maxHold} starts again. */
    public void progress() {
        handle.use(lock -> {
            C.fl_lock_progress(lock);
            return null;
        });
    }

    /**
     * Releases the lock. Throws LockLost if it was lost before: writes since then were not protected. If the cluster does
     * not answer, the release is retried in the background.
     */
    @Override
    public void close() {
        var error = new ErrorInfo();
        handle.use(lock -> C.fl_release(lock, error));
        listeners.remove(number);
        handle.close();
        if (FencelockException.of(error) instanceof LockLost lost)
            throw lost;
    }
}
