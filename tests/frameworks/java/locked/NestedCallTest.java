package locked;

import static locked.Store.assertDebits;
import static locked.Store.assertInTransaction;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.spring.LockedMethods;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import locked.Store.Work;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Calls of a locked method from a transaction, from another locked method, and after a commit. */
public class NestedCallTest extends WithEachOrm {
    /** Spring would only log the error of its work. */
    record Event(Work work, CompletableFuture<Void> outcome) {}

    static class Listener {
        @TransactionalEventListener
        void afterCommit(Event event) {
            try {
                event.work.run();
                event.outcome.complete(null);
            } catch (Throwable error) {
                event.outcome.completeExceptionally(error);
            }
        }
    }

    void afterCommit(boolean isLocked, Work work) throws Exception {
        var event = new Event(work, new CompletableFuture<>());
        if (isLocked)
            bank.transfer(7, 7, () -> spring.publishEvent(event));
        else
            transactions.executeWithoutResult(status -> spring.publishEvent(event));
        event.outcome.getNow(null);
        assertTrue(event.outcome.isDone());
    }

    static long tokenInOtherDatabase(String resource) {
        return new JdbcTemplate(Store.source("other")).queryForObject("SELECT token FROM "
            + (Store.IS_POSTGRESQL ? "fencelock.fence" : "fencelock_fence") + " WHERE resource = ?", Long.class, resource);
    }

    @Test
    public void aCallerWithATransactionIsRefused() {
        assertInTransaction(() -> transactions.executeWithoutResult(status -> bank.debit(7)));
        assertInTransaction(() -> transactions.executeWithoutResult(status -> bank.debitSeparately(7)));
        assertDebits(0, 0);
    }

    @Test
    public void aCallWhoseNamesAreHeldJoins() {
        bank.transfer(7, 9, () -> {
            bank.debit(9);
            assertSame(LockedMethods.currentLock(), bank.debitAnd(7, LockedMethods::currentLock));
        });
        assertDebits(2, 0);
    }

    @Test
    public void aCallWithAnotherNameOrANewTransactionIsRefused() {
        for (Work inner : List.<Work>of(() -> bank.debit(9), () -> bank.debitSeparately(9), () -> bank.debitSeparately(7)))
            assertInTransaction(() -> bank.transfer(7, 7, inner));
        assertDebits(0, 0);
    }

    @Test
    public void aSuspendedLockedTransactionDoesNotWaitForAnotherLock() {
        transactions.setPropagationBehaviorName("PROPAGATION_NOT_SUPPORTED");
        assertInTransaction(() -> bank.transfer(7, 7, () -> transactions.executeWithoutResult(status -> bank.debit(9))));
    }

    @Test
    public void aMethodClaimsInTheDatabaseOfItsOwnManager() {
        bank.transfer(7, 7, () -> {
            bank.inOtherDatabase(7);
            assertEquals(LockedMethods.currentLock().token(), tokenInOtherDatabase("account/7"));
        });
    }

    @Test
    public void aListenerNeedsANewTransaction() throws Exception {
        for (boolean isLocked : List.of(true, false)) {
            for (long id : List.of(7L, 9L)) {
                afterCommit(isLocked, () -> assertInTransaction(() -> bank.debit(id)));
                afterCommit(isLocked, () -> bank.debitSeparately(id));
            }
        }
        assertDebits(2, 2);
    }

    @Test
    public void aCallbackCannotJoinTheCommittedTransaction() {
        bank.transfer(7, 7, () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                assertInTransaction(() -> bank.debit(7));
                bank.debitSeparately(7);
            }
        }));
        assertDebits(1, 0);
    }
}
