package dev.fencelock;

import static dev.fencelock.FencelockLibrary.copy;

import dev.fencelock.FencelockLibrary.NativeHistory;
import dev.fencelock.FencelockLibrary.PastHold;
import java.time.Duration;
import java.util.List;

/**
 * Who held a name.
 *
 * @param holds             current holds, then past ones, latest end first
 * @param more              there are more than were requested
 * @param completeFor       no hold of this time is missing
 * @param lossesCompleteFor no lost hold of this time is missing
 */
public record History(List<Hold> holds, boolean more, Duration completeFor, Duration lossesCompleteFor) {
    /**
     * One grant.
     *
     * @param identity empty without authentication
     * @param cause    why the hold ended; empty: the lock is still held
     * @param by       the operator who ended it, with {@code reason}
     */
    public record Hold(String client, String identity, long token, Mode mode, Duration heldFor, Duration endedAgo,
                       String cause, String by, String reason, String value) {}

    static History of(NativeHistory history) {
        return new History(
            copy(PastHold.class, history.holds, history.n_holds).stream()
                .map(h -> new Hold(h.client, h.identity, h.token, Mode.of(h.mode), Duration.ofMillis(h.held_for_ms),
                    Duration.ofMillis(h.ended_ago_ms), h.cause, h.by, h.reason, h.value)).toList(),
            history.more != 0, Duration.ofMillis(history.complete_for_ms),
            Duration.ofMillis(history.losses_complete_for_ms));
    }
}
