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
    private static final int RELEASES = 50;

    static LongStream ids() {
        return Thread.getAllStackTraces().keySet().stream().filter(thread -> thread.getName().equals("fencelock-callbacks"))
            .mapToLong(Thread::threadId);
    }

    static boolean isInACallback(StackTraceElement[] stack) {
        return Stream.of(stack).anyMatch(frame -> frame.getMethodName().equals("callWith"));
    }

    /** Whether each of many releases on this executor needs a callback. An eager call needs one only if the node is slow. */
    public static boolean answerEachRelease(ClientOptions options, Executor executor) throws Exception {
        var threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
        List<Long> others = ids().boxed().toList();
        try (Client client = new Client(options)) {
            for (int i = 0; i < RELEASES; i++) {
                Lock lock = client.acquireAsync("observed", Client.FOREVER, new LockOptions()).get();
                long id = ids().filter(each -> !others.contains(each)).findAny().orElseThrow();
                while (isInACallback(threads.getThreadInfo(id, Integer.MAX_VALUE).getStackTrace())) // of the grant
                    Thread.sleep(1);
                long before = threads.getThreadAllocatedBytes(id);
                CompletableFuture.runAsync(lock::close, executor).get();
                if (threads.getThreadAllocatedBytes(id) == before)
                    return false;
            }
            return true;
        }
    }
}
