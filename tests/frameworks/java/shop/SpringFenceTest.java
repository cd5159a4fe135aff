package shop;

import static org.junit.jupiter.api.Assertions.*;

import dev.fencelock.*;
import dev.fencelock.spring.SpringFence;
import jakarta.persistence.EntityManager;
import java.time.Duration;
import java.util.List;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionTemplate;

/** Each test is a web request that has loaded an account. */
public class SpringFenceTest {
    static final Fence fence = Fence.of("account/7", 5);
    static final JdbcTemplate jdbc = Shop.bean(JdbcTemplate.class);
    static final EntityManager entities = Shop.bean(EntityManager.class);
    static final DataSource second = new DriverManagerDataSource(Shop.URL);

    AutoCloseable view;
    Account early;

    @BeforeEach
    public void beginRequest() {
        jdbc.execute("DELETE FROM account; INSERT INTO account VALUES (7, 100)");
        view = Shop.openInView();
        early = account();
    }

    @AfterEach
    public void endRequest() throws Exception {
        view.close();
    }

    static Account account() {
        return entities.find(Account.class, 7L);
    }

    static void transact(Propagation propagation, Runnable work) {
        var template = new TransactionTemplate(Shop.bean(TransactionTemplate.class).getTransactionManager());
        template.setPropagationBehavior(propagation.value());
        template.executeWithoutResult(status -> work.run());
    }

    static void transact(Runnable work) {
        transact(Propagation.REQUIRED, work);
    }

    static void asAnotherProcess(String sql) {
        try (var connection = second.getConnection()) {
            connection.createStatement().execute(sql);
        } catch (java.sql.SQLException error) {
            throw new AssertionError(error);
        }
    }

    static void assertRefused(String reason, Executable claim) {
        assertEquals(reason, assertThrows(FenceException.class, claim).reason());
    }

    static void assertBalance(long expected) {
        assertEquals(List.of(expected), jdbc.queryForList("SELECT balance FROM account", Long.class));
    }

    @Test
    public void aClaimNeedsARealTransaction() {
        Runnable readAndClaim = () -> {
            jdbc.execute("SELECT 1");
            assertRefused("NO_TRANSACTION", () -> SpringFence.fence(fence));
        };
        readAndClaim.run();
        transact(Propagation.SUPPORTS, readAndClaim);
        transact(() -> transact(Propagation.NOT_SUPPORTED, readAndClaim));
    }

    @Test
    public void pendingChangesAreAnError() {
        early.balance = 1; // before the transaction
        for (Runnable change : List.<Runnable>of(() -> {}, () -> account().balance = 1, () -> entities.remove(account()),
            () -> entities.persist(new Account())))
            assertRefused("PENDING_CHANGES", () -> transact(() -> {
                change.run();
                SpringFence.fence(fence);
            }));
        assertBalance(100);
    }

    @Test
    public void aSecondClaimKeepsTheEntitiesUnlessItAddsALock() {
        transact(() -> {
            SpringFence.fence(fence.and(Fence.of("account/8", 5)));
            Account account = account();
            account.balance -= 10;
            SpringFence.fence(fence);
            assertRefused("PENDING_CHANGES", () -> SpringFence.fence(Fence.of("account/9", 5)));
            account.balance -= 10;
        });
        assertBalance(80);
    }

    @Test
    public void eachTransactionOfARequestLoadsAgain() {
        for (int i = 0; i < 2; i++) {
            asAnotherProcess("UPDATE account SET balance = balance - 1");
            transact(() -> {
                SpringFence.fence(fence);
                account().balance -= 10;
            });
        }
        assertBalance(78);
    }

    @Test
    public void aNewTransactionLeavesTheEntitiesOfTheSuspendedOne() {
        transact(() -> {
            early.balance = 1;
            transact(Propagation.REQUIRES_NEW, () -> {
                SpringFence.fence(fence);
                jdbc.execute("SELECT fencelock.demand('account/7')");
            });
        });
        assertBalance(1);
    }

    @Test
    public void aSharedLockIsCheckedAgainAtTheCommit() throws Exception {
        try (Lock lock = Shop.bean(Client.class).acquire("rates", Duration.ZERO, new LockOptions().shared())) {
            assertThrows(LockLost.class, () -> transact(() -> {
                SpringFence.fence(lock);
                account().balance = 1;
                // In PostgreSQL, another transaction's claim would wait for this one.
                jdbc.execute("SELECT fencelock.claim('rates', " + (lock.token() + 1) + ")");
            }));
        }
        assertBalance(100);
    }

    @Test
    public void aPoolOutsideTheTransactionIsRefused() {
        transact(() -> {
            assertRefused("NO_TRANSACTION", () -> SpringFence.fence(fence, second));
            new JdbcTemplate(second).execute("SELECT 1"); // Spring now keeps that connection, in auto-commit mode
            assertRefused("NO_TRANSACTION", () -> SpringFence.fence(fence, second));
        });
    }

    @Test
    public void withTwoDatabasesAClaimNamesOneAndLeavesTheEntitiesOfTheOther() {
        transact(() -> new TransactionTemplate(new DataSourceTransactionManager(second)).executeWithoutResult(status -> {
            assertEquals("dataSource", assertThrows(InvalidArgument.class, () -> SpringFence.fence(fence)).field());
            SpringFence.fence(fence, second);
            new JdbcTemplate(second).execute("SELECT fencelock.demand('account/7')");
            early.balance = 1;
        }));
        assertBalance(1);
    }

    @Test
    public void aRequestGetsANewConnectionIfItsCommitFindsTheOldOneEnded() {
        for (long change : new long[] {0, 10}) {
            var error = assertThrows(RuntimeException.class, () -> transact(() -> {
                SpringFence.fence(fence);
                account().balance -= change;
                int backend = jdbc.queryForObject("SELECT pg_backend_pid()", Integer.class);
                asAnotherProcess("SELECT pg_terminate_backend(" + backend + ", 60000)");
            }));
            assertTrue(Fence.isRetryable(error), error.toString());
            transact(() -> {
                SpringFence.fence(fence);
                account().balance -= 1;
            });
        }
        assertBalance(98);
    }

    @Test
    public void allClaimsShareOnePreparedStatement() {
        transact(() -> {
            for (int i = 1; i <= 20; i++)
                SpringFence.fence(Fence.of("prepared/" + i, i));
            assertEquals(List.of("fencelock.claim($3, $4)"), jdbc.queryForList(
                "SELECT substring(statement FROM 'fencelock.claim[(].*?[)]') FROM pg_prepared_statements "
                    + "WHERE statement LIKE '%fencelock%'", String.class));
        });
    }
}
