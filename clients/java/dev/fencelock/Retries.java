package dev.fencelock;

import java.sql.SQLException;
import java.sql.SQLTransientConnectionException;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Decides after which errors fenced work can be retried. See {@link Fence#isRetryable}. */
final class Retries {
    /** Limits the search through an exception's causes, because they can form a cycle. */
    private static final int CAUSES_MAX = 32;
    /** Prefixes of the SQLSTATEs which mean that the transaction has ended, or could not begin. */
    private static final List<String> ENDED = List.of(
        "08", // the connection has failed, which is also how MySQL's idle timeouts appear
        "25006", // the server is read-only, as a former primary is
        "25P03", "25P04", // PostgreSQL's idle_in_transaction_session_timeout and transaction_timeout
        "25S03", // MariaDB's driver has failed over, and lost the transaction
        "57P01", "57P02", // pg_terminate_backend(), a shutdown or a crash
        "57P03", "57P05", "53300", // a server that is starting or stopping, idle_session_timeout, too many connections
        "FL001", // the fence has refused a stale token
        "40001", "40P01"); // a serialization failure or a deadlock
    /**
     * MySQL's error numbers for retryable errors whose SQLSTATE is too general, or depends on the driver. A stale token
     * is included because, with transactionReplay, MariaDB's driver repeats the claim after a failover, so any
     * statement can report it.
     */
    private static final List<Integer> ENDED_IN_MYSQL = List.of(
        1020, 1213, // a row has changed since the snapshot, or a deadlock occurred
        1180, 3101, // Galera or Group Replication has refused the commit
        32001, 32007, // the fence has refused a stale token or an outdated snapshot
        1047, 1792, 1836, // a Galera node is not ready, or the transaction or server is read-only
        1040, 1042, 1043, 1184, 1251, // the server has refused a new connection
        1053, 1080, 1927, 4031, // the connection was ended by a shutdown, KILL or wait_timeout
        1152, 1153, 1154, 1155, 1156, 1157, 1158, 1159, 1160, 1161, // the server has aborted the connection
        2002, 2003, 2006, 2013, 2055); // the driver or a proxy cannot reach the server
    /**
     * Matches the errors with which MySQL and PostgreSQL say that the server is not the primary. Their codes have many
     * other meanings, so the message must match too.
     */
    private static final Pattern READ_ONLY_SERVER = Pattern.compile(
        "HY000/1290 .*read.only|0A000/0 .*(read-write mode during recovery|serializable mode in a hot standby)");
    /**
     * HikariCP's message when the rollback of a broken connection fails. That error has no SQLSTATE, and Spring throws
     * it instead of the original error.
     */
    private static final String CLOSED_BY_POOL = "Connection is closed";
    private static final List<String> JTA_FAILED_COMMITS = List.of(
        "jakarta.transaction.RollbackException", "javax.transaction.RollbackException",
        "jakarta.transaction.HeuristicMixedException", "javax.transaction.HeuristicMixedException");

    private Retries() {}

    static boolean canHelp(Throwable error) {
        return canHelpAfterCommit(error) && outermostLoss(error).filter(lost -> mayRepeatWork(error, lost)).isEmpty();
    }

    static boolean canHelpAfterCommit(Throwable error) {
        return outermostLoss(error).map(lost -> !lost.isMistake).orElseGet(() -> reasonsOf(error).anyMatch(Retries::isTransient));
    }

    /**
     * The losses that try-with-resources has suppressed add the commits of their work. They cannot tell whether it has
     * finished, but {@code lost} shows that it was interrupted.
     */
    private static boolean mayRepeatWork(Throwable error, LockLost lost) {
        Stream<LockLost> suppressed = causesOf(error).flatMap(LockLost::suppressedIn);
        return lost.mayHaveFinished || Stream.concat(Stream.of(lost), suppressed).anyMatch(LockLost::mayHaveCommitted);
    }

    private static Optional<LockLost> outermostLoss(Throwable error) {
        return reasonsOf(error).filter(LockLost.class::isInstance).map(LockLost.class::cast).findFirst();
    }

    private static Stream<Throwable> reasonsOf(Throwable error) {
        return causesOf(error).flatMap(Retries::withReasonsOfFailedCommit);
    }

    private static Stream<Throwable> causesOf(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(CAUSES_MAX);
    }

    /**
     * JTA attaches the driver's error to that of a failed commit as a suppressed exception. Any other suppressed exception
     * comes from a clean-up, and does not tell why the work failed.
     */
    private static Stream<Throwable> withReasonsOfFailedCommit(Throwable error) {
        if (!JTA_FAILED_COMMITS.contains(error.getClass().getName()))
            return Stream.of(error);
        return Stream.of(error.getSuppressed()).flatMap(Retries::causesOf);
    }

    private static boolean isTransient(Throwable error) {
        if (error instanceof SQLException failure)
            return hasEndedTransaction(failure);
        return error instanceof FenceException refusal && refusal.reason().equals("BLOCKED");
    }

    private static boolean hasEndedTransaction(SQLException error) {
        String state = error.getSQLState();
        if (state == null)
            return error instanceof SQLTransientConnectionException || CLOSED_BY_POOL.equals(error.getMessage());
        String code = state + "/" + error.getErrorCode();
        return ENDED.stream().anyMatch(state::startsWith) || ENDED_IN_MYSQL.contains(error.getErrorCode())
            || READ_ONLY_SERVER.matcher(code + " " + error.getMessage()).lookingAt();
    }
}
