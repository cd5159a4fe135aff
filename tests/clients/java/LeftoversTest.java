import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.sun.management.UnixOperatingSystemMXBean;
import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.ElectionOptions;
import dev.fencelock.InvalidArgument;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import dev.fencelock.LockOptions;
import dev.fencelock.LockTimeout;
import dev.fencelock.TestNode;
import java.lang.management.ManagementFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

/** However a call ends, nothing of it stays in a process that runs for months. */
@Timeout(120)
public class LeftoversTest {
    static final int CYCLES = 5;
    static final Duration HOUR = Duration.ofHours(1);
    static final TestNode node = TestNode.start();
    static final Client client = connect();

    /** Locks, elections and clients whose native objects must be freed. */
    final List<Object> owners = new ArrayList<>();

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    static Client connect() {
        return new Client(new ClientOptions().endpoints(node.endpoints()).ttl(HOUR).timeout(HOUR).onState((state, error) -> {}));
    }

    static Object read(String className, String name, Object owner) throws ReflectiveOperationException {
        var field = Class.forName("dev.fencelock." + className).getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }

    <T> T counted(T owner) {
        owners.add(owner);
        return owner;
    }

    Map<String, Integer> census() throws ReflectiveOperationException {
        var counts = new HashMap<String, Integer>();
        for (String name : List.of("Call running", "Client clients", "Client cleanups", "Client entries", "Election elections",
                "LockRequest requests", "Watch watches", "Watch observers")) {
            Object table = read(name.split(" ")[0], name.split(" ")[1], client);
            counts.put(name, table instanceof Map<?, ?> map ? map.size() : ((Collection<?>) table).size());
        }
        for (Object owner : owners) {
            String kind = owner.getClass().getSimpleName();
            if (read("Handle", "pointer", read(kind, "handle", owner)) != null)
                counts.merge("native " + kind, 1, Integer::sum);
        }
        for (Thread thread : Thread.getAllStackTraces().keySet())
            counts.merge(thread.getName(), 1, Integer::sum);
        counts.remove("fencelock-answers"); // a pool, which keeps idle threads for a minute
        if (ManagementFactory.getOperatingSystemMXBean() instanceof UnixOperatingSystemMXBean system)
            counts.put("descriptors", (int) system.getOpenFileDescriptorCount());
        return counts;
    }

    void assertNothingGrows(Executable cycle) throws Throwable {
        cycle.execute();
        Map<String, Integer> before = census(), grown;
        for (int i = 0; i < CYCLES; i++)
            cycle.execute();
        long end = System.nanoTime() + Duration.ofSeconds(60).toNanos();
        do {
            Thread.sleep(20);
            grown = census();
            grown.entrySet().removeIf(count -> count.getValue() - before.getOrDefault(count.getKey(), 0) < CYCLES - 1);
        } while (!grown.isEmpty() && System.nanoTime() < end);
        assertEquals(Map.of(), grown);
    }

    @Test
    public void releasedRefusedCancelledAndLostLocks() throws Throwable {
        assertNothingGrows(() -> {
            for (var options : List.of(new LockOptions(), new LockOptions().lease(HOUR).onLoss(loss -> {}))) {
                try (Lock lock = counted(client.acquireAll(List.of("a", "b"), HOUR, options))) {
                    if (!lock.leaseId().isEmpty())
                        lock.extendAsync(HOUR).get();
                    assertThrows(LockTimeout.class, () -> client.acquire("a", ZERO, options));
                    assertThrows(ExecutionException.class, client.acquireAsync("a", ZERO, options)::get);
                    assertEquals(false, client.reentrantLock("a").tryLock());
                    client.acquireAsync("a", HOUR, options).cancel(true);
                }
                counted(client.acquireAsync("a", HOUR, options).get()).closeAsync().get();
                assertThrows(InvalidArgument.class, () -> client.acquire("", ZERO, options));
            }
            var reentrant = client.reentrantLock(Client.newLeaseId());
            reentrant.lock();
            reentrant.unlock();
            Lock lost = counted(client.acquire("lost", HOUR));
            node.lose("lost");
            lost.whenLost().get();
            assertThrows(LockLost.class, lost::close);
        });
    }

    @Test
    public void interruptedWaits() throws Throwable {
        node.hold("busy");
        List<Executable> waits = List.of(client.reentrantLock("busy")::lockInterruptibly,
            () -> client.acquire("busy", HOUR, new LockOptions().lease(HOUR)));
        assertNothingGrows(() -> {
            for (Executable wait : waits) {
                var end = new FutureTask<>(() -> assertThrows(InterruptedException.class, wait));
                var thread = new Thread(end);
                thread.start();
                ClientTest.waitFor(() -> client.describe("busy").waiterCount() == 1);
                thread.interrupt();
                end.get();
                ClientTest.waitFor(() -> client.describe("busy").waiterCount() == 0);
            }
        });
    }

    @Test
    public void queriesWatchesAndElections() throws Throwable {
        assertNothingGrows(() -> {
            try (var election = counted(client.election("leader", new ElectionOptions()));
                    var events = client.watch("leader"); var leaders = client.observe("leader")) {
                ClientTest.waitFor(() -> election.isLeader(Duration.ZERO));
                events.take();
                leaders.take();
                election.resign();
            }
            client.history("leader");
            assertThrows(InvalidArgument.class, () -> client.describe(""));
            assertThrows(InvalidArgument.class, () -> client.election("", new ElectionOptions()));
        });
    }

    @Test
    public void clientsThatAreClosedWhileInUse() throws Throwable {
        assertNothingGrows(() -> {
            try (Client other = counted(connect())) {
                other.acquire("closed", HOUR);
                other.acquire("closed/lease", ZERO, new LockOptions().shared().lease(HOUR).onLoss(loss -> {}));
                other.acquireAsync("closed", HOUR, new LockOptions());
                counted(other.election("closed", new ElectionOptions()));
                other.watch("closed").take();
            }
        });
    }
}
