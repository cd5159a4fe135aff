package jpa;

import java.util.function.Consumer;
import jpa.Model.*;
import org.hibernate.LazyInitializationException;
import org.junit.jupiter.api.Test;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.support.TransactionTemplate;

/** Programs that change an old entity between two transactions. Hibernate would save that at the next flush. */
public class LaterChangeTest extends Request {
    /** Runs the program without a claim and with one. Both must leave the expected value. */
    void assertBothLeave(Object expected, String query, Consumer<Runnable> program) {
        program.accept(() -> transact(() -> {}));
        assertStored(expected, query);
        endRequest();
        beginRequest();
        program.accept(() -> fenced(() -> {}));
        assertStored(expected, query);
    }

    static void audit() {
        transact(() -> jdbc.update("UPDATE parcel SET scans = scans + 1"));
    }

    @Test
    public void theNextTransactionSavesIt() {
        assertBothLeave(2, "SELECT sum(id) FROM invoice WHERE paid", pay -> {
            Invoice old = invoice(2);
            pay.run();
            old.paid = true;
            audit();
        });
    }

    @Test
    public void aSecondClaimSavesIt() {
        assertBothLeave(170, "SELECT sum(balance) FROM account", pay -> {
            Account old = account(2);
            pay.run();
            old.debit();
            pay.run();
        });
    }

    @Test
    public void eachOfSeveralChangesIsSavedWithItsVersion() {
        assertBothLeave("true 3", "SELECT paid || ' ' || version FROM versioned", pay -> {
            Versioned old = entities.find(Versioned.class, 1);
            pay.run();
            old.paid = true;
            audit();
            old.paid = false;
            audit();
            old.paid = true;
            transact(() -> save(old));
        });
    }

    @Test
    public void theProgramCanStillSaveItAfterwards() {
        assertBothLeave("true 1", "SELECT paid || ' ' || version FROM versioned", pay -> {
            Versioned old = entities.find(Versioned.class, 1);
            pay.run();
            old.paid = true;
            audit();
            transact(() -> save(old));
        });
    }

    @Test
    public void anElementIsSavedOnce() {
        assertBothLeave(1, "SELECT count(*) FROM account_tags", pay -> {
            Account old = account(1);
            old.tags.size();
            pay.run();
            old.tags.add("own");
            audit();
            assertStored(1, "SELECT count(*) FROM account_tags");
            transact(() -> save(old));
        });
    }

    @Test
    public void aReadOnlyTransactionLeavesItToTheNextOne() {
        var reading = new TransactionTemplate(transactions.getTransactionManager());
        reading.setReadOnly(true);
        assertBothLeave(1, "SELECT count(*) FROM invoice WHERE paid", pay -> {
            Invoice old = invoice(2);
            pay.run();
            old.paid = true;
            reading.executeWithoutResult(status -> account(1));
            assertPaid();
            audit();
        });
    }

    @Test
    public void aChangeIsNotSavedAfterARollback() {
        assertBothLeave(200, "SELECT sum(balance) FROM account", pay -> {
            Account first = account(1), second = account(2);
            pay.run();
            transactions.executeWithoutResult(status -> {
                first.debit();
                status.setRollbackOnly();
            });
            second.debit();
            audit();
        });
    }

    @Test
    public void aChangeIsNotSavedAfterAClear() {
        assertBothLeave(0, "SELECT count(note) FROM account", pay -> {
            Account old = account(1);
            pay.run();
            entities.clear();
            old.note = "***";
            audit();
        });
    }

    @Test
    public void aDetachCoversOnlyItsEntityAndWhatItCascadesTo() {
        assertBothLeave("0 0 1", "SELECT count(note) || ' ' || (SELECT count(*) FROM line_labels) || ' ' || "
            + "(SELECT count(*) FROM invoice WHERE paid) FROM account", pay -> {
            rival("INSERT INTO line (account_id) VALUES (1)");
            Invoice invoice = invoice(2);
            Account old = account(1);
            Line line = old.lines.getFirst();
            line.labels.size();
            pay.run();
            entities.detach(old);
            old.note = "***";
            line.labels.add("***");
            invoice.paid = true;
            audit();
        });
    }

    @Test
    public void aChangeThatMirrorsTheClaimedTransactionIsNotRefused() {
        Versioned old = entities.find(Versioned.class, 1);
        fenced(() -> entities.find(Versioned.class, 1).paid = true);
        old.paid = true;
        audit();
        assertStored(1, "SELECT version FROM versioned WHERE paid");
    }

    @Test
    public void anOutdatedEntityIsRefused() {
        Account old = account(1);
        fenced(() -> account(1).debit());
        old.note = "seen";
        assertOutdated("balance", LaterChangeTest::audit);
        assertBalances(70, 100);
        assertStored(0, "SELECT scans FROM parcel");
    }

    @Test
    public void aWriteToAnUnloadedReferenceIsStoredOrReported() {
        rival("INSERT INTO stock (aisle, shelf, amount) VALUES (1, 2, 5)");
        Stock old = entities.getReference(Stock.class, new Place(1, 2));
        fenced(() -> {});
        try {
            old.reset();
            audit();
            assertStored(0, "SELECT amount FROM stock");
        } catch (LazyInitializationException | TransactionSystemException refused) {
            assertStored(5, "SELECT amount FROM stock");
        }
    }

    @Test
    public void aNewChildIsRefused() {
        Account old = account(1);
        old.lines.size();
        fenced(() -> {});
        old.addLine();
        assertLost("lines", LaterChangeTest::audit);
    }

    @Test
    public void aNewChildThatTheNextTransactionSavesIsStoredOnce() {
        assertBothLeave(1, "SELECT count(*) FROM line", pay -> {
            Account old = account(1);
            old.lines.size();
            pay.run();
            Line line = old.addLine();
            transact(() -> save(line));
        });
    }
}
