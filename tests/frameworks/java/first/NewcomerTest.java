package first;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.Client;
import dev.fencelock.Fence;
import dev.fencelock.LockLost;
import dev.fencelock.LockTimeout;
import dev.fencelock.TestNode;
import dev.fencelock.Unavailable;
import dev.fencelock.spring.Locked;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.sql.Connection;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.http.ResponseEntity;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.bean.override.convention.TestBean;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import org.springframework.test.web.servlet.request.MockMvcRequestBuilders;
import org.springframework.test.web.servlet.setup.MockMvcBuilders;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.bind.annotation.RestControllerAdvice;

interface Invoices extends JpaRepository<NewcomerTest.Invoice, String> {}

// RECIPE lock errors

/** The Java page's method, line for schema.sql, error handler and test, with Spring Boot's defaults and so on H2. */
@ExtendWith(SpringExtension.class)
@ContextConfiguration(classes = NewcomerTest.Shop.class)
public class NewcomerTest {
    static final int RACERS = 4;
    static final AtomicInteger debits = new AtomicInteger();
    /** Counts the racers that have read the invoice, or were refused. A debit waits for all. */
    static volatile CountDownLatch arrived;

    @Entity(name = "invoice")
    static class Invoice {
        @Id String id = "INV-1";
        boolean paid;

        boolean isPaid() {
            return paid;
        }
    }

    abstract static class Debiting {
        @Autowired Invoices invoices;

        void debit(long accountId, Invoice invoice) {
            arrived.countDown();
            ReactorTest.await(() -> arrived.getCount() == 0);
            debits.incrementAndGet();
            invoice.paid = true;
        }
    }

    static class Payments extends Debiting {
        // RECIPE locked method with a short wait
    }

    static class UnlockedPayments extends Debiting {
        // RECIPE locked method control
    }

    @EnableAutoConfiguration
    @Import({Payments.class, UnlockedPayments.class})
    static class Shop {
        @Bean
        Client fencelock() {
            throw new AssertionError("the page's test replaces this bean");
        }
    }

    @RestController
    record Controller(Runnable work) {
        @PostMapping("/pay")
        void pay() {
            work.run();
        }
    }

    @RestControllerAdvice
    static class AllErrors {
        @ExceptionHandler(Exception.class)
        ResponseEntity<String> failed() {
            return ResponseEntity.status(500).build();
        }
    }

    @Autowired UnlockedPayments unlocked;
    @Autowired Invoices invoices;
    @Autowired JdbcTemplate jdbc;

    // RECIPE locked test

    @BeforeEach
    public void reset() {
        node.reset();
        jdbc.update("DELETE FROM fencelock_fence");
        invoices.save(new Invoice());
        debits.set(0);
        arrived = new CountDownLatch(0);
    }

    void pay() {
        payments.pay(7, "INV-1");
    }

    int debitsOfRacers(Runnable payment) throws Exception {
        arrived = new CountDownLatch(RACERS);
        H2RaceTest.atOnce(Collections.nCopies(RACERS, () -> {
            for (;;) {
                try {
                    payment.run();
                    return null;
                } catch (LockTimeout busy) {
                    arrived.countDown();
                }
            }
        }));
        return debits.get();
    }

    @Test
    public void racersPayOnce() throws Exception {
        assertEquals(1, debitsOfRacers(this::pay));
    }

    @Test
    public void controlWithoutTheAnnotationEachRacerPays() throws Exception {
        assertEquals(RACERS, debitsOfRacers(() -> unlocked.pay(7, "INV-1")));
    }

    @Test
    public void aStaleTokenPaysNothing() throws Exception {
        Fence.of("account/7", Long.MAX_VALUE).run(jdbc.getDataSource(), Connection::getSchema);
        assertThrows(LockLost.class, this::pay);
        assertEquals(503, statusOf(this::pay, new AllErrors(), new LockErrors()));
        assertEquals(0, debits.get());
    }

    static int statusOf(Runnable work, Object... handlers) throws Exception {
        return MockMvcBuilders.standaloneSetup(new Controller(work)).setControllerAdvice(handlers).build()
            .perform(MockMvcRequestBuilders.post("/pay")).andReturn().getResponse().getStatus();
    }

    @Test
    public void aBusyLockIs409() throws Exception {
        assertEquals(200, statusOf(this::pay, new AllErrors(), new LockErrors()));
        node.hold("account/7");
        assertEquals(409, statusOf(this::pay, new AllErrors(), new LockErrors()));
        assertEquals(500, statusOf(this::pay, new AllErrors()), "the control");
    }

    @EnableAutoConfiguration
    @Import(Payments.class)
    static class WithoutCluster {
        @Bean
        Client fencelock() {
            try (TestNode stopped = TestNode.start()) {
                return new Client(stopped.endpoints());
            }
        }
    }

    @Test
    public void anUnavailableClusterIs503() throws Exception {
        try (var spring = SchemaTest.start(List.of(WithoutCluster.class))) {
            assertEquals(503, statusOf(() -> spring.getBean(Payments.class).pay(7, "INV-1"), new LockErrors()));
        }
    }
}
