"""Notices that a call of sys.exit or exit ends the process. Python calls no hook for that, and atexit does not see the code."""

import builtins
import collections
import os
import signal
import sys
import threading
import traceback

from trainjob_errors import in_sigterm_handler
from trainjob_output import optional
from trainjob_stack import to_frames

# code is the argument of the call, handled is the exception that the caller was handling or None, and stack is the caller's.
Exit = collections.namedtuple("Exit", "code handled stack")

WITNESS_ATTRIBUTE = "_trainjob_witness"


class Witness:
    """An attribute of a SystemExit, which is freed with it. If no Python code is running at that time, nothing has caught it."""

    def __init__(self, call, report):
        self.call = call
        self.report = report

    def __del__(self, current_frame=sys._getframe, is_finalizing=sys.is_finalizing):  # The module's globals may be gone.
        if current_frame().f_back is None and not is_finalizing():
            self.report(self.call)

    def __reduce__(self):
        return tuple, ()  # Other processes cannot import this module.


class ExitWrapper:
    """Replaces the exit function of a module. Like the original, it can be pickled and does not bind as a method."""

    def __init__(self, module, report):
        self.__module__ = module.__name__
        self.__name__ = self.__qualname__ = "exit"
        self.__wrapped__ = module.exit
        self.pid = os.getpid()
        self.report = report

    def __reduce__(self):
        return self.__name__

    def __call__(self, *args, **kwargs):
        try:
            self.__wrapped__(*args, **kwargs)
        except SystemExit as exception:
            if os.getpid() == self.pid and threading.get_ident() == threading.main_thread().ident:
                with optional("the exit report"):
                    self.attach_witness(exception)
            raise

    def attach_witness(self, exception):
        handled = exception.__context__
        if isinstance(handled, SystemExit):  # This call replaces an earlier one.
            vars(handled).pop(WITNESS_ATTRIBUTE, None)
            handled = handled.__context__

        callers = list(traceback.walk_stack(sys._getframe().f_back))
        if exception.code in (None, 0, 128 + signal.SIGTERM) or in_sigterm_handler(callers):
            return

        call = Exit(exception.code, handled, to_frames(callers))
        setattr(exception, WITNESS_ATTRIBUTE, Witness(call, self.report))


def watch_exits(report):
    """Calls report with an Exit when the main thread ends with an error code, before any atexit function can block."""
    for module in sys, builtins:
        module.exit = ExitWrapper(module, report)
