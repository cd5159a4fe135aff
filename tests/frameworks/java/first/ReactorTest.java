package first;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.Client;
import dev.fencelock.Lock;
import dev.fencelock.LockLost;
import dev.fencelock.LockOptions;
import dev.fencelock.LockTimeout;
import dev.fencelock.TestNode;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import reactor.core.Disposable;
import reactor.core.publisher.Mono;

/** The reference's recipe for Reactor. */
public class ReactorTest {
    static final Duration WAIT = Duration.ofMinutes(1);
    static final TestNode node = TestNode.start();
    static final Client client = new Client(node.endpoints());

    // RECIPE reactor

    static void await(BooleanSupplier condition) {
        Mono.fromSupplier(condition::getAsBoolean).filter(isTrue -> isTrue)
            .repeatWhenEmpty(attempts -> attempts.delayElements(Duration.ofMillis(10))).block(WAIT);
    }

    static boolean isHeld() {
        return !client.describe("a").holders().isEmpty();
    }

    static boolean hasWaiter() {
        return !client.describe("a").waiters().isEmpty();
    }

    static <T> Mono<T> locked(Mono<T> work) {
        return withLock(client, "a", WAIT, lock -> work);
    }

    @BeforeEach
    public void reset() {
        node.reset();
    }

    @Test
    public void theResultComesAfterTheRelease() {
        assertTrue(locked(Mono.fromSupplier(ReactorTest::isHeld)).block());
        assertFalse(isHeld());
        assertNull(locked(Mono.empty()).block());
        assertFalse(isHeld());
    }

    @Test
    public void anErrorReleases() {
        assertThrows(ArithmeticException.class, locked(Mono.error(new ArithmeticException()))::block);
        await(() -> !isHeld());
    }

    @Test
    public void aCancellationEndsTheWaitOrTheHold() {
        Disposable holder = locked(Mono.never()).subscribe();
        await(ReactorTest::isHeld);
        Disposable waiter = locked(Mono.never()).subscribe();
        await(ReactorTest::hasWaiter);
        waiter.dispose();
        await(() -> !hasWaiter());
        holder.dispose();
        await(() -> !isHeld());
    }

    @Test
    public void aLossCancelsTheWork() {
        var isWorking = new AtomicBoolean();
        var result = locked(Mono.never().doOnSubscribe(unused -> isWorking.set(true)).doOnCancel(() -> isWorking.set(false)))
            .toFuture();
        await(isWorking::get);
        node.lose("a");
        assertThrows(LockLost.class, Mono.fromFuture(result)::block);
        assertFalse(isWorking.get());
    }

    /** Cancels when the future has its lock, but Reactor has not seen it. A future runs its latest dependent first. */
    static void cancelAtTheGrant(Function<Client, Mono<?>> form) {
        node.hold("a");
        var request = client.acquireAsync("a", WAIT, new LockOptions());
        Disposable subscription = form.apply(org.mockito.Mockito.mock(Client.class, call -> request)).subscribe();
        var cancelled = request.thenRun(subscription::dispose);
        node.free("a");
        await(cancelled::isDone);
    }

    @Test
    public void aCancellationAtTheGrantReleases() throws Exception {
        cancelAtTheGrant(asked -> withLock(asked, "a", WAIT, lock -> Mono.never()));
        client.acquire("a", WAIT).close();
    }

    @Test
    public void controlWithUsingWhenItKeepsTheLock() {
        cancelAtTheGrant(asked -> Mono.usingWhen(Mono.fromFuture(() -> asked.acquireAsync("a", WAIT, new LockOptions())),
            lock -> Mono.never(), lock -> Mono.fromFuture(lock.closeAsync())));
        assertThrows(LockTimeout.class, () -> client.acquire("a", Duration.ofSeconds(2)));
    }
}
