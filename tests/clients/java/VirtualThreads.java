import static java.time.Duration.ZERO;

import dev.fencelock.*;
import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;

/** With one carrier thread and a stopped node, each call waits while other virtual threads run. */
public class VirtualThreads {
    static void signalNode(String signal) throws Exception {
        var pids = ProcessHandle.current().descendants().map(process -> Long.toString(process.pid()));
        new ProcessBuilder(Stream.concat(Stream.of("sh", "-c", "kill -$0 $*", signal), pids).toList()).start().waitFor();
    }

    static FutureTask<?> startWaiting(String name, Callable<?> call) throws InterruptedException {
        var task = new FutureTask<>(call);
        Thread caller = Thread.startVirtualThread(task);
        if (!Thread.startVirtualThread(() -> { }).join(Duration.ofMinutes(1)))
            throw new AssertionError(name + " keeps its carrier thread");
        if (!caller.isAlive())
            throw new AssertionError(name + " did not wait for the node");
        return task;
    }

    static Election lead(Client client, String name) throws InterruptedException {
        Election election = client.election(name, new ElectionOptions());
        while (!election.isLeader(ZERO))
            Thread.sleep(10);
        return election;
    }

    public static void main(String[] none) throws Exception {
        System.setProperty("jdk.virtualThreadScheduler.maxPoolSize", "1");
        try (TestNode node = TestNode.start()) {
            var options = new ClientOptions().endpoints(node.endpoints()).ttl(Duration.ofHours(1)).timeout(Duration.ofHours(1));
            Client client = new Client(options), closing = new Client(options);
            closing.acquireAsync("closing", ZERO, new LockOptions()).get(); // after acquire(), close() would wait for this thread
            var calls = new LinkedHashMap<String, Callable<?>>();
            calls.put("acquire", () -> client.acquire("acquired", ZERO));
            calls.put("describe", () -> client.describe("a"));
            calls.put("names", () -> client.names("a"));
            calls.put("history", () -> client.history("a"));
            calls.put("watch", () -> client.watch("a").take());
            calls.put("observe", () -> client.observe("a").take());
            Lock lease = client.acquire("extended", ZERO, new LockOptions().lease(Duration.ofHours(1)));
            calls.put("Lock.extend", Executors.callable(() -> lease.extend(Duration.ofHours(2))));
            calls.put("Lock.close", Executors.callable(client.acquire("released", ZERO)::close));
            calls.put("Election.resign", Executors.callable(lead(client, "resigned")::resign));
            calls.put("Election.close", Executors.callable(lead(client, "left")::close));
            calls.put("Client.close", Executors.callable(closing::close));
            var tasks = new ArrayList<FutureTask<?>>();
            signalNode("STOP");
            try {
                for (var call : calls.entrySet())
                    tasks.add(startWaiting(call.getKey(), call.getValue()));
            } finally {
                signalNode("CONT");
            }
            for (var task : tasks)
                task.get();
            if (!CallbackThreads.answerEachRelease(options, Thread::startVirtualThread))
                throw new AssertionError("a virtual thread makes an eager call, which keeps its carrier for up to 10 ms");
        }
    }
}
