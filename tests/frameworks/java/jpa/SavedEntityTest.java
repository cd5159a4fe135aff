package jpa;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.persistence.OptimisticLockException;
import jpa.Model.*;
import org.hibernate.Hibernate;
import org.junit.jupiter.api.Test;

/** Programs that save an old entity. That succeeds unless the entity is outdated. */
public class SavedEntityTest extends Request {
    @Test
    public void anOutdatedRelatedAccount() {
        Invoice old = invoice(1);
        rivalLeaves60();
        assertOutdated("balance", () -> fenced(() -> {
            old.pay();
            save(old.account);
            save(old);
        }));
        assertBalances(60, 100);
    }

    @Test
    public void anInvoiceThatARivalHasPaid() {
        Invoice old = invoice(1);
        rivalPays(1);
        assertOutdated("paid", () -> fenced(() -> debitAndMark(old)));
        assertBalances(70, 100);
    }

    @Test
    public void anOutdatedVersionFailsWithHibernatesOwnError() {
        Versioned old = entities.find(Versioned.class, 1);
        rival("UPDATE versioned SET paid = true, version = 1");
        assertThrows(OptimisticLockException.class, () -> fenced(() -> {
            account(1).debit();
            old.paid = true;
            save(old);
        }));
        assertBalances(100, 100);
    }

    @Test
    public void aCurrentVersionIsSaved() {
        Versioned old = entities.find(Versioned.class, 1);
        fenced(() -> {
            old.paid = true;
            save(old);
        });
        assertStored(1, "SELECT version FROM versioned WHERE paid");
    }

    @Test
    public void aTransferSavesBothAccounts() {
        fenced(() -> {
            Account from = account(1);
            claim(2);
            Account to = account(2);
            to.balance += 30;
            debitAndSave(from);
            save(to);
        });
        assertBalances(70, 130);
    }

    @Test
    public void aJobSavesAnInvoiceThatARivalHasPaid() {
        assertOutdated("paid", () -> transact(() -> {
            claim(0);
            var open = openInvoices();
            rivalPays(2);
            for (Invoice old : open) {
                claim(old.id);
                debitAndMark(old);
                entities.flush();
            }
        }));
    }

    @Test
    public void aCallerSavesTheAccountThatTheCalleeHasDebited() {
        assertOutdated("balance", () -> transact(() -> {
            Account old = account(1);
            fenced(() -> account(1).debit());
            old.note = "seen";
            save(old);
        }));
    }

    @Test
    public void theNextTransactionSavesTheAccountThatWasDebited() {
        Account old = account(1);
        fenced(() -> account(1).debit());
        old.note = "seen";
        assertOutdated("balance", () -> transact(() -> save(old)));
    }

    @Test
    public void aSaveCascadesToANewChild() {
        rival("INSERT INTO line (account_id) VALUES (1)");
        Account old = account(1);
        old.lines.size();
        fenced(() -> {
            old.addLine();
            debitAndSave(old);
        });
        assertBalances(70, 100);
        assertStored(2, "SELECT count(*) FROM line");
    }

    @Test
    public void aSaveStillFetchesWhatItCascadesTo() {
        Account old = account(1);
        fenced(() -> assertTrue(Hibernate.isInitialized(save(old).lines)));
    }

    @Test
    public void aNewChildIsSavedByItself() {
        Account old = account(1);
        old.lines.size();
        fenced(() -> save(old.addLine()));
        assertStored(1, "SELECT count(*) FROM line");
    }

    @Test
    public void anOutdatedSetGetsAnElement() {
        Account old = account(1);
        old.tags.size();
        rival("INSERT INTO account_tags VALUES (1, 'rival')");
        fenced(() -> {
            old.tags.add("own");
            save(old);
        });
        assertStored(2, "SELECT count(*) FROM account_tags");
    }

    @Test
    public void anOutdatedSetThatIsUnchangedKeepsARivalsElement() {
        rival("INSERT INTO account_tags VALUES (1, 'first')");
        Account old = account(1);
        old.tags.size();
        rival("INSERT INTO account_tags VALUES (1, 'rival')");
        fenced(() -> debitAndSave(old));
        assertStored(2, "SELECT count(*) FROM account_tags");
    }

    @Test
    public void orphanRemovalKeepsARivalsChild() {
        Parcel old = parcel();
        old.items.size();
        rival("INSERT INTO item (id, parcel_id) VALUES (1, 1)");
        fenced(() -> {
            old.scans++;
            save(old);
        });
        assertStored(1, "SELECT count(*) FROM item");
    }

    @Test
    public void anOutdatedListOfValues() {
        rival("INSERT INTO parcel_events VALUES (1, 'first')");
        Parcel old = parcel();
        old.events.size();
        rival("INSERT INTO parcel_events VALUES (1, 'rival')");
        assertOutdated("events", () -> fenced(() -> {
            old.events.add("own");
            save(old);
        }));
    }

    @Test
    public void aTimeThatARivalHasMovedByAMillisecond() {
        rival("UPDATE parcel SET packed = '2026-01-01 12:00:00.001'");
        Parcel old = parcel();
        rival("UPDATE parcel SET packed = '2026-01-01 12:00:00.002'");
        assertOutdated("packed", () -> fenced(() -> save(old)));
    }

    @Test
    public void aDeletedRow() {
        Invoice old = invoice(1);
        rival("DELETE FROM invoice");
        assertRefused("DETACHED_ENTITY", "restore a deleted row", () -> fenced(() -> debitAndMark(old)));
    }

    @Test
    public void anOutdatedProxy() {
        Account old = entities.getReference(Account.class, 1);
        Hibernate.initialize(old);
        rivalLeaves60();
        assertOutdated("balance", () -> fenced(() -> {
            old.debit();
            entities.merge(old);
        }));
    }

    @Test
    public void columnsWithoutEqualsAreSaved() {
        Document old = document();
        fenced(() -> {
            old.plain.note = "y";
            old.edits++;
            save(old);
        });
        assertStored("y", "SELECT plain->>'note' FROM document WHERE edits = 1");
    }

    @Test
    public void twoChangedEntitiesMustBeSavedInOneTransaction() {
        Invoice first = invoice(1), second = invoice(2);
        fenced(() -> {});
        first.paid = second.paid = true;
        transact(() -> {
            save(first);
            save(second);
        });
        assertPaid(1, 2);
        first.paid = second.paid = false;
        assertLost("paid", () -> transact(() -> save(first)));
        assertPaid(1, 2);
    }

    @Test
    public void aRivalsValueIsOverwrittenOnPurpose() {
        Account old = account(1);
        rivalLeaves60();
        assertOutdated("balance", () -> fenced(() -> {
            old.empty();
            save(old);
        }));
        assertBalances(60, 100);
    }

    @Test
    public void aRetryAfterARollbackSavesTheSameValues() {
        Invoice old = invoice(1);
        fencedAndRolledBack(() -> debitAndMark(old));
        fenced(() -> debitAndMark(old));
        assertBalances(70, 100);
        assertPaid(1);
    }

    @Test
    public void aRetryAfterARollbackDebitsTheOldAccountAgain() {
        Account old = account(1);
        fencedAndRolledBack(() -> debitAndSave(old));
        assertOutdated("balance", () -> fenced(() -> debitAndSave(old)));
    }

    @Test
    public void aRetryAfterTheRefusalSucceedsOnlyIfItLoadsAgain() {
        Account old = account(1);
        rivalLeaves60();
        assertOutdated("balance", () -> fenced(() -> debitAndSave(old)));
        assertOutdated("balance", () -> fenced(() -> debitAndSave(old)));
        fenced(() -> debitAndSave(account(1)));
        assertBalances(30, 100);
    }

    static void debitAndSave(Account account) {
        account.debit();
        save(account);
    }

    static void debitAndMark(Invoice invoice) {
        account(invoice.id).debit();
        invoice.paid = true;
        save(invoice);
    }
}
