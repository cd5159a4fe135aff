import dev.fencelock.Fence;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.TransactionManager;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.XAConnection;
import org.postgresql.xa.PGXADataSource;

/** JtaRollback URL: lets PostgreSQL refuse one-phase and two-phase commits under Narayana, and prints whether each can be retried. */
public class JtaRollback {
    public static void main(String[] arguments) throws Exception {
        var database = new PGXADataSource();
        database.setUrl(arguments[0]);
        TransactionManager transactions = com.arjuna.ats.jta.TransactionManager.transactionManager();
        for (int branches = 1; branches <= 2; branches++) {
            for (String state : new String[] {"40001", "23505"}) {
                transactions.begin();
                for (int i = 0; i < branches; i++) {
                    XAConnection branch = database.getXAConnection();
                    Connection connection = branch.getConnection();
                    transactions.getTransaction().enlistResource(branch.getXAResource());
                    connection.createStatement().execute("INSERT INTO public.refused VALUES ('" + state + "')");
                }
                try {
                    transactions.commit();
                } catch (RollbackException | HeuristicMixedException error) {
                    System.out.println(state + ": cause " + error.getCause() + ", " + Fence.isRetryable(new Exception(error)));
                }
            }
        }
        var ofWork = new IllegalStateException("a bug");
        ofWork.addSuppressed(new SQLException("the rollback has failed", "08006"));
        System.out.println("clean-up: " + Fence.isRetryable(ofWork));
        System.exit(0);
    }
}
