import dev.fencelock.*;
import dev.fencelock.spring.SpringFence;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.logging.Logger;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.transaction.support.TransactionTemplate;

/** The player for Java: see ../play.py. tests/frameworks/java builds and runs it. */
public class Player {
    static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    static final IOException THROWN = new IOException("of the work");
    static final Map<String, String> URLS = Map.of("postgresql", "jdbc:postgresql://127.0.0.1:%s/%s?user=fencelock",
        "mysql", "jdbc:mariadb://127.0.0.1:%s/%s?user=root", "sqlite", "jdbc:sqlite:%s/%s",
        "h2", "jdbc:h2:tcp://127.0.0.1:%s/mem:%s");
    static final Map<String, String> URL_OPTIONS = Map.of("prepared", "&useServerPrepStmts=true",
        "autosave", "&autosave=conservative", "unprepared", "&prepareThreshold=0");
    static final Map<String, Client> clients = new HashMap<>();
    static final Map<String, Lock> locks = new HashMap<>();
    static final Map<Lock, FencedLock> plainLocks = new HashMap<>();
    static final Map<String, Fence> grants = new HashMap<>();
    static String driver;
    static FenceStore store;
    static DataSource dataSource;
    static Connection own;
    static FenceException latestRefusal;
    /** The error of the latest "lost", as its caller got it. */
    static RuntimeException latestLoss;

    public static void main(String[] args) throws IOException {
        serve(null);
    }

    static void serve(Connection ofWork) throws IOException {
        for (String line; (line = input.readLine()) != null && !line.equals("return");) {
            if (line.equals("throw"))
                throw THROWN;
            if (line.equals("rethrow"))
                throw latestLoss;
            if (line.equals("rethrow\twrapped"))
                throw new IllegalStateException("of the application", latestLoss);
            System.out.println(outcome(ofWork != null ? ofWork : own, line.split("\t", -1)));
        }
    }

    static String outcome(Connection connection, String[] fields) {
        try {
            return play(connection, fields);
        } catch (InvalidArgument error) {
            return "invalid " + error.field();
        } catch (FenceException error) {
            latestRefusal = error;
            return error.reason().equals("CLAIM_FAILED") ? "error " + error.getMessage() : "fence " + error.reason();
        } catch (Exception error) {
            if (error instanceof RuntimeException unchecked && lossIn(error) != null) {
                latestLoss = unchecked;
                return "lost";
            }
            return error == THROWN ? "thrown" : "error " + error.toString().replace('\n', ' ');
        }
    }

    static LockLost lossIn(Throwable error) {
        return error == null || error instanceof LockLost ? (LockLost) error : lossIn(error.getCause());
    }

    static String play(Connection connection, String[] fields) throws Exception {
        switch (fields[0]) {
            case "open" -> {
                store = fields[2].equals("h2") ? null : FenceStore.valueOf(fields[2].toUpperCase(Locale.ROOT));
                open(fields[1], URLS.get(fields[2]).formatted(fields[3], fields[4]));
            }
            case "lock" -> {
                return acquire(fields[1], fields[2], fields[3]);
            }
            case "grant" -> grants.put(fields[1], Fence.of(fields[2], Long.parseLong(fields[3])));
            case "block" -> {
                Lock lock = clients.get("a").acquire(fields[2], Duration.ofMinutes(1));
                locks.put(fields[1], lock);
                lock.runAndClose(unused -> sendReceipt());
            }
            case "check" -> locks.get(fields[1]).check(Duration.ofMillis(fields.length > 2 ? Long.parseLong(fields[2]) : 0));
            case "release" -> release(locks.get(fields[1]));
            case "token" -> {
                return String.valueOf(locks.get(fields[1]).token());
            }
            case "await_loss" -> {
                while (locks.get(fields[1]).loss().isEmpty())
                    Thread.sleep(5);
            }
            case "await_signal" -> locks.get(fields[1]).whenLost().thenRun(() -> {}).join();
            case "log" -> {
                Lock lock = locks.get(fields[1]);
                List.of(lock, lock.token(), lock.fastToken(), lock.name(), lock.members(), lock.mode(), lock.slots(),
                    lock.leaseId(), lock.remaining(), lock.isValid(), lock.loss(), lock.whenLost().isDone()).toString();
            }
            case "is_valid" -> {
                return locks.get(fields[1]).isValid() ? "1" : "0";
            }
            case "last_retry" -> {
                return (Fence.isRetryable(latestLoss) ? "1" : "0") + (Fence.isRetryableAfterCommit(latestLoss) ? "1" : "0");
            }
            case "last_refusal" -> {
                return latestRefusal.getMessage();
            }
            case "last_loss" -> {
                return latestLoss.getMessage();
            }
            case "last_commit" -> {
                return lossIn(latestLoss).commit().name().toLowerCase(Locale.ROOT);
            }
            case "fenced" -> fenced(fenceOf(fields[1], fields[2], fields.length > 3 ? fields[3] : ""));
            case "transaction" -> transact();
            case "claim" -> claim(fenceOf(fields[1], "", fields[2]));
            case "claim_in_savepoint" -> claimInSavepoint(fenceOf(fields[1], "", fields[2]));
            case "sql", "read" -> {
                return execute(connection, fields[1]);
            }
            case "begin" -> execute(connection, driver.equals("manual") ? "SELECT 1" : "BEGIN");
            case "commit" -> {
                if (connection.getAutoCommit())
                    return execute(connection, "COMMIT");
                connection.commit();
            }
            case "example" -> retryLoop(clients.get(fields[2]));
            case "kit" -> {
                byte[] kit = store.kit().getBytes(StandardCharsets.UTF_8);
                return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(kit));
            }
            case "habits" -> {
                theWorkCannotCommit();
                aFailedRollbackHidesNoError();
                workThatIgnoresItsConnectionIsLogged();
                if (!own.getMetaData().getDatabaseProductName().equals("SQLite"))
                    aLaterJoinNeedsAClaimedToken();
                if (store == FenceStore.MYSQL) {
                    aDriverThatFailsOverWritesNothingWithoutItsClaim();
                    aSetThatWaitsForItsSecondNameSeesThatCommit();
                }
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
        dataSource = new DriverManagerDataSource(url + URL_OPTIONS.getOrDefault(name, ""));
        own = dataSource.getConnection();
        own.setAutoCommit(!driver.equals("manual"));
    }

    static String acquire(String key, String name, String mode) throws InterruptedException {
        var options = Map.of("exclusive", new LockOptions(), "shared", new LockOptions().shared(),
            "counted", new LockOptions().permits(2), "fast", new LockOptions().fast(),
            "several", new LockOptions().permits(4).take(2), "lease", new LockOptions().lease(Duration.ofMinutes(10)));
        Client client = clients.computeIfAbsent(key, unused -> new Client(
            new ClientOptions().ttl(Duration.ofSeconds(mode.equals("lease") ? 1 : 600)).timeout(Duration.ofMinutes(1))));
        var set = List.of(Member.exclusive(name + "/written"), Member.shared(name + "/read"));
        locks.put(key, switch (mode) {
            case "set" -> client.acquireSet(set, Duration.ofMinutes(1), new LockOptions());
            case "plain" -> holdOf(client.reentrantLock(name));
            default -> client.acquire(name, Duration.ofMinutes(1), options.get(mode));
        });
        return String.valueOf(locks.get(key).token());
    }

    static Lock holdOf(FencedLock plain) {
        plain.lock();
        plainLocks.put(plain.hold(), plain);
        return plain.hold();
    }

    static void release(Lock lock) {
        if (plainLocks.containsKey(lock))
            plainLocks.remove(lock).unlock();
        else
            lock.close();
    }

    static Fence fenceOf(String key, String resource) {
        if (grants.containsKey(key))
            return grants.get(key);
        return resource.isEmpty() ? Fence.of(locks.get(key)) : Fence.of(locks.get(key), resource);
    }

    static Fence fenceOf(String keys, String resource, String wait) {
        Fence fence = Stream.of(keys.split(",")).map(key -> fenceOf(key, resource)).reduce(Fence::and).orElseThrow();
        if (wait.isEmpty())
            return fence;
        return fence.waitAtMost(wait.equals("forever") ? Client.FOREVER : Duration.ofMillis(Long.parseLong(wait)));
    }

    static void claim(Fence fence) {
        switch (store == null && driver.equals("source") ? "connection" : driver) { // H2 has no FenceStore
            case "spring" -> SpringFence.fence(fence);
            case "prepared" -> fence.claim(Player::executePrepared, store);
            case "autocommit", "manual", "autosave" -> fence.claim(own);
            case "connection" -> fence.claim(DataSourceUtils.getConnection(dataSource));
            default -> fence.claim(new JdbcTemplate(dataSource)::execute, store);
        }
    }

    static void claimInSavepoint(Fence fence) {
        var nested = new TransactionTemplate(new DataSourceTransactionManager(dataSource));
        nested.setPropagationBehavior(TransactionTemplate.PROPAGATION_NESTED);
        nested.execute(_ -> {
            claim(fence);
            return null;
        });
    }

    static void transact() throws IOException {
        boolean usesOwn = driver.equals("autocommit") || driver.equals("manual") || driver.equals("autosave");
        var source = usesOwn ? new SingleConnectionDataSource(own, true) : dataSource;
        IOException failure = new TransactionTemplate(new DataSourceTransactionManager(source)).execute(status -> {
            try {
                System.out.println("working");
                serve(DataSourceUtils.getConnection(source));
                return null;
            } catch (IOException error) {
                status.setRollbackOnly();
                return error;
            }
        });
        if (failure != null)
            throw failure;
    }

    static void fenced(Fence fence) throws SQLException, IOException {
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

    /** Wraps the driver's error, as some pools and proxies do. */
    static void executePrepared(String sql) throws SQLException {
        Connection connection = DataSourceUtils.getConnection(dataSource);
        try (var statement = connection.prepareStatement(sql)) {
            statement.execute();
        } catch (SQLException error) {
            throw new SQLException(error);
        } finally {
            DataSourceUtils.releaseConnection(connection, dataSource);
        }
    }

    static void prepare(Lock lock) throws IOException {
        locks.put("held", lock);
        sendReceipt();
    }

    static boolean isPaid(Connection connection) throws SQLException {
        return !execute(connection, "SELECT count(*) FROM payment WHERE amount = 10").equals("0");
    }

    static void debit(Connection connection) throws SQLException, IOException {
        execute(connection, "INSERT INTO payment VALUES (10)");
        sendReceipt();
    }

    static void sendReceipt() throws IOException {
        System.out.println("working");
        serve(null);
    }

    static void retryLoop(Client client) throws Exception {
        // RECIPE jdbc without delay
    }

    static void expectRefusal(String text, Fence.Work<SQLException> work, Connection connection) throws SQLException {
        try {
            work.run(connection);
        } catch (FencelockException error) {
            if (error.getMessage().contains(text))
                return;
            throw error;
        }
        throw new IllegalStateException("not refused: " + text);
    }

    static void theWorkCannotCommit() throws SQLException {
        Fence.of("batches", 1).run(own, connection -> {
            expectRefusal("would end", Connection::commit, connection);
            expectRefusal("would end", same -> same.setAutoCommit(true), connection);
            expectRefusal("in progress", same -> Fence.of("batches", 1).run(same, unused -> {}), connection);
        });
    }

    static void aFailedRollbackHidesNoError() throws SQLException {
        try (Connection real = dataSource.getConnection()) {
            var pooled = (Connection) Proxy.newProxyInstance(Player.class.getClassLoader(), new Class<?>[] {Connection.class},
                (proxy, method, arguments) -> {
                    if (method.getName().equals("rollback"))
                        throw new IllegalStateException("of the pool");
                    return method.invoke(real, arguments);
                });
            expectRefusal("of the work", same -> Fence.of("rollback", 1).run(same, unused -> {
                throw new LockLost("of the work");
            }), pooled);
        }
    }

    static void workThatIgnoresItsConnectionIsLogged() throws SQLException {
        Fence fence = Fence.of("template", 1);
        var warnings = new ArrayList<String>();
        Logger log = Logger.getLogger("dev.fencelock");
        log.setFilter(record -> !warnings.add(record.getMessage()));
        fence.run(dataSource, _ -> new JdbcTemplate(dataSource).execute("SELECT 1"));
        fence.run(dataSource, emptyBatch -> {});
        fence.run(dataSource, connection -> execute(connection, "SELECT 1"));
        fence.run(own, _ -> {}); // The work can reach the application's own connection without the argument.
        log.setFilter(null);
        if (warnings.stream().filter(text -> text.contains("did not use its connection")).count() != 2)
            throw new IllegalStateException("the warnings are " + warnings);
    }

    static void aDriverThatFailsOverWritesNothingWithoutItsClaim() throws SQLException {
        String url = ((DriverManagerDataSource) dataSource).getUrl().replace("mariadb:", "mariadb:sequential:");
        for (String option : List.of("transactionReplay=false", "transactionReplay=true")) {
            try (Connection paused = DriverManager.getConnection(url + "&" + option);
                 Connection next = dataSource.getConnection()) {
                paused.setAutoCommit(false);
                Fence.of(option, 1).claim(paused);
                execute(next, "KILL " + execute(paused, "SELECT connection_id()"));
                Fence.of(option, 2).run(next, unused -> {});
                execute(paused, "INSERT INTO payment VALUES (1)");
                throw new IllegalStateException("a stale holder has written, with " + option);
            } catch (SQLException error) {
                if (!Fence.isRetryable(error))
                    throw error;
            }
        }
    }

    static void aSetThatWaitsForItsSecondNameSeesThatCommit() throws Exception {
        try (Connection earlier = dataSource.getConnection()) {
            earlier.setAutoCommit(false);
            Fence.of("set/2", 1).claim(earlier);
            execute(earlier, "INSERT INTO payment VALUES (77)");
            var later = new FutureTask<>(() -> Fence.of("set/1", 2).and(Fence.of("set/2", 2))
                .call(dataSource, connection -> execute(connection, "SELECT count(*) FROM payment WHERE amount = 77")));
            new Thread(later).start();
            while (!later.isDone() && execute(earlier, "SELECT count(*) FROM information_schema.processlist "
                + "WHERE info LIKE 'INSERT INTO fencelock_fence%' AND time >= 1").equals("0"))
                Thread.sleep(20);
            earlier.commit();
            if (!later.get().equals("1"))
                throw new IllegalStateException("the set has read an old snapshot");
        }
    }

    static void aLaterJoinNeedsAClaimedToken() throws SQLException {
        Fence first = Fence.of("first", 2), second = Fence.of("second", 2);
        joinInOneTransaction(first.and(second), first, second);
        expectRefusal("in progress", unused -> joinInOneTransaction(first, Fence.of("second", 3)), null);
        expectRefusal("higher token", unused -> joinInOneTransaction(first, Fence.of("second", 1)), null);
    }

    static void joinInOneTransaction(Fence... fences) {
        new TransactionTemplate(new DataSourceTransactionManager(dataSource)).execute(status -> {
            for (Fence fence : fences) {
                fence.join(DataSourceUtils.getConnection(dataSource));
                new JdbcTemplate(dataSource).queryForList("SELECT * FROM invoice");
            }
            return null;
        });
    }

    static Fence fenceWithNames(int first, int count) {
        return count == 1 ? Fence.of("many/" + first, 1)
            : fenceWithNames(first, count / 2).and(fenceWithNames(first + count / 2, count - count / 2));
    }

    /** The result of the work is returned, the auto-commit mode is kept, and join() needs a transaction. */
    static String habits(Fence fence) throws SQLException {
        if (fence.call(own, connection -> 7) != 7 || own.getAutoCommit() == driver.equals("manual"))
            return "the result or the auto-commit mode has changed";
        if (store == FenceStore.POSTGRESQL && fenceWithNames(0, 10_001).call(own, connection -> 7) != 7)
            return "a fence with too many names for parameters has no result";
        try (Connection connection = dataSource.getConnection()) {
            fence.join(connection);
            return "join() passes in auto-commit mode";
        } catch (FenceException error) {
            return error.reason().equals("NO_TRANSACTION") ? "ok" : error.reason();
        }
    }
}
