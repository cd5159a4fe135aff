package dev.fencelock;

import static dev.fencelock.Arguments.required;
import static dev.fencelock.Arguments.text;
import static dev.fencelock.FencelockLibrary.C;
import static dev.fencelock.FencelockLibrary.onDaemonThread;

import com.sun.jna.Pointer;
import dev.fencelock.FencelockLibrary.AcquireOptions;
import dev.fencelock.FencelockLibrary.OnLost;
import dev.fencelock.FencelockLibrary.OnWaitError;
import dev.fencelock.FencelockLibrary.OnWaiter;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/** An acquire, and the notices about it and its lock. await(), awaitUninterruptibly() or future() sends it. */
final class LockRequest {
    /** Timers stop while the machine is suspended, but a lease runs on. */
    private static final long DEADLINE_CHECK_MAX_MS = 1000;
    private static final Map<Long, LockRequest> requests = new ConcurrentHashMap<>();
    private static final OnLost LOST = onDaemonThread((number, lock, cause, by, reason) -> find(number).ifPresent(
        request -> request.lost(lock, Loss.of(cause, by.getString(0, "UTF-8"), reason.getString(0, "UTF-8")))));
    private static final OnWaiter WAITER = onDaemonThread((number, lock) -> find(number).ifPresent(LockRequest::awaited));
    private static final OnWaitError WAIT_FAILED = onDaemonThread((number, error) -> find(number).ifPresent(
        request -> Listeners.warnLater("still waiting for " + request.name + ": "
            + FencelockException.at(error).getMessage())));

    final String name;
    final AtomicReference<Loss> loss = new AtomicReference<>();
    final Client client;
    volatile boolean isAsynchronous;
    /** Whether a closing client waits for this lock. It does not wait for a lock from acquireAsync() outside a block. */
    private volatile BooleanSupplier mayBeWorking = () -> false;
    /** The thread of the block, or the one that has called acquire(). Null if the work is asynchronous. */
    private volatile Thread worker;
    private volatile boolean hasBlock;
    /** Empty for a single name. */
    private final List<Member> set;
    private final AcquireOptions terms;
    private final Thread requester = Thread.currentThread();
    private final Consumer<String> onLost;
    private final Consumer<Loss> onLoss;
    private final Consumer<Lock> onWaiter;
    private final Call call = new Call();
    private final CompletableFuture<Lock> granted = new CompletableFuture<>();
    private final CompletableFuture<Loss> reported = new CompletableFuture<>();
    /** Follows {@code reported}, away from the native callback thread. Null until the first whenLost(). */
    private volatile CompletableFuture<Loss> relayed;

    LockRequest(Client client, String name, Duration wait, LockOptions options) {
        this(client, name, List.of(), wait, options);
    }

    LockRequest(Client client, List<Member> set, Duration wait, LockOptions options) {
        this(client, set.get(0).name(), set, wait, options);
    }

    private LockRequest(Client client, String name, List<Member> set, Duration wait, LockOptions options) {
        this.client = client;
        this.name = text(name, "name");
        this.set = set;
        terms = required(options, "options").toNative(wait);
        onLost = options.onLost;
        onLoss = options.onLoss;
        onWaiter = options.onWaiter;
        if (hasListeners())
            client.listeners.reserveThread();
        terms.on_lost = LOST;
        terms.on_waiter = onWaiter != null ? WAITER : null;
        terms.on_wait_error = WAIT_FAILED;
        terms.ctx = call.number;
    }

    /** The work under a lease may continue after its client is closed, so its listeners stay. */
    static void forgetAll(Client client) {
        for (LockRequest request : requests.values()) {
            if (request.client == client && requests.remove(request.call.number, request))
                request.granted.thenAccept(request::watchDeadline);
        }
    }

    /** Empty if the lock was released at this moment. */
    private static Optional<LockRequest> find(long number) {
        return Optional.ofNullable(requests.get(number));
    }

    Lock await() throws InterruptedException {
        workOnRequester();
        send(CallingThread.mayWaitNatively());
        try {
            return adopt(call.get());
        } catch (InterruptedException e) {
            cancel();
            if (drawsLeaseId())
                return settleInterruptedLease(e);
            call.thenAccept(pointer -> abandon(new Lock(this, pointer))); // granted at this moment
            throw e;
        } catch (ExecutionException e) {
            forget();
            throw Call.causeOf(e);
        }
    }

    Lock awaitUninterruptibly() {
        workOnRequester();
        send(CallingThread.mayWaitNatively());
        RuntimeException failure = call.failure();
        if (failure != null) {
            forget();
            throw failure;
        }
        return adopt(call.join());
    }

    CompletableFuture<Lock> future() {
        isAsynchronous = true;
        client.listeners.reserveThread();
        send(false);
        var answer = new CompletableFuture<Lock>();
        if (drawsLeaseId())
            client.cleanups.put(this, answer);
        call.whenCompleteAsync((pointer, failure) -> {
            if (failure != null) {
                answer.completeExceptionally(failure);
            } else {
                Lock lock = adoptOnce(pointer);
                if (answer.isDone() || !answer.complete(lock)) // even a failing complete() may run the application's stages
                    abandon(lock);
            }
            client.cleanups.remove(this);
        }, this::runAnswer);
        answer.whenComplete((lock, failure) -> {
            if (lock == null)
                cancel(); // also after cancel() and orTimeout()
        });
        return answer;
    }

    /**
     * For a client that is about to close. It cannot rely on our stage of the answer, which may run on another thread, and
     * after the application's stages. Waits for neither the network nor the application.
     */
    void abandonIfGivenUp(CompletableFuture<Lock> answer) {
        boolean isGivenUp = answer.isDone() && (answer.isCompletedExceptionally() || answer.join() == null);
        if (!isGivenUp)
            return;
        cancel();
        if (call.failure() == null)
            abandon(adoptOnce(call.join()));
    }

    CompletableFuture<Loss> whenLost(Lock lock) {
        boolean wasWatched = hasListeners();
        if (relayed == null) // if two threads meet here, both of their futures complete
            relayed = reported.thenApplyAsync(loss -> loss, call.defaultExecutor());
        var notice = new CompletableFuture<Loss>(); // not shared, because its caller may cancel it
        relayed.whenComplete((loss, failure) -> completeNotice(notice));
        if (!wasWatched && !lock.leaseId().isEmpty())
            watchLease(lock);
        if (reported.isDone()) // a caller that polls isDone() would be faster than the executor
            notice.complete(reported.join());
        return notice;
    }

    /** Outside a block, this thread may be waiting for the listener that closes the client. */
    private void workOnRequester() {
        worker = requester;
        mayBeWorking = () -> requester.isAlive() && !client.listeners.haveClosed();
    }

    void workOn(Thread thread) {
        worker = thread;
        hasBlock = true;
        mayBeWorking = thread::isAlive;
    }

    void workAsynchronously() {
        worker = null;
        mayBeWorking = () -> true;
    }

    void forget() {
        requests.remove(call.number);
    }

    /** For a loss that the library does not know of. */
    void markLost(Loss loss) {
        if (!this.loss.compareAndSet(null, loss))
            return;
        forget();
        tell(loss, client.closer() != null ? Listeners::tellAfterClose : client.listeners.new Sequence()::tellPromptly);
    }

    /** A thread that cleans up may close its client before its own locks. A block that does so has lost its lock. */
    boolean isCleanup(Loss loss) {
        return loss.cause() == Loss.Cause.CLIENT_CLOSED && client.closer() == requester
            && Thread.currentThread() == requester && !hasBlock;
    }

    /** The library has no eager call for a set. */
    private void send(boolean isEager) {
        requests.put(call.number, this);
        client.start(call, (c, number, error) -> {
            try (var memory = new CallMemory()) {
                Pointer options = memory.put(terms);
                if (!set.isEmpty()) {
                    Pointer members = memory.putAll(set.stream().map(Member::toNative).toList());
                    return C.fl_acquire_all_async(c, members, set.size(), options, Call.DONE, number, error);
                }
                return isEager
                    ? C.fl_acquire_eagerly(c, name, options, call.eagerResult, Call.DONE, number, error)
                    : C.fl_acquire_async(c, name, options, Call.DONE, number, error);
            }
        });
    }

    private void runAnswer(Runnable answer) {
        try {
            call.defaultExecutor().execute(answer);
        } catch (OutOfMemoryError noThread) {
            client.listeners.tell(answer);
        }
    }

    /** A lease without a listener needs no notice, and {@code requests} would keep it in memory until its deadline. */
    private Lock adopt(Pointer pointer) {
        var lock = new Lock(this, pointer);
        if (!lock.leaseId().isEmpty() && !hasListeners())
            forget();
        granted.complete(lock);
        return lock;
    }

    /** The thread of the answer and a closing thread may both get here. */
    private synchronized Lock adoptOnce(Pointer pointer) {
        return granted.isDone() ? granted.join() : adopt(pointer);
    }

    private void cancel() {
        forget();
        client.cancel(call);
    }

    /** Only the grant tells the application the ID of such a lease. */
    private boolean drawsLeaseId() {
        return terms.lease_ms != 0 && terms.lease_id == null;
    }

    /** If it is too late to release a lease that was granted at this moment, the caller must learn of the grant. */
    private Lock settleInterruptedLease(InterruptedException interruption) throws InterruptedException {
        if (call.failure() != null)
            throw interruption;
        var lock = new Lock(this, call.join());
        if (client.runBeforeClose(lock::closeAsync))
            throw interruption;
        watchDeadline(lock);
        Thread.currentThread().interrupt();
        return lock;
    }

    /**
     * Under a lease ID that the caller gave, another process may be working. A second caller returns only when the first one has
     * started the release.
     */
    private synchronized void abandon(Lock lock) {
        if (terms.lease_id != null)
            lock.free();
        else
            lock.closeAsync();
    }

    /**
     * A closing client waits until the work releases the lock. Without such work, or once the work itself waits for the close,
     * the release follows the listeners.
     */
    private void lost(Pointer lock, Loss loss) {
        Thread thread = worker;
        boolean hasWorker = mayBeWorking.getAsBoolean() && (thread == null || thread != client.closer());
        boolean delaysClose = client.closer() != null && loss.cause() != Loss.Cause.LEASE_ENDED
            && (hasWorker || onLost != null || onLoss != null);
        if (delaysClose)
            C.fl_lock_delay_close(lock);
        this.loss.set(loss);
        forget();
        var listeners = client.listeners.new Sequence();
        tell(loss, listeners::tellPromptly);
        Runnable release = () -> listeners.tellPromptly(() -> granted.thenAccept(held -> held.startRelease(false)));
        if (delaysClose && !hasWorker)
            release.run();
        else if (delaysClose && thread != null)
            client.whenClosedBy(thread).thenRun(release);
    }

    /** The application's stages may block. A caller that polls leaves many futures without stages, which need no thread. */
    private void completeNotice(CompletableFuture<Loss> notice) {
        if (notice.getNumberOfDependents() == 0) {
            notice.complete(reported.join());
            return;
        }
        try {
            notice.completeAsync(reported::join, call.defaultExecutor());
        } catch (OutOfMemoryError noThread) {
            notice.complete(reported.join());
        }
    }

    private void watchLease(Lock lock) {
        requests.put(call.number, this); // first: a later end is reported, and an earlier one is seen here
        if (client.closer() != null || lock.remaining().isZero()) {
            forget();
            watchDeadline(lock);
        }
    }

    private void watchDeadline(Lock lock) {
        if (lock.leaseId().isEmpty() || !hasListeners())
            return;
        long ms = Math.min(lock.remaining().toMillis(), DEADLINE_CHECK_MAX_MS);
        if (ms > 0)
            CompletableFuture.delayedExecutor(ms, TimeUnit.MILLISECONDS, Runnable::run).execute(() -> watchDeadline(lock));
        else
            lock.loss().ifPresent(loss -> tell(loss, Listeners::tellAfterClose));
    }

    private boolean hasListeners() {
        return onLost != null || onLoss != null || relayed != null;
    }

    private void tell(Loss loss, Consumer<Runnable> run) {
        if (!reported.complete(loss)) // watchDeadline() also sees a loss from markLost()
            return;
        if (onLost != null)
            run.accept(() -> onLost.accept(loss.message()));
        if (onLoss != null)
            run.accept(() -> onLoss.accept(loss));
    }

    private void awaited() {
        granted.thenAccept(lock -> client.listeners.tell(() -> onWaiter.accept(lock)));
    }
}
