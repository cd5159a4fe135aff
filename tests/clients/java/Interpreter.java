import static java.nio.charset.StandardCharsets.UTF_8;

import dev.fencelock.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/** The conformance suite's interpreter for Java, with a thread for each command: ../conformance/README.md. */
public class Interpreter extends Thread {
    static final PrintStream out = new PrintStream(System.out, true, UTF_8);
    static final Map<String, Object> objects = new ConcurrentHashMap<>();
    static final Map<String, Interpreter> commands = new ConcurrentHashMap<>();
    final String id, verb;
    final Map<String, String> arguments = new HashMap<>();
    final LinkedBlockingQueue<String> endsOfWork = new LinkedBlockingQueue<>();
    Object[] answer = {};

    Interpreter(String line) {
        String[] fields = line.split("\t");
        id = fields[0];
        verb = fields[1];
        for (int i = 2; i < fields.length; i++)
            arguments.put(fields[i].split("=", 2)[0], fields[i].split("=", 2)[1]);
        commands.put(id, this);
        setDaemon(true);
    }

    public static void main(String[] none) {
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> new Interpreter(line).start());
    }

    @Override
    public void run() {
        try {
            execute(arguments.get("name"), time("need").orElse(Duration.ZERO));
            say("ok", answer);
        } catch (Exception e) {
            sayError("error", e);
        }
    }

    void execute(String name, Duration need) throws Exception {
        switch (verb) {
            case "client" -> connect();
            case "state" -> answer("state", of(Client.class).state());
            case "close", "release" -> {
                for (String creator : objects.keySet()) // a closing client waits for the locks of threads that still run
                    commands.get(creator).join();
                of(AutoCloseable.class).close();
            }
            case "acquire" -> acquire(name);
            case "extend" -> of(Lock.class).extend(time("lease").orElseThrow());
            case "release_lease" -> of(Client.class).releaseLease(name, text("lease_id").orElse(""));
            case "force_release" -> answer("released",
                of(Client.class).forceRelease(name, Long.parseLong(arguments.get("token")), arguments.get("reason")));
            case "lease_id" -> answer("lease_id", Client.newLeaseId());
            case "cancel" -> commands.get(arguments.get("of")).interrupt();
            case "check" -> {
                of(Lock.class).check(need);
                answer("remaining", of(Lock.class).remaining());
            }
            case "progress" -> {
                if (of(Object.class) instanceof Election election)
                    election.progress();
                else
                    of(Lock.class).progress();
            }
            case "drop" -> {
                objects.remove(arguments.get("of"));
                System.gc();
            }
            case "describe" -> describe(of(Client.class), name);
            case "names" -> names(of(Client.class), text("prefix").orElse(""));
            case "history" -> history(of(Client.class), name);
            case "watch" -> follow("event", flag("prefix") ? of(Client.class).watchPrefix(name) : of(Client.class).watch(name));
            case "observe" -> follow("leader", of(Client.class).observe(name));
            case "lead" -> of(Client.class).lead(name,
                new LockOptions().maxHold(time("max_hold").orElse(Duration.ZERO)).value(arguments.get("value")), this::work);
            case "finish" -> commands.get(arguments.get("of")).endsOfWork.add(arguments.get("how"));
            case "elect" -> elect(name);
            case "leads" -> answer("leads", of(Election.class).isLeader(need), "token", of(Election.class).token());
            case "resign" -> of(Election.class).resign();
            case "key" -> answer("key", Client.idempotencyKey(name, arguments.get("item")));
            case "block" -> Pause.stopTheWorld(time("for").orElseThrow().toNanos());
            case "node" -> answer("endpoints", keep(TestNode.start()).endpoints());
            case "hold" -> of(TestNode.class).hold(name);
            case "free" -> of(TestNode.class).free(name);
            case "lose" -> of(TestNode.class).lose(name);
            case "reset" -> of(TestNode.class).reset();
            default -> throw new UnsupportedOperationException(verb);
        }
    }

    void connect() {
        var options = new ClientOptions().onState((state, error) -> say("state", "state", state));
        text("endpoints").ifPresent(options::endpoints);
        text("name").ifPresent(options::name);
        time("ttl").ifPresent(options::ttl);
        time("lock_delay").ifPresent(options::lockDelay);
        time("timeout").ifPresent(options::timeout);
        text("ca").map(Path::of).ifPresent(options::ca);
        text("cert").map(Path::of).ifPresent(options::certificate);
        text("key").map(Path::of).ifPresent(options::key);
        text("server_name").ifPresent(options::serverName);
        text("credential").ifPresent(options::credential);
        text("credential_file").map(Path::of).ifPresent(options::credentialFile);
        keep(new Client(options));
    }

    void acquire(String name) throws Exception {
        var options = new LockOptions().onWaiter(lock -> say("waiter"))
            .onLoss(loss -> say("lost", "cause", loss.cause(), "by", loss.by(), "reason", loss.reason()));
        if (flag("shared"))
            options.shared();
        if (flag("fast"))
            options.fast();
        if (flag("newest_only"))
            options.newestOnly();
        if (flag("cancelled"))
            interrupt();
        text("permits").map(Integer::valueOf).ifPresent(options::permits);
        text("take").map(Integer::valueOf).ifPresent(options::take);
        time("max_hold").ifPresent(options::maxHold);
        time("min_hold").ifPresent(options::minHold);
        text("value").ifPresent(options::value);
        time("lease").ifPresent(options::lease);
        text("lease_id").ifPresent(options::leaseId);
        Client client = of(Client.class);
        Duration wait = time("wait").orElse(Duration.ZERO);
        Lock lock = keep(text("names").isEmpty() ? client.acquire(name, wait, options) : client.acquireSet(set(), wait, options));
        for (Member each : lock.members())
            say("member", "name", each.name(), "mode", each.mode(), "slot", each.slot(), "slots", spaced(each.slots()));
        answer("name", lock.name(), "token", lock.token(), "fast_token", lock.fastToken(), "slot", lock.slot(),
            "slots", spaced(lock.slots()), "lease_id", lock.leaseId());
    }

    static String spaced(List<?> numbers) {
        return String.join(" ", numbers.stream().map(String::valueOf).toList());
    }

    List<Member> set() {
        return Stream.of(arguments.get("names").split(",")).filter(text -> !text.isEmpty()).map(text -> text.split(":", 2))
            .map(parts -> switch (parts[0]) {
                case "exclusive" -> Member.exclusive(parts[1]);
                case "shared" -> Member.shared(parts[1]);
                default -> Member.counted(parts[1], Integer.parseInt(parts[0]));
            }).toList();
    }

    void describe(Client client, String name) throws Exception {
        Description found = flag("fast") ? client.describe(name, Tier.FAST) : client.describe(name);
        for (Holder each : found.holders())
            sayRecord("holder", each, "slot", each.slot());
        for (Holder each : found.blockers())
            sayRecord("blocker", each, "slot", each.slot());
        sayEach("waiter", found.waiters());
        answer("waiter_count", found.waiterCount(), "limit", found.permits(), "lock_delay_left", found.lockDelayLeft());
    }

    void names(Client client, String prefix) throws Exception {
        sayEach("name", (flag("fast") ? client.names(prefix, Tier.FAST) : client.names(prefix)).toList());
    }

    void history(Client client, String name) throws Exception {
        History found = client.history(name, time("ago").orElse(Duration.ZERO), Integer.parseInt(text("max").orElse("0")));
        sayEach("hold", found.holds());
        answer("more", found.more());
    }

    void follow(String word, Watch<? extends Record> watch) throws Exception {
        try (watch) {
            while (true)
                sayRecord(word, watch.take());
        }
    }

    void work(Lock lock) throws Exception {
        say("began", "token", lock.token());
        String how = null;
        while (how == null) {
            try {
                how = endsOfWork.take();
            } catch (InterruptedException e) {
                say("stopping");
            }
        }
        if (how.equals("fail"))
            throw new Exception("a bug");
        if (how.equals("check"))
            lock.check(Duration.ofHours(1));
    }

    void elect(String name) {
        var options = new ElectionOptions();
        if (flag("listen"))
            options.onError(error -> sayError("failed", error));
        time("max_hold").ifPresent(options::maxHold);
        text("value").ifPresent(options::value);
        keep(of(Client.class).election(name, options));
    }

    <T> T keep(T object) {
        objects.put(id, object);
        return object;
    }

    <T> T of(Class<T> type) {
        return type.cast(objects.get(arguments.get("of")));
    }

    Optional<String> text(String key) {
        return Optional.ofNullable(arguments.get(key));
    }

    Optional<Duration> time(String key) {
        return text(key).map(ms -> ms.equals("forever") ? Client.FOREVER : Duration.ofMillis(Long.parseLong(ms)));
    }

    boolean flag(String key) {
        return "1".equals(arguments.get(key));
    }

    void answer(Object... fields) {
        answer = fields;
    }

    void sayError(String word, Exception e) {
        String type = e.getClass().getSuperclass() == FencelockException.class ? e.getClass().getSimpleName() : "Error";
        Optional<Holder> holder = e instanceof LockTimeout timeout ? timeout.holder() : Optional.empty();
        say(word, "type", e instanceof InterruptedException ? "Cancelled" : type, "message", e.getMessage(),
            "holder", holder.map(Holder::client).orElse(""), "holder_token", holder.map(Holder::token).orElse(0L),
            "holder_value", holder.map(Holder::value).orElse(""),
            "cause", e instanceof LockLost lost ? lost.loss().map(Loss::cause).orElse(null) : null,
            "retry_after", e instanceof FencelockException failure ? failure.retryAfter().toMillis() : 0,
            "field", e instanceof InvalidArgument invalid ? invalid.field() : null);
    }

    void sayEach(String word, Iterable<? extends Record> records) throws ReflectiveOperationException {
        for (Record record : records)
            sayRecord(word, record);
    }

    void sayRecord(String word, Record record, Object... more) throws ReflectiveOperationException {
        var fields = new ArrayList<Object>(Arrays.asList(more));
        for (var component : record.getClass().getRecordComponents()) {
            fields.add(component.getName().replaceAll("[A-Z]", "_$0").toLowerCase(Locale.ROOT));
            fields.add(component.getAccessor().invoke(record));
        }
        say(word, fields.toArray());
    }

    /** {@code fields} are keys and values in turn. */
    void say(String word, Object... fields) {
        var line = new StringBuilder(id + "\t" + word);
        for (int i = 0; i < fields.length; i += 2)
            line.append("\t" + fields[i] + "=" + format(fields[i + 1]));
        out.println(line);
    }

    static Object format(Object value) {
        if (value instanceof Duration time)
            return time.toMillis();
        if (value instanceof List<?> items)
            return spaced(items);
        if (value instanceof Boolean flag)
            return flag ? 1 : 0;
        if (value instanceof Enum<?> constant)
            return constant.name().toLowerCase(Locale.ROOT);
        return Objects.toString(value, "").replaceAll("\\s", " ");
    }
}
