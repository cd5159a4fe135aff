import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.Election;
import dev.fencelock.ElectionOptions;
import dev.fencelock.InvalidArgument;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import dev.fencelock.LockOptions;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The Java package against a real cluster. */
@Timeout(200)
public class ClientTest {
    static final Duration NO_WAIT = Duration.ZERO;
    static final String TOOL = System.getenv("FENCELOCK_BIN") + "/fencelock";
    static Process cluster;
    static String endpoints;

    @BeforeAll
    public static void startCluster() throws IOException {
        cluster = new ProcessBuilder(TOOL, "dev", "--nodes", "1", "--port", "0", "--json")
            .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        var found = Pattern.compile("\"endpoints\": *\"([^\"]*)\"").matcher(cluster.inputReader().readLine());
        assertTrue(found.find());
        endpoints = found.group(1);
    }

    @AfterAll
    public static void stopCluster() throws InterruptedException {
        cluster.destroy();
        cluster.waitFor();
    }

    static Client connect(String name) {
        return new Client(new ClientOptions().endpoints(endpoints).name(name));
    }

    static void waitFor(BooleanSupplier condition) throws InterruptedException {
        while (!condition.getAsBoolean())
            Thread.sleep(10);
    }

    static void takeAway(String name, long token) throws IOException, InterruptedException {
        assertEquals(0, new ProcessBuilder(TOOL, "force-release", name, "--endpoints", endpoints, "--token",
            Long.toString(token), "--by", "ops", "--reason", "test").inheritIO().start().waitFor());
    }

    @Test
    public void aLostLockIsToldAndReplaced() throws Exception {
        var causes = new LinkedBlockingQueue<String>();
        var replacement = new CompletableFuture<Lock>();
        try (Client client = connect("unlucky")) {
            Lock lock = client.acquire("taken", NO_WAIT, new LockOptions().onLost(cause -> {
                causes.add(cause);
                try {
                    replacement.complete(client.acquire("taken", Duration.ofMinutes(1)));
                } catch (InterruptedException e) {
                    replacement.completeExceptionally(e);
                }
            }));
            lock.check(NO_WAIT);
            assertTrue(assertThrows(LockLost.class, () -> lock.check(Duration.ofHours(1))).getMessage().contains("1 h are needed"));
            takeAway("taken", lock.token());
            assertTrue(causes.take().contains("ops: test"));
            assertFalse(lock.isValid());
            assertTrue(assertThrows(LockLost.class, () -> lock.check(NO_WAIT)).getMessage().contains("operator"));
            assertThrows(LockLost.class, lock::close);
            lock.close(); // a second time does nothing
            try (Lock next = replacement.get()) {
                assertTrue(next.token() > lock.token());
            }
        }
    }

    @Test
    public void invalidArgumentsAreNamed() {
        try (Client client = connect("wrong")) {
            assertEquals("name", assertThrows(InvalidArgument.class, () -> client.acquire("", NO_WAIT)).field());
            assertEquals("name", assertThrows(InvalidArgument.class, () -> client.acquire("a\0b", NO_WAIT)).field());
            assertEquals("wait", assertThrows(InvalidArgument.class, () -> client.acquire("a", Duration.ofDays(-1))).field());
        }
    }

    @Test
    public void aClosedClientEndsWaitsAndRefusesCalls() throws Exception {
        try (Client other = connect("other"); Lock busy = other.acquire("closing", NO_WAIT)) {
            Client client = connect("closed");
            Election election = client.election("closing", new ElectionOptions());
            Lock lock = client.acquire("closed", NO_WAIT);
            var outcome = new CompletableFuture<Throwable>();
            new Thread(() -> outcome.complete(
                assertThrows(Throwable.class, () -> client.acquire("closing", Duration.ofHours(1))))).start();
            waitFor(() -> other.describe("closing").waiterCount() == 2);
            client.close();
            outcome.get();
            assertFalse(lock.isValid());
            lock.close();
            assertFalse(election.isLeader(NO_WAIT));
            election.close();
            assertThrows(IllegalStateException.class, () -> client.describe("closed"));
            client.close();
        }
    }

    /** The client's native threads do not keep the JVM alive. */
    @Test
    public void theJvmEndsWithAnOpenClient() throws Exception {
        assertEquals(0, new ProcessBuilder(ProcessHandle.current().info().command().get(), "-cp",
            System.getProperty("java.class.path"), "ClientTest", endpoints).inheritIO().start().waitFor());
    }

    public static void main(String[] arguments) throws InterruptedException {
        new Client(arguments[0]).acquire("left", NO_WAIT);
    }
}
