package dev.fencelock.spring;

import dev.fencelock.FenceException;
import java.util.List;
import java.util.Objects;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.persister.entity.EntityPersister;

/**
 * Watches a new child that was added to a detached entity. Saving the parent stores a copy of the child, so Hibernate
 * ignores later changes to the original object. This class detects such changes.
 */
final class CopiedChild {
    private final SessionImplementor session;
    private final Object child;
    private final EntityPersister persister;
    private List<Object> settled;

    CopiedChild(SessionImplementor session, Object child) {
        this.session = session;
        this.child = child;
        persister = session.getEntityPersister(null, child);
        settled = values();
    }

    void beforeCommit() {
        List<Object> earlier = settled;
        settled = values();
        for (int i = 0; i < settled.size(); i++) {
            if (!Objects.equals(earlier.get(i), settled.get(i)) && !session.contains(child))
                throw new FenceException("DETACHED_ENTITY", "a new " + persister.getEntityName() + " was added to a "
                    + "parent entity that a claim had detached. It was saved as a copy, so your later change to "
                    + "'" + persister.getPropertyNames()[i]
                    + "' would be lost. Load the parent again after the last claim, and add the child to that object", null);
        }
    }

    private List<Object> values() {
        return new EntityValues(session).copy(persister.getPropertyTypes(), EntityValues.read(persister, child));
    }
}
