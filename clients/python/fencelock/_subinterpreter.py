"""Detects that the package runs in a subinterpreter, as it does by default under mod_wsgi.

ctypes enters the main interpreter for each callback, so a listener cannot import the application's modules. Each
interpreter also numbers its own classes, and a callback can find a method of the wrong class. If this happens to the
class Thread, no listener starts. More rarely, a call never gets its answer.
"""
import ctypes

from ._errors import Error
from ._listeners import log

_CURE = ("Use the main interpreter: with mod_wsgi, set WSGIApplicationGroup %{GLOBAL}, and with uWSGI, "
         "single-interpreter")


def warn() -> None:
    """Logs a warning if this is a subinterpreter. It avoids warnings.warn(), which a filter can turn into an exception.
    """
    if _is_current():
        log.warning("Fencelock runs in a Python subinterpreter, where listeners such as on_lost can fail, and calls "
                    "can hang. %s", _CURE)


def refuse_loss_listener(name: str) -> None:
    if _is_current():
        raise Error(f"cannot use lead() or on_lost for {name} in a Python subinterpreter, because a loss might not "
                    f"stop the work. {_CURE}")


def _is_current() -> bool:
    function = ctypes.PYFUNCTYPE(ctypes.c_void_p)
    try:
        current, main = (function((f"PyInterpreterState_{which}", ctypes.pythonapi))() for which in ("Get", "Main"))
    except AttributeError:  # A compiled program may not export these functions.
        return False
    return bool(current != main)
