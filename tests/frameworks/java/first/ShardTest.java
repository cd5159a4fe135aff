package first;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Client;
import dev.fencelock.spring.Locked;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.annotation.Observed;
import io.micrometer.observation.aop.ObservedAspect;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.aspectj.lang.ProceedingJoinPoint;
import org.aspectj.lang.annotation.Around;
import org.aspectj.lang.annotation.Aspect;
import org.aspectj.lang.annotation.Before;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.core.annotation.Order;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** An aspect chooses the shard of a locked method. */
public class ShardTest {
    static final ThreadLocal<String> shard = new ThreadLocal<>();
    static final DataSource first = database(), second = database();

    static DataSource database() {
        return new EmbeddedDatabaseBuilder().setType(EmbeddedDatabaseType.H2).generateUniqueName(true).addScript("schema.sql").build();
    }

    abstract static class Choice {
        @Around("within(first.ShardTest.Notes)")
        public Object choose(ProceedingJoinPoint call) throws Throwable {
            shard.set("second");
            try {
                return call.proceed();
            } finally {
                shard.remove();
            }
        }
    }

    @Aspect @Order(0) static class Ordered extends Choice {}

    @Aspect static class Unordered extends Choice {}

    /** Chooses nothing, and must run after the claim. */
    abstract static class Audit {
        @Around("within(first.ShardTest.Notes)")
        public Object audit(ProceedingJoinPoint call) throws Throwable {
            assertTrue(TransactionSynchronizationManager.isActualTransactionActive());
            return call.proceed();
        }
    }

    @Aspect static class UnorderedAudit extends Audit {}

    @Aspect @Order(Integer.MAX_VALUE) static class InnermostAudit extends Audit {}

    @Aspect
    static class Elsewhere {
        @Before("execution(* first.ShardTest.Notes.unlocked())")
        public void note() {}
    }

    static class Metrics {
        @Bean
        ObservedAspect observedAspect() {
            return new ObservedAspect(ObservationRegistry.create());
        }
    }

    @EnableTransactionManagement(order = -1, proxyTargetClass = true)
    static class TransactionsFirst {}

    @EnableAutoConfiguration
    static class Unsharded {
        @Bean
        Client fencelock() {
            return NewcomerTest.fencelock();
        }

        @Bean(destroyMethod = "")
        DataSource shards() {
            return first;
        }
    }

    static class Notes {
        @Autowired DataSource shards;

        @Observed
        @Locked(name = "notes", waitFor = "1m")
        @Transactional
        public String usedDatabase() {
            return nameOf(shards);
        }

        @Transactional
        public String unlocked() {
            return nameOf(shards);
        }
    }

    @EnableAutoConfiguration
    static class Sharded {
        @Bean
        Client fencelock() {
            return NewcomerTest.fencelock();
        }

        @Bean
        DataSource shards() {
            var shards = new AbstractRoutingDataSource() {
                @Override
                protected Object determineCurrentLookupKey() {
                    return shard.get();
                }
            };
            shards.setDefaultTargetDataSource(first);
            shards.setTargetDataSources(Map.of("second", second));
            shards.afterPropertiesSet();
            return new LazyConnectionDataSourceProxy(shards);
        }
    }

    static String nameOf(DataSource source) {
        return new JdbcTemplate(source).queryForObject("SELECT DATABASE()", String.class);
    }

    static String databaseBehind(Class<?> aspect) {
        return databaseOf(Sharded.class, Notes.class, aspect);
    }

    static String databaseOf(Class<?>... beans) {
        try (var spring = SchemaTest.start(List.of(beans))) {
            return spring.getBean(Notes.class).usedDatabase();
        }
    }

    @Test
    public void anOrderedAspectChooses() {
        assertEquals(nameOf(second), databaseBehind(Ordered.class));
    }

    @Test
    public void controlWithoutTheLockAnUnorderedAspectChooses() {
        try (var spring = SchemaTest.start(List.of(Sharded.class, Notes.class, Unordered.class))) {
            assertEquals(nameOf(second), spring.getBean(Notes.class).unlocked());
        }
    }

    @Test
    public void anAspectThatWouldChooseTooLateIsRefused() {
        for (Executable call : List.<Executable>of(() -> databaseBehind(Unordered.class),
            () -> databaseOf(TransactionsFirst.class, Sharded.class, Notes.class, Ordered.class))) {
            String message = assertThrows(IllegalStateException.class, call).getMessage();
            assertTrue(message.contains("@Order(0)") && message.contains("@Order(Ordered.LOWEST_PRECEDENCE)"), message);
        }
    }

    @Test
    public void aspectsThatCannotChooseStillRun() {
        assertEquals(nameOf(first), databaseBehind(InnermostAudit.class));
        assertEquals(nameOf(first), databaseBehind(Elsewhere.class));
        assertEquals(nameOf(first), databaseBehind(Metrics.class));
        assertEquals(nameOf(first), databaseOf(Unsharded.class, Notes.class, UnorderedAudit.class));
    }
}
