"""The pages and anchors that the alerts and messages of each release name are still there."""
import pathlib
import re
import unittest

import released

ROOT = pathlib.Path(released.ROOT)


def texts(commit: str, pattern: str) -> str:
    files = pathlib.Path(released.source(commit)).glob(pattern)
    return "\n".join(file.read_text() for file in files if file.is_file())


class NamedPages(unittest.TestCase):
    def test_the_package_installs_the_runbook_at_the_top_of_its_documents(self) -> None:
        # dh_installdocs copies each match into /usr/share/doc/fencelockd, under its base name.
        patterns = (ROOT / "debian/fencelockd.docs").read_text().split()
        matches = [file for pattern in patterns for file in ROOT.glob(pattern)]
        self.assertEqual([file for file in matches if file.name == "runbook.md"], [ROOT / "docs/runbook.md"])
        self.assertRegex((ROOT / "debian/rules").read_text(), r"dh_compress .*-X\.md")

    def test_the_runbook_has_the_anchor_of_each_released_alert(self) -> None:
        headings = re.findall(r"^#+ (.*)$", (ROOT / "docs/runbook.md").read_text(), re.MULTILINE)
        anchors = {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}
        alerts = "\n".join(texts(commit, "packaging/monitoring/alerts.yaml") for commit in released.commits())
        named = set(re.findall(r"runbook\.md#(\S+)", alerts))
        self.assertIn("no-leader", named)
        self.assertEqual(named - anchors, set())

    def test_the_pages_that_messages_and_installed_settings_name_exist(self) -> None:
        named = set()
        for commit in released.commits():
            code = re.sub(r"/\*.*?\*/", "", texts(commit, "src/**/*.c"), flags=re.DOTALL)
            named |= set(re.findall(r"docs/[\w/-]+\.md", code + texts(commit, "packaging/**/*")))
        self.assertIn("docs/security.md", named)
        self.assertEqual({page for page in named if not (ROOT / page).is_file()}, set())


if __name__ == "__main__":
    unittest.main(verbosity=2)
