package jpa;

import java.util.concurrent.CompletableFuture;
import jpa.Model.*;
import org.junit.jupiter.api.Test;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

/** Another session saves an old entity while the request's session is open. */
public class OtherSessionTest extends Request {
    @Test
    public void aNewTransactionWouldUndoTheDebit() {
        Account old = account(1);
        fenced(() -> account(1).debit());
        old.note = "seen";
        assertOutdated("balance", () -> transact(() -> saveInNewTransaction(old)));
        assertBalances(70, 100);
    }

    @Test
    public void anotherThreadWouldUndoTheDebit() {
        Account old = account(1);
        fenced(() -> account(1).debit());
        old.note = "seen";
        assertOutdated("balance", () -> CompletableFuture.runAsync(() -> saveInNewTransaction(old)).join());
        assertBalances(70, 100);
    }

    @Test
    public void theOuterTransactionWouldUndoTheSave() {
        Account old = account(1);
        assertLost("note", () -> fenced(() -> {
            account(1).debit();
            old.note = "seen";
            saveInNewTransaction(old);
        }));
    }

    @Test
    public void bothSessionsSaveAStatusInTurn() {
        Parcel old = parcel();
        fenced(() -> {
            old.code = "running";
            saveInNewTransaction(old);
        });
        old.code = "done";
        transact(() -> save(old));
        assertStored("done", "SELECT code FROM parcel");
    }

    static void saveInNewTransaction(Object entity) {
        var separate = new TransactionTemplate(transactions.getTransactionManager());
        separate.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        separate.executeWithoutResult(status -> save(entity));
    }
}
