package startup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static startup.StartupTest.assertRefused;

import dev.fencelock.spring.Locked;
import dev.fencelock.spring.LockedMethods;
import java.time.YearMonth;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.logging.Logger;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.boot.CommandLineRunner;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.transaction.annotation.Transactional;

/** What may run without its lock is refused. What may also be right starts with allowUnverified. */
public class SilentFormsTest {
    final Logger logger = Logger.getLogger("dev.fencelock");
    final List<String> warnings = new ArrayList<>();

    @BeforeEach
    public void collectWarnings() {
        logger.setFilter(record -> !warnings.add(record.getMessage()));
    }

    @AfterEach
    public void noOtherWarningWasLogged() {
        logger.setFilter(null);
        assertEquals(List.of(), warnings);
    }

    static AnnotationConfigApplicationContext start(Class<?> bean) {
        return new AnnotationConfigApplicationContext(PlainSpring.class, bean);
    }

    @Transactional
    static class Seeding {
        @Bean @Locked(name = "a", waitFor = "1m")
        public CommandLineRunner work() {
            return arguments -> LockedMethods.currentLock();
        }
    }

    @Transactional
    static class Listening {
        @Bean @Locked(name = "a", waitFor = "1m")
        public Consumer<String> work() {
            return System.out::println;
        }
    }

    @Test
    public void aBeanMethodThatOnlyReturnsItsWorkIsRefused() throws Exception {
        for (Class<?> bean : List.of(Seeding.class, Listening.class, Class.forName("startup.Runner")))
            assertRefused("a method of a service", PlainSpring.class, bean);
    }

    @Transactional
    static class WorkingLater {
        @Bean @Locked(name = "a", waitFor = "1m")
        public Thread work() {
            return new Thread(LockedMethods::currentLock);
        }
    }

    @Test
    public void aBeanMethodThatMayWorkLaterIsRefused() {
        assertRefused("add allowUnverified = true", PlainSpring.class, WorkingLater.class);
    }

    @Transactional
    static class WorkingInItsBody {
        @Bean @Locked(name = "a", waitFor = "1m", allowUnverified = true)
        public Supplier<String> work() {
            String name = LockedMethods.currentLock().name();
            return () -> name;
        }

        @Bean @Locked(name = "b", waitFor = "1m")
        public String value() {
            return LockedMethods.currentLock().name();
        }
    }

    @Test
    public void aBeanMethodThatWorksInItsBodyStarts() {
        try (var spring = start(WorkingInItsBody.class)) {
            assertEquals("a", spring.getBean("work", Supplier.class).get());
            assertEquals("b", spring.getBean("value"));
        }
    }

    @SuppressWarnings("unchecked")
    static void callThroughInterface(String bean) throws Exception {
        try (var spring = start(Class.forName(bean))) {
            spring.getBean(Function.class).apply(1L);
        }
    }

    @Test
    public void aValueClassBehindAGenericInterfaceIsLockedOrRefused() throws Exception {
        for (String locked : List.of("older.Generic", "startup.Generic", "startup.ValueClass"))
            callThroughInterface(locked);
        for (String bean : List.of("older.ValueClass", "startup.NamedValueClass")) {
            var refusal = assertThrows(RuntimeException.class, () -> start(Class.forName(bean)));
            assertTrue(refusal.getMessage().contains("Use a data class"), refusal.getMessage());
        }
        start(Class.forName("older.AllowedValueClass")).close();
    }

    @Test
    public void aCallInAnInlinedLambdaIsRefusedUnlessItMayHaveTheLockAndIsAllowed() throws Exception {
        for (String version : List.of("startup", "older")) {
            assertRefused("another bean", PlainSpring.class, Class.forName(version + ".InlinedOnThis"));
            assertRefused("another bean", PlainSpring.class, Class.forName(version + ".AllowedInlinedOnThis"));
            for (String bean : List.of("InlinedOnProxy", "InlinedUnderLock")) {
                assertRefused("add allowUnverified = true", PlainSpring.class, Class.forName(version + "." + bean));
                start(Class.forName(version + ".Allowed" + bean)).close();
            }
        }
    }

    static class WithShedLock {
        @Scheduled(fixedRate = 1000) @SchedulerLock(name = "a") @Locked(name = "a", waitFor = "1m")
        public void work() {}
    }

    @Test
    public void eachRefusalHasARemedyThatApplies() {
        assertRefused("already has ShedLock's lock", PlainSpring.class, WithShedLock.class);
        assertRefused("For a new entity, pass its values", PlainSpring.class, Beans.Base.class);
    }

    @Transactional
    static class Monthly {
        @Locked(name = "close/{month}", waitFor = "1m")
        public String work(YearMonth month) {
            return LockedMethods.currentLock().name();
        }
    }

    @Test
    public void aBeanWithoutANameLocksAMonth() {
        try (var spring = start(Object.class)) {
            assertEquals("other", spring.getBeanFactory().initializeBean("other", null));
            var monthly = (Monthly) spring.getBeanFactory().initializeBean(new Monthly(), null);
            assertEquals("close/2027-01", monthly.work(YearMonth.of(2027, 1)));
        }
    }
}
