package dev.fencelock.spring;

import dev.fencelock.Client;
import dev.fencelock.Lock;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanCreationException;
import org.springframework.beans.factory.BeanCurrentlyInCreationException;
import org.springframework.beans.factory.NoSuchBeanDefinitionException;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.util.ClassUtils;

/**
 * Makes {@link Locked} work, with the application's {@link Client} bean. Spring Boot registers it. Without Spring Boot, add
 * {@code @Import(LockedMethods.class)} to your configuration.
 */
public final class LockedMethods implements BeanFactoryPostProcessor, BeanPostProcessor, SmartInitializingSingleton {
    // Every Spring Boot application with this jar loads this class, so it must not refer to spring-tx.

    static final System.Logger LOGGER = System.getLogger("dev.fencelock");

    /**
     * Caches the locked methods of each kind of bean. The key is the bean's class together with the class of its
     * proxy's target.
     */
    private final Map<List<Class<?>>, Map<Method, LockedMethod>> known = new ConcurrentHashMap<>();
    /**
     * The names of the beans that need no check after startup. Either their methods are already intercepted, or Spring
     * did not create them, as with a test's mocks.
     */
    private final Set<String> settled = ConcurrentHashMap.newKeySet();
    /**
     * One locked method of each bean that has any, by bean name. It is recorded before other post-processors can
     * replace the bean and hide the method.
     */
    private final Map<String, Method> expected = new ConcurrentHashMap<>();
    private ConfigurableListableBeanFactory beans;

    /** Spring calls this constructor. Applications do not need to. */
    public LockedMethods() {}

    /**
     * Returns the lock of the {@link Locked} method that this thread is running, for example to {@link Lock#check} it.
     *
     * @throws IllegalStateException if this thread is not in such a method
     */
    public static Lock currentLock() {
        return LockedCalls.currentLock();
    }

    @Override
    public void postProcessBeanFactory(ConfigurableListableBeanFactory factory) {
        beans = factory;
        settled.addAll(List.of(factory.getSingletonNames()));
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        methodsOf(bean).values().stream().findAny().ifPresent(locked -> expected.put(nameOf(bean, name), locked.method()));
        return bean;
    }

    /**
     * Adds the locking interceptors to a bean that has {@link Locked} methods. This post-processor declares no order,
     * so it runs after Spring has built the bean's proxy.
     */
    @Override
    public Object postProcessAfterInitialization(Object bean, String givenName) {
        String name = nameOf(bean, givenName);
        Map<Method, LockedMethod> methods = methodsOf(bean);
        if (methods.isEmpty() && expected.containsKey(name))
            throw LockedMethod.refusal(expected.get(name), "is in the bean '" + name + "', which a post-processor has replaced "
                + "with a " + bean.getClass().getName() + ". Use a Spring aspect instead, or leave this bean unwrapped");
        if (methods.isEmpty())
            return bean;
        Method example = methods.values().iterator().next().method();
        if (!ClassUtils.isPresent("org.springframework.jdbc.datasource.ConnectionHolder", LockedMethods.class.getClassLoader()))
            throw LockedMethod.refusal(example, "needs a database transaction, but the application lacks spring-jdbc. For work "
                + "without a transaction, use Client.acquire()");
        refuseLifeCycleMethods(name, methods.values());
        LockedCalls.intercept(bean, methods, clientFor(name, example), beans);
        settled.add(name);
        return bean;
    }

    /**
     * Fails the startup if a bean with {@link Locked} methods was not intercepted. That happens if another
     * post-processor needs the bean, so that Spring creates it before this post-processor is registered.
     */
    @Override
    public void afterSingletonsInstantiated() {
        for (String name : beans.getSingletonNames()) {
            if (settled.contains(name))
                continue;
            for (LockedMethod missed : methodsOf(beans.getSingleton(name)).values())
                throw LockedMethod.refusal(missed.method(), "is in the bean '" + name + "', which was created too early to be "
                    + "locked. Inject that bean into your post-processors with @Lazy");
        }
    }

    /**
     * Returns the bean's name, or its class name if it has none. Libraries such as job factories initialize their
     * objects without a name.
     */
    private static String nameOf(Object bean, String name) {
        return name != null ? name : AopProxyUtils.ultimateTargetClass(bean).getName();
    }

    private void refuseLifeCycleMethods(String bean, Collection<LockedMethod> methods) {
        if (!beans.containsBeanDefinition(bean))
            return;
        BeanDefinition definition = beans.getMergedBeanDefinition(bean);
        for (LockedMethod locked : methods) {
            String name = locked.method().getName();
            boolean isInferred = AbstractBeanDefinition.INFER_METHOD.equals(definition.getDestroyMethodName())
                && Set.of("close", "shutdown").contains(name) && locked.method().getParameterCount() == 0;
            if (isInferred || name.equals(definition.getInitMethodName()) || name.equals(definition.getDestroyMethodName()))
                throw LockedMethod.lifeCycleRefusal(locked.method());
        }
    }

    private Client clientFor(String bean, Method example) {
        try {
            var client = beans.resolveNamedBean(Client.class);
            // This makes Spring close the client only after the bean.
            beans.registerDependentBean(client.getBeanName(), bean);
            return client.getBeanInstance();
        } catch (BeanCreationException error) {
            if (!error.contains(BeanCurrentlyInCreationException.class))
                throw error;
            throw LockedMethod.refusal(example, "needs the Client bean, whose class is waiting for this bean. Make the Client's "
                + "@Bean method static, or move it to a class of its own");
        } catch (NoSuchBeanDefinitionException error) {
            throw LockedMethod.refusal(example, "needs a bean of the type dev.fencelock.Client. Declare one, or mark one of "
                + "several as @Primary");
        }
    }

    private Map<Method, LockedMethod> methodsOf(Object bean) {
        // Skip AOP infrastructure such as a scoped proxy, whose target is examined as a bean of its own.
        if (bean == null || bean instanceof AopInfrastructureBean)
            return Map.of();
        Class<?> target = ClassUtils.getUserClass(AopProxyUtils.ultimateTargetClass(bean));
        return known.computeIfAbsent(List.of(bean.getClass(), target), unused -> find(bean.getClass(), target));
    }

    /**
     * Finds and validates the locked methods of a bean. The result has an entry for each declaration of a method,
     * because a proxy can report a call under any of them.
     */
    private Map<Method, LockedMethod> find(Class<?> proxy, Class<?> target) {
        List<Class<?>> types = Stream.concat(Stream.of(target), Stream.of(proxy.getInterfaces())).flatMap(Types::hierarchyOf)
            .filter(type -> !Proxy.isProxyClass(type)).distinct().toList();
        if (types.stream().flatMap(LockedMethods::declaredIn).noneMatch(LockedMethods::isAnnotated))
            return Map.of();
        Map<Method, LockedMethod> methods = new HashMap<>();
        types.stream().flatMap(LockedMethods::declaredIn).forEach(declared -> methods.computeIfAbsent(declared,
            unused -> LockedMethod.of(AopUtils.getMostSpecificMethod(declared, target), target)));
        types.stream().flatMap(LockedMethods::declaredIn).filter(LockedMethods::isAnnotated).forEach(declared -> {
            if (!methods.containsKey(declared))
                throw LockedMethod.refusal(declared, "is implemented by a superclass of " + target.getName() + " that does not "
                    + "know this interface. Override the method in the bean's own class");
        });
        types.stream().filter(type -> !type.getName().startsWith("java.")).forEach(type -> SelfCalls.check(type, methods));
        methods.values().forEach(locked -> BeanMethod.check(locked.method()));
        return methods;
    }

    private static boolean isAnnotated(Method method) {
        return MergedAnnotations.from(method).isPresent(Locked.class);
    }

    private static Stream<Method> declaredIn(Class<?> type) {
        try {
            return Stream.of(type.getDeclaredMethods());
        } catch (LinkageError optionalLibrary) {
            // The class refers to a missing library. Spring cannot find @Transactional in such a class either.
            return Stream.empty();
        }
    }
}
