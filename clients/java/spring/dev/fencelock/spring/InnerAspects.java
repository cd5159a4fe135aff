package dev.fencelock.spring;

import java.lang.reflect.Method;
import java.sql.SQLException;
import java.util.List;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.aop.Advisor;
import org.springframework.aop.PointcutAdvisor;
import org.springframework.aop.aspectj.AspectJPrecedenceInformation;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;

/**
 * The application's aspects that run inside a locked method's transaction, and therefore after its claim.
 *
 * <p>With a data source that connects lazily, such an aspect can choose the tenant's database. The claim connects before that
 * choice, so the method would write to the default database. The claim cannot come later either: another aspect may ask
 * whether an invoice is paid, and must not read before the claim. So the application must say which kind of aspect it has.
 */
final class InnerAspects {
    private record Aspect(String name, boolean hasOrder) {}

    private final Method method;
    private final List<Aspect> aspects;

    /** {@code inner} is the part of the bean's chain that follows the transaction's advice. */
    InnerAspects(Method method, Class<?> target, List<Advisor> inner, ConfigurableListableBeanFactory beans) {
        this.method = method;
        aspects = inner.stream().filter(advisor -> runsBefore(advisor, method, target))
            .map(advisor -> new Aspect(nameOf(advisor, beans),
                advisor instanceof Ordered ordered && ordered.getOrder() != Ordered.LOWEST_PRECEDENCE))
            .filter(aspect -> !isDeclaredInnermost(aspect.name, beans) && !isMicrometers(aspect.name, beans)).toList();
    }

    /** Throws if one of the aspects may choose the database that this data source connects to. */
    void check(DataSource dataSource) {
        for (Aspect aspect : aspects) {
            if (wraps(dataSource, LazyConnectionDataSourceProxy.class)
                && (!aspect.hasOrder || wraps(dataSource, AbstractRoutingDataSource.class)))
                throw LockedMethod.refusal(method, "connects to its lazy data source before the aspect '" + aspect.name
                    + "' runs. If that aspect chooses the tenant or database, give its class an @Order below the transaction's "
                    + "order, such as @Order(0). Otherwise, add @Order(Ordered.LOWEST_PRECEDENCE) to its class or @Bean method");
        }
    }

    /** Spring's own interceptors, such as those for caching and validation, choose no database. */
    private static boolean runsBefore(Advisor advisor, Method method, Class<?> target) {
        if (advisor instanceof PointcutAdvisor matching && !matching.getPointcut().getMethodMatcher().matches(method, target))
            return false;
        if (advisor.getAdvice() instanceof AspectJPrecedenceInformation aspect)
            return !aspect.isAfterAdvice();
        return !advisor.getAdvice().getClass().getName().startsWith("org.springframework.");
    }

    private static String nameOf(Advisor advisor, ConfigurableListableBeanFactory beans) {
        if (advisor.getAdvice() instanceof AspectJPrecedenceInformation aspect)
            return aspect.getAspectName();
        return Stream.of(beans.getSingletonNames()).filter(name -> beans.containsBeanDefinition(name)
            && !beans.isCurrentlyInCreation(name) && beans.getSingleton(name) == advisor)
            .findFirst().orElse(advisor.getAdvice().getClass().getName());
    }

    /** Any other order on a {@code @Bean} method does not count, because Spring can ignore it for an aspect. */
    private static boolean isDeclaredInnermost(String bean, ConfigurableListableBeanFactory beans) {
        Order order = beans.containsBean(bean) ? beans.findAnnotationOnBean(bean, Order.class) : null;
        return order != null && order.value() == Ordered.LOWEST_PRECEDENCE;
    }

    /** Spring Boot declares these aspects for metrics and tracing, so the application cannot give them an order. */
    private static boolean isMicrometers(String bean, ConfigurableListableBeanFactory beans) {
        Class<?> type = beans.containsBean(bean) ? beans.getType(bean) : null;
        return type != null && type.getName().startsWith("io.micrometer.");
    }

    private static boolean wraps(DataSource dataSource, Class<?> type) {
        try {
            return type.isInstance(dataSource) || dataSource.isWrapperFor(type);
        } catch (SQLException unsupported) {
            return false;
        }
    }
}
