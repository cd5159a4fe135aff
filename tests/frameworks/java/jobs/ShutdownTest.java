package jobs;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.*;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;

/** SIGTERM reaches a Spring application while a scheduled job works under a lock. */
public class ShutdownTest {
    public static class Application {
        @Bean
        Client fencelock() {
            return new Client(new ClientOptions().ttl(Duration.ofHours(1)).timeout(Duration.ofHours(1)));
        }

        public static void main(String[] none) {
            new AnnotationConfigApplicationContext(Application.class, Job.class, ScheduledAnnotationBeanPostProcessor.class)
                .registerShutdownHook();
            Runtime.getRuntime().addShutdownHook(new Thread(Job.stopped::join)); // for its last line
            Job.started.complete(null);
        }
    }

    /** Ignores Spring's interrupt, as JDBC does. Its last step ends with standard input. */
    public static class Job {
        static final CompletableFuture<Void> started = new CompletableFuture<>();
        static final CompletableFuture<Void> stopped = new CompletableFuture<>();
        @Autowired
        Client client;

        @Scheduled(fixedDelay = 3_600_000)
        public void run() throws Exception {
            var lost = new CompletableFuture<Loss>();
            started.join();
            try (Lock lock = client.acquire("job", Duration.ZERO, new LockOptions().onLoss(lost::complete))) {
                System.out.println("works");
                System.out.println(lost.join().cause() + ", valid: " + lock.isValid());
                System.in.read();
            } catch (LockLost e) {
                System.out.println("LockLost");
            } finally {
                stopped.complete(null);
            }
        }
    }

    @Test
    @Timeout(200)
    public void theJobIsNotifiedAndKeepsOthersOutUntilItHasStopped() throws Exception {
        try (TestNode node = TestNode.start();
             Client other = new Client(new ClientOptions().endpoints(node.endpoints()).timeout(Duration.ofMinutes(1)))) {
            var command = new ProcessBuilder(System.getProperty("java.home") + "/bin/java", "-XX:TieredStopAtLevel=1",
                "-cp", System.getProperty("java.class.path"),
                Application.class.getName()).redirectError(ProcessBuilder.Redirect.INHERIT);
            command.environment().put("FENCELOCK_ENDPOINTS", node.endpoints());
            Process application = command.start();
            try {
                assertEquals("works", application.inputReader().readLine());
                application.toHandle().destroy(); // keeps the pipes open
                assertEquals("CLIENT_CLOSED, valid: false", application.inputReader().readLine());
                assertThrows(LockTimeout.class, () -> other.acquire("job", Duration.ofMillis(300)));
                application.getOutputStream().close();
                assertEquals("LockLost", application.inputReader().readLine());
                assertEquals(128 + 15, application.waitFor());
                assertEquals(List.of(), other.describe("job").holders());
            } finally {
                application.destroyForcibly();
            }
        }
    }
}
