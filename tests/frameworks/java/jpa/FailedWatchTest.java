package jpa;

import jpa.Model.*;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** If the check itself fails, fence() refuses and says so. */
public class FailedWatchTest extends Request {
    @AfterEach
    public void repair() {
        Salting.onRead = () -> {};
    }

    @Test
    public void aMissingMethodAtTheClaim() {
        fenced(() -> document());
        entities.unwrap(org.hibernate.Session.class).setReadOnly(document(), true); // so that only the check copies its values
        removeMethod();
        assertCannotWatch("NoSuchMethodError", () -> {});
    }

    @Test
    public void aMissingMethodAtTheCommit() {
        document();
        assertCannotWatch("NoSuchMethodError", FailedWatchTest::removeMethod);
    }

    @Test
    public void aFailedQueryAtTheCommit() {
        Invoice old = invoice(1);
        rival("ALTER TABLE invoice RENAME TO hidden");
        try {
            assertCannotWatch("does not exist", () -> old.paid = true);
        } finally {
            rival("ALTER TABLE hidden RENAME TO invoice");
        }
    }

    static void removeMethod() {
        Salting.onRead = () -> {
            throw new NoSuchMethodError("as in another release");
        };
    }

    void assertCannotWatch(String cause, Runnable work) {
        assertRefused("CANNOT_WATCH", "cannot check .* with Hibernate .*" + cause, () -> fenced(() -> {
            account(1).debit();
            work.run();
        }));
        assertBalances(100, 100);
    }
}
