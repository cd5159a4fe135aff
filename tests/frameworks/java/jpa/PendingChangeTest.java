package jpa;

import static org.junit.jupiter.api.Assertions.*;

import dev.fencelock.FenceException;
import java.math.BigDecimal;
import java.util.*;
import jpa.Model.*;
import org.junit.jupiter.api.Test;

/** A claim refuses the changes that it would discard, and nothing else. */
public class PendingChangeTest extends Request {
    static final Map<String, Runnable> CHANGES = Map.of(
        "'balance' of .*Account 1", () -> account(1).debit(),
        "'converted'", () -> document().converted.note = "y",
        "'plain'", () -> document().plain.note = "y",
        "'tags'", () -> account(1).tags.add("new"),
        "'events'", () -> parcel().events = new ArrayList<>(List.of("new")),
        "'lines'", () -> account(1).addLine(),
        "'account'", () -> invoice(1).account = account(2),
        "was added", () -> entities.persist(new Account()),
        "was removed", () -> entities.remove(invoice(1)),
        "before the claim", () -> entities.remove(entities.getReference(Invoice.class, 2)));

    @Test
    public void columnsWithoutEqualsAreNoChange() {
        document().remarks.size();
        fenced(() -> account(1).debit());
        assertBalances(70, 100);
    }

    @Test
    public void whatAFlushWouldNotWriteIsNoChange() {
        document();
        parcel().origin = "Oslo";
        parcel().fee = new BigDecimal("1.0");
        fenced(() -> account(1).debit());
        assertBalances(70, 100);
    }

    @Test
    public void eachChangeIsFoundEvenAmongColumnsWithoutEquals() {
        CHANGES.forEach((message, change) -> assertRefused("PENDING_CHANGES", message, () -> transact(() -> {
            document();
            change.run();
            claim(1);
        })));
    }

    @Test
    public void aFlushedChangeIsNoObstacle() {
        for (Runnable change : CHANGES.values()) {
            resetRows(2);
            flushAndClaim(change);
        }
    }

    @Test
    public void aNewChildOnTheInverseSideOfAOneToOne() {
        assertFound("receipt", () -> parcel().addReceipt());
        flushAndClaim(() -> parcel().addReceipt());
        assertStored(1, "SELECT count(*) FROM receipt");
    }

    @Test
    public void anOrphanOnTheInverseSideOfAOneToOne() {
        rival("INSERT INTO receipt (id, parcel_id) VALUES (0, 1)");
        Runnable orphan = () -> {
            assertNotNull(parcel().receipt);
            parcel().receipt = null;
        };
        assertFound("receipt", orphan);
        flushAndClaim(orphan);
        assertStored(0, "SELECT count(*) FROM receipt");
    }

    @Test
    public void theCollectionOfARowThatIsAlreadyInserted() {
        Runnable insert = () -> {
            var line = new Line();
            line.labels.add("new");
            entities.persist(line);
        };
        assertFound("labels", insert);
        flushAndClaim(insert);
        assertStored(1, "SELECT count(*) FROM line_labels");
    }

    void flushAndClaim(Runnable change) {
        transact(() -> {
            document();
            change.run();
            entities.flush();
            claim(1);
        });
        assertEquals(List.of(), log);
    }

    void assertFound(String property, Runnable change) {
        transactions.executeWithoutResult(status -> {
            status.setRollbackOnly();
            change.run();
            assertRefused("PENDING_CHANGES", "'" + property + "'", () -> claim(1));
        });
    }
}
