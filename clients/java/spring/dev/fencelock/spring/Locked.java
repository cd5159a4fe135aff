package dev.fencelock.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Holds an exclusive lock around a {@code @Transactional} method, and fences its transaction.
 *
 * <pre>
 * &#64;Locked(name = "account/{id}", waitFor = "30s")
 * &#64;Transactional
 * public void debit(long id, long cents) { ... }
 * </pre>
 *
 * A call acquires the lock, begins the transaction, claims the token, runs the method, commits and releases. If the lock is
 * lost when the method returns, the call rolls back and throws {@link dev.fencelock.LockLost}. Call the method from another
 * bean, outside any transaction. Pass IDs, and load the entities inside the method.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface Locked {
    /** The lock's name, which can contain {@code {parameter}} and {@code {parameter.property}}. Several names form one set. */
    String[] name();

    /** How long a call waits before it throws {@link dev.fencelock.LockTimeout}, such as "0s", "500ms", "30s", "5m" or "1h". */
    String waitFor();

    /**
     * Accepts a method whose lock cannot be verified at startup: a {@code @Bean} method, or a Kotlin method that is called from
     * an inlined lambda of its class or has a value class. Set it only if the startup error tells you to.
     */
    boolean allowUnverified() default false;
}
