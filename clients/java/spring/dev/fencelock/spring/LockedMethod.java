package dev.fencelock.spring;

import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.core.KotlinDetector;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.MergedAnnotation;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.util.ClassUtils;

/** A method with {@link Locked}, whose annotation and signature have been checked. */
record LockedMethod(Method method, List<NameTemplate> names, Duration waitFor) {
    static final String VALUE_CLASS_REMEDY = "Use a data class instead, or a supertype that is not generic";
    private static final Pattern TIME = Pattern.compile("(\\d{1,9})(ms|s|m|h)");
    private static final Map<String, ChronoUnit> UNITS =
        Map.of("ms", ChronoUnit.MILLIS, "s", ChronoUnit.SECONDS, "m", ChronoUnit.MINUTES, "h", ChronoUnit.HOURS);
    private static final String ASYNC = "org.springframework.scheduling.annotation.Async";
    private static final String SCHEDULED = "org.springframework.scheduling.annotation.Scheduled";

    /**
     * Validates a method and its {@link Locked} annotation. Returns null if the method neither has the annotation nor
     * inherits it.
     */
    static LockedMethod of(Method method, Class<?> bean) {
        MergedAnnotation<Locked> found = MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY).get(Locked.class);
        if (!found.isPresent())
            return null;
        if (Proxy.isProxyClass(method.getDeclaringClass()))
            throw refusal((Method) found.getSource(), "is in an interface that a library implements, such as a MyBatis mapper. "
                + "Move the annotation to the service that calls it");
        checkDeclaration(method);
        if (isLifeCycleMethod(method, bean))
            throw lifeCycleRefusal(method);
        checkResult(method, bean);
        checkParameters(method, bean);
        Locked locked = found.synthesize();
        Matcher time = TIME.matcher(locked.waitFor());
        if (!time.matches())
            throw refusal(method, "has the waitFor '" + locked.waitFor() + "'. Write a number with ms, s, m or h, such as '30s'");
        if (locked.name().length == 0)
            throw refusal(method, "has no name. Write a template such as 'account/{id}'");
        var names = Stream.of(locked.name()).map(name -> new NameTemplate(name, (Method) found.getSource(), bean)).toList();
        return new LockedMethod(method, names, Duration.of(Long.parseLong(time.group(1)), UNITS.get(time.group(2))));
    }

    static IllegalStateException refusal(Method method, String problem) {
        return new IllegalStateException(titleOf(method) + " " + problem);
    }

    /** Refuses a method that may run without its lock, unless its annotation says that the author has checked it. */
    static void refuseUnverified(Method method, String problem, String correctCase) {
        if (!MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY).get(Locked.class).getBoolean("allowUnverified"))
            throw refusal(method, problem + ". If " + correctCase + ", add allowUnverified = true to @Locked instead");
    }

    static IllegalStateException lifeCycleRefusal(Method method) {
        return refusal(method, "starts or stops its bean, and Spring makes such calls without the proxy that takes the lock. "
            + "Use @EventListener with ContextRefreshedEvent or ContextClosedEvent");
    }

    static String titleOf(Method method) {
        return "@Locked " + ClassUtils.getQualifiedMethodName(method);
    }

    /**
     * Returns whether the element has the annotation. It takes the annotation's name, because the application may lack
     * its library.
     */
    static boolean has(AnnotatedElement element, String annotation) {
        return MergedAnnotations.from(element, SearchStrategy.TYPE_HIERARCHY).isPresent(annotation);
    }

    private static boolean isLifeCycleMethod(Method method, Class<?> bean) {
        return Stream.of("jakarta.annotation.PostConstruct", "jakarta.annotation.PreDestroy", "javax.annotation.PostConstruct",
                "javax.annotation.PreDestroy").anyMatch(annotation -> has(method, annotation))
            || Stream.of(InitializingBean.class, DisposableBean.class, AutoCloseable.class).anyMatch(
                type -> type.isAssignableFrom(bean) && ClassUtils.hasMethod(type, method.getName(), method.getParameterTypes()));
    }

    private static void checkDeclaration(Method method) {
        int obstacles = method.getModifiers() & (Modifier.PRIVATE | Modifier.FINAL | Modifier.STATIC);
        if (obstacles != 0)
            throw refusal(method, "is " + Modifier.toString(obstacles) + ", so Spring cannot intercept it. Make it public "
                + "and overridable");
        if (has(method, SCHEDULED) && has(method, "net.javacrumbs.shedlock.spring.annotation.SchedulerLock"))
            throw refusal(method, "is @Scheduled, and already has ShedLock's lock. Move its transaction and @Locked to a method "
                + "of another bean. With FencelockProvider, you can instead remove @Locked, and begin the transaction with "
                + "SpringFence.fence(FencelockProvider.currentLock())");
        if (has(method, SCHEDULED))
            throw refusal(method, "is @Scheduled, so every replica would run it in turn. Use ShedLock with FencelockProvider, "
                + "or call it from a scheduled method of another bean, and record in the database that the run is done");
        if (KotlinDetector.isSuspendingFunction(method))
            throw refusal(method, "is a suspend function, which can leave its transaction's thread. Make it a blocking function");
    }

    private static void checkResult(Method method, Class<?> bean) {
        boolean isAsync = has(method, ASYNC) || has(bean, ASYNC);
        for (Class<?> type : Types.containedIn(ResolvableType.forMethodReturnType(method, bean), false)) {
            boolean isFuture = Future.class.isAssignableFrom(type) || CompletionStage.class.isAssignableFrom(type);
            if (Types.isDeferred(type) || isFuture && !isAsync)
                throw refusal(method, "returns a " + type.getName() + ", whose work would run without the lock. Return a "
                    + "finished result");
        }
    }

    private static void checkParameters(Method method, Class<?> bean) {
        for (int i = 0; i < method.getParameterCount(); i++) {
            for (Class<?> type : Types.containedIn(ResolvableType.forMethodParameter(method, i, bean), true)) {
                if (has(type, "jakarta.persistence.Entity") || has(type, "jakarta.persistence.MappedSuperclass"))
                    throw refusal(method, "takes the entity " + type.getName() + ", which may be outdated if it was loaded "
                        + "before the lock. Pass its ID, and load it inside the method. For a new entity, pass its values, "
                        + "and create it inside the method");
            }
        }
    }
}
