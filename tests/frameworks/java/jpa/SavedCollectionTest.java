package jpa;

import java.util.HashSet;
import java.util.Set;
import jpa.Model.*;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** A caller saves its old account, with loaded collections, after those of the current account have changed. */
public class SavedCollectionTest extends Request {
    Account old;

    @BeforeEach
    public void load() {
        rival("INSERT INTO account_tags VALUES (1, 'first')");
        old = account(1);
        old.lines.size();
        old.tags.size();
    }

    @Test
    public void aNewChild() {
        assertOutdated("lines", () -> saveAfter(() -> {
            account(1).lines.size();
            account(1).addLine();
        }));
    }

    @Test
    public void aNewChildInEachCopy() {
        assertOutdated("lines", () -> saveAfter(() -> {
            account(1).addLine();
            old.addLine();
        }));
    }

    @Test
    public void aNewElement() {
        assertOutdated("tags", () -> saveAfter(() -> account(1).tags.add("new")));
    }

    @Test
    public void aRemovedElement() {
        assertOutdated("tags", () -> saveAfter(() -> account(1).tags.remove("first")));
    }

    @Test
    public void aReplacedSet() {
        assertOutdated("tags", () -> saveAfter(() -> account(1).tags = new HashSet<>(Set.of("new"))));
    }

    @Test
    public void flushedChangesAreKept() {
        saveAfter(() -> {
            account(1).addLine();
            account(1).tags.add("new");
            entities.flush();
        });
        assertStored(1, "SELECT count(*) FROM line");
        assertStored(2, "SELECT count(*) FROM account_tags");
    }

    @Test
    public void aSecondSaveWouldInsertTheChildAgain() {
        saveAfter(old::addLine);
        assertOutdated("lines", () -> saveAfter(old::debit));
        assertStored(1, "SELECT count(*) FROM line");
    }

    @Test
    public void aNewChildIsChangedAfterTheSave() {
        assertLost("account", () -> fenced(() -> {
            old.addLine();
            save(old);
            old.lines.iterator().next().account = account(2);
        }));
    }

    @Test
    public void aSecondSaveCannotRemoveWhatTheFirstHasAdded() {
        saveAfter(() -> old.tags.add("new"));
        assertLost("tags", () -> saveAfter(() -> old.tags.remove("new")));
        assertStored(2, "SELECT count(*) FROM account_tags");
    }

    @Test
    public void aSaveIsRepeatedAfterARollback() {
        fencedAndRolledBack(() -> {
            old.tags.add("new");
            save(old);
        });
        saveAfter(() -> old.tags.add("new"));
        assertStored(2, "SELECT count(*) FROM account_tags");
    }

    void saveAfter(Runnable change) {
        fenced(() -> {
            change.run();
            save(old);
        });
    }
}
