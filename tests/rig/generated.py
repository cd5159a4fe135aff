"""Imports the output of protoc. Its package, fencelock.v1, is no part of the client package `fencelock`."""
import importlib
import sys
import types


def import_generated(directory, *modules):
    package = sys.modules["fencelock.v1"] = types.ModuleType("fencelock.v1")
    package.__path__ = [f"{directory}/fencelock/v1"]
    return [importlib.import_module(f"fencelock.v1.{name}") for name in modules]
