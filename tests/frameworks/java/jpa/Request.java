package jpa;

import static org.junit.jupiter.api.Assertions.*;

import com.zaxxer.hikari.HikariDataSource;
import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import dev.fencelock.spring.SpringFence;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.sql.SQLException;
import java.util.*;
import java.util.logging.Logger;
import java.util.stream.Stream;
import jpa.Model.*;
import org.hibernate.engine.spi.ManagedEntity;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.springframework.data.jpa.repository.support.SimpleJpaRepository;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.*;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Each test is a web request with open-in-view.
 * Accounts 1 and 2 each have a balance of 100, and an open invoice of 30. An "old" entity was loaded before a claim.
 */
public abstract class Request {
    static final boolean IS_ENHANCED = Boolean.getBoolean("enhanced");
    static final HikariDataSource pool = new HikariDataSource();
    static final EntityManagerFactory factory = createTables();
    static final EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(factory);
    static final TransactionTemplate transactions = new TransactionTemplate(new JpaTransactionManager(factory));
    static final JdbcTemplate jdbc = new JdbcTemplate(pool);
    static final Logger logger = Logger.getLogger("dev.fencelock");

    final List<String> log = new ArrayList<>();
    EntityManager view;

    static EntityManagerFactory createTables() {
        assertEquals(IS_ENHANCED, ManagedEntity.class.isAssignableFrom(Account.class));
        pool.setJdbcUrl(System.getProperty("database"));
        pool.setMaximumPoolSize(3);
        var setup = new LocalContainerEntityManagerFactoryBean();
        setup.setDataSource(pool);
        setup.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
        setup.setPackagesToScan("jpa");
        setup.setJpaPropertyMap(Map.of("hibernate.hbm2ddl.auto", "create-only", "hibernate.generate_statistics", "true"));
        setup.afterPropertiesSet();
        return setup.getObject();
    }

    @BeforeEach
    public void beginRequest() {
        resetRows(2);
        logger.setFilter(record -> {
            log.add(record.getLevel() + " " + record.getMessage());
            return false;
        });
        view = factory.createEntityManager();
        TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(view));
    }

    @AfterEach
    public void endRequest() {
        TransactionSynchronizationManager.unbindResource(factory);
        if (view.isOpen())
            view.close();
        assertEquals(List.of(), log);
    }

    static void resetRows(int accounts) {
        var deletions = jdbc.queryForList("SELECT 'DELETE FROM ' || tablename FROM pg_tables WHERE schemaname = 'public'",
            String.class);
        rival("SET session_replication_role = replica;" + String.join(";", deletions) + """
            ; RESET session_replication_role;
            INSERT INTO account (id, balance) SELECT generate_series(1, %d), 100;
            INSERT INTO invoice (id, paid, account_id) SELECT id, false, id FROM account;
            INSERT INTO versioned (id, paid, version) VALUES (1, false, 0);
            INSERT INTO parcel (id, scans, fee, manifest) VALUES (1, 0, 1, 'books');
            INSERT INTO document (id, edits, plain, serial, map, list, unordered, converted) VALUES (1, 0, '{"note": "x"}',
                '{"note": "x"}', '{"a": 1}', '[{"note": "x"}]', '[{"note": "x"}, {"note": "y"}, {"note": "z"}]', 'x');
            UPDATE document SET uncopied = plain;
            INSERT INTO document_remarks VALUES (1, 'x')""".formatted(accounts));
    }

    void claim(int account) {
        SpringFence.fence(Fence.of("account/" + account, 5));
    }

    static void transact(Runnable work) {
        transactions.executeWithoutResult(status -> work.run());
    }

    /** A transaction that begins with the claim of account 1. */
    void fenced(Runnable work) {
        transact(() -> {
            claim(1);
            work.run();
        });
    }

    void fencedAndRolledBack(Runnable work) {
        transactions.executeWithoutResult(status -> {
            fenced(work);
            status.setRollbackOnly();
        });
    }

    @SuppressWarnings("unchecked")
    static <T> T save(T entity) {
        return new SimpleJpaRepository<>((Class<T>) entity.getClass(), entities).save(entity);
    }

    static Account account(int id) {
        return entities.find(Account.class, id);
    }

    static Invoice invoice(int id) {
        return entities.find(Invoice.class, id);
    }

    static Parcel parcel() {
        return entities.find(Parcel.class, 1);
    }

    static Document document() {
        return entities.find(Document.class, 1);
    }

    static List<Invoice> openInvoices() {
        return entities.createQuery("from invoice i join fetch i.account where not i.paid order by i.id", Invoice.class)
            .getResultList();
    }

    /** Commits on another connection. */
    static void rival(String sql) {
        try (var connection = pool.getConnection(); var statement = connection.createStatement()) {
            statement.execute(sql);
        } catch (SQLException error) {
            throw new AssertionError(error);
        }
    }

    static void rivalPays(int id) {
        rival("UPDATE account SET balance = 70 WHERE id = " + id + "; UPDATE invoice SET paid = true WHERE id = " + id);
    }

    static void rivalLeaves60() {
        rival("UPDATE account SET balance = 60 WHERE id = 1");
    }

    static void assertBalances(Integer... expected) {
        assertEquals(List.of(expected), jdbc.queryForList("SELECT balance FROM account ORDER BY id", Integer.class));
    }

    static void assertPaid(Integer... expected) {
        assertEquals(List.of(expected), jdbc.queryForList("SELECT id FROM invoice WHERE paid ORDER BY id", Integer.class));
    }

    static void assertStored(Object expected, String query) {
        assertEquals(expected.toString(), jdbc.queryForObject(query, String.class));
    }

    static void assertRefused(String reason, String pattern, Runnable program) {
        Throwable error = assertThrows(RuntimeException.class, program::run);
        var refusal = (FenceException) Stream.iterate(error, Objects::nonNull, Throwable::getCause)
            .filter(FenceException.class::isInstance).findFirst().orElseThrow(() -> new AssertionError(error));
        if (!refusal.reason().equals(reason) || !refusal.getMessage().matches("(?s).*" + pattern + ".*"))
            throw new AssertionError(refusal);
        assertFalse(Fence.isRetryable(error));
    }

    void assertLost(String property, Runnable program) {
        assertRefused("DETACHED_ENTITY", "'" + property + "' would be lost", program);
    }

    void assertOutdated(String property, Runnable program) {
        assertRefused("DETACHED_ENTITY", "overwrite a newer value of '" + property + "'", program);
    }
}
