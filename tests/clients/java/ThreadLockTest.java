import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.fencelock.*;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** FencedLock and FencedReadWriteLock keep the promises of java.util.concurrent.locks. */
@Timeout(200)
public class ThreadLockTest {
    static final TestNode node = TestNode.start();
    static final Client client =
        new Client(new ClientOptions().endpoints(node.endpoints()).ttl(Duration.ofHours(1)).timeout(Duration.ofMinutes(1)));

    @AfterAll
    public static void stop() {
        client.close();
        node.close();
    }

    static <T> T elsewhere(Callable<T> call) throws Exception {
        var task = new FutureTask<>(call);
        new Thread(task).start();
        return task.get();
    }

    static boolean isFreeForOthers(FencedLock lock) throws Exception {
        return elsewhere(() -> {
            boolean isFree = lock.tryLock();
            if (isFree)
                lock.unlock();
            return isFree;
        });
    }

    static Thread queue(String name, FutureTask<?> task) throws InterruptedException {
        int before = client.describe(name).waiters().size();
        var thread = new Thread(task);
        thread.start();
        while (client.describe(name).waiters().size() == before)
            Thread.sleep(5);
        return thread;
    }

    @Test
    public void aThreadReentersThroughAnyObjectAndKeepsItsToken() throws Exception {
        FencedLock lock = client.reentrantLock("reenter"), same = client.reentrantLock("reenter");
        lock.lock();
        long token = lock.token();
        assertTrue(same.tryLock(-1, TimeUnit.SECONDS));
        assertEquals(token, same.token());
        lock.unlock();
        assertFalse(isFreeForOthers(lock));
        assertFalse(elsewhere(() -> lock.tryLock(20, TimeUnit.MILLISECONDS)));
        elsewhere(() -> assertThrows(IllegalMonitorStateException.class, lock::unlock));
        lock.unlock();
        assertThrows(IllegalMonitorStateException.class, lock::token);
        assertTrue(lock.tryLock(Long.MAX_VALUE, TimeUnit.DAYS));
        assertTrue(lock.token() > token);
        lock.unlock();
    }

    @Test
    public void onlyLockOutlastsAnInterrupt() throws Exception {
        FencedLock lock = client.reentrantLock("interrupt");
        node.hold("interrupt");
        var patient = new FutureTask<>(() -> {
            lock.lock();
            lock.unlock();
            return Thread.interrupted();
        });
        var impatient = new FutureTask<>(() -> {
            lock.lockInterruptibly();
            return true;
        });
        queue("interrupt", patient).interrupt();
        queue("interrupt", impatient).interrupt();
        assertTrue(assertThrows(ExecutionException.class, impatient::get).getCause() instanceof InterruptedException);
        node.free("interrupt");
        assertTrue(patient.get());
    }

    @Test
    public void readersShareAndReenterPastAWaitingWriterButCannotUpgrade() throws Exception {
        FencedReadWriteLock both = client.readWriteLock("readers");
        both.readLock().lock();
        assertTrue(isFreeForOthers(both.readLock()));
        assertThrows(IllegalMonitorStateException.class, both.writeLock()::lock);
        assertThrows(IllegalMonitorStateException.class, both.writeLock()::unlock);
        var writer = new FutureTask<>(() -> {
            both.writeLock().lock();
            both.writeLock().unlock();
        }, true);
        queue("readers", writer);
        both.readLock().lock();
        both.readLock().unlock();
        assertFalse(writer.isDone());
        both.readLock().unlock();
        assertTrue(writer.get());
    }

    @Test
    public void aWriterReadsAndKeepsWritersOutUntilItHasUnlockedBoth() throws Exception {
        FencedReadWriteLock both = client.readWriteLock("downgrade");
        both.writeLock().lock();
        both.readLock().lock();
        assertEquals(both.writeLock().token(), both.readLock().token());
        both.writeLock().unlock();
        assertFalse(isFreeForOthers(both.writeLock()));
        assertThrows(IllegalMonitorStateException.class, both.writeLock()::tryLock);
        both.readLock().unlock();
        assertTrue(isFreeForOthers(both.writeLock()));
    }

    @Test
    public void aLostLockRefusesAReentryAndCanBeLockedAgainAfterItsUnlock() throws Exception {
        FencedLock lock = client.reentrantLock("lost");
        lock.lock();
        lock.lock();
        long token = lock.token();
        node.lose("lost");
        while (lock.hold().isValid())
            Thread.sleep(5);
        assertEquals(token, lock.token());
        assertThrows(LockLost.class, lock::lock);
        lock.unlock();
        assertEquals(Commit.UNKNOWN, assertThrows(LockLost.class, lock::unlock).commit());
        assertThrows(IllegalMonitorStateException.class, lock::unlock);
        assertTrue(lock.tryLock());
        lock.unlock();
    }
}
