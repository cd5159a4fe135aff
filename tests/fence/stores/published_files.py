"""The recipe "Files", with a holder that is paused after it has written its file, and loses its lock."""
import os
import pathlib
import subprocess
import tempfile
import unittest

from fence.postgres import Postgres, bin_dir
from fence.stores import texts
from rig import FENCES, PATIENCE, Bed, Process, run

(TABLE,) = texts.examples("Files", "sql")
(RECIPE,) = texts.examples("Files", "sh")
RENAMING = RECIPE.partition("psql ")[0] + 'mv "$path" /srv/reports/report\n'
# A report has the text of $REPORT, and is complete when the standard input ends.
MAKE_REPORT = '#!/bin/sh\necho "$REPORT"\ncat\n[ "$REPORT" != broken ]\n'


class PublishedFiles(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.bed = cls.enterClassContext(Bed(1))
        cls.database = cls.enterClassContext(Postgres())
        cls.database.load(f"{FENCES}/postgresql.sql")
        cls.database.sql(TABLE)

    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.dir / "make-report").write_text(MAKE_REPORT)
        (self.dir / "make-report").chmod(0o755)

    def new_token(self):
        return self.bed.tool("run", "report", "--", "printenv", "FENCELOCK_TOKEN").stdout.strip()

    def publish(self, script, text, token=None):
        """The script of a holder that has lost its lock by the time it continues, and has not been stopped."""
        token = token or self.new_token()
        env = os.environ | {"PATH": f"{self.dir}:{bin_dir()}:{os.environ['PATH']}", "PGHOST": self.database.dir,
                            "PGUSER": "fencelock", "PGDATABASE": "postgres", "REPORT": text, "FENCELOCK_TOKEN": token}
        return self.enterContext(Process("sh", "-c", script.replace("/srv/reports", str(self.dir)), env=env,
                                         stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE))

    def finish(self, job):
        said = job.communicate("", PATIENCE)[1]
        return job.returncode, said

    def overtake(self, script):
        paused = self.publish(script, "old")
        self.assertEqual(self.finish(self.publish(script, "new")), (0, ""))
        return self.finish(paused)

    def current_report(self):
        return run("cat", self.database.sql("SELECT path FROM current_file").stdout.strip()).stdout

    def test_a_late_holder_cannot_replace_the_next_holder_s_file(self):
        code, said = self.overtake(RECIPE)
        self.assertNotEqual(code, 0)
        self.assertIn("stale", said)
        self.assertEqual(self.current_report(), "new\n")

    def test_only_a_complete_file_replaces_the_current_one(self):
        for is_one_hold in False, True:
            token = self.new_token() if is_one_hold else None
            for text, code, current in ("first", 0, "first"), ("broken", 1, "first"), ("second", 0, "second"):
                self.assertEqual(self.finish(self.publish(RECIPE, text, token))[0], code)
                self.assertEqual(self.current_report(), f"{current}\n")

    def test_control_a_late_mv_replaces_it(self):
        self.assertEqual(self.overtake(RENAMING), (0, ""))
        self.assertEqual((self.dir / "report").read_text(), "old\n")
