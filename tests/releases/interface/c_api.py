"""The C interface of a tree, as its compiler and linker see it."""
import json
import re
import subprocess
from subprocess import check_output


def members(record):
    for node in record.get("inner", []):
        if node["kind"] == "RecordDecl" and "name" not in node:
            yield from members(node)
        elif node["kind"] == "FieldDecl" and not node.get("name", "reserved").startswith("reserved"):
            yield node


def macros_of(code, clang=("clang-19", "-xc", "-")):
    definitions = check_output([*clang, "-E", "-dM"], input=code, text=True)
    return dict(re.findall(r"(?mi)^#define (fl_\w+) ?(.*)$", definitions))


def macro_facts(macros):
    for name, value in macros.items():
        if not name.endswith("_H"):
            yield f"c {name}"
            if "VERSION" not in name and not value.startswith("__attribute__"):
                yield f"c {name} is defined as {value}"


def facts(source, build, scratch):
    installed = sorted({path.name for path in source.glob("include/fencelock/*.h")} - {"bindings.h", "teams.h"})
    includes = "".join(f"#include <fencelock/{name}>\n" for name in installed)
    clang = ["clang-19", f"-I{source}/include", *check_output(["pkg-config", "--cflags", "libpq"], text=True).split(),
             "-xc", "-"]
    yield from (f"c header {name}" for name in re.findall("<(.*)>", includes))
    macros = macros_of(includes, clang)
    yield from macro_facts(macros)
    numbers = []
    tree = json.loads(check_output([*clang, "-fsyntax-only", "-Xclang", "-ast-dump=json"], input=includes, text=True))
    for node in tree["inner"]:
        name = node.get("name", "")
        if not name.startswith("fl_") or "__" in name:
            continue
        yield f"c {name}"
        if node["kind"] in ("FunctionDecl", "TypedefDecl"):
            yield f"binary c {name}: {node['type']['qualType']}".replace("_Bool", "bool")
        elif node["kind"] == "EnumDecl":
            constants = [inner["name"] for inner in node["inner"] if "name" in inner]
            yield from (f"c {constant}" for constant in constants)
            numbers += constants
        elif node.get("completeDefinition"):
            numbers.append(f"sizeof(struct {name})")
            for member in members(node):
                for alias in name, *(macro for macro, value in macros.items() if value == name):
                    yield f"c {alias}.{member['name']}"
                yield f"binary c {name}.{member['name']}: {member['type']['qualType']}".replace("_Bool", "bool")
                numbers.append(f"offsetof(struct {name}, {member['name']})")
    prints = "".join(f'printf("binary c {number} = %ld\\n", (long){number});' for number in numbers)
    subprocess.run([*clang, "-o", scratch / "layout"], input=f"{includes}int main(void) {{{prints}}}", text=True,
                   check=True)
    yield from check_output(scratch / "layout", text=True).splitlines()
    library = build / "src/client/libfencelock.so"
    yield "binary library " + re.search(r"SONAME +(\S+)", check_output(["objdump", "-p", library], text=True))[1]
    symbols = check_output(["nm", "-D", "--defined-only", library], text=True)
    yield from (f"binary symbol {name.replace('@@', '@')}" for name in re.findall(r" T (\S+)", symbols))
