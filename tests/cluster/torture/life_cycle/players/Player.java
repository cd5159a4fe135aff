import static java.time.Duration.ZERO;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import dev.fencelock.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;

/** Player ENDPOINTS: plays programs (../programs.py, ../stage.py) with the Java package. */
@SuppressWarnings("unchecked")
public class Player {
    static class Own extends RuntimeException {}

    interface Body {
        void run(String key, Map<String, Object> last) throws InterruptedException;
    }

    /** An object of JSON. */
    static class Step extends HashMap<String, Object> {
        String text(String name) { return (String) get(name); }
        long number(String name) { return (Long) get(name); }
        Duration time(String name) { return Duration.ofMillis(number(name)); }
        boolean is(String name) { return (Boolean) get(name); }
        <T> List<T> list(String name) { return (List<T>) get(name); }
    }

    /** Enough for JSON without escapes or fractions. */
    static final Pattern TOKEN = Pattern.compile("\"[^\"]*\"|[\\[\\]{}]|[-\\w]+");
    static final int CLOSED = -14;
    static final AtomicLong lastNumber = new AtomicLong();
    static final ScheduledExecutorService timers = Executors.newSingleThreadScheduledExecutor();

    final String prefix;
    final Map<String, Election> elections = new ConcurrentHashMap<>();
    final Client client;
    volatile boolean isAborted;

    Player(String endpoints, String prefix, Step given) {
        this.prefix = prefix;
        var options = new ClientOptions().endpoints(endpoints).name(prefix).ttl(given.time("ttl")).timeout(given.time("timeout"));
        if (!given.list("on_state").isEmpty())
            options.onState((state, error) -> listen("on_state", Map.of(), given, () -> {}));
        client = new Client(options);
    }

    static double seconds() {
        return System.nanoTime() / 1e9;
    }

    /** Only the wait for a lock is cancelled, so this drops a late interrupt. */
    static void pause(long ms) {
        for (long until = System.nanoTime() + ms * 1_000_000; System.nanoTime() < until; Thread.interrupted())
            LockSupport.parkNanos(until - System.nanoTime());
    }

    static void pauseWhile(long ms, BooleanSupplier condition) {
        while (condition.getAsBoolean())
            pause(ms);
    }

    static String nameOf(Exception error) {
        if (error instanceof FencelockException failure && failure.code() == CLOSED
                || error instanceof IllegalStateException && "the client is closed".equals(error.getMessage()))
            return "Closed";
        return error instanceof InterruptedException ? "Cancelled" : error.getClass().getSimpleName();
    }

    void log(String edge, String key, Map<String, Object> fields) {
        var line = new StringJoiner("\t").add(Double.toString(seconds())).add(prefix).add(edge).add(key);
        fields.forEach((name, value) -> line.add(name + "=" + (value instanceof Boolean flag ? flag ? "1" : "0" : value)));
        System.out.println(line);
    }

    void span(String what, Map<String, Object> fields, Body body) throws InterruptedException {
        String key = what + lastNumber.incrementAndGet();
        Map<String, Object> first = new HashMap<>(fields), last = new HashMap<>(Map.of("result", "ok"));
        first.put("what", what);
        log("begin", key, first);
        try {
            body.run(key, last);
        } catch (RuntimeException | InterruptedException error) {
            last.putAll(Map.of("result", nameOf(error), "message", String.valueOf(error.getMessage()).replace('\n', ' ')));
            throw error;
        } finally {
            log("end", key, last);
        }
    }

    void act(String key, List<Step> steps) {
        try {
            run(steps, List.of(), null);
        } catch (RuntimeException | InterruptedException logged) {
            // The span of the call has the error.
        }
        log("end", key, Map.of());
    }

    void listen(String what, Map<String, Object> fields, Step owner, Runnable first) {
        try {
            span(what, fields, (key, last) -> {
                first.run();
                run(owner.list(what), List.of(key), null);
            });
        } catch (FencelockException | IllegalStateException | InterruptedException logged) {
            // Only the program's own error leaves a listener.
        }
    }

    void run(List<Step> steps, List<String> inside, Lock lock) throws InterruptedException {
        for (Step step : steps) {
            switch (step.text("do")) {
                case "sleep", "busy" -> pause(step.number("ms"));
                case "work" -> checkRepeatedly(lock, step.number("ms"));
                case "throw" -> throw new Own();
                case "abort" -> isAborted = true;
                case "close" -> span("close", Map.of("inside", String.join(",", inside)), (key, last) -> client.close());
                case "resign", "leave" -> giveUp(step);
                case "force" -> span("force", Map.of("token", lock.token()),
                    (key, last) -> last.put("released", client.forceRelease(lock.name(), lock.token(), "a test")));
                case "lead" -> startLead(step);
                case "elect" -> elect(step);
                case "lock" -> lock(step, inside);
                default -> throw new AssertionError("unknown step " + step);
            }
        }
    }

    static void checkRepeatedly(Lock lock, long ms) {
        double until = seconds() + ms / 1e3;
        for (lock.check(ZERO); seconds() < until; lock.check(ZERO))
            pause(Math.min(ms, 25));
    }

    void giveUp(Step step) throws InterruptedException {
        Election election = elections.get(step.text("name"));
        if (election == null)
            return;
        span(step.text("do"), Map.of("of", step.text("name")), (key, last) -> {
            if (step.text("do").equals("resign"))
                election.resign();
            else
                election.close();
        });
    }

    void lock(Step step, List<String> outer) throws InterruptedException {
        var terms = new HashMap<String, Object>(Map.of("inside", String.join(",", outer)));
        List.of("lease", "fast", "max_hold", "cancel").forEach(name -> terms.put(name, step.get(name)));
        try {
            span("lock", terms, (key, last) -> useLock(step, key, outer));
        } catch (RuntimeException | InterruptedException error) {
            if (!step.is("swallows"))
                throw error;
        }
    }

    void useLock(Step step, String of, List<String> outer) throws InterruptedException {
        var isNotified = new AtomicBoolean();
        var options = new LockOptions().maxHold(step.time("max_hold"));
        if (step.is("fast"))
            options.fast();
        if (step.number("lease") != 0)
            options.lease(step.time("lease"));
        if (step.is("listens"))
            options.onLoss(loss -> listen("on_lost", Map.of("of", of), step, () -> isNotified.set(true)));
        var inside = new ArrayList<>(outer);
        inside.add(of);
        Lock lock = acquire(step, options);
        if (step.number("form") == 2) // the block does not follow at once
            pause(step.number("cleanup"));
        if (step.is("is_block")) {
            lock.runAndClose(held -> underLock(step, inside, held, isNotified));
        } else {
            try (lock) {
                underLock(step, inside, lock, isNotified);
            }
        }
    }

    Lock acquire(Step step, LockOptions options) throws InterruptedException {
        List<String> names = step.<String>list("names").stream().map(name -> prefix + "/" + name).toList();
        Duration wait = step.time("wait");
        Future<?> timer = step.number("cancel") < 0 ? new CompletableFuture<>()
            : timers.schedule(Thread.currentThread()::interrupt, step.number("cancel"), MILLISECONDS);
        try {
            if (step.number("form") == 1)
                return await(client.acquireSetAsync(names.stream().map(Member::exclusive).toList(), wait, options));
            return names.size() > 1 ? client.acquireAll(names, wait, options) : client.acquire(names.get(0), wait, options);
        } finally {
            timer.cancel(false);
            CompletableFuture.runAsync(() -> {}, timers).join(); // an interrupt that has begun must not hit the next call
            Thread.interrupted();
        }
    }

    static Lock await(CompletableFuture<Lock> request) throws InterruptedException {
        try {
            return request.get();
        } catch (ExecutionException error) {
            throw (RuntimeException) error.getCause();
        } catch (InterruptedException error) {
            request.cancel(false);
            request.thenAccept(Lock::closeAsync);
            throw error;
        }
    }

    void underLock(Step step, List<String> inside, Lock lock, AtomicBoolean isNotified) throws InterruptedException {
        String of = inside.get(inside.size() - 1);
        span(step.is("is_block") ? "block" : "hold", Map.of("of", of, "token", lock.token(), "is_valid", lock.isValid()), (key, last) -> {
            try {
                run(step.list("body"), inside, lock);
            } finally {
                pause(step.number("cleanup"));
                last.put("checked", seconds());
                boolean isValid = lock.isValid();
                last.put("is_valid_at_end", isValid);
                if (step.is("listens") && !isValid)
                    span("notice", Map.of("of", of), (notice, none) -> pauseWhile(20, () -> !isNotified.get() && !isAborted));
            }
        });
    }

    void startLead(Step step) {
        var begun = new CompletableFuture<Void>();
        var caller = new Thread(new FutureTask<>(() -> { // the span has the error
            span("lead", Map.of("cancel", step.get("cancel"), "max_hold", step.get("max_hold")), (key, last) -> {
                begun.complete(null);
                client.lead(prefix + "/" + step.text("name"), new LockOptions().maxHold(step.time("max_hold")), lock -> term(step, lock));
            });
            return null;
        }));
        caller.start();
        if (step.number("cancel") >= 0)
            timers.schedule(caller::interrupt, step.number("cancel"), MILLISECONDS);
        begun.join();
    }

    void term(Step step, Lock lock) throws InterruptedException {
        span("term", Map.of("token", lock.token()), (key, last) -> {
            int stops = 0;
            for (double until = seconds() + step.number("ms") / 1e3; seconds() < until && !isAborted;) {
                try {
                    Thread.sleep(20);
                } catch (InterruptedException e) {
                    stops++;
                    until = seconds() + step.number("cleanup") / 1e3;
                }
            }
            last.put("stops", stops);
            if (step.is("throws"))
                throw new Own();
        });
    }

    void elect(Step step) throws InterruptedException {
        String name = step.text("name");
        var options = new ElectionOptions().maxHold(step.time("max_hold"))
            .onError(error -> listen("on_error", Map.of("of", name), step, () -> {}));
        span("elect", Map.of("of", name, "max_hold", step.get("max_hold")),
            (key, last) -> elections.put(name, client.election(prefix + "/" + name, options)));
    }

    static Object parse(Deque<String> tokens) {
        String token = tokens.pop();
        if (token.equals("[")) {
            var list = new ArrayList<>();
            while (!tokens.peek().equals("]"))
                list.add(parse(tokens));
            tokens.pop();
            return list;
        }
        if (token.equals("{")) {
            var object = new Step();
            while (!tokens.peek().equals("}"))
                object.put((String) parse(tokens), parse(tokens));
            tokens.pop();
            return object;
        }
        if (token.startsWith("\""))
            return token.substring(1, token.length() - 1);
        return token.equals("true") || token.equals("false") ? (Object) token.equals("true") : (Object) Long.parseLong(token);
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            if (error instanceof Own)
                return;
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        Client.newLeaseId(); // loads the library
        System.out.println("ready");
        var plays = new HashMap<String, Player>();
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            var message = (Step) parse(new ArrayDeque<>(TOKEN.matcher(line).results().map(MatchResult::group).toList()));
            String id = message.text("id");
            Player play = plays.computeIfAbsent(id, prefix -> new Player(arguments[0], prefix, (Step) message.get("client")));
            if (message.containsKey("actor"))
                new Thread(() -> play.act(message.text("actor"), message.list("steps"))).start();
        });
        System.exit(0);
    }
}
