package first;

import static org.junit.Assert.assertEquals;

import dev.fencelock.Client;
import dev.fencelock.spring.Locked;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.aspectj.lang.ProceedingJoinPoint;
import org.aspectj.lang.annotation.Around;
import org.aspectj.lang.annotation.Aspect;
import org.junit.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.core.annotation.Order;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.transaction.annotation.Transactional;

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

    static class Notes {
        @Autowired DataSource shards;

        @Locked(name = "notes", waitFor = "1m")
        @Transactional
        public String usedDatabase() {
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
        try (var spring = SchemaTest.start(List.of(Sharded.class, Notes.class, aspect))) {
            return spring.getBean(Notes.class).usedDatabase();
        }
    }

    @Test
    public void anOrderedAspectChooses() {
        assertEquals(nameOf(second), databaseBehind(Ordered.class));
    }

    @Test
    public void controlAnUnorderedOneComesTooLate() {
        assertEquals(nameOf(first), databaseBehind(Unordered.class));
    }
}
