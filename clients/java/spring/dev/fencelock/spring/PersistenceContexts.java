package dev.fencelock.spring;

import dev.fencelock.FenceException;
import jakarta.persistence.EntityManager;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.hibernate.Session;
import org.hibernate.engine.spi.SharedSessionContractImplementor;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Prepares JPA's persistence contexts for a claim. This class is loaded only if the application uses JPA. */
final class PersistenceContexts {
    /**
     * Disconnects the session from a broken connection after a failed transaction. With open-in-view, a session keeps
     * its connection until the request ends. If the database has ended a paused transaction, each further attempt would
     * otherwise get the same broken connection.
     */
    private record BrokenConnectionRelease(Session session, Connection connection) implements TransactionSynchronization {
        @Override
        public void afterCompletion(int status) {
            if (status != STATUS_COMMITTED && isBroken(connection))
                session.unwrap(SharedSessionContractImplementor.class).getJdbcCoordinator().getLogicalConnection()
                    .manualDisconnect();
        }
    }

    private static final boolean HAS_HIBERNATE = SpringFence.isPresent("org.hibernate.Session");
    private static final int VALIDATION_SECONDS = 5;

    private PersistenceContexts() {}

    /**
     * Clears the entities that were loaded before the claim, because later queries would return them with their old
     * values. It first checks that they have no unsaved changes.
     */
    static void prepareForClaim(DataSource dataSource, Connection connection) {
        for (Object resource : TransactionSynchronizationManager.getResourceMap().values().toArray()) {
            if (!(resource instanceof EntityManagerHolder holder) || usesAnother(holder.getEntityManager(), dataSource))
                continue;
            Session session = sessionOf(holder.getEntityManager());
            PendingChanges.refuse(session);
            EntityChecks.run(() -> SessionWatch.addEntitiesOf(session));
            session.clear();
            TransactionSynchronizationManager.registerSynchronization(new BrokenConnectionRelease(session, connection));
        }
    }

    /**
     * Returns whether the EntityManager belongs to the transaction of another database. If that is unclear, it returns
     * false, so that the entities are cleared.
     */
    private static boolean usesAnother(EntityManager entities, DataSource dataSource) {
        Object own = entities.getEntityManagerFactory().getProperties().get("hibernate.connection.datasource");
        Object transaction = own == null ? null : TransactionSynchronizationManager.getResource(own);
        return transaction != null && transaction != TransactionSynchronizationManager.getResource(dataSource);
    }

    private static Session sessionOf(EntityManager entities) {
        if (!HAS_HIBERNATE)
            throw new FenceException("PENDING_CHANGES", "cannot tell whether entities have unsaved changes, because the JPA "
                + "provider is not Hibernate. Use Fence.claim(connection), and then EntityManager.clear()", null);
        return entities.unwrap(Session.class);
    }

    private static boolean isBroken(Connection connection) {
        try {
            return !connection.isValid(VALIDATION_SECONDS);
        } catch (SQLException error) {
            return true;
        }
    }
}
