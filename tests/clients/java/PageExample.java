package page;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.WatchEvent;
import java.lang.reflect.InvocationTargetException;
import java.time.Duration;
import java.util.Optional;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.AnnotationConfigUtils;
import org.springframework.context.annotation.ConfigurationClassPostProcessor;

/** The application around the examples of the page. Its arguments are their classes. */
public class PageExample {
    /** Ends an endless loop. */
    static class Reached extends RuntimeException {}

    // Debian has no ShedLock. These four declare the part of it that the example names.
    public @interface EnableSchedulerLock {
        String defaultLockAtMostFor();
    }

    public record LockConfiguration(String getName, Duration getLockAtMostFor, Duration getLockAtLeastFor) {}

    public interface SimpleLock {
        void unlock();
    }

    public interface LockProvider {
        Optional<SimpleLock> lock(LockConfiguration job);
    }

    /** The cglib in Debian's Spring cannot make the subclass of a configuration. No bean here calls another. */
    public static class WithoutProxies extends ConfigurationClassPostProcessor {
        @Override
        public void enhanceConfigurationClasses(ConfigurableListableBeanFactory beans) {}
    }

    protected static final Client client = new Client(new ClientOptions().timeout(Duration.ofMinutes(1)));

    protected static void schedule(long token) {
        assertEquals(token, client.describe("scheduler/leader").holders().get(0).token());
        throw new Reached();
    }

    protected static void show(WatchEvent event) {
        if (event.kind() == WatchEvent.Kind.CAUGHT_UP)
            throw new Reached();
    }

    protected static void runJob(Class<?> configuration) {
        var job = new LockConfiguration("job", Duration.ofMinutes(10), Duration.ZERO);
        try (var spring = new AnnotationConfigApplicationContext()) {
            spring.register(configuration);
            spring.getBeanDefinition(AnnotationConfigUtils.CONFIGURATION_ANNOTATION_PROCESSOR_BEAN_NAME)
                .setBeanClassName(WithoutProxies.class.getName());
            spring.refresh();
            LockProvider provider = spring.getBean(LockProvider.class);
            SimpleLock lock = provider.lock(job).orElseThrow();
            assertTrue(provider.lock(job).isEmpty());
            lock.unlock();
            assertTrue(client.describe("job").holders().isEmpty());
        }
    }

    public static void main(String[] examples) throws Exception {
        for (String example : examples) {
            try {
                Class.forName(example).getMethod("main", String[].class).invoke(null, (Object) new String[0]);
            } catch (InvocationTargetException e) {
                if (!(e.getCause() instanceof Reached))
                    throw e;
            }
        }
    }
}
