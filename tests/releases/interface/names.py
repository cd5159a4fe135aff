"""The public names and parameters of the Python package that is installed in PYTHONPATH."""
import ast
import importlib
import inspect
import os
import pathlib
import sys
import textwrap

PROTOCOLS = {"__init__", "__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__aiter__", "__call__"}


def is_ours(thing):
    return getattr(thing, "__module__", "").startswith("fencelock")


def is_public(cls):
    """A class of a private module counts only if the package exports it."""
    is_hidden = is_ours(cls) and "._" in cls.__module__ and not hasattr(sys.modules["fencelock"], cls.__name__)
    return not is_hidden and not cls.__name__.startswith("_")


def value_of(default):
    """A sentinel has no value that a caller could rely on."""
    return "an object" if " at 0x" in repr(default) else repr(default)


def describe_calls(name, parameters):
    """One fact for each number of positional arguments: a new parameter keeps these facts only if it is optional."""
    positional = [p for p in parameters if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
    keywords = sorted(p.name for p in parameters if p.kind == p.KEYWORD_ONLY and p.default is p.empty)
    for count in range(sum(p.default is p.empty for p in positional), len(positional) + 1):
        print(f"{name} takes {count} arguments", *keywords, sep=" and ")


def describe_function(name, function):
    parameters = [p for p in inspect.signature(function).parameters.values() if not p.name.startswith("_")]
    for position, parameter in enumerate(parameters):
        if parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
            print(f"{name}({parameter.name})")
        if parameter.kind == parameter.POSITIONAL_OR_KEYWORD:
            print(f"{name}({parameter.name}) at {position}")
        if parameter.kind == parameter.VAR_KEYWORD:
            print(f"{name} takes further keywords")
        if parameter.default is not parameter.empty:
            print(f"{name}({parameter.name}) is optional")
            print(f"{name}({parameter.name}) defaults to {value_of(parameter.default)}")
    describe_calls(name, parameters)


def attributes_set_by(method):
    if method.__code__.co_filename.endswith(".py"):  # that of a dataclass is generated
        for node in ast.walk(ast.parse(textwrap.dedent(inspect.getsource(method)))):
            if isinstance(node, ast.Attribute) and type(node.ctx) is ast.Store and ast.unparse(node.value) == "self":
                yield node.attr


def describe_class(name, cls):
    for base in cls.__mro__[1:-1]:
        if is_public(base):
            print(f"{name} is a {base.__name__}")
    for base in filter(is_ours, cls.__mro__):
        members = {*vars(base), *inspect.get_annotations(base)}
        if inspect.isfunction(base.__init__):
            members |= set(attributes_set_by(base.__init__))
        for member in members:
            if not member.startswith("_") or member in PROTOCOLS:
                describe(f"{name}.{member}", getattr(cls, member, None))


def describe(name, thing):
    print(name)
    if inspect.isclass(thing):
        describe_class(name, thing)
    elif inspect.isfunction(inspect.unwrap(thing)) or inspect.ismethod(thing):
        describe_function(name, thing)


files = pathlib.Path(os.environ["PYTHONPATH"]).glob("fencelock/[!_]*.py")
for path in ["fencelock", *(f"fencelock.{file.stem}" for file in files)]:
    module = importlib.import_module(path)
    own = [key for key, value in vars(module).items() if key[0] != "_" and getattr(value, "__module__", "") == path]
    for key in {*own, *getattr(module, "__all__", ())}:
        describe(f"{path}.{key}", getattr(module, key))
