package jobs;

import static dev.fencelock.spring.FencelockProvider.currentLock;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.*;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import dev.fencelock.*;
import dev.fencelock.spring.FencelockProvider;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.logging.LogManager;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.support.AbstractBeanDefinition;
import org.springframework.context.support.GenericApplicationContext;

/** What a job's lease does in outages and at shutdown. */
public class LeaseProviderTest extends ProviderCase {
    static Client impatient(Link link) {
        return new Client(new ClientOptions().endpoints(link.endpoint()).ttl(ofSeconds(3)).timeout(ofSeconds(3)));
    }

    @Test
    public void anOutageThatEndsASessionStartsNoSecondRun() throws Throwable {
        try (var link = new Link(node.endpoints()); var cutOff = impatient(link)) {
            run(providerOf(cutOff), HOUR, () -> {
                cutOff.acquire("session", ZERO);
                link.cut();
                other.acquire("session", Client.FOREVER).close();
                assertTrue(provider.lock(job(HOUR, ZERO)).isEmpty());
                currentLock().check(ZERO);
            });
        }
    }

    @Test
    public void theLeaseCoversTheWholeLimitAndLittleMore() throws Throwable {
        run(provider, Duration.ofHours(100), () -> {
            assertTrue(currentLock().remaining().toHours() >= 100);
            assertTrue(currentLock().remaining().toHours() < 102);
        });
    }

    @Test
    public void aFailedReleaseIsLoggedAndKeepsTheErrorOfTheJob() throws Exception {
        try (var link = new Link(node.endpoints()); var cutOff = impatient(link)) {
            assertThrows(IOException.class, () -> run(providerOf(cutOff), HOUR, () -> {
                link.cut();
                throw new IOException();
            }));
        }
        assertTrue(warnings.toString().contains(name + " could not release its lock"), warnings.toString());
        assertHeldFor(ZERO);
    }

    @Test
    public void aFailedReleaseIsRepeatedAfterTheOutage() throws Throwable {
        try (var link = new Link(node.endpoints()); var cutOff = impatient(link)) {
            run(providerOf(cutOff), HOUR, link::cut);
            assertHeldFor(ZERO);
            link.mend();
            awaitRelease();
        }
    }

    @Test
    public void springLetsAnEndingJobReleaseItsLeaseAndWarnsOfOneThatStays() throws Exception {
        var context = new GenericApplicationContext();
        context.registerBean("client", Client.class, () -> client);
        context.registerBean(FencelockProvider.class, () -> provider, bean -> {
            bean.setDependsOn("client");
            bean.setDestroyMethodName(AbstractBeanDefinition.INFER_METHOD); // as @Bean does
        });
        context.refresh();
        SimpleLock ending = lock(HOUR, ZERO);
        provider.lock(new LockConfiguration(Instant.now(), name + "/stuck", HOUR, ZERO)).orElseThrow();
        CompletableFuture.delayedExecutor(500, TimeUnit.MILLISECONDS).execute(ending::unlock);
        context.close();
        awaitRelease();
        assertTrue(warnings.toString().contains("stuck could not release its lock"), warnings.toString());
        assertFalse(other.describe(name + "/stuck").holders().isEmpty());
    }

    @Test
    public void aWarningReachesSlf4jWhileTheJvmStops() throws Throwable {
        var logged = new ListAppender<ILoggingEvent>();
        logged.start();
        ((Logger) LoggerFactory.getLogger("dev.fencelock")).addAppender(logged);
        LogManager.getLogManager().reset(); // as its shutdown hook does
        try {
            run(provider, HOUR, client::close);
        } finally {
            LogManager.getLogManager().readConfiguration();
            logged.stop();
        }
        assertTrue(logged.list.toString().contains(name + " could not release its lock"));
    }

    @Test
    public void aJobKeepsItsLockWhenItsClientCloses() throws Throwable {
        run(provider, HOUR, () -> {
            client.close();
            assertHeldFor(ZERO);
            currentLock().check(ZERO);
        });
        assertTrue(warnings.take().contains(name + " could not release its lock"));
    }

    @Test
    public void aFailedReleaseAfterAnExtendedMinimumHoldIsLogged() throws Exception {
        SimpleLock extended = lock(HOUR, ZERO).extend(HOUR, ofSeconds(1)).orElseThrow();
        client.close();
        extended.unlock();
        assertTrue(warnings.take().contains(name + " could not release its lock"));
    }

    @Test
    public void theClusterFreesAnAbandonedJobAfterItsLimit() throws Exception {
        SimpleLock abandoned = lock(ofSeconds(2), ZERO);
        client.close();
        awaitRelease();
        assertFalse(currentLock().isValid());
        assertTrue(warnings.take().contains(name + " has lost its lock"));
        abandoned.unlock();
    }

    @Test
    public void anExtensionInAnOutageThrowsAndCanBeRepeated() throws Exception {
        try (var link = new Link(node.endpoints()); var cutOff = impatient(link)) {
            SimpleLock first = providerOf(cutOff).lock(job(HOUR, ZERO)).orElseThrow();
            link.cut();
            assertThrows(Unavailable.class, () -> first.extend(HOUR, ZERO));
            link.mend();
            cutOff.acquire("reconnected", Client.FOREVER).close();
            SimpleLock second = first.extend(Duration.ofDays(1), ZERO).orElseThrow();
            currentLock().check(Duration.ofDays(1));
            second.unlock();
        }
    }

    @Test
    public void anExtensionDiscoversAForcedRelease() throws Exception {
        SimpleLock first = lock(HOUR, ZERO);
        node.lose(name);
        assertTrue(first.extend(HOUR, ZERO).isEmpty());
        first.unlock();
        assertTrue(warnings.take().contains(name + " has lost its lock"));
    }

    @Test
    public void anOverdueJobCannotBeExtended() throws Exception {
        SimpleLock overdue = lock(Duration.ofMillis(1), ZERO);
        awaitRelease();
        assertTrue(overdue.extend(HOUR, ZERO).isEmpty());
        overdue.unlock();
    }
}
