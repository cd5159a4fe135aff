package jpa;

import static org.junit.jupiter.api.Assertions.*;

import java.util.function.IntConsumer;
import jpa.Model.*;
import org.hibernate.SessionFactory;
import org.junit.jupiter.api.Test;

/** A program that uses only what it has loaded after its last claim succeeds. */
public class LoadedAgainTest extends Request {
    @Test
    public void aRelatedAccountIsCurrent() {
        invoice(1);
        rivalLeaves60();
        fenced(() -> invoice(1).pay());
        assertBalances(30, 100);
        assertPaid(1);
    }

    @Test
    public void aPaidInvoiceIsNotPaidAgain() {
        invoice(1);
        rivalPays(1);
        fenced(() -> invoice(1).pay());
        assertBalances(70, 100);
    }

    @Test
    public void anOutdatedEntityThatIsNotUsedDoesNoHarm() {
        invoice(2);
        rivalPays(2);
        fenced(() -> account(1).debit());
        assertBalances(70, 70);
    }

    @Test
    public void anOldEntityKeepsItsValuesForAComparison() {
        Account old = account(1);
        rivalLeaves60();
        fenced(() -> assertEquals(40, old.balance - account(1).balance));
    }

    @Test
    public void aTransferLoadsBothAccountsAfterItsSecondClaim() {
        fenced(() -> {
            account(1);
            claim(2);
            account(1).debit();
            account(2).balance += 30;
        });
        assertBalances(70, 130);
    }

    @Test
    public void aJobSkipsWhatARivalHasPaid() {
        transact(() -> {
            claim(0);
            var open = openInvoices();
            rivalPays(2);
            open.forEach(old -> claimAndPay(old.id));
        });
        assertBalances(70, 70);
        assertPaid(1, 2);
    }

    @Test
    public void aCollectionIsCurrent() {
        account(1).lines.size();
        rival("INSERT INTO line (account_id) VALUES (1)");
        fenced(() -> assertEquals(1, account(1).lines.size()));
    }

    @Test
    public void aDeletedRowIsNotFound() {
        invoice(1);
        rival("DELETE FROM invoice");
        fenced(() -> assertNull(invoice(1)));
    }

    @Test
    public void claimsInOneTransactionAddNoQueries() {
        assertThreeQueriesPerAccount(count -> transact(() -> {
            for (int id = 1; id <= count; id++)
                claimAndPay(id);
        }));
    }

    @Test
    public void claimsInATransactionEachAddNoQueries() {
        assertThreeQueriesPerAccount(count -> {
            for (int id = 1; id <= count; id++) {
                int account = id;
                transact(() -> claimAndPay(account));
            }
        });
    }

    void claimAndPay(int id) {
        claim(id);
        invoice(id).pay();
        entities.flush();
    }

    void assertThreeQueriesPerAccount(IntConsumer job) {
        var statistics = factory.unwrap(SessionFactory.class).getStatistics();
        for (int count : new int[] {100, 1000}) {
            resetRows(count);
            statistics.clear();
            job.accept(count);
            assertEquals(3 * count, statistics.getPrepareStatementCount());
            assertStored(count, "SELECT count(*) FROM account WHERE balance = 70");
        }
    }
}
