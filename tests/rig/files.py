"""Files that a running program reads."""
import os


def replace_file(path, *lines):
    """As an editor does: the file is never half there."""
    with open(f"{path}.new", "w") as file:
        file.write("\n".join(lines) + "\n")
    os.rename(f"{path}.new", path)
