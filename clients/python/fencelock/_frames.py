"""Reads stack frames, allowing for compiled programs.

Nuitka's frames have no bytecode. Cython creates no frames, so a Cython function appears as its interpreted caller, if
it has one.
"""
import sys
import warnings
from types import FrameType


def instruction(frame: FrameType) -> int | None:
    """The opcode that the frame is running, or None if that is unknown."""
    code = frame.f_code.co_code
    return code[frame.f_lasti] if type(frame) is FrameType and 0 <= frame.f_lasti < len(code) else None


def warn_caller(message: str) -> None:
    """Issues a RuntimeWarning that points to the nearest caller outside this package."""
    frame, level = sys._getframe(), 1
    while frame.f_back is not None and str(frame.f_globals.get("__name__")).startswith("fencelock."):
        frame, level = frame.f_back, level + 1
    warnings.warn(message, RuntimeWarning, stacklevel=level)
