import dev.fencelock.*;
import java.time.Duration;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.*;
import java.util.stream.Stream;

/** An application in Java: README.md has its commands. */
public class App {
    static final Duration WAIT = Duration.ofMinutes(10);

    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "load" -> load();
            case "lock" -> lock();
            case "wait" -> await();
            case "soak" -> soak();
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    static Client connect() {
        return new Client(new ClientOptions().ttl(Duration.ofMinutes(2)).timeout(Duration.ofMinutes(1)));
    }

    static void load() {
        try (var client = new Client(new ClientOptions().endpoints("127.0.0.1:1").timeout(Duration.ofSeconds(1)))) {
            throw new AssertionError("an answer without a node: " + client.describe("nothing"));
        } catch (Unavailable expected) {
            // from the library
        }
    }

    static void lock() throws InterruptedException {
        try (var client = connect(); var lock = client.acquire("first", WAIT)) {
            System.out.println(lock.token());
        }
    }

    static void await() throws InterruptedException {
        var client = connect();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            client.close();
            System.out.println("interrupted");
        }));
        client.acquire("busy", WAIT);
    }

    static void soak() throws Exception {
        for (var input = new Scanner(System.in); input.hasNextInt();) {
            int count = 0;
            for (int i = input.nextInt(); i > 0; i--)
                count += useClient();
            System.gc();
            System.out.println(ProcessHandle.current().pid() + " " + count);
        }
    }

    /** Threads start while a callback thread ends, which deadlocks if the JVM has attached that thread. */
    static int useClient() throws Exception {
        var threads = Executors.newCachedThreadPool();
        var client = connect();
        var waits = Stream.generate(() -> client.acquireAsync("busy", WAIT, new LockOptions())).limit(6).toList();
        int count = 0;
        for (var done : threads.invokeAll(List.of(work(client, "a"), work(client, "b"), work(client, "b"), work(client, "c"))))
            count += done.get();
        threads.shutdown();
        waits.stream().skip(1).forEach(wait -> wait.cancel(true));
        client.close();
        for (var wait : waits)
            if (wait.handle((lock, error) -> error).get() == null)
                throw new AssertionError("a busy lock was granted");
        return count;
    }

    static Callable<Integer> work(Client client, String name) {
        return () -> {
            for (int i = 0; i < 25; i++)
                client.acquire(name, WAIT).close();
            return 25;
        };
    }
}
