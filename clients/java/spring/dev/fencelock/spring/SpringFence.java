package dev.fencelock.spring;

import dev.fencelock.Commit;
import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import dev.fencelock.InvalidArgument;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/**
 * Fences Spring's current transaction, which protects its JdbcTemplate, JdbcClient, JPA, MyBatis and jOOQ writes.
 *
 * <pre>{@code
 * transactions.executeWithoutResult(status -> {
 *     SpringFence.fence(lock);
 *     pay(invoices.findById(id).orElseThrow());
 * });
 * }</pre>
 *
 * Call {@code fence} before the first read. With JPA, it clears the persistence context, so use only entities that you
 * load after the last call. If you change an earlier entity without saving it, or save one that is outdated, the
 * transaction fails with DETACHED_ENTITY.
 */
public final class SpringFence {
    /**
     * Records a claim in the current transaction. Spring keeps this object with the transaction, and hides it while the
     * transaction is suspended.
     */
    private record Claimed(Fence fence, Connection connection, Runnable unbind) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean isReadOnly) {
            fence.recheck(connection);
        }

        @Override
        public void beforeCompletion() {
            unbind.run();
        }
    }

    /** Tells a fence how its transaction has ended, so that a loss can be retried after a rollback. */
    private static final class Outcome implements TransactionSynchronization {
        private final Consumer<Commit> end;
        /** Spring also reports a rollback after some failed commits, which the database may have carried out. */
        private boolean mayHaveCommitted;

        Outcome(Consumer<Commit> end) {
            this.end = end;
        }

        @Override
        public void beforeCommit(boolean isReadOnly) {
            mayHaveCommitted = true;
        }

        @Override
        public void afterCompletion(int status) {
            if (status == STATUS_COMMITTED)
                end.accept(Commit.COMMITTED);
            else
                end.accept(mayHaveCommitted ? Commit.UNKNOWN : Commit.NOT_COMMITTED);
        }
    }

    /**
     * Fails the commit if MariaDB has rolled back the whole transaction at a refused claim. A batch that catches the error of
     * each item would otherwise commit nothing, and count its earlier items as done.
     */
    private record Refused(Connection connection) implements TransactionSynchronization {
        @Override
        public void beforeCommit(boolean isReadOnly) {
            if (wasRolledBack())
                throw new FenceException("TRANSACTION_ENDED", "MariaDB rolled back the whole transaction when it refused a "
                    + "claim, so nothing was committed: do not catch the claim's error, and repeat the transaction", null);
        }

        private boolean wasRolledBack() {
            try (var statement = connection.createStatement()) {
                if (!List.of("MariaDB", "MySQL").contains(connection.getMetaData().getDatabaseProductName()))
                    return false;
                statement.execute("ROLLBACK TO SAVEPOINT fencelock_refused"); // The kit sets it after such a rollback.
                return true;
            } catch (SQLException _) {
                return false;
            }
        }
    }

    private static final int OUTDATED = 32007; // the error with which MySQL's kit refuses an outdated snapshot
    private static final boolean HAS_JPA = isPresent("jakarta.persistence.EntityManager")
        && isPresent("org.springframework.orm.jpa.EntityManagerHolder");

    private SpringFence() {}

    /**
     * Records the lock's token in Spring's current transaction, so that the database rejects earlier holders of the
     * lock. With JPA, the first call for each lock in a transaction also clears the persistence context. With
     * MyBatis, each call clears the session's cache.
     *
     * @throws dev.fencelock.LockLost if the lock is lost, or the database has seen a higher token
     * @throws FenceException         with the reason NO_TRANSACTION outside a transaction, IN_TRANSACTION if the
     *                                claim would wait for a suspended transaction of this thread, PENDING_CHANGES if an
     *                                entity has unsaved changes, or CANNOT_WATCH if your version of Hibernate does not
     *                                let Fencelock detect changes to detached entities
     */
    public static void fence(Lock lock) {
        fence(Fence.of(required(lock, "lock")));
    }

    /**
     * Like {@link #fence(Lock)}, but takes a {@link Fence}, which can have several locks, a custom resource or a
     * plain token.
     */
    public static void fence(Fence fence) {
        fence(fence, onlyDataSource());
    }

    /**
     * Like {@link #fence(Fence)}, for an application with several databases. Fails unless {@code dataSource} has an
     * open transaction.
     */
    public static void fence(Fence fence, DataSource dataSource) {
        required(fence, "fence");
        Connection connection = connectionOf(required(dataSource, "dataSource"));
        boolean isRepeated = TransactionSynchronizationManager.getSynchronizations().stream().anyMatch(earlier ->
            earlier instanceof Claimed claimed && claimed.connection == connection && claimed.fence.includes(fence));
        if (HAS_JPA && !isRepeated)
            PersistenceContexts.prepareForClaim(dataSource, connection);
        // Claim again even if this is a repetition, because the rollback of a savepoint may have undone the first
        // claim.
        Consumer<Commit> end = claim(fence, dataSource, connection);
        if (isRepeated)
            end.accept(Commit.NOT_COMMITTED); // The first claim reports the outcome.
        else
            TransactionSynchronizationManager.registerSynchronization(new Outcome(end));
        MyBatisSessions.clearCaches();
        if (!isRepeated)
            TransactionSynchronizationManager.registerSynchronization(
                new Claimed(fence, connection, fence.bindToThread(connection)));
    }

    private static Consumer<Commit> claim(Fence fence, DataSource dataSource, Connection connection) {
        try {
            return fence.claimUntilEnd(connection);
        } catch (RuntimeException error) {
            var refused = new Refused(connection);
            TransactionSynchronizationManager.registerSynchronization(refused);
            if (isRefusal(error) && refused.wasRolledBack())
                restoreSavepoints(dataSource, error);
            throw error;
        }
    }

    private static boolean isRefusal(RuntimeException error) {
        return error instanceof LockLost || error.getCause() instanceof SQLException cause && cause.getErrorCode() == OUTDATED;
    }

    /**
     * Sets the savepoints of PROPAGATION_NESTED again. Otherwise the error of their rollback would replace the claim's
     * error, which may be retryable. Spring numbers them, and does not tell which are open.
     */
    private static void restoreSavepoints(DataSource dataSource, RuntimeException refusal) {
        var holder = (ConnectionHolder) TransactionSynchronizationManager.getResource(dataSource);
        String prefix = ConnectionHolder.SAVEPOINT_NAME_PREFIX;
        try {
            int next = Integer.parseInt(holder.createSavepoint().getSavepointName().substring(prefix.length()));
            for (int number = 1; number < next; number++)
                holder.getConnection().setSavepoint(prefix + number);
        } catch (SQLException | NumberFormatException error) {
            refusal.addSuppressed(error);
        }
    }

    static boolean isPresent(String className) {
        return ClassUtils.isPresent(className, SpringFence.class.getClassLoader());
    }

    static DataSource onlyDataSource() {
        List<DataSource> used = TransactionSynchronizationManager.getResourceMap().keySet().stream()
            .filter(DataSource.class::isInstance).map(DataSource.class::cast).toList();
        if (used.isEmpty())
            throw noTransaction();
        if (used.size() > 1)
            throw new InvalidArgument("dataSource", "this thread uses " + used.size() + " data sources: name the one to fence, "
                + "with SpringFence.fence(Fence.of(lock), dataSource)");
        return used.get(0);
    }

    private static Connection connectionOf(DataSource dataSource) {
        if (TransactionSynchronizationManager.isActualTransactionActive()
            && TransactionSynchronizationManager.isSynchronizationActive()
            && TransactionSynchronizationManager.getResource(dataSource) instanceof ConnectionHolder holder)
            return holder.getConnection();
        throw noTransaction();
    }

    private static FenceException noTransaction() {
        return new FenceException("NO_TRANSACTION", "Spring has no JDBC or JPA transaction for the database on this thread, so a "
            + "claim would protect nothing. Use a TransactionTemplate, or call a @Transactional method from another bean", null);
    }

    private static <T> T required(T value, String field) {
        if (value == null)
            throw new InvalidArgument(field, field + " must not be null");
        return value;
    }
}
