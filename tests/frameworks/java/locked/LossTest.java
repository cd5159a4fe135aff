package locked;

import static locked.Store.assertDebits;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.Commit;
import dev.fencelock.Fence;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import dev.fencelock.spring.LockedMethods;
import java.sql.Connection;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** What a loss does to a call, and whether it can be retried. */
public class LossTest extends WithEachOrm {
    Lock lose(Lock lock) {
        client.forceRelease(lock.name(), lock.token(), "test");
        lock.whenLost().join();
        return lock;
    }

    Lock lose() {
        return lose(LockedMethods.currentLock());
    }

    static void assertLoss(Commit commit, boolean isRetryable, Executable call) {
        LockLost lost = assertThrows(LockLost.class, call);
        assertEquals(List.of(commit, isRetryable), List.of(lost.commit(), Fence.isRetryable(lost)));
    }

    static void commitElsewhere() throws Exception {
        Fence.of("elsewhere", 1).run(Store.source("other"), Connection::getMetaData);
    }

    @Test
    public void aMethodThatReturnsWithoutItsLockRollsBackWhateverTheRules() {
        assertLoss(Commit.UNKNOWN, true, () -> bank.debitAnd(7, this::lose));
        assertLoss(Commit.UNKNOWN, true, () -> bank.debitWithRules(7, this::lose));
        assertDebits(0, 0);
    }

    @Test
    public void aFailedCheckIsRetriedOnlyIfTheRulesRollBack() {
        assertLoss(Commit.UNKNOWN, true, () -> bank.transfer(7, 9, () -> lose().check(Duration.ZERO)));
        assertDebits(0, 0);
        assertLoss(Commit.COMMITTED, false, () -> bank.debitWithRules(7, () -> {
            lose().check(Duration.ZERO);
            return null;
        }));
        assertDebits(1, 0);
    }

    @Test
    public void aJoinedCallRollsBackItsCallerAndOnlyThatCanBeRetried() {
        assertLoss(Commit.UNKNOWN, true, () -> bank.transfer(7, 9,
            () -> assertLoss(Commit.UNKNOWN, false, () -> bank.debitAnd(7, this::lose))));
        assertDebits(0, 0);
    }

    @Test
    public void aMethodWhoseOtherFenceHasCommittedIsNotRetried() {
        assertLoss(Commit.COMMITTED, false, () -> bank.transfer(7, 9, () -> {
            commitElsewhere();
            lose();
        }));
        assertDebits(0, 0);
    }

    @Test
    public void aLossAfterTheCheckIsOnlyLogged() {
        bank.transfer(7, 9, () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean isReadOnly) {
                lose();
            }
        }));
        assertDebits(1, -1);
    }

    @Test
    public void aCallCountsForTheBlockAroundIt() {
        assertLoss(Commit.COMMITTED, false, () -> client.acquire("job", Duration.ZERO).runAndClose(job -> {
            bank.debit(7);
            lose(job).check(Duration.ZERO);
        }));
    }

    @Test
    public void aCommitOnTheThreadThatHasHandedALockOnIsNotThatLocksCommit() throws Exception {
        Lock handedOn = client.acquire("handed on", Duration.ZERO);
        commitElsewhere();
        CompletableFuture.runAsync(() -> assertLoss(Commit.UNKNOWN, false, lose(handedOn)::close)).join();
    }

    @Test
    public void aFailedCheckInAFencedCallIsRetriedOnceThatHasRolledBack() {
        assertLoss(Commit.UNKNOWN, true, () -> client.acquire("job", Duration.ZERO).runAndClose(job ->
            Fence.of(job).run(Store.source("other"), _ -> {
                LockLost lost = assertThrows(LockLost.class, () -> lose(job).check(Duration.ZERO));
                assertFalse(Fence.isRetryable(lost));
                throw lost;
            })));
    }
}
