import static org.junit.jupiter.api.Assertions.*;

import dev.fencelock.*;
import io.opentelemetry.api.trace.*;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.ReadableSpan;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.time.Duration;
import java.util.List;

/** Tests examples/watching/TracedLocks.java. recipes.py compiles both. */
public class Traced {
    final InMemorySpanExporter exporter = InMemorySpanExporter.create();
    final Tracer tracer = SdkTracerProvider.builder().addSpanProcessor(SimpleSpanProcessor.create(exporter)).build().get("shop");
    final TracedLocks locks = new TracedLocks(tracer);

    void assertEnded(String... spans) {
        assertEquals(List.of(spans), exporter.getFinishedSpanItems().stream()
            .map(span -> span.getName() + " " + span.getStatus().getStatusCode()).toList());
        exporter.reset();
    }

    void check(TestNode node, Client client) throws Exception {
        locks.withTracedLock(client, "a", Duration.ZERO, lock -> {
            assertEnded("lock wait UNSET");
            assertEquals("lock work", ((ReadableSpan) Span.current()).getName());
        });
        assertEnded("lock work UNSET");
        assertThrows(LockLost.class, () -> locks.withTracedLock(client, "a", Duration.ZERO, lock -> node.lose("a")));
        assertEnded("lock wait UNSET", "lock work ERROR");
        node.hold("a");
        assertThrows(LockTimeout.class, () -> locks.withTracedLock(client, "a", Duration.ofMillis(1), lock -> fail()));
        assertEnded("lock wait ERROR");
    }

    public static void main(String[] arguments) throws Exception {
        try (TestNode node = TestNode.start(); Client client = new Client(node.endpoints())) {
            new Traced().check(node, client);
        }
    }
}
