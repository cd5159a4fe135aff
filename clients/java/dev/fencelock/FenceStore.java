package dev.fencelock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Locale;

/** The kind of database, for {@link Fence#claim} and {@link #kit}. Use MYSQL for MariaDB too. */
public enum FenceStore {
    POSTGRESQL, MYSQL, SQLITE;

    /**
     * Returns the SQL that installs the fence in a database, for use in a migration. The text may contain several
     * statements, and is the same as the output of {@code fencelock fence STORE --no-delimiter}.
     */
    public String kit() {
        try (var file = FenceStore.class.getResourceAsStream(name().toLowerCase(Locale.ROOT) + ".sql")) {
            return new String(file.readAllBytes(), UTF_8).replaceAll("(?m)^DELIMITER .*\n", "").replace(" //\n", ";\n");
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    Dialect dialect() {
        return Dialect.valueOf(name());
    }
}
