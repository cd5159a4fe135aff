"""The documentation's links lead somewhere, and docs/internals/testing.md explains the ids that the tree names."""
import os
import re
import unittest

import tree

LINK = re.compile(r"\]\(([^)#\s]*)(#[^)\s]*)?\)")
# R, L, T, F, V: properties; C: failures. Two digits and a capital between other letters are something else.
ID = re.compile(r"(?<![\w-])(?:[RLTFV]\d{1,2}|C\d{2})(?![\w.-])")


def prose(text):
    return re.sub(r"^ *```.*?^ *```", "", text, flags=re.MULTILINE | re.DOTALL)


def anchors(text):
    headings = re.findall(r"^#+ (.*)$", prose(text), re.MULTILINE)
    return {"#" + re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def broken_links(path, text):
    def leads_somewhere(target, anchor):
        file = os.path.join(tree.ROOT, os.path.dirname(path), target)
        return os.path.exists(file) and (not anchor or anchor in anchors(tree.read(file) if target else text))

    return [f"{path}: {target}{anchor}" for target, anchor in LINK.findall(prose(text))
            if "://" not in target and not leads_somewhere(target, anchor)]


def explained(text):
    return set(re.findall(r"^\| ([A-Z]\d{1,2}) \|", text, re.MULTILINE))


def named(text):
    return set(ID.findall(text))


def untrue_rows(text, tests, bugs):
    """What the table of failures names and the tree has not: `file.c:test` under tests/, `LAYER_BUG`."""
    found = []
    for row in re.findall(r"^\| C\d\d \|.*$", text, re.MULTILINE):
        for thing in re.findall(r"`([^`]+)`", row):
            file, _, test = thing.partition(":")
            if file not in bugs and test not in tests.get(file, ()) and not (file in tests and test == ""):
                found.append(f"{row[2:5]}: {thing}")
    return found


def options(table):
    """The rows of the daemon's table of options: by name, the default and whether a new value counts at once."""
    rows = re.findall(r'^    \{"([a-z-]+)",\s[^"]*?,\s+(\w[\w |]*),\s+(?:"[^"]*"|NULL),\s+(?:"([^"]*)"|NULL),', table, re.MULTILINE)
    return {name.replace("-", "_"): (preset, "RELOADS" in traits) for name, traits, preset in rows}


def in_milliseconds(preset):
    """The page writes times with a unit, and the table without."""
    time = re.fullmatch(r"(\d+)(ms|d)", preset)
    return str(int(time[1]) * {"ms": 1, "d": 86400000}[time[2]]) if time else preset


def untrue_options(table, page):
    """Where the page and the table differ."""
    told = {}
    for names, preset, counts in re.findall(r"^\| ([^|]*) \| ([^|]*)\| ([^|]*)\|", page, re.MULTILINE):
        for name in re.findall(r"`(\w+)`", names):
            told[name] = (in_milliseconds(preset.strip(" `")), counts.strip() == "reload")
    found = [f"{name} is not there" for name in options(table) if name not in told]
    return found + [f"{name}: {told[name]}, is {value}" for name, value in options(table).items()
                    if name in told and told[name] != value]


def messages(source):
    """What the C source prints, as patterns: strings of some length, with anything for each conversion."""
    found = set()
    for joined in re.findall(r'"(?:[^"\\\n]|\\.)*"(?:\s*"(?:[^"\\\n]|\\.)*")*', source):
        text = re.sub(r'"\s*"', "", joined)[1:-1].replace('\\"', '"').removesuffix("\\n")
        fixed = re.split(r"%[-0-9.*]*(?:ll|z)?[a-z]", text)
        if sum(map(len, fixed)) >= 20:
            found.add(".*".join(map(re.escape, fixed)))
    return found


def stale_quotes(page, patterns):
    """Lines of a log in the page that have none of the messages in them."""
    lines = re.findall(r"^ *(?:info|warn|error) n\d \w+: (.*)$", page, re.MULTILINE)
    return [line for line in lines if not any(re.search(pattern, line) for pattern in patterns)]


def unindexed_alerts(rules, runbook):
    """Alerts for which the runbook's index has no row that leads to the same section as the alert's own link."""
    rows = re.findall(r"^\| (.*) \| \[.*\]\((#.*)\) \|$", runbook.split("\n## ")[0], re.MULTILINE)
    alerts = {rule.split()[0]: rule for rule in rules.split("- alert:")[1:]}
    return [name for name, rule in alerts.items()
            if not any(f"`{name}`" in symptoms and f"runbook.md{anchor}\n" in rule for symptoms, anchor in rows)]


def bare_names(text):
    """Commands and requirements that would fetch one of our package names from a public registry."""
    name = r"fencelock(?:[-_]server)?"
    command = rf"(?:(?:pip|npm|yarn|uv|poetry) (?:install|add|i)\b[^`#\n]*|npx) {name}(?![\w/.-])"
    requirement = rf"(?:^|[`\"]){name} ?(?:[=>~]=|; *sys_platform)|^{name}$"
    return [found for found in re.findall(f"{command}|{requirement}", text, re.MULTILINE) if "--no-index" not in found]


class Documentation(unittest.TestCase):
    def test_no_page_installs_a_name_that_a_stranger_could_register(self):
        """Remove this test once the names are claimed (docs/internals/publishing.md)."""
        for text in "pip install -U fencelock", "npx fencelock dev", "`fencelock-server; sys_platform", "a\nfencelock\n":
            self.assertTrue(bare_names(text), text)
        self.assertEqual([(path, found) for path in tree.tracked(".md", "requirements.txt")
                          for found in bare_names(tree.read(path))], [])

    def test_links_lead_somewhere(self):
        found = [line for path in tree.tracked(".md") for line in broken_links(path, tree.read(path))]
        self.assertEqual(found, [], "\n".join(found))

    def test_the_addresses_of_the_fence_guide_in_released_programs_and_packages_remain(self):
        sections = "load-the-fence", "guard-the-writes", "a-payout-through-a-provider"
        addresses = [f"docs/guide/fences.md#{section}" for section in sections]
        self.assertEqual(broken_links("README.md", "".join(f"[]({address})" for address in addresses)), [])

    def test_every_id_is_explained(self):
        known = explained(tree.read("docs/internals/testing.md") + tree.read("tests/FAILURES.md"))
        self.assertGreater(len(known), 50)
        found = [f"{path}: {id}" for path in tree.tracked(".c", ".h", ".py", ".proto", ".sql", ".md")
                 if path != "tests/lint/documentation.py" for id in sorted(named(tree.read(path)) - known)]
        self.assertEqual(found, [], "\n".join(found))

    def test_what_the_failures_name_is_there(self):
        tests = {os.path.basename(path): set(re.findall(r"\w+", tree.read(path)))
                 for path in tree.tracked(".c", ".py") if path.startswith("tests/")}
        bugs = set(re.findall(r"X\((\w+),", tree.read("tests/seeded/bugs.h")))
        failures = tree.read("tests/FAILURES.md")
        self.assertGreater(len(explained(failures)), 50)
        found = untrue_rows(failures, tests, bugs)
        self.assertEqual(found, [], "\n".join(found))

    def test_every_option_is_explained(self):
        table = tree.read("src/daemon/options.c")
        self.assertEqual(len(options(table)), len(re.findall(r'^    \{"', table, re.MULTILINE)))
        found = untrue_options(table, tree.read("docs/reference/configuration.md"))
        self.assertEqual(found, [], "\n".join(found))

    def test_the_runbook_quotes_the_log_as_it_is(self):
        patterns = set().union(*(messages(tree.read(path)) for path in tree.tracked(".c") if path.startswith("src/")))
        found = stale_quotes(tree.read("docs/runbook.md"), patterns)
        self.assertEqual(found, [], "\n".join(found))

    def test_the_index_of_the_runbook_names_every_alert(self):
        rules = tree.read("packaging/monitoring/alerts.yaml")
        self.assertGreater(len(unindexed_alerts(rules, "")), 30)
        self.assertEqual(unindexed_alerts(rules, tree.read("docs/runbook.md")), [])

    def test_it_can_fail(self):
        rules = "".join(f"- alert: {name}\n  runbook_url: runbook.md#a\n" for name in ("DiskFull", "Disk", "Lag", "Zone"))
        runbook = "| `DiskFull` | [A](#a) |\n| `Lag` | [B](#b) |\n\n## A\n| `Zone` | [A](#a) |\n"
        self.assertEqual(unindexed_alerts(rules, runbook), ["Disk", "Lag", "Zone"])
        patterns = messages('fl_warn("a", "node %llu at %s"\n     " is not there", id, "short");')
        self.assertEqual(stale_quotes("warn n1 a: node 2 at x is not there\n  info n1 a: node 2 is not there\n", patterns),
                         ["node 2 is not there"])
        table = '    {"a-b", set, AT(a), 0, 1, RELOADS, "N",\n     "5", FORM, "x"},\n    {"c", set, 0, 0, 0, 0, "N", NULL, F, "x"},\n'
        self.assertEqual(options(table), {"a_b": ("5", True), "c": ("", False)})
        self.assertEqual(untrue_options(table, "| `a_b` | `6` | reload | x |\n"),
                         ["c is not there", "a_b: ('6', True), is ('5', True)"])
        self.assertEqual(untrue_rows("| C01 | x | `a.c:b`, `a.c`, `a.c:z`, `n.c` | `CORE_X`, `CORE_Y` |",
                                     {"a.c": {"b"}}, {"CORE_X"}), ["C01: a.c:z", "C01: n.c", "C01: CORE_Y"])
        page = "# A b\n[x](no-such.md) [y](http://else.where/) [z](runbook.md#no-leader) [z](runbook.md#r) [a](#a-b) [c](#c)"
        self.assertEqual(broken_links("docs/a.md", page),
                         ["docs/a.md: no-such.md", "docs/a.md: runbook.md#r", "docs/a.md: #c"])
        self.assertEqual(named("/* T2, C03 (L10): not C0, UTF8, FL_E_R1 or x-T1 */"), {"T2", "C03", "L10"})
        self.assertEqual(explained("| T2 | a |\n| C03 | b |\nT3\n"), {"T2", "C03"})


if __name__ == "__main__":
    unittest.main(verbosity=2)
