"""Kustomize ignores Helm's hooks, so it starts every Job that it gets at once."""
import pathlib
import re
import tempfile
import unittest

from control_plane import programs
from rig import ROOT, output

PAGE = pathlib.Path(ROOT, "docs/operations/kubernetes-platforms.md")


def jobs_in(manifests):
    return {re.search(r"^  name: (\S+)", one, re.MULTILINE)[1]
            for one in manifests.split("\n---\n") if re.search("^kind: Job$", one, re.MULTILINE)}


class Kustomize(unittest.TestCase):
    def test_a_restore_starts_only_the_jobs_that_the_page_deletes(self):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        rendered = output(programs() / "helm", "template", "fencelock", f"{ROOT}/packaging/kubernetes/fencelock",
                          "--set-string", "restore.cluster=0123456789abcdef,backup.schedule=@daily")
        (directory / "fencelock.yaml").write_text(rendered)
        (directory / "kustomization.yaml").write_text("resources: [fencelock.yaml]\n")
        deleted = set(re.search(r"kubectl delete job (.+) --ignore-not-found", PAGE.read_text())[1].split())
        self.assertGreater(jobs_in(rendered), deleted)  # Helm also needs Jobs for a rollback.
        self.assertEqual(jobs_in(output(programs() / "kubectl", "kustomize", directory)), deleted)


if __name__ == "__main__":
    unittest.main(verbosity=2)
