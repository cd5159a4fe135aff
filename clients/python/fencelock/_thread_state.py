"""Keeps Python's thread state for a callback thread alive between callbacks.

Python did not start that thread, so ctypes would otherwise create and free a thread state, with its stack, for each
callback. Call keep() and drop() only inside a callback, where ctypes holds its own reference to the state.
"""
import ctypes

_KEY = "fencelock.kept"
_ensure = ctypes.PYFUNCTYPE(ctypes.c_int)(("PyGILState_Ensure", ctypes.pythonapi))
_release = ctypes.PYFUNCTYPE(None, ctypes.c_int)(("PyGILState_Release", ctypes.pythonapi))
# The result is declared as a plain pointer because it is a borrowed reference. ctypes would take ownership of a
# py_object.
_address_of_variables = ctypes.PYFUNCTYPE(ctypes.c_void_p)(("PyThreadState_GetDict", ctypes.pythonapi))


def keep() -> None:
    """Keeps the current thread's state alive until drop().

    Call it only in callbacks that run before the client has finished closing, because the close calls drop().
    """
    if _KEY not in (variables := _variables()):
        variables[_KEY] = _ensure()


def drop() -> None:
    if _KEY in (variables := _variables()):
        _release(variables.pop(_KEY))


def _variables() -> dict[str, int]:
    """Returns the dictionary of the current thread state. Unlike threading.local, it is not affected by gevent or
    eventlet.
    """
    variables: dict[str, int] = ctypes.cast(_address_of_variables(), ctypes.py_object).value
    return variables
