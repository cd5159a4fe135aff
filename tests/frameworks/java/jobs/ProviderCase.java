package jobs;

import static dev.fencelock.spring.FencelockProvider.currentLock;
import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.*;

import dev.fencelock.*;
import dev.fencelock.spring.FencelockProvider;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.*;
import java.util.logging.Logger;
import net.javacrumbs.shedlock.core.*;
import net.javacrumbs.shedlock.core.LockingTaskExecutor.Task;
import org.junit.jupiter.api.*;

/** A provider and a node. Each test has a lock with its own name. */
@Timeout(200)
public abstract class ProviderCase {
    static final Duration HOUR = Duration.ofHours(1);
    static final Logger log = Logger.getLogger("dev.fencelock");
    static TestNode node;
    static Client other;

    final Client client = connect();
    final FencelockProvider provider = providerOf(client);
    final BlockingQueue<String> warnings = new LinkedBlockingQueue<>();
    String name;

    /** A test that waits for this timeout fails. */
    static Client connect() {
        return new Client(new ClientOptions().endpoints(node.endpoints()).ttl(HOUR).timeout(HOUR));
    }

    FencelockProvider providerOf(Client client) {
        return FencelockProvider.withLeases(client).withPrefix("");
    }

    /** The holder of a lease is not notified. */
    void forceRelease() {
        node.lose(name);
        assertThrows(LockLost.class, () -> currentLock().extend(HOUR));
    }

    @BeforeAll
    public static void start() {
        node = TestNode.start();
        other = connect();
    }

    @BeforeEach
    public void listen(TestInfo test) {
        name = test.getTestMethod().orElseThrow().getName();
        log.setFilter(entry -> !entry.getMessage().contains(name) || !warnings.add(entry.getMessage())); // not an earlier test's
    }

    @AfterEach
    public void disconnect() {
        client.close();
        log.setFilter(null);
    }

    @AfterAll
    public static void stop() {
        other.close();
        node.close();
    }

    LockConfiguration job(Duration atMost, Duration atLeast) {
        return new LockConfiguration(Instant.now(), name, atMost, atLeast);
    }

    SimpleLock lock(Duration atMost, Duration atLeast) {
        return provider.lock(job(atMost, atLeast)).orElseThrow();
    }

    void run(LockProvider through, Duration atMost, Task work) throws Throwable {
        new DefaultLockingTaskExecutor(through).executeWithLock(work, job(atMost, ZERO));
    }

    void assertHeldFor(Duration time) {
        assertThrows(LockTimeout.class, () -> other.acquire(name, time));
    }

    void awaitRelease() throws InterruptedException {
        other.acquire(name, Client.FOREVER).close();
    }
}
