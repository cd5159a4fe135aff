"""Reads stack frames, allowing for compiled programs.

Nuitka's frames have no bytecode. Cython creates no frames, so a Cython function appears as its interpreted caller, if
it has one.
"""
from __future__ import annotations

import dis
import sys
import warnings
from types import FrameType
from typing import Optional


def instruction(frame: FrameType) -> Optional[int]:
    """The opcode that the frame is running, or None if that is unknown."""
    code = frame.f_code.co_code
    return code[frame.f_lasti] if type(frame) is FrameType and 0 <= frame.f_lasti < len(code) else None


def outside_caller() -> FrameType:
    """The nearest frame outside this package and contextlib."""
    frame = sys._getframe()
    while frame.f_back is not None and str(frame.f_globals.get("__name__")).startswith(("fencelock.", "contextlib")):
        frame = frame.f_back
    return frame


def calls_without_as(frame: FrameType, start: int) -> bool:
    """Whether the frame is leaving a `with` statement that has no `as`, and whose body contains a call. False in doubt.

    `start` is the frame's f_lasti during __enter__().
    """
    if instruction(frame) is None:
        return False
    names = [(each.offset, each.opname) for each in dis.get_instructions(frame.f_code)]
    head = [name for offset, name in names if offset <= start]
    body = [name for offset, name in names if start < offset < frame.f_lasti]
    is_statement = head[-1:] in (["SETUP_WITH"], ["BEFORE_WITH"]) or head[-2:] == ["LOAD_SPECIAL", "CALL"]
    return is_statement and body[:1] == ["POP_TOP"] and any(name.startswith("CALL") for name in body)


def warn_caller(message: str) -> None:
    """Issues a RuntimeWarning that points to the nearest caller outside this package."""
    frame, level = sys._getframe(), 1
    while frame.f_back is not None and str(frame.f_globals.get("__name__")).startswith("fencelock."):
        frame, level = frame.f_back, level + 1
    warnings.warn(message, RuntimeWarning, stacklevel=level)
