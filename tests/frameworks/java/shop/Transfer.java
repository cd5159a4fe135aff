package shop;

import dev.fencelock.Client;
import dev.fencelock.Fence;
import dev.fencelock.FenceStore;
import dev.fencelock.Lock;
import dev.fencelock.spring.SpringFence;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import org.hibernate.Session;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.transaction.TransactionStatus;

/** A request of transfers.py. The page's recipes run with the transaction and the claim of each library. */
class Transfer extends Payment {
    record Due(String invoiceId, long accountId) {}

    final Client client = Shop.bean(Client.class);
    final boolean isJob;
    Consumer<Fence> claim = SpringFence::fence;

    Transfer(String library, String invoiceId, String mode, boolean isJob) {
        super(library, invoiceId, mode);
        this.isJob = isJob;
    }

    @Override
    void pay() throws InterruptedException {
        if (isJob) {
            try (Lock job = client.acquire("billing", Duration.ofMinutes(1))) {
                // RECIPE job
            }
        } else {
            step("loaded");
            // RECIPE transfer
        }
    }

    List<Due> listOpenInvoices() {
        List<Due> open = jdbc.query("SELECT id, account_id FROM invoice WHERE NOT paid ORDER BY id",
            (row, number) -> new Due(row.getString(1), row.getLong(2)));
        step("loaded");
        return open;
    }

    void credit(long accountId, Invoice invoice) {
        if (entities != null)
            entities.find(Account.class, accountId).balance += invoice.cents;
        else
            update("UPDATE account SET balance = balance + ? WHERE id = " + accountId, invoice.cents);
    }

    void transact(Consumer<TransactionStatus> work) {
        if (mode.equals("cached"))
            claim = fence -> fence.claim(jdbc::execute, FenceStore.POSTGRESQL); // This clears no cache.
        switch (library) {
            case "Hibernate" -> transactWithJpa(work);
            case "PlainJdbc" -> transactWithJdbc(work);
            default -> transactions.executeWithoutResult(work);
        }
    }

    void transactWithJpa(Consumer<TransactionStatus> work) {
        try (var fresh = factory.createEntityManager()) {
            if (!mode.equals("cached"))
                entities = fresh;
            claim = fence -> entities.unwrap(Session.class).doWork(fence::claim);
            entities.getTransaction().begin();
            work.accept(null);
            entities.getTransaction().commit();
        }
    }

    void transactWithJdbc(Consumer<TransactionStatus> work) {
        try (Connection connection = dataSource.getConnection()) {
            connection.setAutoCommit(false);
            jdbc = new JdbcTemplate(new SingleConnectionDataSource(connection, true));
            claim = fence -> fence.claim(connection);
            work.accept(null);
            connection.commit();
        } catch (SQLException error) {
            throw new IllegalStateException(error);
        }
    }
}
