import dev.fencelock.Client;
import dev.fencelock.Fence;
import dev.fencelock.Lock;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.PutOption;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/** MainJob FENCELOCK ETCD PREVIOUS. bench/compare/main_job.py describes it. An instance is one worker. */
final class MainJob {
    private static final Duration WAIT = Duration.ofMinutes(1);
    private static final long LEASE_S = 3600;
    private static final Map<String, Connection> CONNECTIONS = new HashMap<>();

    private final String database;
    private final List<String> stems;
    private final String turn;
    private final Connection connection;
    private final Map<String, String> sql = new HashMap<>();
    private List<String> names;
    private long jobs;

    public static void main(String[] args) throws Exception {
        Client client = new Client(args[0]);
        Client previousClient = new Client(args[2]);
        var etcd = io.etcd.jetcd.Client.builder().endpoints("http://" + args[1]).build();
        PutOption leased = PutOption.builder().withLeaseId(etcd.getLeaseClient().grant(LEASE_S).get().getID()).build();
        Load.serve(word -> {
            String[] parts = word.split(":", -1);
            MainJob worker = new MainJob(parts[0], parts[1], List.of(parts[3].split(",")), parts[4]);
            Load.Guard job = switch (parts[2]) {
                case "bare" -> section -> worker.workAndCommit();
                case "advisory" -> section -> worker.advisory();
                case "etcd" -> section -> worker.etcd(etcd.getKVClient(), leased);
                case "fenced" -> section -> worker.fenced(client);
                case "previous" -> section -> worker.fenced(previousClient);
                case "claim" -> section -> worker.claim(client);
                default -> throw new IllegalArgumentException("unknown way: " + parts[2]);
            };
            return section -> {
                worker.chooseNames();
                job.underLock(section);
            };
        });
    }

    private MainJob(String database, String port, List<String> names, String turn) {
        this.database = database;
        this.names = names;
        this.stems = names;
        this.turn = turn;
        connection = CONNECTIONS.computeIfAbsent(port + ":" + names.get(0), key -> connect(database, port));
        for (String purpose : List.of("read", "write", "advisory", "fence")) {
            sql.put(purpose, System.getenv(database + "_" + purpose + "_" + names.size()));
        }
    }

    private static Connection connect(String database, String port) {
        String path = database.equals("postgresql") ? "/postgres?user=fencelock" : "/payouts?user=root";
        try {
            Connection connection = DriverManager.getConnection("jdbc:" + database + "://127.0.0.1:" + port + path);
            connection.setAutoCommit(false);
            return connection;
        } catch (SQLException error) {
            throw new IllegalStateException(error);
        }
    }

    private void chooseNames() {
        if (!turn.isEmpty()) {
            String suffix = "/" + turn + "/" + ++jobs;
            names = stems.stream().map(stem -> stem + suffix).toList();
        }
    }

    private PreparedStatement executed(Connection on, String purpose, Object... values) throws SQLException {
        PreparedStatement statement = on.prepareStatement(sql.get(purpose));
        for (int i = 0; i < values.length; i++) {
            statement.setObject(i + 1, values[i]);
        }
        statement.execute();
        return statement;
    }

    private void work(Connection on) throws SQLException {
        try (PreparedStatement read = executed(on, "read", stems.get(0)); ResultSet account = read.getResultSet()) {
            account.next();
            executed(on, "write", account.getInt(1) + 1, stems.get(0)).close();
        }
    }

    private void workAndCommit() throws SQLException {
        work(connection);
        connection.commit();
    }

    private void advisory() throws SQLException {
        executed(connection, "advisory", names.toArray()).close();
        workAndCommit();
        if (database.equals("mariadb")) {
            try (Statement release = connection.createStatement()) {
                release.execute("DO RELEASE_ALL_LOCKS()");
            }
        }
    }

    private void etcd(KV kv, PutOption leased) throws Exception {
        List<ByteSequence> keys = names.stream().map(name -> ByteSequence.from(name.getBytes())).toList();
        TxnResponse granted = kv.txn()
            .If(keys.stream().map(key -> new Cmp(key, Cmp.Op.EQUAL, CmpTarget.createRevision(0))).toArray(Cmp[]::new))
            .Then(keys.stream().map(key -> Op.put(key, ByteSequence.EMPTY, leased)).toArray(Op[]::new))
            .commit().get();
        if (!granted.isSucceeded()) {
            throw new IllegalStateException("etcd's lock is held");
        }
        long token = granted.getHeader().getRevision();
        executed(connection, "fence", names.stream().flatMap(name -> Stream.of(name, token)).toArray()).close();
        workAndCommit();
        kv.txn().Then(keys.stream().map(key -> Op.delete(key, DeleteOption.DEFAULT)).toArray(Op[]::new)).commit().get();
    }

    private Lock acquire(Client client) throws InterruptedException {
        return names.size() == 1 ? client.acquire(names.get(0), WAIT) : client.acquireAll(names, WAIT);
    }

    private void fenced(Client client) throws Exception {
        acquire(client).runAndClose(lock -> Fence.of(lock).run(connection, this::work));
    }

    private void claim(Client client) throws Exception {
        acquire(client).runAndClose(lock -> {
            Fence.of(lock).claim(connection);
            workAndCommit();
        });
    }
}
