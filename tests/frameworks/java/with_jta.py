"""Fence with a real JTA transaction manager."""
import tempfile
import unittest

from fence.mariadb import MariaDB
from fence.postgres import Postgres
from frameworks.java import toolchain
from rig import ROOT, output

FAILING_COMMITS = """CREATE TABLE public.refused (state text);
    CREATE FUNCTION public.refuse() RETURNS trigger LANGUAGE plpgsql
        AS $$ BEGIN RAISE USING ERRCODE = NEW.state; END $$;
    CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON public.refused INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION public.refuse();"""


class Narayana(unittest.TestCase):
    maxDiff = None

    def lines_of(self, program, *urls):
        return output("java", *toolchain.FRUGAL, "-cp", f"{toolchain.CORE}:{toolchain.libraries('jta')}",
                      toolchain.HERE.parent / "applications" / program, *urls,
                      cwd=self.enterContext(tempfile.TemporaryDirectory()), timeout=300).splitlines()

    def test_run_is_refused_before_its_work_and_leaves_the_transaction_usable(self):
        postgres = self.enterContext(Postgres("-c fsync=off -c search_path=public", tcp=True))
        mariadb = self.enterContext(MariaDB())
        for server, kit in (postgres, "postgresql"), (mariadb, "mysql"):
            server.load(f"{ROOT}/fence/{kit}.sql")
            server.sql("CREATE TABLE paid (invoice int)")
        lines = self.lines_of("JtaRun.java", f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres?user=fencelock",
                              f"jdbc:mariadb://127.0.0.1:{mariadb.port}/payouts?user=root")
        self.assertEqual(lines, [*(f"{pool}: IN_TRANSACTION, IN_TRANSACTION, ok, 2 payments"
                                   for pool in ("postgresql", "postgresql xa", "mariadb", "mariadb xa")),
                                 "without a pool: IN_TRANSACTION"])

    def test_only_a_temporary_reason_of_the_rollback_is_retryable(self):
        server = self.enterContext(Postgres("-c fsync=off -c max_prepared_transactions=4", tcp=True))
        server.sql(FAILING_COMMITS)
        lines = self.lines_of("JtaRollback.java", f"jdbc:postgresql://127.0.0.1:{server.port}/postgres?user=fencelock")
        self.assertEqual(lines, ["40001: cause null, true", "23505: cause null, false"] * 2 + ["clean-up: false"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
