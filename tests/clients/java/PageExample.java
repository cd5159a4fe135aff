package page;

import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.fencelock.Client;
import dev.fencelock.ClientOptions;
import dev.fencelock.WatchEvent;
import java.lang.reflect.InvocationTargetException;
import java.time.Duration;

/** The application around the examples of the page. Its arguments are their classes. */
public class PageExample {
    /** Ends an endless loop. */
    static class Reached extends RuntimeException {}

    protected static final Client client = new Client(new ClientOptions().timeout(Duration.ofMinutes(1)));

    protected static void schedule(long token) {
        assertEquals(token, client.describe("scheduler/leader").holders().get(0).token());
        throw new Reached();
    }

    protected static void reportHealth(boolean isLeader) {
        if (isLeader)
            throw new Reached();
    }

    protected static void show(WatchEvent event) {
        if (event.kind() == WatchEvent.Kind.CAUGHT_UP)
            throw new Reached();
    }

    public static void main(String[] examples) throws Exception {
        for (String example : examples) {
            try {
                Class.forName(example).getMethod("main", String[].class).invoke(null, (Object) new String[0]);
            } catch (InvocationTargetException e) {
                if (!(e.getCause() instanceof Reached))
                    throw e;
            }
        }
    }
}
