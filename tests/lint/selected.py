"""Each file and each class of tests belongs to a suite. Meson has no wildcards, so this checks its lists."""
import ast
import json
import os
import pathlib
import re
import unittest

import tree

INFO = pathlib.Path(os.environ["FENCELOCK_BUILD"], "meson-info")
RELEASE_CHECK = "scripts/release-check"
COMPARE = "bench/compare/jobs.py"
HAS_TESTS = re.compile(r'^    (async )?def test_|^TEST(_WITH)?\(|^ *@Test\b|"node:test"|^func Test', re.MULTILINE)
# The language's own runner finds these.
DISCOVERED = re.compile(r"tests/clients/(python/test_\w+\.py|node/\w+\.test\.js|java/\w+Test\.java)"
                        r"|tests/frameworks/java/(first|jobs|jpa|locked|shop|startup)/\w+Test\.java")


def introspect(what):
    return json.loads((INFO / f"intro-{what}.json").read_text())


def commands_of(test):
    """With paths from the root. `-m unittest MODULE.CLASS` becomes the command `FILE CLASS`."""
    yield [relative(word) for word in test["cmd"]]
    for word in test["cmd"] if "unittest" in test["cmd"] else []:
        module, _, selection = word.partition(".")
        for folder in test["env"].get("PYTHONPATH", "").split(":") + [f"{tree.ROOT}/tests"]:
            yield [relative(f"{folder}/{module}.py"), selection]


def relative(word):
    return os.path.relpath(INFO.parent / word, tree.ROOT) if "/" in word else word


def refers_to(user, text, path):
    """By an import or a string. Unless the file is in or below the user's folder, its folder must be named too."""
    folder, (stem, suffix) = path.split("/")[-2], os.path.splitext(os.path.basename(path))
    name = folder if suffix == ".go" else stem
    if name not in text or not path.startswith(os.path.dirname(user)) and folder not in text:
        return False
    forms = rf"""^\s*(import|from) [\w., ]*\b{name}\b|["'/.]{name}(["']|{re.escape(suffix)}\b)"""
    return bool(re.search(forms, text, re.MULTILINE))


def unreached(texts, roots):
    """The files with tests that no root leads to."""
    rest, found = texts.keys() - roots, list(texts.keys() & roots)
    while found:
        user = found.pop()
        used = {path for path in rest if refers_to(user, texts[user], path)}
        rest -= used
        found += used
    return sorted(path for path in rest if HAS_TESTS.search(texts[path]))


def unselected(text, selections):
    """The tests of a module that are left out if each of its commands names classes or cases."""
    classes = {node.name: node for node in ast.parse(text).body if isinstance(node, ast.ClassDef)}
    chosen = [{word for word in words if word.partition(".")[0] in classes} for words in selections]
    if not all(chosen):
        return []
    named = set().union(*chosen)
    bases = {ast.unparse(base) for node in classes.values() for base in node.bases}
    test_bases = {ast.unparse(base) for word in named for base in classes[word.partition(".")[0]].bases}
    missing = []
    for name in sorted(classes.keys() - named - bases):
        cases = [f"{name}.{node.name}" for node in classes[name].body if getattr(node, "name", "").startswith("test_")]
        inherits_tests = not cases and test_bases & set(map(ast.unparse, classes[name].bases))
        missing += [name] if inherits_tests else [case for case in cases if case not in named]
    return missing


class Selected(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.texts = {path: tree.read(path) for path in tree.tracked(".py", ".c", ".java", ".js", ".go", "/run")
                     if path.startswith(("tests/", COMPARE))}
        cls.texts[RELEASE_CHECK] = re.sub(r"platform_test (\w+)", r"platforms/\1.py", tree.read(RELEASE_CHECK))
        tests = introspect("tests")
        cls.commands = [words for test in tests for words in commands_of(test)]
        needed = {target for test in tests for target in test["depends"]}
        cls.compiled = {relative(source) for target in introspect("targets") if target["id"] in needed
                        for part in target["target_sources"] for source in part.get("sources", [])}

    def test_each_file_with_tests_is_run(self):
        roots = self.compiled.union(*self.commands, [RELEASE_CHECK, COMPARE], filter(DISCOVERED.fullmatch, self.texts))
        self.assertEqual(unreached(self.texts, roots), [], "add these to a meson.build")

    def test_each_class_is_run(self):
        missing = [f"{path}: {name}" for path, text in self.texts.items()
                   if path.endswith(".py") and (commands := [words for words in self.commands if path in words])
                   for name in unselected(text, commands)]
        self.assertEqual(missing, [], "add these to a meson.build")

    def test_each_name_selects_one_test(self):
        """The name is also that of its log, and of its result in an interrupted run."""
        names = [test["name"] for test in introspect("tests")]
        self.assertEqual({name for name in names if names.count(name) > 1}, set())

    def test_the_core_names_only_short_tests_that_exist(self):
        words = {word.split(":")[-1] for test in introspect("tests") if "fencelock:long" not in test["suite"]
                 for word in (test["name"], *test["suite"])}
        self.assertEqual(set(re.sub("#.*", "", tree.read("tests/core.txt")).split()) - words, set())

    def test_the_safety_list_names_only_long_or_sanitized_tests_that_exist(self):
        tests = introspect("tests")
        words = {word.split(":")[-1] for test in tests if "fencelock:long" in test["suite"]
                 for word in (test["name"], *test["suite"])}
        words |= {f"{sanitizer}:{test['name']}" for test in tests for sanitizer in ("asan", "tsan")}
        self.assertEqual(set(re.sub("#.*", "", tree.read("tests/safety.txt")).split()) - words, set())

    def test_each_declared_time_belongs_to_a_test(self):
        lines = [line for line in tree.read("tests/seconds.txt").splitlines() if not line.startswith("#")]
        names = {test["name"] for test in introspect("tests")}
        self.assertEqual([line for line in lines if line in names or re.sub(r" \d+$", "", line) not in names], [])

    def test_it_can_fail(self):
        cases = "class A(Case):\n    def test_a(self): pass\nclass B(Case):\n    def test_b(self): pass\n"
        self.assertEqual(unreached({"t/a.py": "import b", "t/b.py": cases, "t/c.py": cases}, {"t/a.py"}), ["t/c.py"])
        self.assertEqual(unselected(cases + "class C(Case): pass", [["A"]]), ["B.test_b", "C"])
        self.assertEqual(unselected(cases, [["A"], []]), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
