package dev.fencelock;

import java.util.Arrays;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

/** Recognizes results, such as futures and streams, whose work continues after the block has returned. */
final class BlockResults {
    /**
     * The types whose work runs only when they are consumed. They are listed by name, because this package does not
     * depend on their libraries.
     */
    private static final Set<String> DEFERRED_TYPES = Set.of(
        "java.util.stream.BaseStream", "java.util.concurrent.Flow$Publisher", "org.reactivestreams.Publisher",
        "kotlin.sequences.Sequence", "kotlinx.coroutines.flow.Flow", "kotlinx.coroutines.Job");

    private BlockResults() {}

    /** Returns whether the result represents later work whose end we cannot observe, such as a stream. */
    static boolean isDeferred(Object result) {
        return result != null && isDeferredType(result.getClass());
    }

    /** Returns a future that completes when {@code result} has ended, or at once if it is no Future or CompletionStage. */
    static CompletableFuture<Void> endOf(Object result) {
        var end = new CompletableFuture<Void>();
        if (result instanceof CompletionStage<?> stage)
            stage.whenComplete((value, error) -> end.complete(null));
        else if (result instanceof Future<?> future && !future.isDone())
            Listeners.daemonThreads("fencelock-block").newThread(() -> relayEnd(future, end)).start();
        else
            end.complete(null);
        return end;
    }

    private static boolean isDeferredType(Class<?> type) {
        return type != null && (DEFERRED_TYPES.contains(type.getName()) || isDeferredType(type.getSuperclass())
            || Arrays.stream(type.getInterfaces()).anyMatch(BlockResults::isDeferredType));
    }

    private static void relayEnd(Future<?> future, CompletableFuture<Void> end) {
        try {
            future.get();
        } catch (ExecutionException | CancellationException | InterruptedException _) {
            // The result is not ours to report.
        }
        end.complete(null);
    }
}
