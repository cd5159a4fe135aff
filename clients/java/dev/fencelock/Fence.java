package dev.fencelock;

import dev.fencelock.Dialect.Claim;
import dev.fencelock.Dialect.Past;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Collections;
import java.util.Comparator;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.stream.Stream;
import javax.sql.DataSource;

/**
 * Runs PostgreSQL, MySQL, SQLite or H2 transactions that fail if the lock's token is stale.
 *
 * <pre>{@code Fence.of(lock).run(dataSource, connection -> settle(connection));}</pre>
 *
 * This call begins a transaction, records (claims) the token in the database, runs your code, and commits. (A shared
 * lock's token is checked, but not recorded.) If the token is stale, the call throws {@link LockLost} before your
 * code runs. Any exception rolls the transaction back. Only the connection that is passed to your code is protected.
 */
public final class Fence {
    /** Code that runs in a fenced transaction and returns nothing. */
    @FunctionalInterface
    public interface Work<E extends Exception> {
        void run(Connection connection) throws SQLException, E;
    }

    /** Code that runs in a fenced transaction and returns a result. */
    @FunctionalInterface
    public interface Query<T, E extends Exception> {
        T call(Connection connection) throws SQLException, E;
    }

    /** Runs one statement without parameters in the application's transaction. */
    @FunctionalInterface
    public interface Executor {
        void execute(String sql) throws SQLException;
    }

    private interface Joining {
        void run() throws SQLException;
    }

    private interface Sending {
        /** Sends claims that wait at most {@code limit} for each fence row, or without a limit if it is null. */
        void send(Duration limit) throws SQLException;
    }

    /** The pools and connections on which the current thread is running a fenced transaction. */
    private static final ThreadLocal<Set<Object>> entered =
        ThreadLocal.withInitial(() -> Collections.newSetFromMap(new IdentityHashMap<>()));

    private final List<Claim> claims;
    private final List<Lock> locks;
    /** The limit that was set with {@link #waitAtMost}, or null for the default. */
    private final Duration wait;

    private Fence(List<Claim> claims, List<Lock> locks) {
        this(claims, locks, null);
    }

    private Fence(List<Claim> claims, List<Lock> locks, Duration wait) {
        this.wait = wait;
        this.claims = claims.stream().sorted().toList();
        this.locks = locks;
    }

    /** Creates a fence for the lock. It covers every name of a set, and every permit that you hold in a semaphore. */
    public static Fence of(Lock lock) {
        long token = tokenOf(lock);
        return new Fence(lock.members().stream().flatMap(member -> claimsOf(lock, member, token)).toList(), List.of(lock));
    }

    /**
     * Creates a fence that records the token under {@code resource} instead of the lock's name. With a semaphore,
     * each holder must use a different resource.
     */
    public static Fence of(Lock lock, String resource) {
        long token = tokenOf(lock);
        List<Member> named = lock.members().stream().filter(member -> member.name().equals(resource)).toList();
        List<Mode> modes = (named.isEmpty() ? lock.members() : named).stream().map(Member::mode).distinct().toList();
        if (modes.size() > 1)
            throw new InvalidArgument("resource", lock.name() + ": these locks were acquired together in different "
                + "modes (such as shared and exclusive), so they cannot all be fenced as the single "
                + "resource " + resource + ". Omit the resource to fence each lock under its own "
                + "name, or use the name of one lock as the resource");
        if (!named.isEmpty() && modes.contains(Mode.COUNTED))
            throw needsOwnResource(resource);
        return new Fence(List.of(claimOf(resource, token, modes.contains(Mode.SHARED))), List.of(lock));
    }

    /**
     * Creates a fence from a plain token, such as an exclusive lock's token that you
     * received from another process. Throws {@link LockLost} if the token is 0.
     */
    public static Fence of(String resource, long token) {
        if (token <= 0)
            throw new LockLost(resource + ": the token is " + token + ", so this process is not the leader or holder");
        return new Fence(List.of(claimOf(resource, token, false)), List.of());
    }

    /** Returns a fence that combines this fence with {@code other}, for a transaction that needs several locks. */
    public Fence and(Fence other) {
        return new Fence(Stream.concat(claims.stream(), other.claims.stream()).toList(),
            Stream.concat(locks.stream(), other.locks.stream()).toList(), wait != null ? wait : other.wait);
    }

    /**
     * Returns a copy that waits at most this long for another holder's transaction to end. By default,
     * {@link #claim} and {@link #join} wait for twice the client's TTL, and {@code run} and {@code call} wait
     * indefinitely.
     */
    public Fence waitAtMost(Duration wait) {
        Arguments.waitMilliseconds(wait);
        return new Fence(claims, locks, wait);
    }

    /**
     * Borrows a connection from the pool, and runs the work in a fenced transaction. If the work never uses this connection, a
     * warning is logged.
     */
    public <E extends Exception> void run(DataSource pool, Work<E> work) throws SQLException, E {
        call(pool, withoutResult(work));
    }

    /** Runs the work in a fenced transaction. The connection stays open, and keeps its auto-commit mode. */
    public <E extends Exception> void run(Connection connection, Work<E> work) throws SQLException, E {
        call(connection, withoutResult(work));
    }

    /** Like {@link #run(DataSource, Work)}, and returns the result of the work. */
    public <T, E extends Exception> T call(DataSource pool, Query<T, E> work) throws SQLException, E {
        enter(pool); // Refuse a nested call, whose claim would use a second connection and wait for its own caller.
        try (Connection connection = pool.getConnection()) {
            var lent = new WorkConnection(connection);
            T result = transactOnce(connection, _ -> work.call(lent.view()));
            if (!lent.isUsed())
                Listeners.warn("the fenced work did not use its connection, and other connections are not protected: with "
                    + "JdbcTemplate or JPA, use SpringFence.fence() or Fence.claim()");
            return result;
        } finally {
            entered.get().remove(pool);
        }
    }

    /** Like {@link #run(Connection, Work)}, and returns the result of the work. */
    public <T, E extends Exception> T call(Connection connection, Query<T, E> work) throws SQLException, E {
        return transactOnce(WorkConnection.unwrap(connection), own -> work.call(new WorkConnection(own).view()));
    }

    /**
     * Fences a transaction that you or your framework manage. It records the lock's token in the database, or throws
     * {@link LockLost} if a later holder has already recorded a higher token. Call it before the first read, because
     * earlier reads may be outdated. Roll back after any exception. On MySQL, claim first and once, with {@link #and} for
     * further locks, or use READ COMMITTED.
     */
    public void claim(Connection connection) {
        claimUntilEnd(connection).accept(Commit.UNKNOWN);
    }

    /**
     * Like {@link #claim(Connection)}, for a framework that learns how the transaction ends. Pass that outcome once to the
     * returned action. If it is NOT_COMMITTED, the claim does not keep {@link #isRetryable} from retrying a loss.
     */
    public Consumer<Commit> claimUntilEnd(Connection connection) {
        Arguments.required(connection, "connection");
        return joining(() -> {
            if (connection.getAutoCommit())
                throw FenceException.noTransaction(null);
            sendOn(connection, Past.MAY_HAVE_READ);
        });
    }

    /**
     * Checks the tokens of shared locks and semaphores again. Call it just before you commit a transaction that
     * began with {@link #claim(Connection)}. For exclusive locks, this method does nothing.
     *
     * <p>A new writer normally waits for your transaction to end. But in MySQL, a resource's very
     * first writer does not wait, and may change the data while you are reading. This second check detects that.
     */
    public void recheck(Connection connection) {
        if (!sharedClaims().isEmpty())
            new Fence(sharedClaims(), List.of(), wait != null ? wait : patience()).claim(connection);
    }

    /**
     * Declares that the connection has claimed this fence, and that only this thread can end its transaction. If a
     * claim of this thread on another connection would wait for that transaction, it then fails with IN_TRANSACTION.
     * Run the returned action just before the transaction ends. This method is meant for frameworks whose transactions
     * belong to a thread.
     */
    public Runnable bindToThread(Connection connection) {
        return EnclosingClaims.add(Arguments.required(connection, "connection"), claims);
    }

    /** Returns whether this fence covers every resource of {@code other}, with the same tokens. */
    public boolean includes(Fence other) {
        return claims.containsAll(other.claims);
    }

    /**
     * Returns whether you can retry fenced work after this error, with a new lock and a new transaction. It is true
     * if the lock was lost, the claim timed out, the database aborted the transaction or is read-only, or a database
     * connection failed. Errors that a framework has wrapped are recognized too.
     *
     * <p>It is false for a lost lock if a fence of the block has committed or still may, or if the block may have run to its
     * end. A connection can break just after a commit, so the work should still check whether it is already done.
     */
    public static boolean isRetryable(Throwable error) {
        return Retries.canHelp(error);
    }

    /**
     * Like {@link #isRetryable}, but also true for a lock that was lost after a commit, or at the end of the block. Use it
     * only for work that checks in its fenced transaction whether it is already done.
     */
    public static boolean isRetryableAfterCommit(Throwable error) {
        return Retries.canHelpAfterCommit(error);
    }

    /**
     * Like {@link #claim(Connection)}, for a framework that does not expose its connection. The executor must really
     * run each statement. If it only builds a query, the token is not checked at all.
     */
    public void claim(Executor executor, FenceStore store) {
        Arguments.required(executor, "executor");
        Dialect dialect = Arguments.required(store, "store").dialect();
        joining(() -> {
            if (store != FenceStore.SQLITE)
                dialect.requireTransaction(executor);
            await(dialect, claims, patience(), limit -> dialect.send(executor, claims, Past.MAY_HAVE_READ, limit));
            if (store == FenceStore.SQLITE)
                dialect.requireTransaction(executor);
        }).accept(Commit.UNKNOWN);
    }

    /**
     * Like {@link #claim(Connection)}, but also checks that nothing was read before the claim, because such data may
     * be outdated. The call succeeds in two cases: it is the transaction's first statement, or the lock is exclusive
     * and its token was already claimed, for example by the method that called yours.
     */
    public void join(Connection connection) {
        joining(() -> {
            if (connection.getAutoCommit())
                throw FenceException.noTransaction(null);
            Dialect store = Dialect.of(connection);
            if (store == Dialect.H2)
                throw new InvalidArgument("connection", "H2 cannot tell whether a transaction has read: use claim()");
            Past past = store.isIdle(connection) ? Past.NOTHING : Past.HAS_CLAIMED;
            if (past == Past.HAS_CLAIMED && claims.stream().anyMatch(Claim::isShared))
                throw FenceException.inTransaction(null);
            sendOn(connection, past);
        }).accept(Commit.UNKNOWN);
    }

    /** Runs the steps of a claim, and returns the action that records the outcome of its transaction. */
    private Consumer<Commit> joining(Joining steps) {
        Consumer<Commit> end = open();
        try {
            steps.run();
            return end;
        } catch (SQLException error) {
            fail(end, error);
            // Throw an unchecked exception, because frameworks still commit after a checked one.
            throw new FenceException("CLAIM_FAILED", "cannot claim the token: " + error.getMessage(), error);
        } catch (Throwable error) {
            fail(end, error);
            throw error;
        }
    }

    private <T, E extends Exception> T transactOnce(Connection connection, Query<T, E> work) throws SQLException, E {
        enter(connection);
        try {
            Consumer<Commit> end = open();
            try {
                T result = transact(connection, work);
                end.accept(Commit.COMMITTED);
                return result;
            } catch (Throwable error) {
                fail(end, error);
                throw error;
            }
        } finally {
            entered.get().remove(connection);
        }
    }

    /**
     * Checks the locks, and counts a transaction as open until the returned action gets its outcome. If another thread reports
     * a loss during that time, it then knows that the transaction can still commit.
     */
    private Consumer<Commit> open() {
        note(Commit.NOT_COMMITTED);
        requireLocks(_ -> {});
        ThreadRecord thread = ThreadRecord.current();
        Runnable close = thread.open();
        locks.forEach(lock -> lock.record.countOpenFences(1));
        Consumer<Commit> end = outcome -> {
            note(thread, outcome);
            locks.forEach(lock -> lock.record.countOpenFences(-1));
            close.run();
        };
        requireLocks(end); // Check again, because a loss may have been reported since the first check.
        return end;
    }

    private void requireLocks(Consumer<Commit> end) {
        for (Lock lock : locks) {
            if (!lock.isValid()) {
                LockLost lost = lock.notHeld().withCommit(Commit.NOT_COMMITTED);
                fail(end, lost);
                throw lost;
            }
        }
    }

    /** Ends a transaction that has failed, and adds the facts of the locks to each LockLost in its error. */
    private void fail(Consumer<Commit> end, Throwable error) {
        boolean mayHaveWritten = error instanceof FenceException refusal && refusal.reason().equals("TRANSACTION_ENDED");
        end.accept(mayHaveWritten ? Commit.UNKNOWN : Commit.NOT_COMMITTED);
        for (LockLost lost : LockLost.allIn(error)) {
            for (Lock lock : locks) {
                if (locks.stream().anyMatch(other -> lock.record.encloses(other.record)))
                    continue; // That block adds its facts only when it ends.
                lock.record.wasInterrupted = true;
                lost.add(lock.record);
            }
        }
    }

    private <T, E extends Exception> T transact(Connection connection, Query<T, E> work) throws SQLException, E {
        Dialect store = Dialect.of(connection);
        ManagedTransactions.refuse(store, connection);
        var transaction = new MarkedTransaction(store, connection);
        boolean wasAutoCommit = connection.getAutoCommit();
        connection.setAutoCommit(false);
        Runnable unbind = bindToThread(connection);
        T result;
        try {
            awaitOn(connection, Client.FOREVER, limit -> transaction.begin(claims, limit));
            result = work.call(connection);
            finish(store, transaction);
            note(Commit.UNKNOWN);
            connection.commit();
            note(Commit.COMMITTED);
        } catch (Throwable error) {
            try {
                if (transaction.isOwn())
                    store.rollBack(connection);
                // This is skipped if the rollback fails, because turning auto-commit on would commit.
                connection.setAutoCommit(wasAutoCommit);
            } catch (SQLException | RuntimeException later) {
                error.addSuppressed(later);
            }
            throw error;
        } finally {
            unbind.run();
        }
        connection.setAutoCommit(wasAutoCommit);
        return result;
    }

    private void finish(Dialect store, MarkedTransaction transaction) throws SQLException {
        List<Claim> shared = sharedClaims();
        try {
            await(store, shared, Client.FOREVER, limit -> transaction.finish(shared, limit));
        } catch (LockLost | FenceException refusal) {
            throw refusal; // Only a refusal proves that a COMMIT in the same text has not run.
        } catch (SQLException | RuntimeException error) {
            if (transaction.commitsWithCheck())
                note(Commit.UNKNOWN);
            throw error;
        }
    }

    private void sendOn(Connection connection, Past past) throws SQLException {
        Dialect store = Dialect.of(connection);
        awaitOn(connection, patience(), limit -> store.send(new PreparingExecutor(connection), claims, past, limit));
    }

    /** Like {@link #await}, but does not wait for a transaction that is itself waiting for this call. */
    private void awaitOn(Connection connection, Duration usualWait, Sending sending) throws SQLException {
        Optional<Claim> conflict = EnclosingClaims.conflictOf(connection, claims);
        if (conflict.isEmpty()) {
            await(Dialect.of(connection), claims, usualWait, sending);
            return;
        }
        try {
            sending.send(EnclosingClaims.BRIEF_WAIT);
        } catch (FenceException error) {
            throw error.reason().equals("BLOCKED") ? EnclosingClaims.refusal(conflict.get()) : error;
        }
    }

    /** Sends some of the claims with their limit, or logs a long wait if they have none. */
    private void await(Dialect store, List<Claim> some, Duration usualWait, Sending sending) throws SQLException {
        if (some.isEmpty()) {
            sending.send(null);
            return;
        }
        Duration limit = wait != null ? wait : usualWait;
        boolean isLimited = Arguments.waitMilliseconds(limit) != Arguments.WAIT_FOREVER;
        var isSent = new CompletableFuture<Boolean>();
        if (!isLimited)
            isSent.completeOnTimeout(false, patience().toMillis(), TimeUnit.MILLISECONDS).thenAccept(isInTime -> {
                if (!isInTime)
                    Listeners.warn("the claim of " + new ClaimBatch(some, null).describe()
                        + " has waited for " + patience().toSeconds() + " s, and is still waiting because "
                        + Dialect.BLOCKER + ". " + store.remedy());
            });
        try {
            sending.send(isLimited ? limit : null);
        } finally {
            isSent.complete(true);
        }
    }

    /**
     * Returns the default limit on a claim's wait in a transaction that the application manages. A limit is needed
     * because the blocking transaction may itself be waiting for a lock, and nothing detects that deadlock.
     */
    private Duration patience() {
        return locks.stream().map(Lock::ttl).max(Comparator.naturalOrder()).orElse(ClientOptions.DEFAULT_TTL).multipliedBy(2);
    }

    private List<Claim> sharedClaims() {
        return claims.stream().filter(Claim::isShared).toList();
    }

    private void note(Commit commit) {
        note(ThreadRecord.current(), commit);
    }

    private void note(ThreadRecord thread, Commit commit) {
        thread.note(commit);
        locks.forEach(lock -> lock.record.note(commit));
    }

    private static long tokenOf(Lock lock) {
        if (lock.token() == 0)
            throw new InvalidArgument("lock", lock.name() + ": 0 is not a valid fencing token; use a strict lock, not a "
                + "fast one");
        return lock.token();
    }

    private static Stream<Claim> claimsOf(Lock lock, Member member, long token) {
        var ofName = new Claim(member.name(), token, member.mode() != Mode.EXCLUSIVE);
        if (member.mode() != Mode.COUNTED)
            return Stream.of(ofName);
        if (member.slot() == Lock.NO_SLOT)
            throw needsOwnResource(member.name());
        return Stream.concat(Stream.of(ofName), member.slots().stream()
            .map(slot -> new Claim(member.name() + Dialect.SLOT_SEPARATOR + slot, token, false)));
    }

    private static InvalidArgument needsOwnResource(String name) {
        return new InvalidArgument("resource", name + ": holders of a counted lock would invalidate each other's tokens; "
            + "pass a resource that only this holder writes");
    }

    private static Claim claimOf(String resource, long token, boolean isShared) {
        if (resource == null || resource.isEmpty())
            throw new InvalidArgument("resource", "the resource must not be empty");
        return new Claim(resource, token, isShared);
    }

    private static void enter(Object database) {
        if (!entered.get().add(database))
            throw FenceException.inTransaction(null);
    }

    private static <E extends Exception> Query<Void, E> withoutResult(Work<E> work) {
        return connection -> {
            work.run(connection);
            return null;
        };
    }
}
