"""Objects that belong to one process. They refer to a client's session and credential, so they are never pickled."""
from typing import NoReturn

from ._errors import InvalidType
from ._waiting import T


class ProcessLocal:
    _instead_of_pickling = "create a Client in that process, at the top of a module or in the worker's function"

    def __reduce__(self) -> NoReturn:
        raise InvalidType(f"cannot pickle Fencelock's {type(self).__name__}, or pass it to another process: "
                          f"{self._instead_of_pickling}")

    def __copy__(self: T) -> T:
        """Returns a shallow copy. Without this method, copy.copy() would call __reduce__(), which raises an error."""
        copy = object.__new__(type(self))
        copy.__dict__ = self.__dict__.copy()
        return copy
