package locked;

import static locked.Store.assertDebits;
import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.fencelock.Client;
import dev.fencelock.Fence;
import dev.fencelock.spring.Locked;
import dev.fencelock.spring.LockedMethods;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import locked.Store.Work;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;

interface Invoices extends JpaRepository<PageTest.Invoice, String> {
    @Locked(name = "invoice/{id}", waitFor = "2m")
    @Transactional
    default String nameOfLock(String id) {
        return LockedMethods.currentLock().name();
    }
}

/** The payment of the Java page, with Spring Data JPA. */
public class PageTest {
    @Entity(name = "invoice")
    static class Invoice {
        @Id String id;
        boolean paid;

        boolean isPaid() {
            return paid;
        }
    }

    abstract static class Debiting {
        @Autowired Invoices invoices;
        @Autowired JdbcTemplate jdbc;

        void debit(long accountId, Invoice invoice) {
            Ledger.reach(Ledger.afterRead);
            jdbc.update("UPDATE account SET balance = balance - 1 WHERE id = ?", accountId);
            invoice.paid = true;
        }
    }

    static class Payments extends Debiting {
        // RECIPE locked method
    }

    static class UnlockedPayments extends Debiting {
        // RECIPE locked method control
    }

    static <T> T bean(Class<T> type) {
        return Application.with("jpa").getBean(type);
    }

    static void pay(Payments payments, String invoiceId) throws InterruptedException {
        // RECIPE locked loop
    }

    static void payTwiceAtOnce(Work payment) throws Exception {
        var second = new AtomicReference<CompletableFuture<Void>>();
        Ledger.afterRead.set(() -> {
            second.set(Store.inAnotherThread(payment));
            Store.await(() -> second.get().isDone() || !bean(Client.class).describe("account/7").waiters().isEmpty());
        });
        payment.run();
        second.get().join();
    }

    @BeforeEach
    public void reset() {
        Store.reset();
    }

    @Test
    public void anInvoiceIsPaidOnce() throws Exception {
        payTwiceAtOnce(() -> pay(bean(Payments.class), "INV-1"));
        assertDebits(1, 0);
    }

    @Test
    public void controlWithoutTheAnnotationItIsPaidTwice() throws Exception {
        payTwiceAtOnce(() -> bean(UnlockedPayments.class).pay(7, "INV-1"));
        assertDebits(2, 0);
    }

    @Test
    public void theLoopPaysAfterALoss() throws Exception {
        Ledger.beforeBegin.set(ExclusionTest::pause);
        pay(bean(Payments.class), "INV-1");
        assertDebits(2, 0); // one is the successor's
    }

    @Test
    public void aRepositoryCanHaveALockedMethod() {
        assertEquals("invoice/INV-1", bean(Invoices.class).nameOfLock("INV-1"));
    }
}
