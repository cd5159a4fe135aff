"""Generates the manual pages from the output of --help.
Usage: make_pages.py TOOL DAEMON VERSION OUT_DIR
FENCELOCK_EMULATOR is the program that runs them, if they are for another processor."""
import os
import re
import subprocess
import sys

TOOL, DAEMON, VERSION, OUT = sys.argv[1:5]
EMULATOR = os.environ.get("FENCELOCK_EMULATOR", "").split()
OPTION = re.compile(r"^  (--\S+(?: \S+)?|FENCELOCK_\w+)\s{2,}(\S.*)$")
COMMAND = re.compile(r"^  ([a-z][a-z-]+) {2,}(\S.*)$", re.MULTILINE)


def output_of(*command):
    return subprocess.run([*EMULATOR, *command], check=True, capture_output=True, text=True).stdout.splitlines()


def roff(text):
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + text if text[:1] in (".", "'") else text


def blocks(lines):
    """Lists of lines that blank lines separate."""
    block = []
    for line in [*lines, ""]:
        if line.strip():
            block.append(line)
        elif block:
            yield block
            block = []


def literal(lines):
    return [".PP", ".nf", ".RS 4", *map(roff, lines), ".RE", ".fi"]


def options(lines):
    out = []
    for line in lines:
        match = OPTION.match(line)
        if match:
            out += [".TP", ".B " + roff(match.group(1)), roff(match.group(2))]
        else:
            out.append(roff(line.strip()))
    return out


def body(lines):
    """A block is options, literal text, or a paragraph."""
    out = []
    for block in blocks(lines):
        if block[0] in ("Options:", "Environment:"):
            out += [".SH " + block[0][:-1].upper(), *options(block[1:])]
        elif len(block) > 1 and block[1].startswith("  --"):
            out += [] if ".SH OPTIONS" in out else [".SH OPTIONS"]
            out += [f'.SS "{block[0][:-1]}"', *options(block[1:])]
        elif re.match(r"Examples?:$", block[0]):
            out += [".SH EXAMPLES", *literal(line[2:] if line.startswith("  ") else line for line in block[1:])]
        elif any(line.startswith("  ") for line in block):
            first = next(i for i, line in enumerate(block) if line.startswith("  "))
            out += [".PP", *map(roff, block[:first]), *literal(line[2:] for line in block[first:])]
        else:
            heading = '.SH "EXIT STATUS"' if block[0].startswith("Exit code") else ".PP"
            out += [heading, *map(roff, block)]
    return out


def write(name, section, summary, synopsis, rest, see):
    page = [f'.TH {name.upper()} {section} "" "Fencelock {VERSION}" "Fencelock"',
            ".SH NAME", f"{roff(name)} \\- {roff(summary)}",
            ".SH SYNOPSIS", ".nf", *map(roff, synopsis), ".fi",
            ".SH DESCRIPTION", *rest,
            ".SH SEE ALSO", ".ad l", ".nh", ",\n".join(f".BR {roff(other)} ({number})" for other, number in see)]
    with open(os.path.join(OUT, f"{name}.{section}"), "w") as file:
        file.write("\n".join(page) + "\n")


def command_groups(lines: list[str]) -> list[str]:
    out = [".SH COMMANDS"]
    for title, *rest in blocks(lines):
        if commands := COMMAND.findall("\n".join(rest)):
            out.append(f'.SS "{title[:-1]}"')
            for name, summary in commands:
                out += [".TP", f".BR {roff('fencelock-' + name)} (1)", roff(summary)]
    return out


def synopsis_of(usage):
    return [line[len("Usage: "):] for line in usage]


def main():
    general = output_of(TOOL, "--help")
    names = COMMAND.findall("\n".join(general))
    for name, summary in names:
        lines = output_of(TOOL, name, "--help")
        end = lines.index("")
        write(f"fencelock-{name}", 1, summary, synopsis_of(lines[:end]), body(lines[end:]), [("fencelock", 1)])
    tail = general[next(i for i, line in enumerate(general) if line.startswith("See ")):]
    write("fencelock", 1, "locks with fencing tokens", synopsis_of(general[:1]),
          ["The command\\-line tool of a Fencelock cluster.", *command_groups(general), *body(tail)],
          [(f"fencelock-{name}", 1) for name, _ in names] + [("fencelockd", 8)])
    daemon = output_of(DAEMON, "--help")
    end = daemon.index("")
    write("fencelockd", 8, "one node of a Fencelock cluster, or a gateway", synopsis_of(daemon[:end]),
          body(daemon[end:]), [("fencelock", 1)])


main()
