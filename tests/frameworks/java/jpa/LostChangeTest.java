package jpa;

import static org.junit.jupiter.api.Assertions.*;

import jpa.Model.*;
import org.hibernate.LazyInitializationException;
import org.junit.jupiter.api.Test;

/** Programs that change an old entity, and do not save it in that transaction. */
public class LostChangeTest extends Request {
    @Test
    public void aPaymentWithOldEntities() {
        Invoice old = invoice(1);
        rivalLeaves60();
        assertLost("(paid|balance)", () -> fenced(old::pay));
        assertBalances(60, 100);
    }

    @Test
    public void aTransferThatLoadsBetweenItsClaims() {
        assertRefused("DETACHED_ENTITY", "Account 1 .*'balance' would be lost. Load it again", () -> fenced(() -> {
            Account from = account(1);
            claim(2);
            from.debit();
            account(2).balance += 30;
        }));
        assertBalances(100, 100);
    }

    @Test
    public void aJobThatMarksTheInvoicesOfItsList() {
        assertLost("paid", () -> transact(() -> {
            claim(0);
            for (Invoice old : openInvoices()) {
                claim(old.id);
                account(old.id).debit();
                old.paid = true;
                entities.flush();
            }
        }));
        assertStored(200, "SELECT sum(balance) FROM account");
    }

    @Test
    public void aCallerChangesItsEntityAfterTheCalleesClaim() {
        assertLost("paid", () -> transact(() -> {
            Invoice old = invoice(2);
            fenced(() -> account(1).debit());
            old.paid = true;
        }));
    }

    @Test
    public void aChangeInTheNextTransactionOfTheRequest() {
        Invoice old = invoice(2);
        fenced(() -> account(1).debit());
        assertLost("paid", () -> transact(() -> old.paid = true));
    }

    @Test
    public void aLazyCollectionFailsWithHibernatesOwnError() {
        Account old = account(1);
        assertThrows(LazyInitializationException.class, () -> fenced(() -> old.lines.size()));
        assertThrows(LazyInitializationException.class, () -> fenced(old::addLine));
    }

    @Test
    public void aChildInAnOldCollection() {
        Account old = account(1);
        old.lines.size();
        assertLost("lines", () -> fenced(old::addLine));
    }

    @Test
    public void aChildOnTheInverseSideOfAOneToOne() {
        Parcel old = parcel();
        assertLost("receipt", () -> fenced(old::addReceipt));
    }

    @Test
    public void aChangeInsideAJsonColumn() {
        Document old = document();
        assertLost("plain", () -> fenced(() -> old.plain.note = "y"));
    }

    @Test
    public void aChangeThatOnlyALaterTransactionSaves() {
        Invoice old = invoice(1);
        assertLost("paid", () -> {
            fenced(() -> old.paid = true);
            transact(() -> save(old));
            assertPaid(1);
        });
    }

    @Test
    public void aChangeOnlyForDisplay() {
        Account old = account(2);
        assertLost("note", () -> fenced(() -> old.note = "***"));
        assertStored(0, "SELECT count(note) FROM account");
    }

    @Test
    public void aRetryInTheSameRequestCannotHideTheLoss() {
        Invoice old = invoice(1);
        Runnable attempt = () -> fenced(() -> {
            account(1).debit();
            old.paid = true;
        });
        assertLost("paid", attempt);
        assertRefused("DETACHED_ENTITY", "cannot claim again", attempt);
        assertRefused("DETACHED_ENTITY", "cannot claim again", () -> fenced(() -> invoice(1).pay()));
        assertBalances(100, 100);
    }

    @Test
    public void aChangeThatMirrorsAnUpdateIsNotLost() {
        Account old = account(1);
        fenced(() -> {
            jdbc.update("UPDATE account SET balance = 70 WHERE id = 1");
            old.debit();
        });
        assertBalances(70, 100);
        rivalLeaves60();
        assertEquals(60, account(1).balance, "the check has left its copy in the session");
    }

    @Test
    public void aColumnThatIsNeverUpdatedIsNotLost() {
        Parcel old = parcel();
        fenced(() -> {
            old.origin = "Oslo";
            account(1).debit();
        });
        assertBalances(70, 100);
    }
}
