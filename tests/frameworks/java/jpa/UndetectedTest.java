package jpa;

import jpa.Model.*;
import org.junit.jupiter.api.Test;

/** The wrong programs that docs/reference/losses.md lists as undetectable. Each commits a wrong balance. */
public class UndetectedTest extends Request {
    @Test
    public void anOutdatedFlagIsOnlyRead() {
        Invoice old = invoice(1);
        rivalPays(1);
        fenced(() -> debitUnlessPaid(old));
        assertBalances(40, 100);
    }

    @Test
    public void aJobReadsTheFlagsOfItsList() {
        transact(() -> {
            claim(0);
            var open = openInvoices();
            rivalPays(2);
            for (Invoice old : open) {
                claim(old.id);
                debitUnlessPaid(old);
                entities.flush();
            }
        });
        assertBalances(70, 40);
    }

    @Test
    public void aLostChangeEqualsWhatARivalHasWritten() {
        Invoice old = invoice(1);
        rivalPays(1);
        fenced(() -> {
            debitUnlessPaid(old);
            old.paid = true;
        });
        assertBalances(40, 100);
    }

    @Test
    public void aLostChangeEqualsWhatTheProgramWritesLater() {
        Invoice old = invoice(1);
        fenced(() -> {
            debitUnlessPaid(old);
            old.paid = true;
            openInvoices().forEach(Invoice::pay);
        });
        assertBalances(40, 70);
    }

    @Test
    public void anEntityOfAnotherSessionIsSaved() {
        var other = factory.createEntityManager();
        Account old = other.find(Account.class, 1);
        other.close();
        rivalLeaves60();
        fenced(() -> {
            old.debit();
            save(old);
        });
        assertBalances(70, 100);
    }

    static void debitUnlessPaid(Invoice invoice) {
        if (!invoice.paid)
            account(invoice.id).debit();
    }
}
