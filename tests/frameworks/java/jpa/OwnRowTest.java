package jpa;

import java.math.BigDecimal;
import java.time.*;
import java.util.*;
import jpa.Model.*;
import org.junit.jupiter.api.Test;

/** A program inserts a row, claims, and saves the same object, whose values the database has stored in its own way. */
public class OwnRowTest extends Request {
    final Parcel parcel = new Parcel();

    @Test
    public void roundedValuesAndATimeOfModification() {
        parcel.packed = LocalDateTime.now().withNano(123_456_789);
        parcel.fee = new BigDecimal("1.005");
        insertAndScan(3);
    }

    @Test
    public void manyTypes() {
        parcel.weekday = DayOfWeek.MONDAY;
        parcel.tracking = UUID.randomUUID();
        parcel.due = LocalDate.now();
        parcel.sent = OffsetDateTime.now(ZoneOffset.ofHours(2));
        parcel.ordered = new Date();
        parcel.barcode = new byte[3];
        parcel.stops = new String[] {"Oslo"};
        parcel.carriers = new ArrayList<>(List.of("rail"));
        parcel.customs = new SerializableDetails();
        parcel.manifest = "books";
        parcel.address = new Address();
        parcel.address.postage = BigDecimal.TEN;
        parcel.events.add("packed");
        parcel.depots.put("first", parcel.address);
        parcel.account = entities.getReference(Account.class, 1);
        insertAndScan(1);
    }

    @Test
    public void anEmptyEmbeddable() {
        parcel.address = new Address();
        insertAndScan(1);
    }

    @Test
    public void jsonWhoseKeysTheDatabaseSorts() {
        var document = new Document();
        document.id = 2;
        document.map = new LinkedHashMap<>();
        document.map.put("zzz", 1);
        document.map.put("a", 2);
        transact(() -> entities.persist(document));
        fenced(() -> {
            document.edits++;
            save(document);
        });
        assertStored(1, "SELECT edits FROM document WHERE id = 2");
    }

    @Test
    public void aTriggerCountsAsARival() {
        rival("CREATE FUNCTION set_code() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.code = 7; RETURN NEW; END'");
        rival("CREATE TRIGGER code BEFORE INSERT OR UPDATE ON parcel FOR EACH ROW EXECUTE FUNCTION set_code()");
        try {
            assertOutdated("code", () -> insertAndScan(1));
        } finally {
            rival("DROP FUNCTION set_code CASCADE");
        }
    }

    void insertAndScan(int scans) {
        parcel.id = 2;
        transact(() -> {
            entities.persist(parcel);
            for (int scan = 1; scan <= scans; scan++) {
                entities.flush();
                claim(scan);
                parcel.scans++;
                save(parcel);
            }
        });
        assertStored(scans, "SELECT scans FROM parcel WHERE id = 2");
    }
}
