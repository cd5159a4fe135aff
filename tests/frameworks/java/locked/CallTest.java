package locked;

import static locked.Store.assertDebits;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.InvalidArgument;
import dev.fencelock.Lock;
import dev.fencelock.LockTimeout;
import dev.fencelock.spring.LockedMethods;
import java.sql.Connection;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The arguments, results and errors of one call. */
public class CallTest extends WithEachOrm {
    static final Bank.Order ORDER = new Bank.Order(7, Bank.Kind.CARD);

    @AfterEach
    public void theLockIsReleased() {
        assertEquals(List.of(), client.describe("account/7").holders());
        assertThrows(IllegalStateException.class, LockedMethods::currentLock);
    }

    @Test
    public void argumentsAreInsertedAndNeverEvaluated() {
        String note = "#{1+1}${user.home}{note}$1\\";
        assertEquals("order/7/CARD/" + note, bank.nameOf(ORDER, note));
    }

    @Test
    public void aMissingValueIsNamed() {
        assertEquals("note", assertThrows(InvalidArgument.class, () -> bank.nameOf(ORDER, null)).field());
        assertEquals("note", assertThrows(InvalidArgument.class, () -> bank.nameOf(ORDER, "")).field());
        assertEquals("order.account", assertThrows(InvalidArgument.class, () -> bank.nameOf(null, "a")).field());
    }

    @Test
    public void equalNamesMerge() {
        bank.transfer(7, 7, () -> assertEquals(1, LockedMethods.currentLock().members().size()));
        assertDebits(0, 0);
    }

    @Test
    public void theLockIsStillHeldAfterTheCommit() {
        var holders = new CompletableFuture<Integer>();
        bank.transfer(7, 9, () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                holders.complete(client.describe("account/7").holders().size());
            }
        }));
        assertEquals(1, (int) holders.getNow(0));
    }

    @Test
    public void aBusyLockTimesOut() throws Exception {
        try (Lock held = client.acquire("account/7", Duration.ofMinutes(2))) {
            assertThrows(LockTimeout.class, () -> bank.debitAnd(7, () -> null));
        }
        assertDebits(0, 0);
    }

    @Test
    public void anInterruptCancelsTheCall() {
        Thread.currentThread().interrupt();
        assertThrows(CancellationException.class, () -> bank.debit(7));
        assertTrue(Thread.interrupted());
        assertDebits(0, 0);
    }

    @Test
    public void theTransactionKeepsItsIsolationLevel() throws Exception {
        DataSource pool = spring.getBean(DataSource.class);
        assertEquals(Connection.TRANSACTION_SERIALIZABLE,
            bank.debitWithRules(7, () -> DataSourceUtils.getConnection(pool).getTransactionIsolation()));
    }

    @Test
    public void exceptionsAreUnchangedAndFollowTheRollbackRules() {
        Exception checked = new Bank.Declined(), unchecked = new IllegalArgumentException();
        assertSame(unchecked, assertThrows(Exception.class, () -> bank.debitAnd(7, () -> { throw unchecked; })));
        assertSame(checked, assertThrows(Exception.class, () -> bank.debitWithRules(7, () -> { throw checked; })));
        assertDebits(0, 0);
        assertSame(checked, assertThrows(Exception.class, () -> bank.debitAnd(7, () -> { throw checked; })));
        assertSame(unchecked, assertThrows(Exception.class, () -> bank.debitWithRules(7, () -> { throw unchecked; })));
        assertDebits(2, 0);
    }

    @Test
    public void anUnfinishedResultRollsBackWhateverTheRules() {
        for (Object result : List.of(Stream.of(1), new CompletableFuture<>()))
            assertThrows(InvalidArgument.class, () -> bank.debitWithRules(7, () -> result));
        var unfinished = new CompletableFuture<Long>();
        var failure = assertThrows(ExecutionException.class, () -> bank.debitLater(7, unfinished).get());
        assertFalse(unfinished.isCancelled());
        assertEquals(InvalidArgument.class, failure.getCause().getClass());
        assertDebits(0, 0);
    }

    @Test
    public void aCacheableMethodIsLockedWhenItRuns() {
        Ledger.afterRead.set(() -> assertEquals("account/7", LockedMethods.currentLock().name()));
        assertEquals(List.of(-1L, -1L, -2L), List.of(bank.debitOnce(7, "a"), bank.debitOnce(7, "a"), bank.debitOnce(7, "b")));
        assertDebits(2, 0);
    }
}
