import fencelock
from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_tables")]
    operations = [
        migrations.RunSQL([
            fencelock.kit("postgresql"),
            "GRANT USAGE ON SCHEMA fencelock TO payouts",
            "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA fencelock TO payouts",
            "SELECT fencelock.set_idle_timeout('10s')",
        ], reverse_sql=migrations.RunSQL.noop),  # a rollback must keep the tokens
    ]
