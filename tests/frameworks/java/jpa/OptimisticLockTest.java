package jpa;

import static jakarta.persistence.LockModeType.*;

import java.util.List;
import jpa.Model.*;
import org.junit.jupiter.api.Test;

/** A claim does not silently turn off optimistic locking. */
public class OptimisticLockTest extends Request {
    @Test
    public void aRivalHasMadeTheSameChange() {
        assertPaymentIsLostAfter("UPDATE versioned SET paid = true, version = 1");
    }

    @Test
    public void aRivalHasDeletedTheRow() {
        assertPaymentIsLostAfter("DELETE FROM versioned");
    }

    @Test
    public void aLockModeThatWaitsForTheCommit() {
        for (var mode : List.of(OPTIMISTIC, OPTIMISTIC_FORCE_INCREMENT)) {
            assertLockIsFound(() -> entities.find(Versioned.class, 1, mode));
            assertLockIsFound(() -> entities.lock(entities.find(Versioned.class, 1), mode));
            assertLockIsFound(() -> entities.createQuery("from versioned").setLockMode(mode).getResultList());
        }
    }

    @Test
    public void aLockAfterTheClaimWorksAndEndsWithItsTransaction() {
        fenced(() -> entities.find(Versioned.class, 1, OPTIMISTIC_FORCE_INCREMENT));
        fenced(() -> entities.find(Versioned.class, 1, OPTIMISTIC));
        fenced(() -> assertStored(1, "SELECT version FROM versioned"));
    }

    @Test
    public void aPessimisticModeOutlastsTheClaim() {
        transact(() -> {
            entities.find(Versioned.class, 1, PESSIMISTIC_FORCE_INCREMENT);
            claim(1);
        });
        assertStored(1, "SELECT version FROM versioned");
    }

    void assertLockIsFound(Runnable lock) {
        assertRefused("PENDING_CHANGES", "Versioned 1 has the lock mode OPTIMISTIC", () -> transact(() -> {
            lock.run();
            claim(1);
        }));
    }

    void assertPaymentIsLostAfter(String rivalsWrite) {
        Versioned old = entities.find(Versioned.class, 1);
        rival(rivalsWrite);
        assertLost("paid", () -> fenced(() -> {
            old.paid = true;
            account(1).debit();
        }));
        assertBalances(100, 100);
    }
}
