package startup;

import static org.junit.jupiter.api.Assertions.assertAll;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import dev.fencelock.Client;
import dev.fencelock.spring.Locked;
import dev.fencelock.spring.LockedMethods;
import java.io.InputStream;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.OverridingClassLoader;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Starts plain Spring with one bean at a time. */
public class StartupTest {
    static void assertRefused(String remedy, Class<?>... beans) {
        String bean = beans[beans.length - 1].getSimpleName();
        var error = assertThrows(RuntimeException.class, () -> new AnnotationConfigApplicationContext(beans).close(), bean);
        String message = NestedExceptionUtils.getMostSpecificCause(error).getMessage();
        assertTrue(message.matches("@Locked \\S+\\.(work|debit|afterPropertiesSet|close|shutdown) .*")
            && message.contains(remedy), bean + ": " + message);
    }

    static void assertLocks(Class<?> type) throws Exception {
        try (var spring = new AnnotationConfigApplicationContext()) {
            spring.setClassLoader(type.getClassLoader());
            spring.register(PlainSpring.class);
            spring.registerBean("bean", type);
            spring.refresh();
            Object bean = spring.getBean("bean");
            Method work = Stream.of(ReflectionUtils.getAllDeclaredMethods(bean.getClass()))
                .filter(method -> method.getName().equals("work")).findFirst().orElseThrow();
            work.setAccessible(true);
            assertEquals("a/1", work.invoke(bean, 1L), type.getName());
        }
    }

    @Test
    public void eachBeanIsLockedOrRefused() {
        assertTrue(Beans.class.getDeclaredClasses().length > 50);
        assertAll(Stream.of(Beans.class.getDeclaredClasses()).map(type -> () -> {
            if (type.isAnnotationPresent(Beans.Refused.class))
                assertRefused(type.getAnnotation(Beans.Refused.class).value(), PlainSpring.class, type);
            if (type.isAnnotationPresent(Beans.Accepted.class))
                assertLocks(type);
        }));
    }

    @Test
    public void kotlinsBeansAreLockedOrRefused() throws Exception {
        assertLocks(Class.forName("startup.KotlinDefaultArgument"));
        assertRefused("suspend function", PlainSpring.class, Class.forName("startup.KotlinSuspending"));
        assertRefused("finished result", PlainSpring.class, Class.forName("startup.KotlinSequence"));
        for (String caller : List.of("CallWithDefault", "Reference", "Coroutine"))
            assertRefused("another bean", PlainSpring.class, Class.forName("startup.Kotlin" + caller));
    }

    public interface Mapper {
        @Locked(name = "a/1", waitFor = "1m")
        void work();
    }

    static class Mappers {
        @Bean
        Mapper mapper() { // as MyBatis creates it
            return (Mapper) Proxy.newProxyInstance(Mapper.class.getClassLoader(), new Class<?>[] {Mapper.class},
                (proxy, method, arguments) -> method.invoke(this, arguments));
        }
    }

    @Test
    public void aMapperIsRefused() {
        assertRefused("the service that calls it", PlainSpring.class, Mappers.class);
    }

    @Transactional
    static class Seeder {
        @Locked(name = "a/1", waitFor = "1m")
        public void work() {}
    }

    static class WithInitMethod {
        @Bean(initMethod = "work")
        Seeder seeder() {
            return new Seeder();
        }
    }

    @Transactional
    static class Initializing implements InitializingBean {
        @Override
        @Locked(name = "a/1", waitFor = "1m")
        public void afterPropertiesSet() {}
    }

    @Test
    public void anInitMethodIsRefused() {
        assertRefused("starts or stops its bean", PlainSpring.class, WithInitMethod.class);
        assertRefused("starts or stops its bean", PlainSpring.class, Initializing.class);
    }

    @Transactional
    static class Closing implements AutoCloseable {
        @Override
        @Locked(name = "a/1", waitFor = "1m")
        public void close() {}
    }

    @Transactional
    static class Pool {
        @Locked(name = "a/1", waitFor = "1m")
        public void shutdown() {}
    }

    static class WithInferredMethod {
        @Bean
        Pool pool() {
            return new Pool();
        }
    }

    @Test
    public void anInferredDestroyMethodIsRefused() {
        assertRefused("starts or stops its bean", PlainSpring.class, Closing.class);
        assertRefused("starts or stops its bean", PlainSpring.class, WithInferredMethod.class);
    }

    @Transactional
    public static class Unaware {
        public void work() {}
    }

    static class Inheriting extends Unaware implements Mapper {}

    static class Wrapping implements BeanPostProcessor {
        @Override
        public Object postProcessAfterInitialization(Object bean, String name) {
            return bean instanceof Seeder seeder ? (Runnable) seeder::work : bean;
        }
    }

    @Test
    public void anAnnotationThatWouldHaveNoEffectIsRefused() {
        assertRefused("Override the method", PlainSpring.class, Inheriting.class);
        assertRefused("a post-processor has replaced", Wrapping.class, PlainSpring.class, Seeder.class);
    }

    static class WaitingForItsService {
        WaitingForItsService(Seeder seeder) {}

        @Bean
        @Primary
        Client own() {
            return new Client(System.getenv("FENCELOCK_ENDPOINTS"));
        }
    }

    @Test
    public void aClientThatWaitsForTheLockedBeanIsExplained() {
        assertRefused("static", PlainSpring.class, WaitingForItsService.class, Seeder.class);
    }

    @Transactional
    static class Commands {
        @Locked(name = "a/{command.id}", waitFor = "1m")
        public String work(Beans.Order<Long> command) {
            return LockedMethods.currentLock().name();
        }
    }

    @Test
    public void aNameCanUseAGenericGetter() {
        try (var spring = new AnnotationConfigApplicationContext(PlainSpring.class, Commands.class)) {
            assertEquals("a/1", spring.getBean(Commands.class).work(new Beans.Order<>(1L)));
        }
    }

    @Test
    public void aLockedMethodNeedsAClient() {
        assertRefused("dev.fencelock.Client", LockedMethods.class, Beans.Plain.class);
    }

    @Test
    public void retriesInsideTheTransactionAreRefused() throws Exception {
        assumeTrue(ClassUtils.isPresent("startup.RetriedInside", null));
        assertRefused("lower order", PlainSpring.class, Class.forName("startup.RetriedInside"));
    }

    @Test
    public void anUnreadableClassFileIsOnlyAWarning() throws Exception {
        List<LogRecord> logged = new ArrayList<>();
        Logger logger = Logger.getLogger("dev.fencelock");
        logger.setFilter(record -> !logged.add(record));
        try {
            assertLocks(Unreadable.class);
            assertEquals(List.of(), logged);
            for (InputStream file : new InputStream[] {null, InputStream.nullInputStream()}) {
                logged.clear();
                assertLocks(withClassFile(file));
                assertTrue(logged.get(0).getMessage().startsWith("cannot read the class file of startup.Unreadable"));
            }
        } finally {
            logger.setFilter(null);
        }
    }

    static Class<?> withClassFile(InputStream file) throws ClassNotFoundException {
        return new OverridingClassLoader(StartupTest.class.getClassLoader()) {
            @Override
            protected boolean isEligibleForOverriding(String name) {
                return name.equals(Unreadable.class.getName());
            }

            @Override
            public InputStream getResourceAsStream(String name) {
                return name.equals("startup/Unreadable.class") ? file : super.getResourceAsStream(name);
            }
        }.loadClass(Unreadable.class.getName());
    }
}
