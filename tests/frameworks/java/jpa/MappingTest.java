package jpa;

import static org.junit.jupiter.api.Assertions.*;

import jpa.Model.*;
import org.hibernate.Hibernate;
import org.hibernate.LazyInitializationException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.transaction.TransactionSystemException;

/** Composite keys, inheritance, and what bytecode enhancement leaves unloaded. */
public class MappingTest extends Request {
    @BeforeEach
    public void insertRows() {
        rival("""
            INSERT INTO stock (aisle, shelf, amount) VALUES (1, 2, 0);
            INSERT INTO vehicle (id, amount) VALUES (1, 0);
            INSERT INTO slot (aisle, shelf, amount, stock_aisle, stock_shelf, vehicle_id) VALUES (1, 2, 0, 1, 2, 1);
            INSERT INTO truck (id, axles, slot_aisle, slot_shelf) VALUES (1, 2, 1, 2);
            INSERT INTO voucher (dtype, id, amount) VALUES ('gift', 1, 0)""");
    }

    @Test
    public void anEmbeddedId() {
        assertWatched(Stock.class, new Place(1, 2));
    }

    @Test
    public void anIdClass() {
        assertWatched(Slot.class, new SlotKey(1, 2));
    }

    @Test
    public void joinedInheritance() {
        assertWatched(Vehicle.class, 1);
    }

    @Test
    public void singleTableInheritance() {
        assertWatched(Voucher.class, 1);
    }

    @Test
    public void aPropertyOfASubclass() {
        var old = (Truck) entities.find(Vehicle.class, 1);
        assertLost("axles", () -> fenced(() -> old.axles++));
    }

    @Test
    public void aLazyColumnThatWasNotRead() {
        Parcel old = parcel();
        assertEquals(!IS_ENHANCED, Hibernate.isPropertyInitialized(old, "manifest"));
        assertLost("manifest", () -> fenced(() -> old.manifest = "toys"));
    }

    @Test
    public void aLazyColumnThatIsOutdated() {
        Parcel old = parcel();
        assertEquals("books", old.manifest);
        rival("UPDATE parcel SET manifest = 'toys'");
        assertOutdated("manifest", () -> fenced(() -> save(old)));
    }

    @Test
    public void aReferenceThatIsChangedBeforeTheClaim() {
        entities.getReference(Account.class, 1).empty();
        assertRefused("PENDING_CHANGES", "'balance'", () -> fenced(() -> {}));
    }

    @Test
    public void aReferenceThatIsChangedAndFlushed() {
        transact(() -> entities.getReference(Account.class, 1).empty());
        fenced(() -> account(2).debit());
        assertBalances(0, 70);
    }

    @Test
    public void aReferenceThatIsChangedAfterTheClaim() {
        Account old = entities.getReference(Account.class, 1);
        try {
            fenced(old::empty);
            assertBalances(0, 100); // Hibernate has attached the enhanced reference again
        } catch (LazyInitializationException detached) {
            assertBalances(100, 100);
        }
    }

    @Test
    public void aWriteToAReferenceWithDynamicUpdateIsStoredOrReported() {
        rival("UPDATE stock SET amount = 5");
        Stock old = entities.getReference(Stock.class, new Place(1, 2));
        try {
            fenced(old::reset);
            assertStored(0, "SELECT amount FROM stock");
        } catch (LazyInitializationException | TransactionSystemException refused) {
            assertStored(5, "SELECT amount FROM stock");
        }
    }

    @Test
    public void aValueThatHibernateCannotCopy() {
        document().uncopied.note = "y";
        assertRefused("PENDING_CHANGES", "'uncopied'", () -> fenced(() -> {}));
        Document old = document();
        assertLost("uncopied", () -> fenced(() -> old.uncopied.note = "z"));
    }

    void assertWatched(Class<? extends Counted> type, Object id) {
        String table = type.getSimpleName();
        Counted old = entities.find(type, id);
        fenced(() -> {
            old.add();
            save(old);
        });
        fenced(() -> entities.find(type, id).add());
        assertStored(2, "SELECT amount FROM " + table);
        assertOutdated("amount", () -> fenced(() -> save(old)));
        Counted later = entities.find(type, id);
        assertLost("amount", () -> fenced(later::add));
    }
}
