package jpa;

import jpa.Model.*;
import org.junit.jupiter.api.Test;
import org.springframework.transaction.support.TransactionTemplate;

/** Programs that change an old entity between two transactions. Without a claim, the next flush would save that. */
public class LaterChangeTest extends Request {
    static void audit() {
        transact(() -> jdbc.update("UPDATE parcel SET scans = scans + 1"));
    }

    Invoice paidAfterAClaim() {
        Invoice old = invoice(2);
        fenced(() -> {});
        old.paid = true;
        return old;
    }

    @Test
    public void withoutAClaimTheNextTransactionSavesIt() {
        invoice(2).paid = true;
        audit();
        assertPaid(2);
    }

    @Test
    public void theNextTransactionFailsIfItWouldLoseIt() {
        paidAfterAClaim();
        assertLost("paid", LaterChangeTest::audit);
        assertStored(0, "SELECT scans FROM parcel");
    }

    @Test
    public void theNextTransactionCanSaveIt() {
        Invoice old = paidAfterAClaim();
        transact(() -> save(old));
        audit();
        assertPaid(2);
    }

    @Test
    public void aReadOnlyTransactionLeavesItToTheNextOne() {
        var reading = new TransactionTemplate(transactions.getTransactionManager());
        reading.setReadOnly(true);
        paidAfterAClaim();
        reading.executeWithoutResult(status -> account(1));
        assertLost("paid", LaterChangeTest::audit);
    }

    @Test
    public void aChangeThatMirrorsTheClaimedTransactionIsNotRefused() {
        Invoice old = invoice(2);
        fenced(() -> invoice(2).paid = true);
        old.paid = true;
        audit();
        assertPaid(2);
    }

    @Test
    public void aRollbackDropsItAsWithoutAClaim() {
        Account first = account(1), second = account(2);
        fenced(() -> {});
        transactions.executeWithoutResult(status -> {
            first.debit();
            status.setRollbackOnly();
        });
        second.debit();
        audit();
        assertBalances(100, 100);
    }
}
