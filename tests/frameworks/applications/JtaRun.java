import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import io.agroal.api.AgroalDataSource;
import io.agroal.api.configuration.supplier.AgroalDataSourceConfigurationSupplier;
import io.agroal.narayana.NarayanaTransactionIntegration;
import jakarta.transaction.TransactionManager;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import javax.sql.XAConnection;
import org.postgresql.xa.PGXADataSource;

/** JtaRun POSTGRESQL_URL MARIADB_URL: calls Fence.run() inside and outside transactions of Narayana, and prints each outcome. */
public class JtaRun {
    static final TransactionManager transactions = com.arjuna.ats.jta.TransactionManager.transactionManager();
    static final Fence fence = Fence.of("account/7", 5);

    interface Call {
        void run() throws Exception;
    }

    public static void main(String[] arguments) throws Exception {
        play("postgresql", agroal(arguments[0], org.postgresql.Driver.class));
        play("postgresql xa", agroal(arguments[0], PGXADataSource.class));
        play("mariadb", agroal(arguments[1], org.mariadb.jdbc.Driver.class));
        play("mariadb xa", agroal(arguments[1], org.mariadb.jdbc.MariaDbDataSource.class));

        var database = new PGXADataSource();
        database.setUrl(arguments[0]);
        XAConnection branch = database.getXAConnection();
        Connection connection = branch.getConnection();
        transactions.begin();
        transactions.getTransaction().enlistResource(branch.getXAResource());
        System.out.println("without a pool: " + outcome(() -> fence.run(connection, JtaRun::pay)));
        transactions.commit();
        System.exit(0);
    }

    /** Each transaction commits, as a framework's does after a checked exception. */
    static void play(String name, DataSource pool) throws Exception {
        transactions.begin();
        String first = outcome(() -> fence.run(pool, JtaRun::pay));
        try (Connection connection = pool.getConnection()) {
            fence.claim(connection);
            pay(connection);
        }
        String afterWrite = outcome(() -> fence.run(pool, JtaRun::pay));
        transactions.commit();
        try (Connection connection = pool.getConnection()) {
            connection.setAutoCommit(false);
            String outside = outcome(() -> fence.run(connection, JtaRun::pay));
            int payments = connection.createStatement().executeUpdate("DELETE FROM paid");
            connection.commit();
            System.out.println(name + ": " + first + ", " + afterWrite + ", " + outside + ", " + payments + " payments");
        }
    }

    static void pay(Connection connection) throws SQLException {
        connection.createStatement().execute("INSERT INTO paid VALUES (1)");
    }

    static String outcome(Call call) {
        try {
            call.run();
            return "ok";
        } catch (Exception error) {
            return error instanceof FenceException refusal ? refusal.reason() : error.toString();
        }
    }

    /** The pool of Quarkus. */
    static DataSource agroal(String url, Class<?> driver) throws SQLException {
        var registry = new com.arjuna.ats.internal.jta.transaction.arjunacore.TransactionSynchronizationRegistryImple();
        return AgroalDataSource.from(new AgroalDataSourceConfigurationSupplier().connectionPoolConfiguration(pool -> pool
            .maxSize(2).transactionIntegration(new NarayanaTransactionIntegration(transactions, registry))
            .connectionFactoryConfiguration(factory -> factory.jdbcUrl(url).connectionProviderClass(driver))));
    }
}
