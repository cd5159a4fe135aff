package jobs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.fencelock.spring.FencelockProvider;
import java.util.ArrayList;
import java.util.List;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;

/** Two services have a job of the same name, and two replicas each, with the page's configuration. */
public class PrefixTest {
    public static class Jobs {
        @SchedulerLock(name = "cleanup", lockAtLeastFor = "9m")
        public void cleanUp(List<String> runs) {
            runs.add(FencelockProvider.currentLock().name());
        }
    }

    /** The names of the locks under which the job has run. */
    static List<String> runsOf(Class<?>... replicas) {
        var runs = new ArrayList<String>();
        for (Class<?> locks : replicas) {
            try (var spring = new AnnotationConfigApplicationContext(locks, Jobs.class)) {
                spring.getBean(Jobs.class).cleanUp(runs);
            }
        }
        return runs;
    }

    @Test
    @Timeout(200)
    public void eachServiceRunsItsJobOnce() {
        assertEquals(List.of("billing/cleanup", "shipping/cleanup"),
            runsOf(BillingLocks.class, BillingLocks.class, ShippingLocks.class, ShippingLocks.class));
    }

    @Test
    @Timeout(200)
    public void controlWithAnEmptyPrefixTheSecondServiceSkipsItsJob() {
        assertEquals(List.of("cleanup"), runsOf(Locks.class, Locks.class, Locks.class, Locks.class));
    }
}
