package dev.fencelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Implements the commands of {@code fencelock test-node} for a node that is already running. */
final class RunningNode {
    /**
     * A lock that was granted in this process. It may belong to the test of any open RunningNode, so {@code helpers}
     * counts them, and only the last one releases the lock.
     */
    private record Grant(String name, long token, AtomicInteger helpers) {}

    private static final List<RunningNode> OPEN = new CopyOnWriteArrayList<>();

    private final Queue<Grant> grants = new ConcurrentLinkedQueue<>();
    private final Client client;
    private final String http;
    private final Map<String, Lock> holds = new ConcurrentHashMap<>();

    RunningNode(String endpoints) {
        Duration minute = Duration.ofMinutes(1);
        client = new Client(new ClientOptions().endpoints(endpoints).name("test-node").ttl(minute).timeout(minute));
        String given = System.getenv().getOrDefault("FENCELOCK_TEST_HTTP", "");
        http = given.isEmpty() ? endpoints.replaceFirst(":\\d+$", ":3364") : given;
        OPEN.add(this);
    }

    /** Records a grant in every open RunningNode. It is called for each grant in this process. */
    static void noteGrant(List<Member> members, long token) {
        if (OPEN.isEmpty())
            return;
        synchronized (OPEN) {
            for (Member member : members) {
                List<RunningNode> helpers = List.copyOf(OPEN);
                var grant = new Grant(member.name(), token, new AtomicInteger(helpers.size()));
                helpers.forEach(helper -> helper.grants.add(grant));
            }
        }
    }

    void reset() {
        holds.keySet().forEach(this::free);
        Map<String, Set<Long>> own = new HashMap<>();
        for (Grant grant; (grant = grants.poll()) != null;)
            if (grant.helpers.decrementAndGet() == 0)
                own.computeIfAbsent(grant.name, name -> new HashSet<>()).add(grant.token);
        own.forEach((name, taken) -> end(name, tokens(name).stream().filter(taken::contains).toList()));
    }

    void close() {
        // Wait for a running noteGrant(), so that every grant that counts this object is in its queue.
        synchronized (OPEN) {
            OPEN.remove(this);
        }
        try {
            reset();
        } catch (RuntimeException error) {
            Listeners.warn("cannot release this test's locks, so the next test may inherit them: " + error.getMessage());
        }
        client.close();
    }

    void send(String verb, String name) {
        switch (verb) {
            case "hold" -> holds.put(name, client.acquireAsync(name, Duration.ZERO, new LockOptions()).join());
            case "free" -> free(name);
            default -> lose(name);
        }
    }

    private void free(String name) {
        try (Lock lock = holds.remove(name)) {
            if (lock == null)
                throw new IllegalStateException("the test node does not hold " + name);
        } catch (LockLost lost) {
            // lose() has already released the lock.
        }
    }

    private void lose(String name) {
        List<Long> held = tokens(name);
        if (held.isEmpty())
            throw new IllegalStateException("nobody holds " + name);
        end(name, held);
    }

    private void end(String name, List<Long> held) {
        String escaped = name.chars().mapToObj(unit -> "\\u%04x".formatted(unit)).collect(Collectors.joining());
        for (long token : held) {
            int status = forceRelease("{\"name\": \"" + escaped + "\", \"token\": " + token
                + ", \"by\": \"test-node\", \"reason\": \"lost for a test\"}");
            if (tokens(name).contains(token))
                throw new IllegalStateException("cannot simulate the loss of " + name + ": " + http
                    + " answered with status " + status);
        }
    }

    private List<Long> tokens(String name) {
        Description found = client.describe(name);
        return Stream.concat(found.holders().stream(), found.blockers().stream())
            .filter(each -> each.kind() != Holder.Kind.RESERVED).map(Holder::token).toList();
    }

    private int forceRelease(String body) {
        try {
            var request = (HttpURLConnection) URI.create("http://" + http + "/v1/AdminService/ForceRelease").toURL()
                .openConnection(Proxy.NO_PROXY);
            request.setRequestProperty("Content-Type", "application/json");
            request.setReadTimeout(60_000);
            request.setDoOutput(true);
            request.getOutputStream().write(body.getBytes(UTF_8));
            int status = request.getResponseCode();
            request.disconnect();
            if (status < 0)
                throw new IOException("the answer is not HTTP");
            return status;
        } catch (IOException error) {
            throw new UncheckedIOException("no HTTP answer from " + http + "; set FENCELOCK_TEST_HTTP to the node's HTTP port",
                error);
        }
    }
}
