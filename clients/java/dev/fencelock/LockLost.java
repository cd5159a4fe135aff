package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;
import java.io.IOException;
import java.io.ObjectOutputStream;
import java.io.Serial;
import java.util.ArrayDeque;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;

/** The lock is no longer held, and another client may hold it. The message names the cause. */
public final class LockLost extends FencelockException {
    private Loss loss;
    private final AtomicReference<Commit> commit = new AtomicReference<>(Commit.UNKNOWN);
    /**
     * The work that this exception has interrupted; null in a deserialized copy. It is asked only when somebody wants to retry,
     * because the exception may still roll back a transaction that is open now.
     */
    private final transient Set<WorkRecord> works = new CopyOnWriteArraySet<>();
    /** Whether work that {@code works} lacks may have committed. */
    private volatile boolean mayHaveCommitted;
    /** Whether this comes from a release, before which the work may have run to its end, and written without a fence. */
    volatile boolean mayHaveFinished;
    /** Whether the program has used a lock that it had itself released. */
    boolean isMistake;

    LockLost(ErrorInfo error) {
        super(error);
    }

    public LockLost(String message) {
        super(-20, "LOST", message);
        ThreadRecord.current().noteError(this);
    }

    public LockLost(String message, Throwable cause) {
        this(message);
        initCause(cause);
    }

    public LockLost(String message, Loss loss) {
        this(message);
        this.loss = loss;
    }

    /** Empty if the lock was released, or its lease is only too short. */
    public Optional<Loss> loss() {
        return Optional.ofNullable(loss);
    }

    /**
     * What became of the fenced transactions of each block that this exception has left. It includes each outer lock whose loss
     * try-with-resources has suppressed.
     */
    public Commit commit() {
        Commit own = mayHaveFinished ? commit.get().or(Commit.UNKNOWN) : commit.get();
        return suppressedIn(this).map(outer -> outer.commit.get()).reduce(own, Commit::or);
    }

    /** Sets {@link #commit}, and returns this exception. */
    public LockLost withCommit(Commit commit) {
        this.commit.set(Arguments.required(commit, "commit"));
        return this;
    }

    /** Returns each LockLost among the error, its causes and its suppressed exceptions. */
    static List<LockLost> allIn(Throwable error) {
        Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        var waiting = new ArrayDeque<>(List.of(error));
        for (Throwable next; (next = waiting.poll()) != null;) {
            if (!seen.add(next))
                continue;
            Collections.addAll(waiting, next.getSuppressed());
            if (next.getCause() != null)
                waiting.add(next.getCause());
        }
        return seen.stream().filter(LockLost.class::isInstance).map(LockLost.class::cast).toList();
    }

    static Stream<LockLost> suppressedIn(Throwable error) {
        return Stream.of(error.getSuppressed()).filter(LockLost.class::isInstance).map(LockLost.class::cast);
    }

    /** Adds the facts of work that this exception interrupts on the current thread. */
    void add(WorkRecord work) {
        commit.accumulateAndGet(work.commit(), Commit::or);
        if (works != null)
            works.add(work);
        else if (work.mayHaveCommitted())
            mayHaveCommitted = true;
        ThreadRecord.current().noteError(this);
    }

    void noteUncertainCommit() {
        commit.accumulateAndGet(Commit.UNKNOWN, Commit::or);
        mayHaveCommitted = true;
    }

    /** Returns whether a fence of the interrupted work has committed, or still may. */
    boolean mayHaveCommitted() {
        return mayHaveCommitted || commit.get() == Commit.COMMITTED
            || works != null && works.stream().anyMatch(WorkRecord::mayHaveCommitted);
    }

    @Serial
    private void writeObject(ObjectOutputStream output) throws IOException {
        if (mayHaveCommitted())
            mayHaveCommitted = true;
        output.defaultWriteObject();
    }
}
