package dev.fencelock.spring;

import dev.fencelock.FenceException;
import java.lang.ref.WeakReference;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.function.Consumer;
import org.hibernate.Hibernate;
import org.hibernate.Session;
import org.hibernate.SessionEventListener;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.MergeContext;
import org.hibernate.event.spi.MergeEvent;
import org.hibernate.event.spi.MergeEventListener;
import org.hibernate.resource.transaction.spi.TransactionCoordinator;
import org.springframework.beans.BeanUtils;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/**
 * Checks the entities that claims have detached from one Hibernate session, at each commit and merge. The watch lasts
 * as long as the session, because with open-in-view the entities outlast their transaction.
 */
final class SessionWatch {
    private static final class MergeListener implements MergeEventListener {
        @Override
        public void onMerge(MergeEvent event) {
            onMerge(event, null);
        }

        @Override
        public void onMerge(MergeEvent event, MergeContext merged) {
            SessionImplementor merging = event.getSession();
            if (!Hibernate.isInitialized(event.getOriginal()))
                return;
            Object entity = Hibernate.unproxy(event.getOriginal());
            if (merged == null || !merged.containsKey(entity))
                beforeMerge(merging, entity);
            SessionWatch watch = of(merging);
            if (watch != null)
                watch.noteCopy(merging, entity, merged);
        }
    }

    /**
     * The watch of each open session. The references can be weak, because each session keeps its watch alive as an
     * observer.
     */
    private static final Map<Object, WeakReference<SessionWatch>> ofSession = Collections.synchronizedMap(new WeakHashMap<>());
    private static final Set<Object> registriesWithListener = Collections.newSetFromMap(new WeakHashMap<>());

    /**
     * The detached entities that are being watched. Only the session's thread changes or iterates over this map, but a
     * merge on any thread can look an entity up.
     */
    private final Map<Object, DetachedEntity> entities = Collections.synchronizedMap(new IdentityHashMap<>());
    private final Map<Object, CopiedChild> children = new IdentityHashMap<>();
    /** The watched entity that this session merged most recently. The merge then cascades to that entity's children. */
    private Object mergedParent;
    /**
     * The error for an earlier lost change, or null. Once it is set, further claims in this session fail. A retry would
     * set the same value again, which would no longer be detected as a change.
     */
    private FenceException lostChange;
    private boolean wasRolledBack;

    private SessionWatch(SessionImplementor session) {
        listenToMerges(session);
        observeTransactions(session);
        session.addEventListeners(new SessionEventListener() {
            private static final long serialVersionUID = 1;

            @Override
            public void end() {
                ofSession.remove(session);
                entities.clear();
            }
        });
        ofSession.put(session, new WeakReference<>(this));
    }

    /** Watches all entities of a session that is about to be cleared. */
    static void addEntitiesOf(Session cleared) {
        var session = cleared.unwrap(SessionImplementor.class);
        SessionWatch watch = Objects.requireNonNullElseGet(of(session), () -> new SessionWatch(session));
        if (watch.lostChange != null)
            throw new FenceException("DETACHED_ENTITY", "cannot claim again until you start a new request or "
                + "EntityManager, because of this earlier error: "
                + watch.lostChange.getMessage(), watch.lostChange);
        for (var managed : session.getPersistenceContextInternal().reentrantSafeEntityEntries())
            watch.entities.put(managed.getKey(), new DetachedEntity(session, managed.getKey(), managed.getValue()));
    }

    private static SessionWatch of(Object session) {
        var watch = ofSession.get(session);
        return watch == null ? null : watch.get();
    }

    /**
     * Returns the record of a detached entity, or null. It searches all open sessions, because REQUIRES_NEW and other
     * threads save a request's entities in sessions of their own.
     */
    private static DetachedEntity find(Object entity) {
        synchronized (ofSession) {
            return ofSession.values().stream().map(WeakReference::get).filter(Objects::nonNull)
                .map(watch -> watch.entities.get(entity)).filter(Objects::nonNull).findAny().orElse(null);
        }
    }

    private static void beforeMerge(SessionImplementor merging, Object entity) {
        DetachedEntity detached = find(entity);
        if (detached == null)
            return;
        try {
            if (!detached.hasItsRowIn(merging))
                return;
            // This runs outside EntityChecks, because the merge itself would throw the same exception for this query.
            Object current = detached.loadForMerge(merging);
            EntityChecks.run(() -> detached.beforeMerge(merging, current));
        } catch (LinkageError error) {
            throw EntityChecks.cannotWatch(error);
        }
    }

    private void noteCopy(SessionImplementor session, Object entity, MergeContext merged) {
        if (entities.containsKey(entity)) {
            mergedParent = entity;
            return;
        }
        DetachedEntity parent = entities.get(mergedParent);
        if (parent == null || merged == null || !merged.containsKey(mergedParent))
            return;
        EntityChecks.run(() -> {
            if (!session.contains(entity))
                children.put(entity, new CopiedChild(session, entity));
        });
    }

    private void beforeCommit() {
        try {
            checkEach(DetachedEntity::beforeCommit);
            children.values().forEach(child -> EntityChecks.run(child::beforeCommit));
        } catch (FenceException refusal) {
            if (refusal.reason().equals("DETACHED_ENTITY"))
                lostChange = refusal;
            throw refusal;
        }
    }

    /**
     * Checks the entities when a transaction is about to commit, also for changes from before it began. A read-only
     * transaction is not checked, because it would not have saved any change.
     */
    private void onTransaction(String event, Object[] arguments) {
        if (event.equals("afterCompletion"))
            wasRolledBack = !(Boolean) arguments[0];
        else if (event.equals("afterBegin") && wasRolledBack)
            checkEach(DetachedEntity::afterRollback);
        else if (event.equals("beforeCompletion") && !TransactionSynchronizationManager.isCurrentTransactionReadOnly())
            beforeCommit();
    }

    private void checkEach(Consumer<DetachedEntity> check) {
        for (DetachedEntity detached : entities.values())
            EntityChecks.run(() -> check.accept(detached));
    }

    private static void listenToMerges(SessionImplementor session) {
        var registry = session.getFactory().getEventEngine().getListenerRegistry();
        synchronized (registriesWithListener) {
            if (registriesWithListener.contains(registry))
                return;
            var listener = new MergeListener();
            // Call the listener once as a test. If it is incompatible with this version of Hibernate, it must fail
            // here, and not in every merge of the application.
            listener.onMerge(new MergeEvent(listener, session.asEventSource()));
            registry.prependListeners(EventType.MERGE, listener);
            registriesWithListener.add(registry);
        }
    }

    /**
     * Registers an observer for the session's transactions. It uses reflection, because no public listener reports the
     * start of a transaction, and Hibernate 6 and 7 have the internal observer in different packages.
     */
    private void observeTransactions(SessionImplementor session) {
        Method add = requiredMethod(TransactionCoordinator.class, "addObserver");
        Class<?> type = add.getParameterTypes()[0];
        requiredMethod(type, "afterBegin");
        requiredMethod(type, "beforeCompletion");
        requiredMethod(type, "afterCompletion");
        Object observer = Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, arguments) -> {
            if (method.getDeclaringClass() == Object.class)
                return method.invoke(this, arguments);
            onTransaction(method.getName(), arguments);
            return null;
        });
        ReflectionUtils.invokeMethod(add, session.getTransactionCoordinator(), observer);
    }

    private static Method requiredMethod(Class<?> type, String name) {
        Method method = BeanUtils.findMethodWithMinimalParameters(type, name);
        if (method == null)
            throw new NoSuchMethodError(type.getName() + "." + name);
        return method;
    }
}
