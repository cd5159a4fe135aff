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

    /**
     * Returns a future that tells whether {@code result} has succeeded, once that Future or CompletionStage has ended.
     * For any other result, the returned future is already true.
     */
    static CompletableFuture<Boolean> successOf(Object result) {
        var success = new CompletableFuture<Boolean>();
        if (result instanceof CompletionStage<?> stage)
            stage.whenComplete((value, error) -> success.complete(error == null));
        else if (!(result instanceof Future<?> future))
            success.complete(true);
        else if (future.isDone())
            success.complete(succeeds(future));
        else
            Listeners.daemonThreads("fencelock-block").newThread(() -> success.complete(succeeds(future))).start();
        return success;
    }

    private static boolean isDeferredType(Class<?> type) {
        return type != null && (DEFERRED_TYPES.contains(type.getName()) || isDeferredType(type.getSuperclass())
            || Arrays.stream(type.getInterfaces()).anyMatch(BlockResults::isDeferredType));
    }

    private static boolean succeeds(Future<?> future) {
        try {
            future.get();
            return true;
        } catch (ExecutionException | CancellationException error) {
            return false;
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            return false;
        }
    }
}
