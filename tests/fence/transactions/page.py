"""The examples in the section "Protect your writes" of a package's page.

    page.py LANGUAGE SOURCE    prints the source, with each line `// EXAMPLE N` replaced by that example
"""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]


def examples(language):
    """Those of its reference page follow."""
    pages = ROOT / "clients" / language / "README.md", *ROOT.glob(f"docs/reference/{language}.md")
    sections = [page.read_text().partition("\n## Protect your writes\n")[2].split("\n## ")[0] for page in pages]
    return re.findall(r"^```(?!sql)\w+\n(.*?)^```", "".join(sections), re.MULTILINE | re.DOTALL)


if __name__ == "__main__":
    source = pathlib.Path(sys.argv[2]).read_text()
    source = re.sub(r"// EXAMPLE (\d+)", lambda found: examples(sys.argv[1])[int(found[1])], source)
    print(source.replace("time.Second << attempt", "0"))  # tests/frameworks plays the loop with its delay
