package locked;

import static locked.Store.assertDebits;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.LockLost;
import dev.fencelock.spring.LockedMethods;
import dev.fencelock.spring.SpringFence;
import jakarta.persistence.EntityManagerFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.sql.DataSource;
import locked.Store.Work;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.mock.web.MockHttpServletRequest;
import org.springframework.orm.jpa.support.OpenEntityManagerInViewInterceptor;
import org.springframework.web.context.request.ServletWebRequest;

/** No debit is lost or repeated: among racers, after a pause, and after a force release. */
public class ExclusionTest extends WithEachOrm {
    CompletableFuture<Void> rival;

    /** Each of the threads, which outnumber the pool's connections, makes five calls. */
    static void race(ExecutorService threads, int count, Work... kinds) throws Exception {
        List<Future<?>> racers = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            Work work = kinds[i % kinds.length];
            racers.add(threads.submit(() -> {
                for (int call = 0; call < 5; call++)
                    Store.run(work);
            }));
        }
        threads.shutdown();
        for (Future<?> racer : racers)
            racer.get();
    }

    /** Stops this whole process until another one has got the lock, and has committed a fenced debit. */
    static void pause() throws Exception {
        Store.command("sh", "-c", "trap 'kill -CONT $0' EXIT; kill -STOP $0; fencelock run account/7 --wait 2m -- sh -c \"$1\"",
            String.valueOf(ProcessHandle.current().pid()), System.getProperty("rival"));
    }

    /** Lets a second debit get as far as it can. */
    void overtake(Work debit) throws Exception {
        rival = Store.inAnotherThread(debit);
        Store.await(() -> rival.isDone() || Store.hasBlockedTransaction() || !client.describe("account/7").waiters().isEmpty());
    }

    void forceReleaseAndOvertake() throws Exception {
        Store.command("fencelock", "force-release", "account/7", "--reason", "test", "--timeout", "60s",
            "--token", String.valueOf(client.describe("account/7").holders().get(0).token()));
        overtake(() -> bank.debit(7));
    }

    /** The control: a lock around the transaction, as a home-made aspect takes it. */
    void debitUnfenced() throws InterruptedException {
        try {
            client.acquire("account/7", Duration.ofMinutes(2)).runAndClose(lock -> bank.debitUnlocked(7));
        } catch (LockLost tooLate) {
            // the transaction has committed
        }
    }

    @Test
    public void racersLoseNoDebit() throws Exception {
        race(Executors.newCachedThreadPool(), 12, () -> bank.debit(7),
            () -> bank.debitLater(7, CompletableFuture.completedFuture(0L)).get(), () -> bank.debitWithRules(7, () -> null));
        assertDebits(60, 0);
    }

    @Test
    public void racersOnVirtualThreadsLoseNoDebit() throws Exception {
        race(Executors.newVirtualThreadPerTaskExecutor(), 20, () -> bank.debit(7));
        assertDebits(100, 0);
    }

    @Test
    public void oppositeTransfersDoNotDeadlock() throws Exception {
        race(Executors.newCachedThreadPool(), 5, () -> bank.transfer(7, 9, () -> {}), () -> bank.transfer(9, 7, () -> {}));
        assertDebits(5, -5);
    }

    @Test
    public void aRacerWaitsForTheLock() {
        Ledger.afterRead.set(() -> {
            overtake(() -> bank.debit(7));
            assertFalse(rival.isDone() || Store.hasBlockedTransaction());
        });
        bank.debit(7);
        rival.join();
        assertDebits(2, 0);
    }

    @Test
    public void controlWithoutTheAnnotationARacerIsOverwritten() {
        Ledger.afterRead.set(() -> overtake(() -> bank.debitUnlocked(7)));
        bank.debitUnlocked(7);
        rival.join();
        assertDebits(1, 0);
    }

    @Test
    public void aHolderThatPausedBeforeItsClaimDoesNotRun() {
        Ledger.beforeBegin.set(ExclusionTest::pause);
        assertThrows(LockLost.class, () -> bank.debit(7));
        assertDebits(1, 0);
    }

    @Test
    public void aHolderThatPausedInItsTransactionIsRolledBackAndRetried() {
        var own = new JdbcTemplate(spring.getBean(DataSource.class));
        Ledger.afterRead.set(() -> { // only here, because a busy machine could hit a general timeout
            own.execute(Store.IS_POSTGRESQL ? "SET LOCAL idle_in_transaction_session_timeout = '10s'"
                : "SET idle_transaction_timeout = 10");
            pause();
        });
        spring.getBean(RetriedBank.class).debit(7);
        assertDebits(2, 0);
    }

    @Test
    public void controlWithoutAFenceAPausedHolderOverwritesItsSuccessor() throws Exception {
        Ledger.afterRead.set(ExclusionTest::pause);
        debitUnfenced();
        assertDebits(1, 0);
    }

    @Test
    public void afterAForceReleaseAClaimedTransactionRollsBack() {
        Ledger.afterRead.set(() -> {
            forceReleaseAndOvertake();
            LockedMethods.currentLock().whenLost().join();
        });
        assertThrows(LockLost.class, () -> bank.debit(7));
        rival.join();
        assertDebits(1, 0);
    }

    @Test
    public void aRetryDebitsOnceWheneverTheLockIsLost() {
        for (var point : List.of(Ledger.beforeBegin, Ledger.afterRead)) {
            Store.reset();
            point.set(this::forceReleaseAndOvertake);
            spring.getBean(RetriedBank.class).debit(7);
            rival.join();
            assertDebits(2, 0);
        }
    }

    @Test
    public void controlWithoutAFenceAForceReleaseLosesADebit() throws Exception {
        Ledger.afterRead.set(this::forceReleaseAndOvertake);
        debitUnfenced();
        rival.join();
        assertDebits(1, 0);
    }

    @Test
    public void aRequestWithOpenInViewReadsAgain() {
        var view = new OpenEntityManagerInViewInterceptor();
        view.setEntityManagerFactory(spring.getBean(EntityManagerFactory.class));
        for (boolean isLocked : List.of(true, false)) {
            Store.reset();
            var request = new ServletWebRequest(new MockHttpServletRequest());
            view.preHandle(request);
            try {
                spring.getBean(Ledger.class).read(7);
                Store.inAnotherThread(() -> bank.debit(7)).join();
                boolean isCurrent = (isLocked ? bank.debit(7) : bank.debitUnlocked(7)) == -2;
                assertEquals(isLocked || orm.equals("mybatis"), isCurrent); // MyBatis keeps nothing between transactions
            } finally {
                view.afterCompletion(request, null);
            }
        }
    }

    @Test
    public void aClaimClearsTheCacheOfItsTransaction() throws Exception {
        Ledger ledger = spring.getBean(Ledger.class);
        transactions.setIsolationLevelName("ISOLATION_READ_COMMITTED");
        transactions.executeWithoutResult(status -> Store.run(() -> {
            ledger.read(7);
            Store.inAnotherThread(() -> bank.debit(7)).join();
            assertEquals(0, ledger.read(7), "the control: the ORM has a cache");
            client.acquire("account/7", Duration.ofMinutes(2)).runAndClose(lock -> {
                SpringFence.fence(lock);
                assertEquals(-1, ledger.read(7));
            });
        }));
    }
}
