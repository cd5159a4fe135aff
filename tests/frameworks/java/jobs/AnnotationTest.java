package jobs;

import static jobs.Replica.jdbc;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.*;
import dev.fencelock.spring.*;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import net.javacrumbs.shedlock.core.LockingTaskExecutor.Task;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.transaction.annotation.Transactional;

/** A transactional job outlasts its lockAtMostFor between two writes, with the page's configuration. */
@Timeout(200)
public class AnnotationTest {
    public static class Transfer {
        @SchedulerLock(name = "transfer", lockAtMostFor = "1s")
        @Transactional
        public void run(Task between) throws Throwable {
            jdbc.update("INSERT INTO booking VALUES (-100)");
            between.call();
            jdbc.update("INSERT INTO booking VALUES (100)");
        }
    }

    static void transfer(Class<?> locks, Task between) throws Throwable {
        jdbc.update("DELETE FROM booking");
        try (var spring = new AnnotationConfigApplicationContext(locks, Replica.class, Transfer.class)) {
            spring.getBean(Transfer.class).run(between);
        }
    }

    static void outlast() throws InterruptedException {
        try (var other = new Client(new ClientOptions())) {
            other.acquire("transfer", Client.FOREVER).close();
        }
    }

    static void assertBookings(Integer... cents) {
        assertEquals(List.of(cents), jdbc.queryForList("SELECT cents FROM booking ORDER BY cents", Integer.class));
    }

    @Test
    public void aJobWithoutAFenceCommitsAllOfItsWrites() throws Throwable {
        transfer(Locks.class, AnnotationTest::outlast);
        assertBookings(-100, 100);
    }

    @Test
    public void aJobThatClaimsTooLateCommitsNothing() {
        assertThrows(LockLost.class, () -> transfer(Locks.class, () -> {
            outlast();
            SpringFence.fence(FencelockProvider.currentLock());
        }));
        assertBookings();
    }

    @Test
    public void controlAProviderThatInterruptsCommitsHalf() {
        assertThrows(LockLost.class, () -> transfer(ReleasedLocks.class, new CountDownLatch(1)::await));
        assertBookings(-100);
    }
}
