"""Fence.isRetryable() finds the driver's error in the RollbackException of a real JTA transaction manager."""
import tempfile
import unittest

from fence.postgres import Postgres
from frameworks.java import toolchain
from rig import output

FAILING_COMMITS = """CREATE TABLE public.refused (state text);
    CREATE FUNCTION public.refuse() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN RAISE USING ERRCODE = NEW.state; END $$;
    CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON public.refused INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION public.refuse();"""


class Narayana(unittest.TestCase):
    def test_only_a_temporary_reason_of_the_rollback_is_retryable(self):
        server = self.enterContext(Postgres("-c fsync=off -c max_prepared_transactions=4", tcp=True))
        server.sql(FAILING_COMMITS)
        printed = output("java", *toolchain.FRUGAL, "-cp", f"{toolchain.CORE}:{toolchain.libraries('jta')}",
                         toolchain.HERE.parent / "applications/JtaRollback.java",
                         f"jdbc:postgresql://127.0.0.1:{server.port}/postgres?user=fencelock",
                         cwd=self.enterContext(tempfile.TemporaryDirectory()), timeout=300)
        self.assertEqual(printed.splitlines(),
                         ["40001: cause null, true", "23505: cause null, false"] * 2 + ["clean-up: false"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
