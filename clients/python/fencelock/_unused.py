"""Reports a fence that the program has created, but has never run."""
import warnings
from collections.abc import Sequence

from ._fence import FenceWarning, Grant, holds_of


class Unused:
    """Belongs to a call that protects nothing until it is entered or awaited.

    Python notices the mistake only when it drops the call's result, and a destructor cannot raise an error. So the lock
    raises FenceError at its next use, or when its work ends. The warning is for a plain token, and for work that does
    neither.
    """

    def __init__(self, lock: Grant | Sequence[Grant], mistake: str):
        self._holds, self._mistake = holds_of(lock), mistake
        for hold in self._holds:
            if hold.unused_fence:
                self.dismiss()
                hold.refuse_unused_fence()

    def dismiss(self) -> None:
        self._mistake = ""

    def __del__(self) -> None:
        if self._mistake:
            for hold in self._holds:
                hold.unused_fence = self._mistake
            warnings.warn(self._mistake, FenceWarning, stacklevel=2)
