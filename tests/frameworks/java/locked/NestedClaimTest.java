package locked;

import static locked.Store.assertInTransaction;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import dev.fencelock.Client;
import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import dev.fencelock.LockOptions;
import dev.fencelock.spring.SpringFence;
import java.sql.Connection;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.DataSource;
import locked.Store.Work;
import org.junit.jupiter.api.Test;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A claim inside another transaction of its thread is refused only if it would wait for that transaction. */
public class NestedClaimTest {
    static final DataSource payouts = Store.source("payouts"), other = Store.source("other");
    static final Fence a = Fence.of("nested/a", 5), b = Fence.of("nested/b", 5);
    static final Work NOTHING = () -> {};

    /** With REQUIRES_NEW. */
    static void in(DataSource source, Fence fence, Work work) {
        var transactions = new TransactionTemplate(new DataSourceTransactionManager(source));
        transactions.setPropagationBehaviorName("PROPAGATION_REQUIRES_NEW");
        transactions.executeWithoutResult(status -> {
            if (fence != null)
                SpringFence.fence(fence, source);
            Store.run(work);
        });
    }

    /** The claim has waited as long as it was told to, and can be retried. */
    static void assertWaits(DataSource source, Fence fence) {
        assertEquals("BLOCKED",
            assertThrows(FenceException.class, () -> in(source, fence.waitAtMost(Duration.ofMillis(200)), NOTHING)).reason());
    }

    @Test
    public void aSuspendedClaimOfTheSameResourceIsRefused() {
        assertInTransaction(() -> in(payouts, a, () -> in(payouts, a, NOTHING)));
        assertInTransaction(() -> in(payouts, a.and(b), () -> in(payouts, null, () -> in(payouts, b, NOTHING))));
        var secondPool = new DriverManagerDataSource(Store.url("payouts") + "&connectTimeout=60000");
        assertInTransaction(() -> in(payouts, a, () -> in(secondPool, a, NOTHING)));
        in(payouts, a, NOTHING);
    }

    @Test
    public void plainJdbcIsRefusedInsideAndOutside() {
        assertInTransaction(() -> in(payouts, a, () -> a.run(payouts, Connection::getAutoCommit)));
        assertInTransaction(() -> a.run(payouts, connection -> in(payouts, a, NOTHING)));
        assertInTransaction(() -> a.run(payouts, connection -> a.run(Store.source("payouts"), Connection::getAutoCommit)));
    }

    @Test
    public void claimsThatDoNotConflictSucceed() throws Exception {
        in(payouts, a, () -> in(payouts, b, NOTHING));
        in(payouts, a, () -> in(other, a, NOTHING));
        in(payouts, null, () -> {
            in(payouts, a, NOTHING);
            SpringFence.fence(a);
            SpringFence.fence(a);
        });
        a.run(payouts, a::claim);
    }

    @Test
    public void sharedClaimsConflictOnlyWithExclusiveOnes() throws Exception {
        Fence exclusive = Fence.of("nested/rates", 1);
        in(payouts, exclusive, NOTHING);
        try (var client = new Client(Store.OPTIONS);
             var lock = client.acquire("nested/rates", Duration.ofMinutes(2), new LockOptions().shared())) {
            in(payouts, Fence.of(lock), () -> in(payouts, Fence.of(lock), NOTHING));
            assertInTransaction(() -> in(payouts, Fence.of(lock), () -> in(payouts, exclusive, NOTHING)));
            assertInTransaction(() -> in(payouts, exclusive, () -> in(payouts, Fence.of(lock), NOTHING)));
        }
    }

    @Test
    public void anotherThreadWaits() {
        in(payouts, a, () -> Store.inAnotherThread(() -> assertWaits(payouts, a)).join());
    }

    @Test
    public void aClaimThatIsRoutedToAnotherDatabaseWaitsForItsHolder() throws Exception {
        var tenant = new AtomicReference<>("payouts");
        var routed = new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
                return tenant.getAndSet("other");
            }
        };
        routed.setTargetDataSources(Map.of("payouts", payouts, "other", other));
        routed.afterPropertiesSet();
        try (Connection holder = other.getConnection()) {
            holder.setAutoCommit(false);
            a.claim(holder);
            in(routed, a, () -> assertWaits(routed, a));
        }
    }

    @Test
    public void afterTheCommitAClaimWaitsOnlyForOthers() {
        in(payouts, a, () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                in(payouts, a, NOTHING);
                Store.run(() -> {
                    try (Connection holder = payouts.getConnection()) {
                        holder.setAutoCommit(false);
                        a.claim(holder);
                        assertWaits(payouts, a);
                    }
                });
            }
        }));
    }

    @Test
    public void aFailureCanBeRecordedAfterItHasUnlockedTheRow() {
        assumeTrue(Store.IS_POSTGRESQL);
        assertThrows(DataAccessException.class, () -> in(payouts, a, () -> {
            try {
                new JdbcTemplate(payouts).execute("SELECT 1 / 0");
            } finally {
                in(payouts, a, NOTHING);
            }
        }));
    }
}
