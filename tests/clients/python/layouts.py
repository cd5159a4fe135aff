"""Prints the layout of each structure of the package, for ../conformance/layouts.py."""
import ctypes
import re

from fencelock import _native

for structure in ctypes.Structure.__subclasses__():
    if structure.__module__ == _native.__name__:
        name = "fl" + re.sub("([A-Z])", r"_\1", structure.__name__.replace("TlsOptions", "ClientTls")).lower()
        print(name, ctypes.sizeof(structure))
        for field, _ in structure._fields_:
            print(f"{name}.{field}", getattr(structure, field).offset, getattr(structure, field).size)
