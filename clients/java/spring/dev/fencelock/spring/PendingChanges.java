package dev.fencelock.spring;

import dev.fencelock.FenceException;
import java.util.Map;
import java.util.Objects;
import org.hibernate.Hibernate;
import org.hibernate.LockMode;
import org.hibernate.Session;
import org.hibernate.collection.spi.PersistentCollection;
import org.hibernate.engine.spi.CascadeStyle;
import org.hibernate.engine.spi.CascadingActions;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.Status;
import org.hibernate.type.CollectionType;
import org.hibernate.type.CompositeType;
import org.hibernate.type.MapType;
import org.hibernate.type.Type;

/**
 * Finds unsaved changes that clearing a Hibernate session would discard. Session.isDirty() alone is not reliable: it
 * always counts a value without equals() as changed, and in Hibernate 7 it misses changes that a flush would cascade
 * to.
 */
final class PendingChanges {
    private SessionImplementor session;
    private EntityValues values;
    /** A description of the first change that was found, or null if there is none. */
    private String change;
    private boolean hasOnlyApparentChanges;
    private int apparentChanges;
    /**
     * Whether the property that is being examined must be compared with its row in the database, because the session
     * has no copy of its earlier value.
     */
    private boolean needsRow;

    private PendingChanges() {}

    static void refuse(Session session) {
        var found = new PendingChanges();
        EntityChecks.run(() -> found.search(session.unwrap(SessionImplementor.class)));
        if (found.change != null || !found.hasOnlyApparentChanges && session.isDirty())
            throw found.refusal();
        EntityChecks.run(() -> refuseOptimisticLocks(session.unwrap(SessionImplementor.class)));
    }

    /**
     * Throws if an entity has an optimistic lock mode. Hibernate checks or increments its version at the commit, but
     * would skip it once the claim has detached the entity.
     */
    private static void refuseOptimisticLocks(SessionImplementor session) {
        for (var managed : session.getPersistenceContextInternal().reentrantSafeEntityEntries()) {
            EntityEntry entry = managed.getValue();
            if (!entry.getPersister().isVersioned())
                continue;
            LockMode mode = entry.getLockMode();
            if (mode == LockMode.OPTIMISTIC || mode == LockMode.OPTIMISTIC_FORCE_INCREMENT)
                throw new FenceException("PENDING_CHANGES", entry.getPersister().getEntityName() + " " + entry.getId()
                    + " has the lock mode " + mode + ", which the claim would discard. Load and lock it after the last claim, "
                    + "or use a pessimistic mode", null);
        }
    }

    private FenceException refusal() {
        return new FenceException("PENDING_CHANGES", Objects.requireNonNullElse(change, "an entity was changed")
            + " before the claim, perhaps from outdated values. Claim first, then load and change it. If this lock does not "
            + "protect that entity, flush() first", null);
    }

    // getActionQueue() is due to be removed after Hibernate 7. Its absence would then be reported as CANNOT_WATCH.
    @SuppressWarnings("removal")
    private void search(SessionImplementor searched) {
        session = searched;
        values = new EntityValues(session);
        for (var managed : session.getPersistenceContextInternal().reentrantSafeEntityEntries()) {
            change = changeOf(managed.getKey(), managed.getValue());
            if (change != null)
                return;
        }
        // Also check the action queue, because the removal of a proxy is recorded only there.
        hasOnlyApparentChanges = apparentChanges > 0 && !session.getActionQueue().hasAnyQueuedActions();
    }

    private String changeOf(Object entity, EntityEntry entry) {
        var persister = entry.getPersister();
        String name = persister.getEntityName() + " " + entry.getId();
        if (entry.getStatus() == Status.DELETED)
            return name + " was removed";
        if (!entry.isExistsInDatabase())
            return name + " was added";
        boolean isWritable = entry.getStatus() == Status.MANAGED && persister.isMutable();
        Object[] loaded = entry.getLoadedState();
        Object[] now = EntityValues.read(persister, entity);
        for (int i = 0; i < now.length; i++) {
            needsRow = false;
            if (hasChanged(persister.getPropertyTypes()[i], loaded == null ? EntityValues.NOT_LOADED : loaded[i], now[i],
                isWritable && persister.getPropertyUpdateability()[i], persister.getPropertyCascadeStyles()[i])
                || needsRow && differsFromRow(entry, i, now[i]))
                return "'" + persister.getPropertyNames()[i] + "' of " + name + " was changed";
        }
        return null;
    }

    private boolean differsFromRow(EntityEntry entry, int property, Object now) {
        var persister = entry.getPersister();
        Type type = persister.getPropertyTypes()[property];
        return StoredRows.read(session, persister.getMappedClass(), entry.getId(), row -> !EntityValues.isStoredAs(
            values.copy(type, now), values.copy(type, StoredRows.loadProperty(persister, row, property)), false)).orElse(false);
    }

    private boolean hasChanged(Type type, Object loaded, Object now, boolean isWritten, CascadeStyle cascade) {
        if (now == EntityValues.NOT_LOADED)
            return false;
        if (type instanceof CollectionType collection)
            return hasChangedElements(collection, loaded, now);
        if (type.isEntityType() && loaded != now && wouldCascade(loaded, now, cascade))
            return true;
        if (loaded == EntityValues.NOT_LOADED)
            return isWritten;
        if (type instanceof CompositeType composite && !type.isAnyType())
            return hasChangedPart(composite, loaded, now, isWritten);
        if (!isWritten || (type.isAssociationType() ? loaded == now : !type.isDirty(loaded, now, session)))
            return false;
        needsRow |= values.isUncopied(type, loaded, now);
        return reallyDiffer(type, loaded, now);
    }

    private boolean hasChangedPart(CompositeType type, Object loaded, Object now, boolean isWritten) {
        if (loaded == null || now == null)
            return isWritten && loaded != now && reallyDiffer(type, loaded, now);
        Object[] before = type.getPropertyValues(loaded, session);
        Object[] after = type.getPropertyValues(now, session);
        for (int i = 0; i < type.getSubtypes().length; i++) {
            if (hasChanged(type.getSubtypes()[i], before[i], after[i], isWritten, type.getCascadeStyle(i)))
                return true;
        }
        return isWritten && loaded.getClass() != now.getClass();
    }

    private boolean hasChangedElements(CollectionType type, Object loaded, Object now) {
        var context = session.getPersistenceContextInternal();
        Object held = type.hasHolder() && now != null ? context.getCollectionHolder(now) : now;
        // This is not a Hibernate collection, so a flush would have wrapped the new value, or deleted the old
        // collection.
        if (!(held instanceof PersistentCollection<?> elements))
            return now != null || loaded instanceof PersistentCollection<?> old && context.getCollectionEntry(old) != null;
        if (elements.isDirty() || loaded instanceof PersistentCollection<?> old && old != now
            && context.getCollectionEntry(old) != null)
            return true;
        var persister = session.getFactory().getMappingMetamodel().getCollectionDescriptor(type.getRole());
        var entry = context.getCollectionEntry(elements);
        if (entry != null && entry.getLoadedPersister() == null && !persister.isInverse() && !elements.empty())
            // An entity with an IDENTITY key is inserted at once, but its collections are saved only at the flush.
            return true;
        Object snapshot = elements.getStoredSnapshot();
        if (!elements.wasInitialized() || snapshot == null || !persister.isMutable() || elements.equalsSnapshot(persister))
            return false;
        return reallyDiffer(type, snapshot instanceof Map<?, ?> set && !(type instanceof MapType) ? set.values() : snapshot, now);
    }

    private boolean wouldCascade(Object loaded, Object now, CascadeStyle cascade) {
        boolean isNew = now != null && Hibernate.isInitialized(now) && !session.contains(now);
        return isNew && cascade.doCascade(CascadingActions.PERSIST_ON_FLUSH)
            || cascade.hasOrphanDelete() && loaded != null && loaded != EntityValues.NOT_LOADED && session.contains(loaded);
    }

    private boolean reallyDiffer(Type type, Object loaded, Object now) {
        if (!Objects.equals(values.copy(type, loaded), values.copy(type, now)))
            return true;
        apparentChanges++;
        return false;
    }
}
