package dev.fencelock.spring;

import dev.fencelock.FenceException;
import java.util.List;
import java.util.Objects;
import java.util.OptionalInt;
import java.util.stream.IntStream;
import org.hibernate.Hibernate;
import org.hibernate.engine.spi.CascadingActions;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.engine.spi.Status;
import org.hibernate.loader.ast.spi.CascadingFetchProfile;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.type.CollectionType;
import org.hibernate.type.SetType;

/**
 * Watches an entity that a claim has detached from its session. It keeps copies of the entity's earlier values, to
 * detect changes that would be lost and merges that would overwrite newer data.
 */
final class DetachedEntity {
    private final SessionImplementor session;
    private final Object entity;
    private final Object id;
    private final EntityPersister persister;
    private final boolean isReadOnly;
    private final List<Object> atClaim;
    /**
     * The entity's values at the claim or at its last merge. Its row has these values, unless the entity is outdated.
     */
    private List<Object> assumedRow;
    /** The value that {@link #assumedRow} had before the last merge, or null if there was no merge. */
    private List<Object> replacedRow;
    /**
     * The values against which changes are detected. They are copied at the claim, at a merge, at each commit, and
     * after a rollback.
     */
    private List<Object> settled;
    /** The original objects from which the values in {@link #settled} were copied. */
    private Object[] originals;

    DetachedEntity(SessionImplementor session, Object entity, EntityEntry entry) {
        this.session = session;
        this.entity = entity;
        id = entry.getId();
        persister = entry.getPersister();
        isReadOnly = entry.getStatus() != Status.MANAGED || !persister.isMutable();
        copyValues(session);
        atClaim = settled;
        assumedRow = settled;
    }

    /** Forgets the changes so far. Spring clears the session after a rollback, so no flush would have saved them. */
    synchronized void afterRollback() {
        settle();
    }

    /**
     * Throws if a change to the entity would be lost by this commit. It runs after the last flush, and compares with
     * the row, because the program may also have written the same value in another way.
     */
    synchronized void beforeCommit() {
        int[] changed = settle();
        if (changed.length == 0)
            return;
        OptionalInt lost = StoredRows.read(session, persister.getMappedClass(), id, row -> firstLost(changed, row))
            .orElseGet(() -> firstLost(changed, null));
        if (lost.isPresent())
            throw refusal("its new value of '" + persister.getPropertyNames()[lost.getAsInt()] + "' would be lost");
    }

    /**
     * Returns whether that session uses the same database and tenant as this entity. A merge into any other only makes
     * a copy.
     */
    boolean hasItsRowIn(SessionImplementor merging) {
        return merging.getFactory() == session.getFactory()
            && Objects.equals(merging.getTenantIdentifierValue(), session.getTenantIdentifierValue());
    }

    /**
     * Loads the managed entity that a merge would update, or returns null if there is none. This is the query that the
     * merge would run, so the merge need not run it again.
     */
    Object loadForMerge(SessionImplementor merging) {
        return Hibernate.unproxy(merging.getLoadQueryInfluencers().<Object>fromInternalFetchProfile(CascadingFetchProfile.MERGE,
            () -> merging.find(persister.getMappedClass(), id)));
    }

    synchronized void beforeMerge(SessionImplementor merging, Object current) {
        // Treat the changes as saved, unless another session merges them while our own transaction is open. That
        // transaction can still overwrite them, so its commit must check them.
        if (merging == session || !session.isTransactionInProgress())
            copyValues(merging);
        List<Object> saved = new EntityValues(merging).copy(persister.getPropertyTypes(), EntityValues.read(persister, entity));
        // Leave a version conflict to Hibernate, because applications catch its exception.
        if (persister.isVersioned() && failsVersionCheck(merging, current))
            return;
        if (current == null)
            throw refusal("saving it would restore a deleted row");
        if (replacedRow != null && saved.equals(assumedRow) && firstOutdated(merging, replacedRow, saved, current) == null)
            return; // The same merge is being repeated after a rollback.
        String outdated = firstOutdated(merging, assumedRow, saved, current);
        if (outdated != null)
            throw refusal("saving it would overwrite a newer value of '" + outdated + "'");
        refuseUndoneElements(saved);
        replacedRow = assumedRow;
        assumedRow = saved;
    }

    /**
     * Throws if this merge would undo an earlier merge's change to a collection. Each merge writes only the difference
     * from the elements at the claim, so the undoing would be lost.
     */
    private void refuseUndoneElements(List<Object> saved) {
        for (int i = 0; i < atClaim.size(); i++) {
            if (isMergedByDifference(i) && MergedChildren.isUndone(atClaim.get(i), assumedRow.get(i), saved.get(i)))
                throw refusal("its new value of '" + persister.getPropertyNames()[i] + "' would be lost");
        }
    }

    /**
     * Returns the first of the changed properties whose new value would be lost. {@code row} is null if the row has
     * been deleted.
     */
    private OptionalInt firstLost(int[] changed, Object row) {
        boolean isConflict = failsOptimisticLocking(row);
        return IntStream.of(changed)
            .filter(i -> isConflict && isOwned(i) || row != null && !has(session, row, i, settled.get(i), false)).findFirst();
    }

    /**
     * Returns whether Hibernate would have refused to update this row, even if another writer has stored the same new
     * values.
     */
    private boolean failsOptimisticLocking(Object row) {
        if (persister.isVersioned())
            return row == null || failsVersionCheck(session, row);
        return persister.optimisticLockStyle().isAllOrDirty();
    }

    private boolean failsVersionCheck(SessionImplementor reader, Object current) {
        if (current == null)
            return Boolean.FALSE.equals(persister.isTransient(entity, reader));
        return !persister.getVersionType().isEqual(persister.getVersion(entity), persister.getVersion(current));
    }

    private void copyValues(SessionImplementor reader) {
        Object[] values = EntityValues.read(persister, entity);
        settled = new EntityValues(reader).copy(persister.getPropertyTypes(), values);
        originals = values;
    }

    /**
     * Takes a new copy of the entity's values, and returns the indexes of the changed properties that a flush would
     * have written if the entity were still managed.
     */
    private int[] settle() {
        if (EntityValues.areUntouched(persister.getPropertyTypes(), originals, EntityValues.read(persister, entity)))
            return new int[0];
        List<Object> earlier = settled;
        copyValues(session);
        // The entity can be managed again: Hibernate 6 reattaches a bytecode-enhanced reference when it loads it.
        if (session.contains(entity))
            return new int[0];
        return IntStream.range(0, settled.size())
            .filter(i -> !Objects.equals(earlier.get(i), settled.get(i)) && (isOwned(i) || cascades(i))).toArray();
    }

    private String firstOutdated(SessionImplementor merging, List<Object> assumed, List<Object> saved, Object current) {
        // Ignore times after an earlier merge, which may have updated the row's modification time.
        boolean ignoresTimes = replacedRow != null;
        for (int i = 0; i < assumed.size(); i++) {
            boolean isOutdated = isOverwritten(i)
                ? !EntityValues.isLargeObject(assumed.get(i)) && !has(merging, current, i, assumed.get(i), ignoresTimes)
                : isMergedByDifference(i) && losesChildren(merging, current, i, assumed.get(i), saved.get(i));
            if (isOutdated)
                return persister.getPropertyNames()[i];
        }
        return null;
    }

    /**
     * Returns whether merging an association by difference would lose children. Such a merge keeps what others have
     * stored, but it drops unflushed changes, and repeats the changes of an earlier merge.
     */
    private boolean losesChildren(SessionImplementor merging, Object current, int property, Object assumed, Object saved) {
        if (assumed == EntityValues.NOT_LOADED)
            return false;
        Object managed = EntityValues.read(persister, current)[property];
        if (MergedChildren.hasQueuedChanges(managed))
            return true;
        boolean isAtRisk = MergedChildren.mayBeUnflushed(merging, persister.getPropertyTypes()[property], managed)
            || !Objects.equals(atClaim.get(property), assumedRow.get(property));
        return isAtRisk && !has(merging, current, property, assumed, false) && !has(merging, current, property, saved, false);
    }

    private boolean isMergedByDifference(int property) {
        return persister.getPropertyTypes()[property].isAssociationType() && !isOverwritten(property)
            && (isOwned(property) || cascades(property));
    }

    private boolean isOwned(int property) {
        if (persister.getPropertyTypes()[property] instanceof CollectionType type)
            return !session.getFactory().getMappingMetamodel().getCollectionDescriptor(type.getRole()).isInverse();
        return !isReadOnly && persister.getPropertyUpdateability()[property];
    }

    private boolean cascades(int property) {
        var cascade = persister.getPropertyCascadeStyles()[property];
        return cascade.doCascade(CascadingActions.PERSIST_ON_FLUSH) || cascade.hasOrphanDelete();
    }

    /**
     * Returns whether a merge overwrites the whole property. That is false for a set, because its merge writes only the
     * elements that the program has added or removed.
     */
    private boolean isOverwritten(int property) {
        var type = persister.getPropertyTypes()[property];
        if (type.isCollectionType())
            return isOwned(property) && !(type instanceof SetType);
        return persister.isMutable() && persister.getPropertyUpdateability()[property]
            || persister.getPropertyCascadeStyles()[property].hasOrphanDelete();
    }

    private boolean has(SessionImplementor reader, Object row, int property, Object own, boolean ignoresTimes) {
        if (own == EntityValues.NOT_LOADED)
            return true;
        Object stored = new EntityValues(reader).copy(persister.getPropertyTypes()[property],
            StoredRows.loadProperty(persister, row, property));
        return EntityValues.isStoredAs(own, stored, ignoresTimes);
    }

    private FenceException refusal(String harm) {
        return new FenceException("DETACHED_ENTITY", persister.getEntityName() + " " + id + " was loaded before a claim, which "
            + "detached it, so " + harm + ". Load it again after the last claim, and check and change only that object", null);
    }
}
