"""A change of an interface loses a fact of kept_interface.py if it can break a program, and an addition loses none."""
import os
import pathlib
import re
import sys
import tempfile
import unittest

from interface import breaks_in, c_api
from interface.packages import HERE
from rig import BUILD, output

PYTHON = """
class Subject:
    def __init__(self, name, ttl=10, *, wait=0, marker=object()): pass
    @classmethod
    def start(cls, nodes=1): pass
"""
TYPESCRIPT = """
export type SubjectMode = "shared" | "counted";
export interface SubjectOptions { wait?: number; onLoss?: (cause: string) => void }
export function SubjectFenced(name: string | string[], options?: { fast?: boolean }): Promise<void>;
export class Subject extends Error { static start(): Subject; readonly token: number; mode: SubjectMode }
"""
GO = """
type Subject struct { Token uint64 }
func NewSubject(name string) {}
"""
JAVA = """
public record SubjectRecord(long token) {}
public static class Subject { public int size; public Subject(String name) {} }
"""
C = """
#define FL_Subject_SIZE 40
#define FL_Subject_VERSION 6
"""


class Changes(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def check(self, facts_of, source, breaking, compatible):
        """Each change gets its own copy of the source, so that one run of the lister serves all."""
        changes = dict(enumerate(breaking + compatible))
        before = facts_of("".join(source.replace("Subject", f"Subject{i}") for i in changes))
        after = facts_of("".join(source.replace(*changes[i]).replace("Subject", f"Subject{i}") for i in changes))
        noticed = {changes[int(re.search(r"Subject(\d+)", fact)[1])] for fact in set(before) - set(after)}
        self.assertEqual(noticed, set(breaking))
        for old, _ in compatible:
            self.assertIn(old, source)

    def python_facts(self, source):
        (self.directory / "fencelock.py").write_text(source)
        env = os.environ | {"PYTHONPATH": self.directory}
        return output(sys.executable, "-B", HERE / "names.py", env=env).splitlines()

    def typescript_facts(self, source):
        (self.directory / "index.d.ts").write_text(source)
        installed = os.path.abspath(f"{BUILD}/tests/clients/node/node-installed")
        return output("node", HERE / "declarations.js", installed, self.directory / "index.d.ts").splitlines()

    def go_facts(self, source):
        (self.directory / "api.go").write_text(f"package fencelock\n{source}")
        return output("go", "run", HERE / "names.go", self.directory).splitlines()

    def java_facts(self, source):
        (self.directory / "Api.java").write_text(f"package dev; public class Api {{ {source} }}")
        output("javac", "-d", "classes", "Api.java", cwd=self.directory)
        output("jar", "cf", "api.jar", "-C", "classes", ".", cwd=self.directory)
        return output("java", "-cp", self.directory / "api.jar", HERE / "Names.java").splitlines()

    def test_python(self):
        self.check(self.python_facts, PYTHON, breaking=[
            ("wait=0", "wait=None"), ("ttl=10", "ttl=1"), ("nodes=1", "nodes=3"), ("wait", "patience"),
            ("*,", "*, owner,"), ("name,", "name, owner,"), ("ttl=10", "ttl"), ("ttl=10, *", "*, ttl=10"),
        ], compatible=[("*,", "*, owner=None,"), ("*,", "owner=None, *,"), ("name,", "name='',")])

    def test_typescript(self):
        self.check(self.typescript_facts, TYPESCRIPT, breaking=[
            (' | "counted"', ""), ("wait?", "wait"), ("wait?: number", "wait?: string"), ("wait?", "by: string; wait?"),
            ("cause: string", "cause: string | null"), (" | string[]", ""), ("options?", "options"), ("fast", "quick"),
            ("Promise<void>", "void"), (" extends Error", ""), ("static ", ""), ("start()", "start(nodes: number)"),
            ("token", "token?"), ("token: number", "token: number | bigint"), ("mode:", "readonly mode:"),
        ], compatible=[
            ('"counted"', '"counted" | "other"'), ("wait?", "by?: string; wait?"), ("name:", "names:"),
            ("wait?: number", "wait?: number | bigint"), ("cause: string", "cause: string, by: string"),
            ("start()", "start(nodes?: number)"), ("mode:", "slot: number; mode:"),
        ])

    def test_c_macros(self):
        self.check(lambda source: c_api.macro_facts(c_api.macros_of(source)), C,
                   breaking=[("40", "48"), ("VERSION", "RELEASE")], compatible=[("6", "7")])

    def test_go(self):
        self.check(self.go_facts, GO, breaking=[("Token", "Number"), ("uint64", "int64"), ("name string", "")],
                   compatible=[("Token", "Slot int; Token"), ("Token", "slot int; Token"), ("name", "key")])

    def test_java(self):
        self.check(self.java_facts, JAVA, breaking=[("token", "number"), ("long", "int"), ("String name", "")],
                   compatible=[("long token", "long token, int slot"), ("int size;", "int size, slot;")])


class AcceptedBreaks(unittest.TestCase):
    def test_each_group_needs_a_reason(self):
        text = "# How to use this file.\n\n# An alias.\nc fl_a\nc fl_b\n\n# Unused.\nc fl_c\n"
        self.assertEqual(breaks_in(text), {"c fl_a", "c fl_b", "c fl_c"})
        with self.assertRaisesRegex(ValueError, "c fl_c"):
            breaks_in(text.replace("# Unused.\n", ""))


if __name__ == "__main__":
    unittest.main(verbosity=2)
