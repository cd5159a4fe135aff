import dev.fencelock.*;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.support.TransactionTemplate;

/** The player for Java: see ../play.py. */
public class Player {
    static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    static final IOException THROWN = new IOException("of the work");
    static final Map<String, String> URLS = Map.of("postgresql", "jdbc:postgresql://127.0.0.1:%s/%s?user=fencelock",
        "mysql", "jdbc:mariadb://127.0.0.1:%s/%s?user=root", "sqlite", "jdbc:sqlite:%s/%s");
    static final Map<String, Client> clients = new HashMap<>();
    static final Map<String, Lock> locks = new HashMap<>();
    static final Map<String, Fence> grants = new HashMap<>();
    static String driver;
    static DataSource dataSource;
    static Connection own;

    public static void main(String[] args) throws IOException {
        serve(null);
    }

    static void serve(Connection ofWork) throws IOException {
        for (String line; (line = input.readLine()) != null && !line.equals("return");) {
            if (line.equals("throw"))
                throw THROWN;
            System.out.println(outcome(ofWork != null ? ofWork : own, line.split("\t", -1)));
        }
    }

    static String outcome(Connection connection, String[] fields) {
        try {
            return play(connection, fields);
        } catch (LockLost error) {
            return "lost";
        } catch (InvalidArgument error) {
            return "invalid " + error.field();
        } catch (FenceException error) {
            return "fence " + error.reason();
        } catch (Exception error) {
            return error == THROWN ? "thrown" : "error " + error.toString().replace('\n', ' ');
        }
    }

    static String play(Connection connection, String[] fields) throws Exception {
        switch (fields[0]) {
            case "open" -> open(fields[1], URLS.get(fields[2]).formatted(fields[3], fields[4]));
            case "lock" -> {
                return acquire(fields[1], fields[2], fields[3]);
            }
            case "grant" -> grants.put(fields[1], Fence.of(fields[2], Long.parseLong(fields[3])));
            case "release" -> locks.get(fields[1]).close();
            case "fenced" -> fenced(fields[1], fields[2]);
            case "sql", "read" -> {
                return execute(connection, fields[1]);
            }
            case "begin" -> execute(connection, driver.equals("manual") ? "SELECT 1" : "BEGIN");
            case "commit" -> {
                if (connection.getAutoCommit())
                    return execute(connection, "COMMIT");
                connection.commit();
            }
            case "example" -> example(fields[1], locks.get(fields[2]));
            case "habits" -> {
                return habits(Fence.of(locks.get(fields[1])));
            }
            default -> throw new IllegalArgumentException(fields[0]);
        }
        return "ok";
    }

    static void open(String name, String url) throws SQLException {
        if (own != null)
            own.close();
        driver = name;
        dataSource = new DriverManagerDataSource(url);
        own = dataSource.getConnection();
        own.setAutoCommit(!driver.equals("manual"));
    }

    static String acquire(String key, String name, String mode) throws InterruptedException {
        var options = Map.of("exclusive", new LockOptions(), "shared", new LockOptions().shared(),
            "counted", new LockOptions().permits(2), "fast", new LockOptions().fast());
        Client client = clients.computeIfAbsent(key, unused -> new Client(
            new ClientOptions().ttl(Duration.ofMinutes(10)).timeout(Duration.ofMinutes(1))));
        locks.put(key, client.acquire(name, Duration.ofMinutes(1), options.get(mode)));
        return String.valueOf(locks.get(key).token());
    }

    static Fence fenceOf(String key, String resource) {
        if (grants.containsKey(key))
            return grants.get(key);
        return resource.isEmpty() ? Fence.of(locks.get(key)) : Fence.of(locks.get(key), resource);
    }

    static void fenced(String keys, String resource) throws SQLException, IOException {
        Fence fence = Stream.of(keys.split(",")).map(key -> fenceOf(key, resource)).reduce(Fence::and).orElseThrow();
        Fence.Work<IOException> work = connection -> {
            System.out.println("working");
            serve(connection);
        };
        if (driver.equals("source"))
            fence.run(dataSource, work);
        else
            fence.run(own, work);
    }

    static String execute(Connection connection, String sql) throws SQLException {
        try (var statement = connection.createStatement()) {
            if (!statement.execute(sql))
                return "ok";
            var rows = statement.getResultSet();
            return rows.next() ? rows.getString(1) : "no row";
        }
    }

    static void example(String number, Lock lock) throws SQLException {
        var jdbc = new JdbcTemplate(dataSource);
        var transactions = new TransactionTemplate(new DataSourceTransactionManager(dataSource));
        if (number.equals("0")) {
            // EXAMPLE 0
        } else {
            // EXAMPLE 1
        }
    }

    /** The result of the work is returned, the auto-commit mode is kept, and join() needs a transaction. */
    static String habits(Fence fence) throws SQLException {
        if (fence.call(own, connection -> 7) != 7 || own.getAutoCommit() == driver.equals("manual"))
            return "the result or the auto-commit mode has changed";
        try (Connection connection = dataSource.getConnection()) {
            fence.join(connection);
            return "join() passes in auto-commit mode";
        } catch (FenceException error) {
            return error.reason().equals("NO_TRANSACTION") ? "ok" : error.reason();
        }
    }
}
