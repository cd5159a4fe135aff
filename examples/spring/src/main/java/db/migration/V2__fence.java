package db.migration;

import dev.fencelock.FenceStore;
import java.sql.SQLException;
import java.sql.Statement;
import org.flywaydb.core.api.migration.BaseJavaMigration;
import org.flywaydb.core.api.migration.Context;

/** Loads the kit from the jar. To upgrade the kit, add a migration that loads it again. */
public class V2__fence extends BaseJavaMigration {
    @Override
    public void migrate(Context context) throws SQLException {
        try (Statement statement = context.getConnection().createStatement()) {
            statement.execute(FenceStore.POSTGRESQL.kit());
            statement.execute("GRANT USAGE ON SCHEMA fencelock TO payouts");
            statement.execute("GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA fencelock TO payouts");
            statement.execute("SELECT fencelock.set_idle_timeout('10s')");
        }
    }
}
