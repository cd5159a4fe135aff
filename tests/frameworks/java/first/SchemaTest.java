package first;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import dev.fencelock.LockLost;
import java.sql.Connection;
import java.util.List;
import javax.sql.DataSource;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.jdbc.core.JdbcTemplate;

/** Spring Boot loads the kits from its SQL scripts. */
public class SchemaTest {
    @EnableAutoConfiguration
    static class Empty {}

    @TempDir
    Path folder;

    static ConfigurableApplicationContext start(List<Class<?>> beans, String... properties) {
        return new SpringApplicationBuilder(beans.toArray(Class<?>[]::new)).web(WebApplicationType.NONE)
            .properties("spring.main.banner-mode=off").properties(properties).run();
    }

    static ConfigurableApplicationContext startOnPostgresql(String property) {
        return start(List.of(Empty.class), "spring.datasource.url=" + System.getProperty("postgresql"),
            "spring.sql.init.schema-locations=classpath:postgresql.sql", property);
    }

    void claimInH2File(long token, String profile, String settings) throws Exception {
        try (var spring = start(List.of(Empty.class), "spring.profiles.active=" + profile,
                "spring.datasource.url=jdbc:h2:file:" + folder + "/shop" + settings)) {
            Fence.of("a", token).run(spring.getBean(DataSource.class), Connection::getSchema);
        }
    }

    @Test
    public void h2InAFileGetsItsKitOnlyWithThePagesSetting() throws Exception {
        assertEquals("NO_KIT", assertThrows(FenceException.class, () -> claimInH2File(2, "control", "")).reason());
        claimInH2File(2, "file", "");
        assertThrows(LockLost.class, () -> claimInH2File(1, "file", ""));
    }

    @Test
    public void lazyQueriesTurnTheFenceOfH2OffAsTheReferenceWarns() throws Exception {
        claimInH2File(2, "file", "");
        claimInH2File(1, "file", ";LAZY_QUERY_EXECUTION=TRUE");
        assertThrows(LockLost.class, () -> claimInH2File(1, "file", ""));
    }

    @Test
    public void postgresqlsKitLoadsAtEachStartAndKeepsItsTokens() throws Exception {
        try (var spring = startOnPostgresql("spring.profiles.active=page")) {
            Fence.of("a", 2).run(spring.getBean(DataSource.class), Connection::getSchema);
        }
        try (var spring = startOnPostgresql("spring.profiles.active=page")) {
            assertThrows(LockLost.class, () -> Fence.of("a", 1).run(spring.getBean(DataSource.class), Connection::getSchema));
            var jdbc = spring.getBean(JdbcTemplate.class);
            jdbc.execute("SELECT fencelock.add_guard('pet', 'INSERT', 'a')");
            assertThrows(RuntimeException.class, () -> jdbc.execute("INSERT INTO pet DEFAULT VALUES"));
            Fence.of("a", 2).run(jdbc.getDataSource(), own -> own.createStatement().execute("INSERT INTO pet DEFAULT VALUES"));
        }
    }

    @Test
    public void controlWithoutTheSeparatorTheStartFails() {
        var error = assertThrows(RuntimeException.class, () -> startOnPostgresql("spring.sql.init.mode=always"));
        assertTrue(NestedExceptionUtils.getMostSpecificCause(error).getMessage().contains("Unterminated dollar quote"));
    }
}
