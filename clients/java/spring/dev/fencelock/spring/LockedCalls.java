package dev.fencelock.spring;

import dev.fencelock.Client;
import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import dev.fencelock.InvalidArgument;
import dev.fencelock.Lock;
import dev.fencelock.Member;
import java.lang.reflect.Method;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.Advisor;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ReflectionUtils;

/**
 * Intercepts the calls of one bean's {@link Locked} methods, to acquire the lock and claim its token.
 *
 * <p>The lock must be held outside the transaction, or the next holder could read before the commit. The claim must be
 * inside it, before any read. One aspect cannot be in both places, and its place would depend on the application's
 * order of aspects. Two interceptors are therefore placed directly before and after Spring's transaction interceptor,
 * and {@code @Transactional} keeps its isolation and rollback rules.
 */
final class LockedCalls {
    /** One call of a locked method. A nested call shares the lock of its caller. */
    private static final class Call implements TransactionSynchronization {
        final Lock lock;
        final Map<Object, Object> earlierResources = new HashMap<>(TransactionSynchronizationManager.getResourceMap());
        /**
         * Whether a nested call may join this call's transaction. It becomes false before the transaction completes,
         * because Spring also lets a method join a committed transaction from its callbacks, and then never commits
         * that work.
         */
        boolean mayJoin;

        Call(Lock lock, boolean mayJoin) {
            this.lock = lock;
            this.mayJoin = mayJoin;
        }

        @Override
        public void beforeCompletion() {
            mayJoin = false;
        }
    }

    private static final String RETRYABLE = "org.springframework.retry.annotation.Retryable";
    private static final ThreadLocal<Call> current = new ThreadLocal<>();

    private final Map<Method, LockedMethod> methods;
    private final Map<Method, InnerAspects> innerAspects = new HashMap<>();
    private final Client client;

    private LockedCalls(Map<Method, LockedMethod> methods, Client client) {
        this.methods = methods;
        this.client = client;
    }

    static void intercept(Object bean, Map<Method, LockedMethod> methods, Client client, ConfigurableListableBeanFactory beans) {
        List<Advice> chain = bean instanceof Advised proxy
            ? Stream.of(proxy.getAdvisors()).map(Advisor::getAdvice).toList() : List.of();
        var transactions = (TransactionInterceptor) chain.stream().filter(TransactionInterceptor.class::isInstance)
            .findFirst().orElse(null);
        Class<?> target = AopProxyUtils.ultimateTargetClass(bean);
        for (LockedMethod locked : methods.values()) {
            checkTransaction(locked.method(), transactions == null ? null
                : transactions.getTransactionAttributeSource().getTransactionAttribute(locked.method(), target));
            checkRetries(locked.method(), target, chain.subList(chain.indexOf(transactions), chain.size()));
        }
        var calls = new LockedCalls(methods, client);
        List<Advisor> inner = List.of(((Advised) bean).getAdvisors()).subList(chain.indexOf(transactions) + 1, chain.size());
        for (LockedMethod locked : methods.values())
            calls.innerAspects.put(locked.method(), new InnerAspects(locked.method(), target, inner, beans));
        ((Advised) bean).addAdvice(chain.indexOf(transactions) + 1, (MethodInterceptor) calls::insideTransaction);
        ((Advised) bean).addAdvice(chain.indexOf(transactions), (MethodInterceptor) calls::outsideTransaction);
    }

    static Lock currentLock() {
        if (current.get() == null)
            throw new IllegalStateException("this thread is not in a @Locked method that was called through its Spring bean");
        return current.get().lock;
    }

    private static void checkTransaction(Method method, TransactionDefinition transaction) {
        if (transaction == null)
            throw LockedMethod.refusal(method, "has no transaction. Add @Transactional, or use Client.acquire() for work "
                + "without one. If it has @Transactional, enable transaction management, and break any circular reference to its "
                + "bean with @Lazy");
        int propagation = transaction.getPropagationBehavior();
        if (transaction.isReadOnly())
            throw LockedMethod.refusal(method, "has a read-only transaction, which cannot claim a token. Remove readOnly, "
                + "or add @Transactional to the method if its class is read-only");
        if (propagation != TransactionDefinition.PROPAGATION_REQUIRED
            && propagation != TransactionDefinition.PROPAGATION_REQUIRES_NEW)
            throw LockedMethod.refusal(method, "must begin its own transaction. Use the propagation REQUIRED or REQUIRES_NEW");
    }

    private static void checkRetries(Method method, Class<?> target, List<Advice> inner) {
        if ((LockedMethod.has(method, RETRYABLE) || LockedMethod.has(target, RETRYABLE))
            && inner.stream().anyMatch(advice -> advice.getClass().getName().startsWith("org.springframework.retry.")))
            throw LockedMethod.refusal(method, "is retried inside its transaction, which would keep the writes of a failed "
                + "attempt. Give @EnableRetry a lower order than @EnableTransactionManagement");
    }

    private Object outsideTransaction(MethodInvocation invocation) throws Throwable {
        LockedMethod method = methods.get(invocation.getMethod());
        if (method == null)
            return invocation.proceed();
        List<String> names = method.names().stream().map(name -> name.fill(invocation.getArguments())).distinct().toList();
        Call outer = current.get();
        if (outer != null && outer.lock.members().stream().map(Member::name).toList().containsAll(names))
            return proceedAs(new Call(outer.lock, outer.mayJoin), invocation);
        // Check both flags: in a @TransactionalEventListener, the finished transaction still counts as active, but its
        // synchronization does not.
        boolean isInTransaction = TransactionSynchronizationManager.isActualTransactionActive()
            && TransactionSynchronizationManager.isSynchronizationActive();
        if (isInTransaction || outer != null && outer.mayJoin)
            throw inTransaction(method);
        List<Object> result = new ArrayList<>();
        try {
            acquire(method, names).runAndClose(lock -> result.add(proceedAs(new Call(lock, false), invocation)));
        } catch (RuntimeException error) {
            if (result.isEmpty())
                throw error;
            // Only the release has failed. An exception would make a retrying caller repeat the committed work.
            LockedMethods.LOGGER.log(System.Logger.Level.WARNING, LockedMethod.titleOf(method.method()) + " has finished its fenced "
                + "transaction, but its other work may have run without the lock: " + error.getMessage());
        }
        return result.get(0);
    }

    private Object insideTransaction(MethodInvocation invocation) throws Throwable {
        LockedMethod method = methods.get(invocation.getMethod());
        if (method == null)
            return invocation.proceed();
        TransactionStatus transaction = TransactionAspectSupport.currentTransactionStatus();
        Call call = current.get();
        if (!transaction.isNewTransaction() && !call.mayJoin)
            throw inTransaction(method);
        claim(call, innerAspects.get(method.method()));
        call.mayJoin = true;
        TransactionSynchronizationManager.registerSynchronization(call);
        Object result = invocation.proceed();
        try {
            if (isUnfinished(result))
                throw new InvalidArgument("work", LockedMethod.titleOf(method.method()) + " returned a "
                    + result.getClass().getName() + ", whose work would run without the lock. Return a finished result");
            call.lock.check(Duration.ZERO); // The method may have stopped early because of a loss.
        } catch (RuntimeException error) {
            transaction.setRollbackOnly(); // Roll back regardless of the method's rollback rules.
            throw error;
        }
        return result;
    }

    /**
     * Claims the call's token. If the thread uses several databases, it chooses the one whose connection the method's
     * transaction has just bound.
     */
    private static void claim(Call call, InnerAspects aspects) {
        List<Object> begun = TransactionSynchronizationManager.getResourceMap().entrySet().stream()
            .filter(bound -> bound.getKey() instanceof DataSource && bound.getValue() != call.earlierResources.get(bound.getKey()))
            .map(Map.Entry::getKey).toList();
        begun.forEach(dataSource -> aspects.check((DataSource) dataSource));
        SpringFence.fence(Fence.of(call.lock), begun.size() == 1 ? (DataSource) begun.get(0) : SpringFence.onlyDataSource());
    }

    private Lock acquire(LockedMethod method, List<String> names) {
        try {
            return client.acquireAll(names, method.waitFor());
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            var cancelled = new CancellationException("interrupted while waiting for the lock " + names);
            cancelled.initCause(error);
            throw cancelled;
        }
    }

    private static Object proceedAs(Call call, MethodInvocation invocation) throws Exception {
        Call outer = current.get();
        current.set(call);
        try {
            return invocation.proceed();
        } catch (Throwable error) {
            ReflectionUtils.rethrowException(error);
            throw new AssertionError(error);
        } finally {
            current.set(outer);
        }
    }

    private static boolean isUnfinished(Object result) {
        if (result instanceof Future<?> future)
            return !future.isDone();
        return result instanceof CompletionStage || result != null && Types.isDeferred(result.getClass());
    }

    private static FenceException inTransaction(LockedMethod method) {
        return new FenceException("IN_TRANSACTION", LockedMethod.titleOf(method.method()) + " was called inside another "
            + "transaction. Call it outside, or list its names in a @Locked on the method that begins that transaction. To run "
            + "it after a commit, use a @TransactionalEventListener and REQUIRES_NEW", null);
    }
}
