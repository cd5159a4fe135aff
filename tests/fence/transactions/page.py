"""The examples in the section "Protect your writes" of a package's page.

    page.py LANGUAGE SOURCE    prints the source, with each line `// EXAMPLE N` replaced by that example
"""
import pathlib
import re
import sys

CLIENTS = pathlib.Path(__file__).resolve().parents[3] / "clients"


def examples(language):
    section = (CLIENTS / language / "README.md").read_text().split("\n## Protect your writes\n")[1].split("\n## ")[0]
    return re.findall(r"^```\w+\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


if __name__ == "__main__":
    source = pathlib.Path(sys.argv[2]).read_text()
    print(re.sub(r"// EXAMPLE (\d+)", lambda found: examples(sys.argv[1])[int(found[1])], source))
