package dev.fencelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import dev.fencelock.Dialect.Claim;
import dev.fencelock.Dialect.Past;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Sends all claims of a transaction in one statement, so that their number does not affect the round trips.
 *
 * @param limit the longest wait for each fence row, or null for no limit. A shorter limit of the application stays.
 */
record ClaimBatch(List<Claim> claims, Duration limit) {
    private static final int NAMED_MAX = 3;
    // The largest lock_timeout that PostgreSQL accepts.
    private static final Duration LIMIT_MAX = Duration.ofMillis(Integer.MAX_VALUE);
    private static final int MYSQL_RESOURCE_MAX = 512;
    private static final String MYSQL_RESTORE_LIMIT = "SET innodb_lock_wait_timeout = @fencelock_wait";
    // A procedure cannot clean up after these errors.
    private static final List<String> MYSQL_INTERRUPTED = List.of("1317", "1969", "3024");
    private static final Pattern CLAIM_NUMBER = Pattern.compile(".*\\(claim (\\d{1,9})\\)");

    /**
     * Calls fencelock.claim_all(), which fence/postgresql.sql describes. The names travel in hex, so that they do not
     * depend on the connection's encoding.
     *
     * @param more further statements. Add them only if the driver splits the text: see {@link MarkedTransaction}.
     */
    void sendToPostgresql(Fence.Executor executor, String more) throws SQLException {
        boolean binds = executor instanceof PreparingExecutor own && !PostgresqlDriver.savesAutomatically(own.connection());
        String names = hex("{\"" + join("\",\"", claim -> claim.resource().replace("\\", "\\\\").replace("\"", "\\\"")) + "\"}");
        String tokens = join(",", Claim::token);
        String modes = fitsOneUpsert() ? null : join(",", Claim::isShared);
        String call = "SELECT fencelock.claim_all(CAST(convert_from(decode(%s, 'hex'), 'UTF8') AS text[]), %s, %s, %s) IS NULL";
        try {
            if (binds)
                ((PreparingExecutor) executor).executePrepared(
                    call.formatted("?", "CAST(? AS bigint[])", "CAST(? AS boolean[])", "CAST(? AS int)") + more,
                    names, "{" + tokens + "}", modes == null ? null : "{" + modes + "}", waitMs());
            else
                executor.execute(call.formatted("'" + names + "'", "ARRAY[" + tokens + "]",
                    modes == null ? null : "ARRAY[" + modes + "]", waitMs()) + more);
        } catch (SQLException | RuntimeException error) {
            throwIfRefusedByPostgresql(executor, error);
            throw error;
        }
    }

    /** Fails unless each token was claimed before. PostgreSQL evaluates the elements of an array in order. */
    void checkInPostgresql(Fence.Executor executor) throws SQLException {
        var calls = new ArrayList<String>();
        for (Claim claim : claims)
            calls.add("fencelock.check(" + Dialect.POSTGRESQL.literal(claim.resource()) + ", " + claim.token() + ")");
        if (limit != null) {
            calls.addFirst(("CASE WHEN CAST(set_config('fencelock.lock_timeout', current_setting('lock_timeout'), true) AS interval) "
                + "NOT BETWEEN '1ms' AND '%1$sms' THEN set_config('lock_timeout', '%1$s', true) END").formatted(waitMs()));
            calls.add("set_config('lock_timeout', current_setting('fencelock.lock_timeout'), true)");
        }
        try {
            executor.execute("SELECT ARRAY[" + String.join(" IS NULL, ", calls) + " IS NULL]");
        } catch (SQLException error) {
            throwIfRefusedByPostgresql(executor, error);
            throw error;
        }
    }

    /** Calls fencelock_claim_locks(), which fence/mysql.sql describes. */
    void sendToMysql(Fence.Executor executor, Past past, String step) throws SQLException {
        var list = new StringBuilder();
        for (Claim claim : claims) {
            if (claim.resource().contains(Dialect.SLOT_SEPARATOR) && claim.resource().getBytes(UTF_8).length > MYSQL_RESOURCE_MAX)
                throw new InvalidArgument("lock", "the lock's name and permit number together exceed MySQL's limit of 512 "
                    + "bytes: use a shorter name");
            list.append(past == Past.HAS_CLAIMED ? "c " : claim.isShared() ? "s " : "x ").append(claim.token()).append(' ')
                .append(hex(claim.resource())).append(',');
        }
        String call = "CALL fencelock_claim_locks(%s, %s, '" + step + "')";
        try {
            if (executor instanceof PreparingExecutor preparing)
                preparing.executePrepared(call.formatted("?", "?"), list.toString(), waitMs());
            else
                executor.execute(call.formatted("'" + list + "'", waitMs()));
        } catch (SQLException | RuntimeException error) {
            if (limit != null && Dialect.MYSQL.reports(error, MYSQL_INTERRUPTED))
                executeAfterFailure(executor, MYSQL_RESTORE_LIMIT, error);
            // An error does not report that its statement began a transaction, so a driver that keeps track would skip the
            // rollback. Connector/J does that with useLocalTransactionState.
            if (executor instanceof PreparingExecutor)
                executeAfterFailure(executor, "DO 0", error);
            Dialect.MYSQL.throwIfRefused(executor, numberedIn(error).orElseGet(this::all), limit != null, error);
            throw error;
        }
    }

    /** Names the claims in a message. */
    String describe() {
        List<String> names = names();
        return names.size() <= NAMED_MAX ? String.join(", ", names)
            : String.join(", ", names.subList(0, NAMED_MAX)) + " and " + (names.size() - NAMED_MAX) + " more";
    }

    /** One upsert cannot check a shared lock, or change a row twice. */
    private boolean fitsOneUpsert() {
        return claims.stream().filter(claim -> !claim.isShared()).map(Claim::resource).distinct().count() == claims.size();
    }

    private String join(String separator, Function<Claim, Object> element) {
        return claims.stream().map(element).map(String::valueOf).collect(Collectors.joining(separator));
    }

    private Long waitMs() {
        if (limit == null)
            return null;
        return limit.compareTo(LIMIT_MAX) < 0 ? Math.max(limit.toMillis(), 1) : LIMIT_MAX.toMillis();
    }

    private void throwIfRefusedByPostgresql(Fence.Executor executor, Exception error) {
        Dialect.POSTGRESQL.throwIfRefused(executor, quotedIn(error).orElseGet(this::all), limit != null, error);
    }

    private static void executeAfterFailure(Fence.Executor executor, String sql, Exception failure) {
        try {
            executor.execute(sql);
        } catch (SQLException | RuntimeException later) {
            failure.addSuppressed(later);
        }
    }

    private static String hex(String text) {
        return HexFormat.of().formatHex(text.getBytes(UTF_8));
    }

    private List<String> names() {
        return claims.stream().map(claim -> claim.resource().split(Dialect.SLOT_SEPARATOR, 2)[0]).distinct().toList();
    }

    /** Returns a claim that stands for all, for an error that names none. */
    private Claim all() {
        return claims.size() == 1 ? claims.get(0) : new Claim(describe(), claims.get(0).token(), false);
    }

    /** Takes the longest match, because a resource can contain quotes. */
    private Optional<Claim> quotedIn(Throwable error) {
        if (error == null)
            return Optional.empty();
        String message = String.valueOf(error.getMessage());
        return claims.stream()
            .filter(claim -> message.contains("token " + claim.token() + " for \"" + claim.resource() + "\" is stale")
                || message.contains("at the fence of \"" + claim.resource() + "\""))
            .max(Comparator.comparing(claim -> claim.resource().length())).or(() -> quotedIn(error.getCause()));
    }

    private Optional<Claim> numberedIn(Throwable error) {
        if (error == null)
            return Optional.empty();
        Matcher found = CLAIM_NUMBER.matcher(String.valueOf(error.getMessage()));
        int number = found.find() ? Integer.parseInt(found.group(1)) : 0;
        return number >= 1 && number <= claims.size() ? Optional.of(claims.get(number - 1)) : numberedIn(error.getCause());
    }
}
