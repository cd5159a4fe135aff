import com.sun.management.ThreadMXBean;
import dev.fencelock.*;
import java.lang.management.ManagementFactory;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.stream.LongStream;
import java.util.stream.Stream;

/** Observes the library's callback threads. */
public class CallbackThreads {
    static LongStream ids() {
        return Thread.getAllStackTraces().keySet().stream().filter(thread -> thread.getName().equals("fencelock-callbacks"))
            .mapToLong(Thread::threadId);
    }

    static boolean isInACallback(StackTraceElement[] stack) {
        return Stream.of(stack).anyMatch(frame -> frame.getMethodName().equals("callWith"));
    }

    /** Whether a release on this executor needs a callback. A background release is quick however slow the node is. */
    public static boolean answerARelease(ClientOptions options, Executor executor) throws Exception {
        var threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
        List<Long> others = ids().boxed().toList();
        try (Client client = new Client(options.backgroundRelease())) {
            Lock lock = client.acquireAsync("observed", Client.FOREVER, new LockOptions()).get();
            long id = ids().filter(each -> !others.contains(each)).findAny().orElseThrow();
            while (isInACallback(threads.getThreadInfo(id, Integer.MAX_VALUE).getStackTrace())) // of the grant
                Thread.sleep(1);
            long before = threads.getThreadAllocatedBytes(id);
            CompletableFuture.runAsync(lock::close, executor).get();
            return threads.getThreadAllocatedBytes(id) > before;
        }
    }
}
