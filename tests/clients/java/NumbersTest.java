import static java.time.Duration.ZERO;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.Fence;
import dev.fencelock.InvalidArgument;
import dev.fencelock.LockOptions;
import dev.fencelock.LockTimeout;
import dev.fencelock.TestNode;
import dev.fencelock.Watch;
import dev.fencelock.WatchEvent;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Units of time, limits, and the codes of databases. */
@Timeout(120)
public class NumbersTest {
    static final Duration PAUSE = Duration.ofMillis(200), HOUR = Duration.ofHours(1);
    static final long START = System.nanoTime();
    static final TestNode node = TestNode.start();
    static final Client client = new Client(new ClientOptions().endpoints(node.endpoints()).ttl(HOUR).timeout(HOUR));

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    /** The guard is held until the pause has taken effect. */
    static int unread(Watch<?> watch) throws ReflectiveOperationException {
        var guard = (Lock) LeftoversTest.read("Watch", "guard", watch);
        guard.lock();
        try {
            return ((Collection<?>) LeftoversTest.read("Watch", "backlog", watch)).size();
        } finally {
            guard.unlock();
        }
    }

    static void assertWaitsInVain(Callable<Boolean> wait) throws Exception {
        long start = System.nanoTime();
        assertFalse(wait.call());
        assertTrue(System.nanoTime() - start > PAUSE.toNanos() / 2, "the wait has ended early");
    }

    @Test
    public void eachTimeKeepsItsUnit() throws Exception {
        client.acquire("times", ZERO).close();
        client.acquire("times", ZERO, new LockOptions().lease(HOUR));
        client.acquireAsync("times", HOUR, new LockOptions());
        while (client.describe("times").waiterCount() == 0)
            Thread.sleep(20);
        var holder = assertThrows(LockTimeout.class, () -> client.acquire("times", PAUSE)).holder().orElseThrow();
        var found = client.describe("times");
        var history = client.history("times");
        var ages = List.of(holder.heldFor(), found.holders().get(0).heldFor(), found.waiters().get(0).waitingFor(),
            client.names("times").toList().get(0).heldFor(), history.holds().get(0).heldFor(),
            history.holds().get(1).endedAgo(), history.completeFor(), history.lossesCompleteFor());
        Duration most = Duration.ofNanos(System.nanoTime() - START).plusSeconds(10);
        for (Duration age : ages)
            assertTrue(age.compareTo(PAUSE.dividedBy(2)) > 0 && age.compareTo(most) < 0, ages.toString());
    }

    @Test
    public void aLimitedWaitLastsUntilItsLimit() throws Exception {
        node.hold("busy");
        assertWaitsInVain(() -> client.reentrantLock("busy").tryLock(PAUSE.toMillis() * 1000, TimeUnit.MICROSECONDS));
        try (var watch = client.watch("quiet")) {
            watch.take();
            assertWaitsInVain(() -> watch.poll(PAUSE).isPresent());
        }
    }

    @Test
    public void aTimeBeyond32BitsDoesNotWrap() {
        Duration time = HOUR.plusMillis(1L << 32);
        assertThrows(InvalidArgument.class, () -> client.acquire("wrapped", time));
        assertThrows(InvalidArgument.class, () -> client.acquire("wrapped", ZERO, new LockOptions().lease(time)));
        assertThrows(InvalidArgument.class, () -> client.acquire("wrapped", ZERO, new LockOptions().minHold(time)));
        assertThrows(InvalidArgument.class, () -> client.acquire("wrapped", ZERO, new LockOptions().maxHold(time)));
    }

    @Test
    public void aWatchPausesAndResumesEachTimeThatItsReaderIsLate() throws Exception {
        var names = IntStream.range(0, 50).mapToObj(i -> "late/" + i).toList();
        var large = new LockOptions().value("v".repeat(1024)); // a paused watch still receives 256 KiB
        try (var watch = client.watchPrefix("late/")) {
            watch.take();
            for (int round = 0; round < 2; round++) {
                for (int i = 0; i < 10; i++)
                    client.acquireAll(names, ZERO, large).close();
                while (unread(watch) < 1000)
                    Thread.sleep(20);
                for (int i = 0; i < 10; i++)
                    client.acquireAll(names, ZERO, large).close();
                assertTrue(unread(watch) < 1800, "unread events: " + unread(watch));
                for (int i = 0; i < 2000; i++)
                    assertEquals(i % 100 < 50 ? WatchEvent.Kind.GRANTED : WatchEvent.Kind.ENDED, watch.take().kind());
            }
        }
    }

    @Test
    public void eachCodeOfAnEndedTransactionIsRetryable() {
        for (String state : "08006 08P01 25006 25P03 25P04 25S03 40001 40P01 53300 57P01 57P02 57P03 57P05 FL001".split(" "))
            assertTrue(Fence.isRetryable(new SQLException("failed", state)), state);
        for (int number : List.of(1020, 1040, 1042, 1043, 1047, 1053, 1080, 1152, 1153, 1154, 1155, 1156, 1157, 1158, 1159,
                1160, 1161, 1180, 1184, 1213, 1251, 1792, 1836, 1927, 2002, 2003, 2006, 2013, 2055, 3101, 4031, 32001, 32007))
            assertTrue(Fence.isRetryable(new SQLException("failed", "HY000", number)), "error " + number);
    }
}
