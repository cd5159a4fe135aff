"""Every public option, command, flag and cause of a loss is on its reference page. The names come from the sources.

documentation.py does the same for the options of fencelockd."""
import ast
import glob
import re
import unittest

import tree

PYTHON, JAVA = "clients/python/fencelock/", "clients/java/dev/fencelock/"
COLUMNS = {"python": "Python", "node": "Node.js", "go": "Go", "java": "Java", "c": "C"}  # of options.md


def read(pattern):
    paths = sorted(glob.glob(pattern, root_dir=tree.ROOT, recursive=True))
    return "\n".join(tree.read(path) for path in paths if not path.endswith("_test.go"))


def inside(outer, inner, source):
    """The matches of `inner` within each match of `outer`, outside comments."""
    source = re.sub(r"(?s)(?<!\S)(/\*.*?\*/|//[^\n]*)", "", source)
    return {name for body in re.findall(outer, source, re.DOTALL) for name in re.findall(inner, body, re.MULTILINE)}


def python_options(functions):
    """Finds the parameters that have a default."""
    def find(source):
        signatures = [node.args for node in ast.walk(ast.parse(source))
                      if isinstance(node, ast.FunctionDef) and re.fullmatch(functions, node.name)]
        return {each.arg for it in signatures for each in it.args[len(it.args) - len(it.defaults):] + it.kwonlyargs}
    return find


def node_options(interfaces):
    return lambda source: inside(rf"interface (?:{interfaces})Options\b(.*?)\n}}", r"^  (\w+)\??:", source)


def node_query_options(source):
    return inside(r"options\?: \{(.*?)\}", r"(\w+)\??:", source)


def go_fields(struct):
    return lambda source: inside(rf"type {struct} struct \{{(.*?)\n}}", r"(?:^\t|, )([A-Z]\w*)", source)


def go_options(kind):
    return re.compile(rf"func ([A-Z]\w*)\(.*\) {kind} {{").findall


def java_options(builder):
    return re.compile(rf"public (?:static )?{builder} (\w+)\(").findall


def c_options(source):
    fields = inside(r"\nstruct fl_(?:\w+_options|client_tls) \{(.*?)\n\};", r"\(\*(\w+)\)[^;]*|(\w+)[,;]", source)
    return {callback or plain for callback, plain in fields if not plain.startswith(("reserved", "unused"))}


def flags(source):
    tables = r"struct cli_option \w+\[\] = (.*?);"
    macros = r"#define \w+_OPTIONS\((.*?[^\\])\n"
    return {"--" + name for outer in (tables, macros) for name in inside(outer, r'\{[\s\\]*"([\w-]+)",', source)}


def flags_in_help(source):
    """Includes the flags that `init` and `restore` pass on to fencelockd."""
    return re.findall(r'"  (--[a-z][\w-]*)', source)


def commands(source):
    return inside(r"struct cli_command \w+ = \{(.*?\.name = \S+)", r'\.name = "(.*)"', source)


def subcommands(command):
    return lambda source: {f"{command} {verb}" for verb in inside(r"verbs\[\] = (.*?);", r'\{"([\w-]+)"', source)}


def causes(source):
    return {name.lower() for name in re.findall(r"FL_LOST_(\w+) =", source)}


# A page, the section with its table (None: anywhere on the page), the sources, and how to find the names in them.
# A language's tables are its column in options.md.
PLACES = [
    ("python", "Client options", PYTHON + "_client.py", python_options("__init__")),
    ("python", "Lock options", PYTHON + "_client.py", python_options("lock.*")),
    ("python", "Leader election", PYTHON + "_client.py", python_options("election|lead")),
    ("python", "Queries and watches", PYTHON + "_client.py", python_options("(?!_|lock|election|lead).*")),
    ("python", "Fence options", PYTHON + "_fenced.py", python_options("__init__")),
    ("python", "Fence options", PYTHON + "_claim.py", python_options("claim")),
    ("stores", None, PYTHON + "s3.py", python_options("claim|write|read|delete")),
    ("node", "Client options", "clients/node/*.d.ts", node_options("Client")),
    ("node", "Lock options", "clients/node/*.d.ts", node_options("Lock")),
    ("node", "Leader election", "clients/node/*.d.ts", node_options("Election")),
    ("node", "Fence options", "clients/node/*.d.ts", node_options("Claim|Fence")),
    ("node", "Queries and watches", "clients/node/*.d.ts", node_query_options),
    ("node", None, "clients/node/*.d.ts", node_options(r"\w+")),
    ("go", "Client options", "clients/go/*.go", go_fields("Options")),
    ("go", "Lock options", "clients/go/*.go", go_options("LockOption")),
    ("go", "Leader election", "clients/go/*.go", go_fields("ElectionOptions")),
    ("go", "Fence options", "clients/go/*.go", go_options("FenceOption")),
    ("go", None, "clients/go/*.go", go_fields(r"[A-Z]\w*Options")),
    ("go", None, "clients/go/*.go", go_options(r"\w*Option")),
    ("go", None, "clients/go/*.go", re.compile(r"const ([A-Z]\w*) time.Duration").findall),
    ("java", "Client options", JAVA + "*.java", java_options("ClientOptions")),
    ("java", "Lock options", JAVA + "*.java", java_options("LockOptions")),
    ("java", "Leader election", JAVA + "*.java", java_options("ElectionOptions")),
    ("java", "Fence options", JAVA + "*.java", java_options("Fence")),
    ("java", None, JAVA + "*.java", java_options(r"\w+Options")),
    ("java", None, JAVA + "*.java", re.compile(r"public static final Duration (\w+)").findall),
    ("c", None, "include/fencelock/*.h", c_options),
    ("losses", "Causes of a loss", "include/fencelock/*.h", causes),
    ("cli", None, "src/cli/**/*.[ch]", flags),
    ("cli", None, "src/cli/**/*.[ch]", flags_in_help),
    ("cli", None, "src/cli/**/*.c", commands),
    ("cli", None, "src/cli/cluster/node.c", subcommands("node")),
    ("cli", None, "src/cli/placement/placement.c", subcommands("placement")),
]


def word(name):
    return rf"(?<![\w-]){name}(?![\w-])"


def column(language, text):
    """The language's cells in the tables of options, from the rows that have no empty cell."""
    cells = []
    for table in re.findall(r"(?m)^(?:\|.*\n)+", text):
        header, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
        if language in header:
            cells += [row[header.index(language)] for row in rows if len(row) == len(header) and all(row)]
    return "\n".join(cells)


def documentation(page, section):
    """With a section, only the language's column in that table counts. Otherwise the page counts too."""
    options = read("docs/reference/options.md")
    if section and page in COLUMNS:
        return column(COLUMNS[page], section_of(options, section))
    text = re.sub(r"(?s)```.*?```", "", read(f"docs/reference/{page}.md"))
    if section:
        return " ".join(re.findall(r"(?m)^\| ([^|\n]+) \|(?: [^|\n]+ \|)+$", section_of(text, section)))
    return text + column(COLUMNS.get(page), options)


def section_of(text, heading):
    return text.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]


def undocumented(names, text):
    code = "\n".join(re.findall(r"`([^`]+)`", text))
    return sorted({name for name in names if not re.search(word(name), code)})


class PublicOptions(unittest.TestCase):
    def test_each_name_is_on_its_page(self):
        for page, section, sources, find in PLACES:
            with self.subTest(page=page, section=section):
                names = find(read(sources))
                self.assertTrue(names, f"found no names in {sources}")
                self.assertEqual(undocumented(names, documentation(page, section)), [])

    def test_it_fails_for_a_name_that_leaves_its_page(self):
        for page, section, sources, find in PLACES:
            text = documentation(page, section)
            for name in set(find(read(sources))):
                self.assertEqual(undocumented([name], re.sub(word(name), "gone", text)), [name])

    def test_it_fails_for_a_name_in_another_column_or_an_incomplete_row(self):
        table = "| meaning | Python | Go |\n| --- | --- | --- |\n| x | `a` | `b` |\n| | `c` | `d` |\n"
        self.assertEqual(undocumented("abcd", column("Python", table)), ["b", "c", "d"])

    def test_it_fails_for_a_new_name_in_the_sources(self):
        additions = [
            ("python", "def lock(self, name: str, *,", " novel: int = 0,", "novel"),
            ("node", "interface LockOptions {", "\n  novel?: number;", "novel"),
            ("go", "type Options struct {", "\n\tNovel int", "Novel"),
            ("go", "package fencelock", "\nfunc Novel(n int) FenceOption {", "Novel"),
            ("java", "class LockOptions {", "\npublic LockOptions novel() {", "novel"),
            ("c", "struct fl_acquire_options {", "\n    void (*novel)(void *ctx);", "novel"),
            ("losses", "enum fl_lost_cause {", "\n    FL_LOST_NOVEL = 99,", "novel"),
            ("cli", "struct cli_option options[] = {", '{"novel", cli_flag, &novel},', "--novel"),
            ("cli", '{"also", ', '0}, {"novel", ', "--novel"),
        ]
        for changed, before, added, name in additions:
            found = {each for page, section, sources, find in PLACES if page == changed
                     for each in undocumented(find(read(sources).replace(before, before + added)),
                                              documentation(page, section))}
            self.assertEqual(found, {name}, before)


if __name__ == "__main__":
    unittest.main()
