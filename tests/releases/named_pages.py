"""The pages and anchors that the alerts and messages of the last release name are still there."""
import pathlib
import re
import subprocess
import unittest

import released

ROOT = pathlib.Path(released.ROOT)


def texts(pattern: str) -> str:
    files = pathlib.Path(released.source(released.last())).glob(pattern)
    return "\n".join(file.read_text() for file in files if file.is_file())


def anchor(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-")


def anchors(page: pathlib.Path) -> set[str]:
    return set(map(anchor, re.findall(r"^#+ (.*)$", page.read_text(), re.MULTILINE)))


class NamedPages(unittest.TestCase):
    def test_the_package_installs_the_runbook_at_the_top_of_its_documents(self) -> None:
        # dh_installdocs copies each match into /usr/share/doc/fencelockd, under its base name.
        patterns = (ROOT / "debian/fencelockd.docs").read_text().split()
        matches = [file for pattern in patterns for file in ROOT.glob(pattern)]
        self.assertEqual([file for file in matches if file.name == "runbook.md"], [ROOT / "docs/runbook.md"])
        self.assertRegex((ROOT / "debian/rules").read_text(), r"dh_compress .*-X\.md")

    def test_the_runbook_has_the_anchor_of_each_released_alert(self) -> None:
        named = set(re.findall(r"runbook\.md#(\S+)", texts("packaging/monitoring/alerts.yaml")))
        self.assertIn("no-leader", named)
        self.assertEqual(named - anchors(ROOT / "docs/runbook.md"), set())

    def test_the_pages_that_messages_and_installed_settings_name_exist(self) -> None:
        code = re.sub(r"/\*.*?\*/", "", texts("src/**/*.c"), flags=re.DOTALL)
        named = set(re.findall(r"docs/[\w/-]+\.md", code + texts("packaging/**/*")))
        self.assertIn("docs/operations/security.md", named)
        self.assertEqual({page for page in named if not (ROOT / page).is_file()}, set())

    def test_the_sections_that_messages_and_installed_settings_name_exist(self) -> None:
        paths = "src", "clients", "fence", "packaging", "scripts", "meson.build", ":!*.md"
        lines = subprocess.check_output(["git", "grep", "-hF", "docs/", released.last(), "HEAD", "--", *paths],
                                        cwd=ROOT, text=True)
        page, heading = r"(?P<page>docs/[\w/-]+\.md)", r'"(?P<section>[A-Z][\w ]+)"'
        forms = rf"{page}#(?P<section>[\w-]+)", f"{page}, {heading}", f"{heading} in {page}"
        named = {(found["page"], anchor(found["section"])) for form in forms for found in re.finditer(form, lines)}
        self.assertIn(("docs/reference/stores.md", "tokens-of-another-cluster"), named)
        self.assertEqual({(page, section) for page, section in named if section not in anchors(ROOT / page)}, set())


if __name__ == "__main__":
    unittest.main(verbosity=2)
