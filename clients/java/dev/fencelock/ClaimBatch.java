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
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Sends all claims of a transaction in one statement, so that their number does not affect the round trips.
 *
 * @param limit the longest wait for each fence row, or null for no limit. A shorter limit of the application stays.
 */
record ClaimBatch(List<Claim> claims, Duration limit) {
    // A claim has two parameters, and PostgreSQL's driver accepts at least 32,767.
    private static final int BOUND_CLAIMS_MAX = 10_000;
    private static final int NAMED_MAX = 3;
    // The procedure is missing, or not granted.
    private static final List<String> MYSQL_CANNOT_CALL = List.of("1305", "1370");
    // A procedure cannot clean up after these errors.
    private static final List<String> MYSQL_INTERRUPTED = List.of("1317", "1969", "3024");
    private static final Pattern CLAIM_NUMBER = Pattern.compile(".*\\(claim (\\d{1,9})\\)");

    /**
     * Sends the claims as the elements of an array, which PostgreSQL evaluates in order.
     *
     * @param script the text to send, with %s in place of the claims' statement. Add other statements only if the
     *     driver splits the text: see {@link MarkedTransaction}.
     */
    void sendToPostgresql(Fence.Executor executor, Past past, String script) throws SQLException {
        boolean prepares = executor instanceof PreparingExecutor own && !PostgresqlDriver.savesAutomatically(own.connection());
        boolean binds = prepares && claims.size() <= BOUND_CLAIMS_MAX;
        var calls = new ArrayList<String>();
        var values = new ArrayList<Object>();
        if (limit != null) {
            String ms = Dialect.milliseconds(limit) + "ms";
            calls.add(("CASE WHEN CAST(set_config('fencelock.lock_timeout', current_setting('lock_timeout'), true) AS interval) "
                + "NOT BETWEEN '1ms' AND CAST(%1$s AS interval) THEN set_config('lock_timeout', %1$s, true) END")
                .formatted(binds ? "?" : "'" + ms + "'"));
            values.addAll(List.of(ms, ms));
            if (names().size() > 1) // Make the kit name the resource in the error for a lock timeout.
                calls.add("set_config('fencelock.several', 'on', true)");
        }
        for (Claim claim : claims) {
            String function = past == Past.HAS_CLAIMED ? "check" : claim.isShared() ? "check_shared" : "claim";
            String arguments = binds ? "?, ?" : Dialect.POSTGRESQL.literal(claim.resource()) + ", " + claim.token();
            calls.add("fencelock." + function + "(" + arguments + ")");
            values.addAll(List.of(claim.resource(), claim.token()));
        }
        if (limit != null)
            calls.add("set_config('lock_timeout', current_setting('fencelock.lock_timeout'), true)");
        String sql = script.formatted("SELECT ARRAY[" + String.join(" IS NULL, ", calls) + " IS NULL]");
        try {
            if (prepares)
                ((PreparingExecutor) executor).executePrepared(sql, binds ? values.toArray() : new Object[0]);
            else
                executor.execute(sql);
        } catch (SQLException | RuntimeException error) {
            Dialect.POSTGRESQL.throwIfRefused(executor, quotedIn(error).orElseGet(this::all), limit != null, error);
            throw error;
        }
    }

    /**
     * Calls fencelock_claim_all(), which fence/mysql.sql describes. Returns false, and has done nothing, if the kit is too
     * old for that, or the application has no grant on the procedure.
     */
    boolean sendToMysql(PreparingExecutor executor, Past past, String step) throws SQLException {
        var list = new StringBuilder();
        for (Claim claim : claims) {
            Dialect.requireMysqlLength(claim);
            list.append(past == Past.HAS_CLAIMED ? "c " : claim.isShared() ? "s " : "x ").append(claim.token()).append(' ')
                .append(HexFormat.of().formatHex(claim.resource().getBytes(UTF_8))).append(',');
        }
        Long wait = limit != null ? Long.valueOf(Dialect.milliseconds(limit)) : null;
        try {
            executor.executePrepared("CALL fencelock_claim_all(?, ?, '" + step + "')", list.toString(), wait);
            return true;
        } catch (SQLException error) {
            if (Dialect.MYSQL.reports(error, MYSQL_CANNOT_CALL))
                return false;
            if (limit != null && Dialect.MYSQL.reports(error, MYSQL_INTERRUPTED))
                Dialect.restoreMysqlLimit(executor, error);
            if (!claims.isEmpty())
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
